"""The levels of a network, and the settings `level0`, `level1`, ... that impair their links.

Level k has the routers that are k hops from the core, and their links to level k - 1. Level 0 has
the core, and the links between its routers. Any other link within one level belongs to none.
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import Annotated

from topologies.links.impairments import parse
from topologies.links.precedence import Layer
from topologies.model.core_setting import suggest_core
from topologies.model.errors import GraphError
from topologies.model.tree import Tree
from topologies.parameters.setting_names import OfAnyLevel, parse_level_number
from topologies.parameters.signature import Domain


class _LevelDomain(Domain, OfAnyLevel):
    pass


OfLevel = Annotated[
    str,
    _LevelDomain(
        help="additional impairments of one level's links in both directions, such as "
        "loss_ratio=0.2,delay_ms=20. level1 is the links directly below the core, level2 the next "
        "level down, and so on; level0 is the links within the core"
    ),
]


def group_routers_by_level(network: Tree) -> list[frozenset[str]]:
    """Returns the routers by their hops from the core, which comes first. Empty without a core."""
    found, level, seen = [], network.cores, set(network.cores)
    while level:
        found.append(level)
        level = frozenset(other for name in level for other in network.adjacent(name)) - seen
        seen |= level
    return found


def make_level_layers(network: Tree, settings: Mapping[str, str]) -> dict[str, Layer]:
    """Returns the layer of each link that settings such as {"level1": "delay_ms=20"} impair, by the
    link's name. Raises GraphError."""
    by_link: dict[str, Layer] = {}
    links = group_links_by_level(network) if settings else {}
    for name, text in settings.items():
        if (number := parse_level_number(name)) not in links:
            raise GraphError(f"{name}: {explain_missing_level(network, links)}")
        try:
            layer = Layer(f"`{name}`", parse(text), general=True)
        except GraphError as error:
            raise GraphError(f"{name}: {error}") from None
        by_link |= dict.fromkeys(links[number], layer)
    return by_link


def group_links_by_level(network: Tree) -> dict[int, list[str]]:
    """Returns the names of the links of each level. Empty without a core."""
    levels = group_routers_by_level(network)
    hops = {router: number for number, routers in enumerate(levels) for router in routers}
    links: dict[int, list[str]] = {}
    for link in network.links if hops else ():
        near, far = sorted((hops[link.upper], hops[link.lower]))
        if near < far or far == 0:
            links.setdefault(far, []).append(link.name)
    return links


def explain_missing_level(network: Tree, links: Mapping[int, list[str]]) -> str:
    if not network.links:
        return f"{network.name} has no link between two routers; remove the setting"
    if not network.cores:
        return f"{network.name} has no core from which to count levels{suggest_core(network)}"
    first, last = min(links), max(links)
    known = f"level{first}" if first == last else f"one of level{first} to level{last}"
    cores = network.cores
    core = f"its core {min(cores)}" if len(cores) == 1 else f"the {len(cores)} routers of its core"
    return f"{network.name} has no links on that level, counted from {core}; choose {known}"
