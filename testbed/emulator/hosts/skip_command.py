"""Defines the command that advances virtual time (`clock = "skip"`).

It is separate from `skipping_process`, which can be imported only on Linux.
"""

from collections.abc import Sequence
from typing import NamedTuple


class Skip(NamedTuple):
    """A *skip*: a command to advance virtual time. It ends at `until_ns`, when its `goal` is
    reached, or at an error. An *instant* is one value of the virtual clock, at which several events
    may be due. A skip with a goal requires that only one run is in progress."""

    until_ns: int
    before: bool = False
    """Whether the skip ends before the events that are due at exactly `until_ns`."""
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
    """Pairs of a run's number and the count of nodes that still lack its multicast. The skip also
    ends after the instant at which, in any of these runs, that many more nodes have received it."""
