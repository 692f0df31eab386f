"""The version of the rule by which several impairments of one link combine.

A manifest has the settings of a shipped topology, and not its network. So it also has this version,
and the network of a stored run is built again by the rule under which it ran.

1. A loss in `access` replaces `loss_ratio`.
2. Both losses act. Any other loss of the same link still replaces `loss_ratio`.
3. `loss_ratio` acts in addition to every other loss, also to that of weather.
"""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import contextmanager
from contextvars import ContextVar

LATEST = 3

_version = ContextVar("impairment_rule", default=LATEST)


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
