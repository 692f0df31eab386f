"""Tests that a multicast reaches at least one other host, and explains why it does not.

Gossip does not guarantee delivery to all hosts, so a single delivery passes this test. Protocols
with another purpose, such as failure detectors, need not deliver anything.
"""

import inspect
import re
from collections.abc import Iterator
from difflib import SequenceMatcher
from types import FunctionType

from agents.api import STATE, Broadcast, Note, Protocol, Send
from agents.parts.membership_notes import FAILED
from agents.registry import Plugin
from testbed.simulator.sandbox.driver import Sandbox
from testbed.simulator.sandbox.schedule import Crash, Schedule
from testbed.teaching.checker import promises
from testbed.teaching.checker.findings import Finding
from testbed.teaching.checker.task import find_exceptions, run_schedule

_LONG_RUN = Schedule(
    nodes=12, subnets=3, multicasts=((0.0, 0), (10.0, 5), (60.0, 0)), crashes=(Crash(11, 15, None),)
)
"""The later multicasts suit protocols that first build an overlay. The crash reveals failure
detectors that do not declare `REPORTS_FAILURES`."""
_MAX_ACTIONS = 50_000
"""Ends the long run of a protocol that sends a lot, well before the checker's time limit."""
_CALLBACKS = [name for name in vars(Protocol) if name.startswith("on_")]


def check_reach(short_run: Sandbox) -> Iterator[Finding]:
    """Yields a finding if no host delivers another host's multicast, either in `short_run` or in a
    much longer run."""
    plugin = short_run.plugin
    if plugin.protocol.REPORTS_FAILURES or _has_remote_delivery(short_run):
        return
    world = run_schedule(plugin, _LONG_RUN, 0)
    while world.now < promises.SETTLE_S and len(world.actions) < _MAX_ACTIONS:
        world.advance(world.now + promises.STEP_S)
        if _has_remote_delivery(world):
            return
    if errors := find_exceptions(world):
        yield from errors
    elif not _has_other_purpose(world):
        causes = [_describe_cause(world), *_describe_unused_callbacks(plugin)]
        yield Finding("silent", f"no multicast reaches another host: {'; '.join(causes)}")


def _has_remote_delivery(world: Sandbox) -> bool:
    deliveries = (entry for entry in world.history if entry.kind == "deliver")
    return any(entry.id and entry.id.origin != entry.node for entry in deliveries)


def _has_other_purpose(world: Sandbox) -> bool:
    """Returns whether the hosts exchange messages to compute notes, such as failure reports or an
    average, instead of spreading the payload."""
    notes = {action.kind for _, action in world.actions if isinstance(action, Note)}
    sends, payload = _list_remote_sends(world), world.schedule.payloads[0]
    sends_payload = any(payload in each.message.body for each in sends)
    return bool(sends and notes and (notes & {FAILED, STATE} or not sends_payload))


def _list_remote_sends(world: Sandbox) -> list[Send | Broadcast]:
    return [
        action
        for sender, action in world.actions
        if isinstance(action, Broadcast) or (isinstance(action, Send) and action.to != sender)
    ]


def _describe_cause(world: Sandbox) -> str:
    sends = _list_remote_sends(world)
    if any(each.message.DATA for each in sends):
        return "hosts receive the message, but `on_message` never returns `Deliver(message.id)`"
    if sends:
        return "hosts exchange control messages, but never send the multicast itself"
    if world.sends:
        return "the source sends only to itself"
    return "the source sends nothing, because no callback returns a `Send`"


def _describe_unused_callbacks(plugin: Plugin) -> Iterator[str]:
    """Names the methods that look like callbacks, but that neither a driver nor the protocol's own
    file calls."""
    members, source = vars(plugin.protocol), plugin.path.read_text("utf-8", "replace")
    missing = [name for name in _CALLBACKS if name not in members]
    for name, method in members.items():
        is_inherited = any(hasattr(base, name) for base in plugin.protocol.__bases__)
        if is_inherited or not isinstance(method, FunctionType) or f".{name}" in source:
            continue
        scores = {each: _score_similarity(method, each) for each in missing}
        if scores and (re.match("on[_A-Z]", name) or max(scores.values()) >= 1):
            likeliest = max(scores, key=scores.__getitem__)
            yield f"`{name}` is never called, did you mean `{likeliest}`?"


def _score_similarity(method: FunctionType, callback: str) -> float:
    """Returns the similarity of the names (0 to 1), plus 1 if the parameters are the same. Nearly
    every protocol needs `on_round` and `on_message`, so these get another half point."""
    own, expected = (
        [*inspect.signature(each).parameters] for each in (method, getattr(Protocol, callback))
    )
    is_common = callback in ("on_round", "on_message") and len(own) == len(expected)
    similarity = SequenceMatcher(None, method.__name__.lower(), callback).ratio()
    return similarity + (own == expected) + is_common / 2
