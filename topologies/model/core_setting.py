"""The setting `core`, which names the routers of the core: "c1", "c1,c2" or ["c1", "c2"].

With `@topology` the same text may also impair the links between routers: "c1,c2,delay_ms=5".
"""

from __future__ import annotations

import re
from collections.abc import Collection, Sequence
from dataclasses import replace
from typing import Annotated, Literal, TypeVar

from agents.options import suggest_names
from topologies.links.impairments import FIELDS
from topologies.model.errors import GraphError
from topologies.model.labels import resolve_router
from topologies.model.tree import Tree
from topologies.model.uniform_load import compute_uniform_load
from topologies.parameters.signature import Domain

Network = TypeVar("Network", bound=Tree)

Grouping = Annotated[
    Literal["levels", "subnets"],
    Domain(
        help="the groups that protocols see. levels: nested groups for every level below the core; "
        "subnets: only the subnets of each router"
    ),
]


def parse_core_names(value: object) -> tuple[str, ...]:
    """Returns the sorted router names in a text, a list or a Mininet node. `+` also joins names,
    because `mn` splits its arguments at commas."""
    listed = value if isinstance(value, list | tuple | set | frozenset) else [value or ""]
    names = {name.strip() for each in listed for name in re.split("[,+]", str(each))}
    return tuple(sorted(names - {""}))


def split_core(text: str) -> tuple[tuple[str, ...], str]:
    """Splits the setting `core` into its router names and its impairment fields."""
    parts = text.split(",")
    fields = [part for part in parts if "=" in part or part.strip().startswith(tuple(FIELDS))]
    return parse_core_names([part for part in parts if part not in fields]), ",".join(fields)


def has_only_router_names(value: object) -> bool:
    """Returns whether a value of `core` names routers, and sets no impairment."""
    listed = value if isinstance(value, list | tuple) else [value]
    return bool(listed) and all(
        isinstance(each, str) and each and not split_core(each)[1] for each in listed
    )


def check_core_names(names: Sequence[str], routers: Collection[str]) -> None:
    for name in names:
        if name not in routers:
            raise GraphError(f"core = {name!r}: no such router; {suggest_names(name, routers)}")


def apply_core(network: Network, names: Sequence[str]) -> Network:
    """Returns the network with the named routers as its core, or with its default core if there are
    no names. Routes and groups stay."""
    names = [*dict.fromkeys(resolve_router(network, name) for name in names)]
    check_core_names(names, network.numbers)
    if not names and network.core_routers is None and not network.core_is_chosen:
        names = _find_core_below_idle_root(network)
    if not names:
        return network
    return replace(network, core_routers=tuple(names), chosen_core=frozenset())


def suggest_core(network: Tree) -> str:
    """Returns a hint for a network without a core, which names its busiest routers under uniform
    gossip."""
    loads, _ = compute_uniform_load(network, 1)
    first, *others = sorted(loads, key=lambda name: (-round(loads[name], 9), name))[:3]
    alternatives = f" (followed by {' and '.join(others)})" if others else ""
    return f"; name one, such as its busiest router: core={first}{alternatives}"


def _find_core_below_idle_root(tree: Tree) -> tuple[str, ...]:
    """Returns the highest router that packets between subnets pass, as a tuple of one name. Returns
    () if that router is the root, or if there is only one subnet."""
    if len(tree.subnets) < 2:
        return ()
    # Hosts are numbered along the tree, so all others are between the first and the last.
    top = min(map(tree.router, tree.path(0, tree.nodes - 1)), key=lambda router: router.level)
    return () if top.parent is None else (top.name,)
