"""Checks a history against the promises of `agents.api`. Each check returns the violations.

A restarted node counts as a new application: it may deliver a multicast again that it delivered
before the crash. Delivery is promised to nodes that never crash, for multicasts of origins that
never crash.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence

from agents.api import MessageId, NodeId
from testbed.simulator.sandbox.driver import HistoryEntry


def violations(
    history: Sequence[HistoryEntry], *, fifo: bool, reliable: bool, agrees: bool = False
) -> list[str]:
    """All violations, one line each. Order, delivery and agreement are checked if they are
    promised."""
    problems = [*_errors(history), *_repeated(history), *_created(history), *_unfounded(history)]
    if fifo:
        problems += _out_of_order(history)
    if reliable:
        problems += _missing(history)
    if agrees:
        problems += _different(history)
    return problems


def _errors(history: Sequence[HistoryEntry]) -> Iterator[str]:
    return (f"{_who(at)} failed: {at.text}" for at in history if at.kind == "error")


def _repeated(history: Sequence[HistoryEntry]) -> Iterator[str]:
    settled: dict[tuple[NodeId, int, MessageId | None], str] = {}
    for at in history:
        if at.kind in ("deliver", "lost"):
            key = at.node, at.life, at.id
            if key in settled:
                yield f"{_who(at)}: {at.kind} of {_id(at)} after its {settled[key]}"
            settled[key] = at.kind


def _created(history: Sequence[HistoryEntry]) -> Iterator[str]:
    made: set[MessageId | None] = set()
    for at in history:
        if at.kind == "multicast":
            if at.id in made:
                yield f"{_who(at)} gave {_id(at)} to a second multicast"
            made.add(at.id)
        elif at.kind == "deliver" and at.id not in made:
            yield f"{_who(at)} delivered {_id(at)}, which nobody had sent"


def _unfounded(history: Sequence[HistoryEntry]) -> Iterator[str]:
    return (f"{_who(at)} {at.text}" for at in unfounded(history))


def unfounded(history: Sequence[HistoryEntry]) -> Iterator[HistoryEntry]:
    """The deliveries of nodes that had not received the payload. A repeated delivery, or one of a
    multicast that nobody sent, is another mistake."""
    made = {at.id for at in history if at.kind == "multicast"}
    done = set()
    for at in history:
        if at.kind == "deliver":
            key = at.node, at.life, at.id
            if at.text and at.id in made and key not in done:
                yield at
            done.add(key)


def _out_of_order(history: Sequence[HistoryEntry]) -> Iterator[str]:
    last: dict[tuple[NodeId, int, NodeId], int] = {}
    lost: set[tuple[NodeId, int, MessageId]] = set()
    for at in history:
        if at.id is None or at.kind not in ("deliver", "lost"):
            continue
        if at.kind == "lost":
            lost.add((at.node, at.life, at.id))
            continue
        origin, sequence = at.id
        key = at.node, at.life, origin
        before = last.get(key)
        last[key] = sequence
        if before is None or origin == at.node:
            continue
        if sequence < before:
            yield f"{_who(at)} delivered {_id(at)} after number {before}"
        for between in range(before + 1, sequence):
            if (at.node, at.life, MessageId(origin, between)) not in lost:
                missing = f"number {between}, which was neither delivered nor lost"
                yield f"{_who(at)} delivered {_id(at)} before {missing}"


def _missing(history: Sequence[HistoryEntry]) -> Iterator[str]:
    nodes = {at.node for at in history if at.kind == "start"}
    steady = nodes - {at.node for at in history if at.kind in ("crash", "error")}
    done = {(at.node, at.id) for at in history if at.kind == "deliver"}
    for at in history:
        if at.kind == "multicast" and at.node in steady:
            for node in sorted(steady):
                if (node, at.id) not in done:
                    yield f"node {node} never delivered {_id(at)}, sent at {at.time_s:.3f} s"


def _different(history: Sequence[HistoryEntry]) -> Iterator[str]:
    """Nodes that are up at the end and whose data differ from those of the first such node."""
    states: dict[NodeId, str] = {}
    for at in history:
        if at.kind in ("start", "state"):
            states[at.node] = at.text or "0"
        elif at.kind in ("crash", "error"):
            states.pop(at.node, None)
    states = {node: state for node, state in states.items() if state != "nan"}
    for node in sorted(states)[1:]:
        first = min(states)
        if states[node] != states[first]:
            yield f"node {node} ends with state {states[node]}, node {first} with {states[first]}"


def _who(at: HistoryEntry) -> str:
    return f"node {at.node} at {at.time_s:.3f} s"


def _id(at: HistoryEntry) -> str:
    return f"({at.id.origin}, {at.id.sequence})" if at.id else "nothing"
