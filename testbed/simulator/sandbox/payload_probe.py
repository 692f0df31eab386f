"""Finds protocols whose deliveries cannot be checked, because they never send the source's bytes.

They gossip only ids, or encode their payloads without `ENCODES`, as version 0.1.0 allowed.
"""

from dataclasses import dataclass
from typing import Any

from agents.api import Broadcast, Send, View
from agents.groups import subnets
from agents.registry import Plugin
from testbed.simulator.sandbox.driver import ROUND_S, Sandbox
from testbed.simulator.sandbox.schedule import Schedule

NODES, ROUNDS = 16, 8
PAYLOAD = b"payload"

_Groups = tuple[tuple[range, ...], ...]


@dataclass(frozen=True)
class _NestedSchedule(Schedule):
    groups: _Groups = ()

    @property
    def views(self) -> tuple[View, ...]:
        spans = subnets(self.groups)
        views = (View(node, own, spans, self.seed) for node, own in enumerate(self.groups))
        return tuple(views) or super().views


def run_probe(
    plugin: Plugin, options: Any, nodes: int, payload: bytes = PAYLOAD, groups: _Groups = ()
) -> Sandbox:
    """Runs a few rounds of one multicast without faults, and returns the sandbox. `groups` has the
    `View.groups` of each node; by default all nodes share one subnet."""
    schedule = _NestedSchedule(nodes=nodes, delay_s=0.001, payloads=(payload,), groups=groups)
    world = Sandbox(plugin, options, schedule)
    world.advance(ROUNDS * ROUND_S)
    return world


def hides_payloads(plugin: Plugin, options: Any, nodes: int = NODES, groups: _Groups = ()) -> bool:
    """Returns whether nodes deliver although nobody sends the payload as it is. Messages that
    depend on the payload, but not up to its last byte, have cut it short: that is a mistake."""
    if plugin.protocol.ENCODES or plugin.protocol.AGREES:
        return False
    world = run_probe(plugin, options, nodes, groups=groups)
    bodies = _list_sent_bodies(world)
    unfounded = any(at.kind == "deliver" and at.text for at in world.history)
    if not unfounded or any(PAYLOAD in body for body in bodies):
        return False

    def changes_sent_bodies(payload: bytes) -> bool:
        return _list_sent_bodies(run_probe(plugin, options, nodes, payload, groups)) != bodies

    return changes_sent_bodies(PAYLOAD[:-1] + b"!") or not changes_sent_bodies(PAYLOAD.upper())


def format_hidden_payload_warning(protocol: str) -> str:
    """Returns the warning about a protocol that never sends the source's bytes."""
    return (
        f"{protocol} never sends the original payload, so its deliveries are not checked and no "
        "claim or bound can hold; forward the payload, or set ENCODES = True if it compresses, "
        "encrypts or splits its payloads"
    )


def _list_sent_bodies(world: Sandbox) -> list[bytes]:
    return [each.message.body for _, each in world.actions if isinstance(each, Send | Broadcast)]
