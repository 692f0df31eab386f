"""The messages between the nodes of a tree, and the options of tree multicast."""

from __future__ import annotations

from dataclasses import dataclass

from agents.api import Message
from agents.options import OptionError, option
from agents.parts.retransmission import RetryOptions
from agents.parts.trees import KINDS


@dataclass(frozen=True)
class TreeOptions(RetryOptions):
    """The options of tree multicast."""

    tree: str = option(
        "kary",
        choices=KINDS,
        help="kary: a tree of members; topology: a tree of subnets; bfs: a breadth-first tree",
    )
    k: int = option(2, unit="children", low=2, high=1000, help="maximum children per node (K)")
    repair: str = option(
        "ack",
        choices=("ack", "nak", "none"),
        help="ack: retransmit unacknowledged copies; nak: retransmit on request; none: no repair",
    )
    aggregate: bool = option(
        True, help="with repair=ack, whether a node acknowledges for its whole subtree"
    )
    heartbeat_s: float = option(
        1.0, unit="s", low=0.01, high=60, help="time from a multicast to the first heartbeat"
    )
    heartbeat_max_s: float = option(
        8.0,
        unit="s",
        low=0.01,
        high=600,
        help="the heartbeat interval doubles up to this limit",
    )
    nak_delay_ms: float = option(
        50.0, unit="ms", low=0, high=60_000, help="longest random wait before a request"
    )
    nak_retry_ms: float = option(
        500.0,
        unit="ms",
        low=1,
        high=60_000,
        help="wait before a request is repeated; doubles each time",
    )

    def check(self) -> None:
        """Raises `OptionError` if options contradict each other, or make another one
        ineffective."""
        super().check()
        if self.tree == "bfs" and self.k != TreeOptions.k:
            raise OptionError(
                f"k={self.k}: a bfs tree does not limit the number of children; choose tree=kary "
                f"or topology (defaults k={TreeOptions.k}, tree={TreeOptions.tree})"
            )
        if not self.aggregate and self.repair != "ack":
            raise OptionError(
                f"aggregate=false: repair={self.repair} has no acknowledgements; choose repair=ack "
                "(defaults aggregate=true, repair=ack)"
            )
        if self.heartbeat_max_s < self.heartbeat_s:
            raise OptionError(
                f"heartbeat_max_s={self.heartbeat_max_s:g}: choose at least "
                f"heartbeat_s={self.heartbeat_s:g} s (defaults: {TreeOptions.heartbeat_max_s:g} "
                f"and {TreeOptions.heartbeat_s:g})"
            )


class TreeData(Message):
    """A multicast from parent to child. The body is the head of `agents.parts.tree_state`, and the
    payload."""

    __slots__ = ()
    TYPE = 0x22


class TreeAck(Message):
    """Says that the sender's whole subtree has a multicast; with `aggregate=false`, that the sender
    has it. The body is the number below which the subtree has every multicast."""

    __slots__ = ()
    TYPE = 0x23
    DATA = False


class TreeReceipt(Message):
    """Says that the sender has a multicast, but not yet its whole subtree. The body is that of
    `TreeAck`."""

    __slots__ = ()
    TYPE = 0x29
    DATA = False


class TreeQuery(Message):
    """Asks a child that has a multicast whether its whole subtree has it."""

    __slots__ = ()
    TYPE = 0x2A
    DATA = False


class TreeNak(Message):
    """Asks for multicasts. The body has the ranges of their numbers."""

    __slots__ = ()
    TYPE = 0x24
    DATA = False


class TreeRepair(Message):
    """A multicast that is sent again. The body is that of `TreeData`."""

    __slots__ = ()
    TYPE = 0x25


class TreeHeartbeat(Message):
    """Says that a parent is alive. Its number is the highest that the parent knows."""

    __slots__ = ()
    TYPE = 0x26
    DATA = False


class TreeAttach(Message):
    """Asks a node to become the sender's parent. Its number is the next one that the sender needs.
    The body lists later multicasts that the sender already has."""

    __slots__ = ()
    TYPE = 0x27
    DATA = False


class TreeDetach(Message):
    """Tells a node that it is not the sender's parent, or no longer."""

    __slots__ = ()
    TYPE = 0x28
    DATA = False
