"""The limits at which drivers with a virtual clock give up on a protocol that sends without end."""

from __future__ import annotations

from math import inf

from agents.api import Protocol

EVENTS_A_NODE = 1000
"""The most events at one instant for each node (and for 1,000 nodes more). After more, time would
never pass: a timer sets itself again in the past, or two nodes answer each other without delay."""

ANY_GROUP_EVENTS = 100_000
"""The events at one instant that even the smallest group may have on hosts: some seconds."""

_STORM = 10_000
"""If a protocol without rounds and timers has so many packets under way, and ten times as many as
at the last delivery, they multiply without end, as in a flood that forwards duplicates."""


def max_events(nodes: int) -> int:
    """Returns the most events of one run at one instant."""
    return EVENTS_A_NODE * (nodes + 1000)


def max_emulated_events(nodes: int, runs: int = 1) -> int:
    """Returns the lower limit for hosts, where an event takes ten times as long. It still lets
    every node send to all others several times."""
    return max(ANY_GROUP_EVENTS, runs * min(10 * nodes**2, max_events(nodes)))


def max_in_flight(protocol: type[Protocol], at_last_delivery: int) -> float:
    """Returns the most packets under way for which a complete run still waits."""
    only_reacts = protocol.on_round is Protocol.on_round and protocol.on_timer is Protocol.on_timer
    return max(_STORM, 10 * at_last_delivery) if only_reacts else inf
