"""The version of the rule by which several impairments of one link combine.

A manifest has the settings of a shipped topology, and not its network. So it also has this version,
and the network of a stored run is built again by the rule under which it ran.

1. A loss in `access` replaces `loss_ratio`.
2. Both losses act. Any other loss of the same link still replaces `loss_ratio`.
3. `loss_ratio` acts in addition to every other loss, also to that of weather.
"""

from __future__ import annotations

from collections.abc import Collection, Iterator
from contextlib import contextmanager
from contextvars import ContextVar

LATEST = 3

_version = ContextVar("impairment_rule", default=LATEST)
_finds_hierarchy = ContextVar("finds_hierarchy", default=True)


def finds_hierarchy() -> bool:
    """Whether a `Mesh` gets a core and levels from its routes."""
    return _finds_hierarchy.get()


@contextmanager
def as_stored(parameters: Collection[str]) -> Iterator[None]:
    """Builds the shipped topology of a cell with the core and groups with which it ran. A cell
    without the parameter `grouping` is older than the rule that finds them."""
    token = _finds_hierarchy.set("grouping" in parameters)
    try:
        yield
    finally:
        _finds_hierarchy.reset(token)


def current() -> int:
    return _version.get()


@contextmanager
def using(version: int) -> Iterator[None]:
    """Topologies that are built in this block follow that version."""
    token = _version.set(version)
    try:
        yield
    finally:
        _version.reset(token)
