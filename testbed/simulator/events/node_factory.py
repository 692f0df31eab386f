"""Creates the nodes of a simulated run, each with its protocol object, random numbers and clock.

A node gets the same seeds and `View` (its knowledge of the other nodes) as an emulated agent gets
in `agents.runtime.protocol_run`.
"""

from collections.abc import Mapping
from random import Random
from typing import Any, cast

from agents import edge_list, streams
from agents.api import NodeId, Protocol, View
from agents.options import make
from agents.receipts import Receipts
from agents.registry import Plugin
from agents.seeds import derive
from agents.timing import Timing
from testbed.simulator.events.multicast_schedule import MulticastSchedule
from testbed.simulator.events.node import ClockOffsetWrapper, SimulatedNode, SynchronousWrapper
from testbed.simulator.events.unicast_paths import Network

_UNUSED_RANDOM = Random(0)
"""Passed to timing modes that draw no random numbers, which saves seeding a generator per node."""


class NodeFactory:
    """Creates the nodes of one run, at its start and at their restarts."""

    def __init__(
        self,
        network: Network,
        plugin: Plugin,
        options: Mapping[str, Any],
        schedule: MulticastSchedule,
        *,
        seed: int,
        timing: str,
        round_s: float,
        overlay: str,
        verifies_deliveries: bool,
        messages_take_time: bool,
    ) -> None:
        """Raises `OptionError` if the protocol rejects the options. `overlay` is the text of an
        edge list that defines each node's neighbours, or "". With `verifies_deliveries`, a node may
        deliver only the payloads that it has received. `messages_take_time` is false if every
        message arrives at once."""
        self._options = make(plugin.protocol.Options, options)
        plugin.protocol.check(self._options, network.nodes)
        self._network = network
        self._protocol_class = plugin.protocol
        self._seed = seed
        self._timing_mode = timing
        self._round_s = round_s
        self._payload_bytes = schedule.payload_bytes
        self._payloads_to_verify = schedule.total if verifies_deliveries else 0
        self._fixed_payload_parts = streams.list_fixed_payload_parts(
            schedule.payloads, schedule.payload_bytes
        )
        self._neighbours = edge_list.parse(overlay, network.nodes) if overlay else None
        self._messages_take_time = messages_take_time
        self._clock_offsets_s: dict[NodeId, float] = {}
        """The seconds by which the clock of a node is ahead, if a fault has changed it."""

    def create(self, me: NodeId, restarts: int = 0) -> SimulatedNode:
        """Returns a node that has not started yet. After a restart, it draws new random numbers."""
        network, seed = self._network, self._seed
        seed_suffix = f" {restarts}" if restarts else ""
        members = network.views[me]
        neighbours = self._neighbours[me] if self._neighbours else None
        view = View(
            me,
            members.groups,
            members.subnets,
            seed,
            neighbours,
            self._round_s,
            self._payload_bytes,
        )
        targets_random = derive(seed, me, "targets" + seed_suffix)
        protocol = self._protocol_class(view, self._options, targets_random)
        phase_random = _UNUSED_RANDOM
        # Only these modes start rounds at random times: with a random phase, or at exponential
        # intervals.
        if self._timing_mode in ("free", "poisson"):
            phase_random = derive(seed, me, "phase" + seed_suffix)
        timing = Timing(self._timing_mode, self._round_s, phase_random)
        # The second argument is the offset of the node's row in the flat table of network paths.
        node = SimulatedNode(me, network.graph.sender_group[me] * network.columns, protocol, timing)
        node.life = restarts  # the number of its earlier starts
        # `Receipts` checks that the node delivers only payloads that it has received.
        node.receipts = Receipts(
            self._protocol_class, me, self._fixed_payload_parts, self._payloads_to_verify
        )
        # With synchronous rounds, a protocol without timers sees a clock that advances only once
        # per round. The wrapper hides the time that passes in between.
        if self._messages_take_time and timing.stands_still(protocol):
            node.protocol = cast(Protocol, SynchronousWrapper(protocol, timing))
        if me in self._clock_offsets_s:
            self._apply_clock_offset(node)
        return node

    def step_clock(self, node: SimulatedNode, seconds: float) -> None:
        """Moves the clock that a node's protocol sees forwards. The offset survives restarts."""
        self._clock_offsets_s[node.me] = self._clock_offsets_s.get(node.me, 0.0) + seconds
        self._apply_clock_offset(node)

    def _apply_clock_offset(self, node: SimulatedNode) -> None:
        protocol = node.protocol
        inner = protocol.inner if isinstance(protocol, ClockOffsetWrapper) else protocol
        node.protocol = cast(Protocol, ClockOffsetWrapper(inner, self._clock_offsets_s[node.me]))
