"""Defines the command that advances virtual time (`clock = "skip"`).

It is separate from `skipping_process`, which can be imported only on Linux.
"""

from collections.abc import Sequence
from typing import NamedTuple


class Skip(NamedTuple):
    """A *skip*: a command to advance virtual time. It ends at `until_ns`, after the instant at
    which its `goal` is reached, or at an error. Only one run may be in progress if it has a
    goal."""

    until_ns: int
    before: bool = False
    """Whether the events of the instant `until_ns` are left for the next skip."""
    goal: str = ""
    """The condition that ends the skip early. With "infected", all `awaited` nodes have received
    the multicast. With "settled", they have delivered, or declared lost, every multicast of a
    stream. With "quiet", no datagram is in flight, and no node will send one unprompted."""
    awaited: Sequence[int] = ()
    pauses: bool = False
    """Whether the skip also ends after each instant at which a node first receives the
    multicast."""
    continues: bool = False
    """Whether the skip continues the previous one, and so keeps its limit on the datagrams in
    flight. That limit ends a skip if the protocol causes a broadcast storm."""
    missing: Sequence[tuple[int, int]] = ()
    """Pairs of a run and a number of nodes. The skip also ends after the instant at which that many
    further nodes have received the multicast of one of these runs."""
