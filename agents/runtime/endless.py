"""The limits at which a driver in virtual time aborts a protocol that never stops sending."""

from __future__ import annotations

from math import inf

from agents.api import Protocol

EVENTS_PER_NODE = 1000
"""The number of events per node that may happen at one instant. A run that exceeds the limit would
never advance its time: a timer keeps rescheduling itself in the past, or two nodes reply to each
other without delay."""

MIN_EVENT_LIMIT = 100_000
"""The smallest limit on the events at one instant in emulation. Handling this many takes a few
seconds."""

_STORM_PACKETS = 10_000
"""A protocol without rounds and timers counts as a broadcast storm if it has this many packets in
flight, and ten times as many as at the last delivery. An example is a flood that forwards
duplicates."""


def max_events(nodes: int) -> int:
    """Returns the maximum number of events at one instant of a simulated run. It adds 1,000 to
    the node count, so that the limit is not too tight for a small network."""
    return EVENTS_PER_NODE * (nodes + 1000)


def max_emulated_events(nodes: int, runs: int = 1) -> int:
    """Returns the maximum number of events at one instant in emulation. It is lower than in
    simulation, because an event takes ten times as long. It still lets every node send to all
    others several times."""
    return max(MIN_EVENT_LIMIT, runs * min(10 * nodes**2, max_events(nodes)))


def max_copies(nodes: int, multicasts: int) -> int:
    """Returns a number of messages in flight that no flood reaches if it drops duplicates. It lets
    every node send each multicast to all others four times."""
    return 4 * nodes**2 * max(1, multicasts)


def describe_storm(messages: int) -> str:
    """Returns the error of a protocol that has so many messages in flight."""
    return (
        f"the messages multiply, and {messages:,} were in flight at once; forward a multicast only "
        "when its first copy arrives"
    )


def max_in_flight(protocol: type[Protocol], at_last_delivery: int) -> float:
    """Returns the number of packets in flight above which a run stops waiting for the protocol to
    fall silent. `at_last_delivery` is their number when the last node got the multicast."""
    is_purely_reactive = (
        protocol.on_round is Protocol.on_round and protocol.on_timer is Protocol.on_timer
    )
    return max(_STORM_PACKETS, 10 * at_last_delivery) if is_purely_reactive else inf
