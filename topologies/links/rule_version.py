"""The version of the rules by which settings, such as the impairments of a link, give a network.

A manifest has the settings of a shipped topology, and not its network. So it also has this version,
and the network of a stored run is built again by the rule under which it ran.

1. A loss in `access` replaces `loss_ratio`.
2. Both losses act. Any other loss of the same link still replaces `loss_ratio`.
3. `loss_ratio` acts in addition to every other loss, also to that of weather.
4. `weights` divides the hosts by largest remainders, and not by rounding a running sum.
"""

from __future__ import annotations

from collections.abc import Collection, Iterator
from contextlib import contextmanager
from contextvars import ContextVar

ADDED_LOSS = 3
LARGEST_REMAINDERS = 4
LATEST = 4

_version = ContextVar("impairment_rule", default=LATEST)
_finds_hierarchy = ContextVar("finds_hierarchy", default=True)


def finds_hierarchy() -> bool:
    """Returns whether a `Mesh` that is built now gets its core and groups from its routes. It is
    false while the network of an older stored run is rebuilt."""
    return _finds_hierarchy.get()


@contextmanager
def use_stored_grouping(parameters: Collection[str]) -> Iterator[None]:
    """Makes topologies in this block get the core and groups with which a stored cell ran. A cell
    without the parameter `grouping` is older than the rule that finds them."""
    token = _finds_hierarchy.set("grouping" in parameters)
    try:
        yield
    finally:
        _finds_hierarchy.reset(token)


def get_current_version() -> int:
    return _version.get()


@contextmanager
def use_version(version: int) -> Iterator[None]:
    """Makes topologies that are built in this block follow this version of the impairment rule."""
    token = _version.set(version)
    try:
        yield
    finally:
        _version.reset(token)
