"""The command that moves a skipping clock. It stands apart from `skipping_process`, which
only Linux can import."""

from collections.abc import Sequence
from typing import NamedTuple


class Skip(NamedTuple):
    """A command to move the clock. It ends at `until_ns`, after the instant at which its `goal` is
    reached, or at an error. Only one run may be in progress if it has a goal."""

    until_ns: int
    before: bool = False
    """Whether the events of the instant `until_ns` are left for the next skip."""
    goal: str = ""
    """"infected" or "settled": the `awaited` nodes have reported that. "quiet": no datagram is
    under way, and no node will send one by itself."""
    awaited: Sequence[int] = ()
    pauses: bool = False
    """Whether it also ends after each instant with an infection."""
    continues: bool = False
    """Whether it continues the last skip, and so keeps its limit on the datagrams under way."""
