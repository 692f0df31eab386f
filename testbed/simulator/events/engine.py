"""Runs the protocol objects of the agents in simulated time. Runs are deterministic.

Protocol objects, seeds, timing modes and records are the same as in the UDP driver
(`agents.runtime.protocol_run`). So a node draws the same targets and phases here as in emulation,
if the run has the same seed. A transport carries the messages over the links of the graph. The
guarantees of `agents.api` apply here too.

A *wake-up* is a node's round or timer that is due. At one instant, wake-ups come before messages,
as in the UDP driver. So with `timing = "sync"` all rounds of an instant begin before its first
message is received. Wake-ups of one instant have the order in which they were set. Messages have
the order of their arrival, and then of their sending. A node that crashes loses its timers,
messages that it has not handled yet, and all values that it did not `Store`. Packets that it has
sent are still delivered. When a paused node continues, it handles everything that was due
meanwhile, wake-ups first.

The model omits socket overflows, and the nodes' CPU time other than `check_ms`.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Callable, Mapping, Sequence
from heapq import heappop, heappush, heapreplace
from itertools import count
from math import inf
from typing import TYPE_CHECKING, Any

from agents import streams
from agents.api import (
    Action,
    Actions,
    Broadcast,
    CancelTimer,
    Deliver,
    Lost,
    Message,
    MessageId,
    NodeId,
    Note,
    Protocol,
    Radio,
    Send,
    SetTimer,
    Store,
)
from agents.registry import Plugin
from agents.runtime import endless, error_location, protocol_run
from agents.runtime.protocol_run import SHARED_MULTICAST_ID, ProtocolError
from agents.wire import Reason
from testbed.errors import TestbedError
from testbed.simulator.events import trace_recorder
from testbed.simulator.events.datagrams import DatagramTransport
from testbed.simulator.events.hops import Crossing
from testbed.simulator.events.multicast_schedule import MulticastSchedule
from testbed.simulator.events.node import (
    SimulatedNode,
    Wake,
)
from testbed.simulator.events.node_factory import NodeFactory
from testbed.simulator.events.tcp import TcpTransport
from testbed.simulator.events.trace_recorder import (
    BLOCK,
    DELIVER,
    DROP,
    DUPLICATE,
    ERROR,
    MULTICAST,
    NOTE,
    NOTHING,
    RECEIVE,
    START,
    STOP,
    TICK,
    WIDTH,
    EventFields,
    Recorder,
)
from testbed.simulator.events.unicast_paths import Network, Paths

if TYPE_CHECKING:
    from testbed.simulator.events.meter import Meter

_SINGLE_MULTICAST = {SHARED_MULTICAST_ID}
"""The value of `node.settled` once a node has delivered the only multicast of a run, or declared it
lost. All nodes share this set."""

_CHECK_TIMER = -1
"""The name of the timer that fires when a received message has waited for `check_ms`."""


class StandstillError(TestbedError):
    """Time stands still, because the protocol causes events without end at one instant, or messages
    that multiply."""


class Simulation:
    """One run. Times are nanoseconds since its start; `advance` moves them.

    Each of `sources` sends `messages` multicasts, the first one `warm_up_s` after the start, and
    the others `interval_s` apart. With "all", every node holds one multicast from the start.
    `infected` counts the nodes that have delivered a multicast, `failures` lists the errors of
    protocols. `overlay` is the text of an edge list. A received payload waits for `check_ms`.
    With `checked`, a node may deliver only payloads that it has received. `transport` is "udp" or
    "tcp". With the `clock` "skip", links lose and delay the same datagrams as an emulation in
    virtual time, so the run must be one that virtual time supports. `max_events` replaces the usual
    limit on the events of one instant.

    `unsettled` counts the nodes that have not yet delivered or declared lost every multicast.
    Faults set `watch`, and `reaches`, `forwards` and `unplugged` of the attribute `transport`.
    `watch` is called at each node's first delivery, and may set `missing`, the number of nodes that
    `until_all` waits for. A `meter` is read whenever it is due, before the events and faults of
    that instant.
    """

    def __init__(
        self,
        network: Network,
        plugin: Plugin,
        options: Mapping[str, Any],
        *,
        seed: int,
        timing: str = "free",
        round_s: float = 0.5,
        sources: Sequence[NodeId] | str = (0,),
        payload_bytes: int = 64,
        messages: int = 1,
        interval_s: float = 0.0,
        warm_up_s: float = 0.0,
        record: Recorder | None = None,
        payloads: str = "",
        overlay: str = "",
        check_ms: float = 0.0,
        checked: bool = True,
        transport: str = "udp",
        clock: str = "real",
        max_events: int = 0,
    ) -> None:
        self._schedule = MulticastSchedule(
            sources, messages, interval_s, warm_up_s, payloads, payload_bytes
        )
        self._multicast_count = self._schedule.total
        self._check_ns = round(check_ms * 1e6)
        self._node_factory = NodeFactory(
            network,
            plugin,
            options,
            self._schedule,
            seed=seed,
            timing=timing,
            round_s=round_s,
            overlay=overlay,
            verifies_deliveries=checked,
            messages_take_time=network.slow or self._check_ns > 0 or transport == "tcp",
        )
        self.network = network
        self.recorder = record or Recorder()
        self._write = self.recorder.flat.extend
        self.now_ns = 0
        self.infected = 0
        self.failures: list[str] = []
        self.paths = Paths(network, seed, hashed=clock == "skip")
        transport_arguments = self, self.paths, plugin, payload_bytes, self.recorder
        if transport == "udp":
            self.transport = DatagramTransport(*transport_arguments)
        elif transport == "tcp":
            self.transport = TcpTransport(*transport_arguments, self._schedule.due_ns(0))
        else:
            raise TestbedError(f'transport={transport!r}: choose "udp" or "tcp"')
        self._arrived, self._steps = self.transport.arrived, self.transport.steps
        self.watch: Callable[[NodeId], None] | None = None
        self.meter: Meter | None = None
        self._plugin = plugin
        self._started = False
        self._now_s = 0.0
        self._serials = count()
        self._scheduled_calls: list[tuple[int, int, Callable[[], None]]] = []
        self._stored: dict[NodeId, dict[str, bytes]] = {}
        self._will_return: dict[NodeId, bool] = {}
        self._exempt: set[NodeId] = set()
        self._last_busy_node: NodeId = 0
        """The node that last kept the run from being quiet. It probably still does."""
        self._timer_heap: list[Wake] = []
        self._max_events = max_events or endless.max_events(network.nodes)
        self._max_flights = max(
            self._max_events, endless.max_copies(network.nodes, self._multicast_count)
        )
        self.nodes = [self._node_factory.create(me) for me in range(network.nodes)]
        self.missing = self.unsettled = network.nodes

    def at(self, time_ns: int, call: Callable[[], None]) -> None:
        """Schedules a call at a given time, before all other events of that instant. Calls of one
        instant keep their order.

        Raises `TestbedError` for a time in the past.
        """
        if time_ns < self.now_ns:
            raise TestbedError(
                f"{time_ns} ns is in the past (the current time is {self.now_ns} ns); use a later "
                "time"
            )
        heappush(self._scheduled_calls, (time_ns, next(self._serials), call))

    def advance(
        self, until_ns: int, *, until_all: bool = False, until_settled: bool = False
    ) -> None:
        """Runs the simulation up to the time `until_ns`.

        `until_all` ends the run with the last node's infection, `until_settled` when every node has
        delivered each multicast or declared it lost. Raises `StandstillError`.
        """
        if not self._started:
            self._start_all_nodes()
        while self.meter and self.meter.due_ns <= until_ns:
            if self._run_calls_and_events(self.meter.due_ns - 1, until_all, until_settled):
                return
            self.meter.read()
        self._run_calls_and_events(until_ns, until_all, until_settled)

    def _run_calls_and_events(self, until_ns: int, until_all: bool, until_settled: bool) -> bool:
        """Like `_run_events_until`, but also makes the calls that `at` has scheduled."""
        while self._scheduled_calls and self._scheduled_calls[0][0] <= until_ns:
            if self._run_events_until(self._scheduled_calls[0][0] - 1, until_all, until_settled):
                return True
            self.now_ns, _, call = heappop(self._scheduled_calls)
            self._now_s = self.now_ns / 1e9
            call()
        return self._run_events_until(until_ns, until_all, until_settled)

    def _run_events_until(self, until_ns: int, until_all: bool, until_settled: bool) -> bool:
        """Handles the events up to `until_ns`. Returns true if `until_all` or `until_settled` ended
        the run before."""
        timers, flights, arrived = self._timer_heap, self.transport.flights, self._arrived
        flat, block_size, steps = self.recorder.flat, BLOCK * WIDTH, self._steps
        if until_ns >= self.now_ns:
            self._run_instant()
        while not ((until_all and not self.missing) or (until_settled and not self.unsettled)):
            next_ns = timers[0][0] if timers else until_ns + 1
            if flights and flights[0][0] < next_ns:
                next_ns = flights[0][0]
            if steps and steps[0][0] <= next_ns and steps[0][0] <= until_ns:
                self.transport.step()
                if arrived:  # over links that take no time
                    self._run_instant()
                continue
            if next_ns > until_ns:
                self.now_ns = max(self.now_ns, until_ns)
                self._now_s = self.now_ns / 1e9
                return False
            self.now_ns = next_ns
            self._now_s = next_ns / 1e9
            while flights and flights[0][0] == next_ns:
                arrived.append(heappop(flights)[2:])
            if not arrived:
                self._handle_wakeup(timers[0])  # mostly a round is the only event of its instant
            if arrived or (timers and timers[0][0] <= next_ns):
                self._run_instant()
            if len(flat) > block_size:
                self.recorder.pack()
                if len(flights) > self._max_flights:
                    problem = endless.describe_storm(len(flights))
                    raise StandstillError(f"protocol {self._plugin.name}: {problem}")
        return True

    def advance_until_quiet(self, until_ns: int, waits: Callable[[], bool] = bool) -> bool:
        """Runs until no node will send again and the callback `waits` returns false, at most up to
        `until_ns`. Returns whether the run is quiet then."""
        flights, steps = self.transport.flights, self._steps
        max_packets = endless.max_in_flight(self._plugin.protocol, len(flights) + len(steps))
        while self.transport.busy or self._has_busy_node() or waits():
            if self.now_ns >= until_ns or len(flights) + len(steps) > max_packets:
                return False
            due = (
                queue[0][0]
                for queue in (self._timer_heap, flights, steps, self._scheduled_calls)
                if queue
            )
            self.advance(max(self.now_ns, min(until_ns, min(due, default=until_ns))))
        return True

    def _has_busy_node(self) -> bool:
        """Returns whether any node will send again even if it receives nothing."""
        for _ in self.nodes:
            node = self.nodes[self._last_busy_node]
            try:
                if not node.over and (node.timers or node.protocol.is_gossiping()):
                    return True
            except Exception as error:
                self._fail_node(node, error)
            self._last_busy_node = (self._last_busy_node + 1) % len(self.nodes)
        return False

    def pending(self) -> str:
        """Returns what could still make a node act: "events" (a packet or a timer), "rounds" (only
        its rounds or a fault), or "nothing"."""
        running = [node for node in self.nodes if not node.over]
        if self.transport.busy or any(node.timers for node in running):
            return "events"
        handlers = (getattr(node.protocol.on_round, "__func__", None) for node in running)
        has_rounds = any(handler is not Protocol.on_round for handler in handlers)
        return "rounds" if has_rounds or self._scheduled_calls else "nothing"

    def transferring(self) -> bool:
        """Returns whether TCP still brings data to a node that lacks a multicast, and has made
        progress in the second half of the run so far."""
        receivers = self.transport.receivers_since(self.now_ns // 2)
        return any(len(self.nodes[me].settled or ()) < self._multicast_count for me in receivers)

    def drain(self, within_s: float = inf) -> None:
        """Lets the packets in queues cross their routers, so that they are counted like datagrams
        that meet no queue. Call it only at the end of a run; no node receives them.
        Packets that still wait after `within_s` are not counted."""
        self.transport.drain(self.now_ns + within_s * 1e9)

    def stop(self) -> None:
        """Ends the run at every node that is up. Paused nodes continue first."""
        self.transport.stop()
        for node in self.nodes:
            self.resume(node.me)
            if not node.over:
                node.over = True
                self._record_event(node, STOP)

    @property
    def crossings(self) -> list[Crossing]:
        """The packets that the core router has forwarded so far."""
        return list(self.paths.crossings.values())

    def _start_all_nodes(self) -> None:
        self._started = True
        for node in self.nodes:
            if not node.down:
                self._start_node(node)

    def _run_instant(self) -> None:
        """Handles all events of this instant, including events that they cause without delay."""
        timers, arrived, now_ns = self._timer_heap, self._arrived, self.now_ns
        for _ in range(self._max_events):
            if timers and timers[0][0] <= now_ns:
                self._handle_wakeup(timers[0])
            elif arrived:
                self._receive_message(*arrived.popleft())
            elif (steps := self._steps) and steps[0][0] <= now_ns:
                while steps and steps[0][0] <= now_ns:
                    self.transport.step()
            else:
                return
        raise StandstillError(
            f"protocol {self._plugin.name}: time is stuck after {self._max_events} events at "
            f"{self._now_s} s; does a timer keep rescheduling itself in the past, or does every "
            "message trigger another?"
        )

    def _handle_wakeup(self, wake: Wake) -> None:
        """Handles the earliest wake-up: a node's round, timer, next multicast, or the end of a
        payload check."""
        due_ns, serial, node, name = wake
        if node.over:
            heappop(self._timer_heap)
            if node.held is not None:
                node.held.append(wake)
            return
        try:
            if name is None:
                timing = node.timing
                k = timing.begin()
                heapreplace(
                    self._timer_heap, (round(timing.due * 1e9), next(self._serials), node, None)
                )
                late_ns = self.now_ns - due_ns  # only after a pause
                fields = EventFields(value=float(late_ns)) if late_ns else NOTHING
                self._write((self.now_ns, node.me, TICK, -1, k, fields))
                actions = node.protocol.on_round(k, self._now_s)
            else:
                heappop(self._timer_heap)
                if node.timers is None or node.timers.get(name) != serial:
                    return  # replaced or cancelled
                del node.timers[name]
                if isinstance(name, str):
                    actions = node.protocol.on_timer(name, self._now_s)
                elif name == _CHECK_TIMER:
                    self._end_check(node)
                    return
                else:
                    self._perform_actions(node, self._begin_multicast(node))
                    self._schedule_multicast(node)
                    return
            if actions:
                self._perform_actions(node, actions)
        except Exception as error:
            self._fail_node(node, error)

    def _receive_message(
        self, to: NodeId, sender: NodeId, message: Message, checked: bool = False
    ) -> None:
        node = self.nodes[to]
        if node.over or not (node.listening or checked):
            if node.held is not None:
                node.held.append((0, 0, to, sender, message))
            if node.held is not None or node.down:
                return
            reason = Reason.other_run if node.over else Reason.radio_off
            fields = EventFields(
                message.TYPE, bytes=self.transport.size_of(message), reason=int(reason)
            )
            peer = -1 if node.over else sender
            self._write((self.now_ns, to, DROP, peer, 0, fields))
            return
        if self._check_ns and not checked and sender != to and node.receipts.has_payload(message):
            self._begin_check(node, sender, message)
            return
        is_duplicate = (message.origin, message.sequence) in node.delivered
        kind = DUPLICATE if is_duplicate else RECEIVE
        self._write((self.now_ns, to, kind, sender, 0, message))
        try:
            if node.receipts.searching:
                node.receipts.receive(message)
            actions = node.protocol.on_message(message, sender, self._now_s)
            if actions:
                self._perform_actions(node, actions, sender, message)
        except Exception as error:
            self._fail_node(node, error)

    def _begin_check(self, node: SimulatedNode, sender: NodeId, message: Message) -> None:
        end_ns = self.now_ns + self._check_ns
        if not node.checking:
            node.checking = deque()
            self._set_timer(node, _CHECK_TIMER, end_ns)
        node.checking.append((end_ns, sender, message))
        try:
            self._perform_actions(node, node.protocol.on_arrival(message, sender, self._now_s))
        except Exception as error:
            self._fail_node(node, error)

    def _end_check(self, node: SimulatedNode) -> None:
        assert node.checking
        _, sender, message = node.checking.popleft()
        if node.checking:
            self._set_timer(node, _CHECK_TIMER, node.checking[0][0])
        self._receive_message(node.me, sender, message, checked=True)

    def _perform_actions(
        self,
        node: SimulatedNode,
        actions: Sequence[Action],
        sender: NodeId = -1,
        cause: Message | None = None,
    ) -> None:
        for action in node.receipts.withhold(actions) if node.drops else actions:
            if isinstance(action, Send):
                if isinstance(action.to, int):
                    self.transport.send(node, action.to, action.message, self.now_ns)
                else:
                    self.transport.send_to_group(node, action, self.now_ns)
            elif isinstance(action, Deliver):
                self._deliver(node, action, sender, cause)
            else:
                self._perform_other_action(node, action)

    def _perform_other_action(self, node: SimulatedNode, action: Action) -> None:
        if isinstance(action, SetTimer):
            self._set_timer(node, action.name, round(action.at * 1e9))
        elif isinstance(action, CancelTimer):
            if node.timers is not None:
                node.timers.pop(action.name, None)
        elif isinstance(action, Note):
            self._record_event(node, NOTE, trace_recorder.note(action.kind, action.value), 0)
        elif isinstance(action, Lost):
            origin, sequence = action.id
            self._record_event(
                node, trace_recorder.LOST, EventFields(origin=origin, sequence=sequence)
            )
            self._mark_settled(node, action.id)
        elif isinstance(action, Radio):
            node.listening = action.on
        elif isinstance(action, Broadcast):
            self.transport.send_to_group(node, action, self.now_ns)
        elif isinstance(action, Store):
            self._stored.setdefault(node.me, {})[action.key] = action.value
        else:
            raise ProtocolError(f"{type(action).__name__} is not an action")

    def _set_timer(self, node: SimulatedNode, name: str | int, due_ns: int) -> None:
        if node.timers is None:
            node.timers = {}
        serial = node.timers[name] = next(self._serials)
        heappush(self._timer_heap, (due_ns, serial, node, name))

    def _deliver(
        self, node: SimulatedNode, action: Deliver, sender: NodeId, cause: Message | None
    ) -> None:
        id, hop = action.id, action.hop
        if id in node.delivered:
            raise ProtocolError(f"{id} is delivered twice")
        if error := node.receipts.deliver(id):
            raise ProtocolError(error)
        if hop is None and cause is not None and cause.id == id:
            hop = cause.hop + 1
        parent = -1 if hop is None else sender  # `sender` is -1 if no message caused this
        fields = EventFields(origin=id.origin, sequence=id.sequence, hop=hop or 0, parent=parent)
        self._record_event(node, DELIVER, fields)
        self._mark_settled(node, id)
        if isinstance(node.delivered, set):
            node.delivered.add(id)
            return
        node.delivered = {id}
        if not node.reached:
            node.reached = True
            self.infected += 1
            self.missing -= 1
            if self.watch is not None:
                self.watch(node.me)
        if node.timing.infect(self._now_s):
            self._schedule_round(node)

    def _mark_settled(self, node: SimulatedNode, id: MessageId) -> None:
        if node.me in self._exempt:
            return
        if (
            self._multicast_count == 1
        ):  # most runs have one multicast, and need no set for each node
            if node.settled is None:
                node.settled = _SINGLE_MULTICAST
                self.unsettled -= 1
        elif self._multicast_count:
            settled = node.settled = node.settled or set()
            before = len(settled)
            settled.add(id)
            if before < len(settled) == self._multicast_count:
                self.unsettled -= 1

    def _fail_node(self, node: SimulatedNode, error: Exception) -> None:
        """Records an exception of the protocol, and ends the run at this node only."""
        reason = error_location.describe_error(error, node.protocol)
        name = self.network.graph.hosts[node.me].name
        self.failures.append(f"the agent of {name} failed: {reason}")
        self._record_event(node, ERROR)
        self._record_event(node, STOP)
        node.over = True

    def _schedule_round(self, node: SimulatedNode) -> None:
        if node.timing.due < inf:
            due_ns = round(node.timing.due * 1e9)
            heappush(self._timer_heap, (due_ns, next(self._serials), node, None))

    def _record_event(
        self, node: SimulatedNode, kind: int, fields: EventFields = NOTHING, k: int | None = None
    ) -> None:
        own_round = node.timing.k if k is None else k
        self._write((self.now_ns, node.me, kind, -1, own_round, fields))

    # Faults of nodes

    def crash(self, me: NodeId, *, returns: bool = True) -> None:
        """Crashes a node. With `returns` false, the run does not wait for it any more.

        Raises `TestbedError` if the node is down.
        """
        node = self._require_up(me, "crash")
        node.over = node.down = True
        node.held = None
        self._will_return[me] = returns
        self.transport.crash(me)
        if not returns:
            self._adjust_awaited(node, -1)

    def exempt(self, me: NodeId) -> None:
        """Stops waiting for a node to deliver or give up the multicasts of a stream. It is for
        nodes that the run still waits for, so not after `crash(returns=False)`."""
        if me not in self._exempt and len(self.nodes[me].settled or ()) < self._multicast_count:
            self._exempt.add(me)
            self.unsettled -= 1

    def forget(self, me: NodeId) -> None:
        """Counts an infected node as not infected again, because it has lost its multicast."""
        self.nodes[me].reached = False
        self.infected -= 1
        self.missing += 1

    def restart(self, me: NodeId) -> None:
        """Starts a node again, with the values that it stored. Raises `TestbedError` if it is up.

        It draws new random numbers, and sends the multicasts that are due from now on.
        """
        old = self.nodes[me]
        if not old.down:
            raise TestbedError(f"node {me} is up; crash it before it can restart")
        node = self.nodes[me] = self._node_factory.create(me, old.life + 1)
        node.reached, node.settled, node.drops = old.reached, old.settled, old.drops
        if not self._will_return.pop(me):
            self._adjust_awaited(node, 1)
        node.timing.resume(self._now_s)
        node.begun = self._schedule.count_due(me, self.now_ns)
        self._start_node(node)

    def pause(self, me: NodeId) -> None:
        """Stops a node like SIGSTOP. Raises `TestbedError` if it is down or paused."""
        node = self._require_up(me, "pause")
        if node.held is not None:
            raise TestbedError(f"node {me} is paused; resume it first")
        if not node.over:
            node.over, node.held = True, []

    def resume(self, me: NodeId) -> None:
        """Continues a paused node. Does nothing if the node is not paused."""
        node = self.nodes[me]
        held, node.held = node.held, None
        if held is None:
            return
        node.over = False
        for each in held:
            if isinstance(each[2], SimulatedNode):
                heappush(self._timer_heap, each)
            else:
                self._arrived.append(each[2:])

    def clock_step(self, me: NodeId, seconds: float) -> None:
        """Changes the clock that a node's protocol sees, also after a restart. Positive seconds go
        forwards."""
        self._node_factory.step_clock(self.nodes[me], seconds)

    def flip(self, me: NodeId, bit: int) -> None:
        """Flips a bit of a node's data, unless the node is down."""
        node = self.nodes[me]
        if not node.down:
            try:
                node.protocol.flip(bit)
            except Exception as error:
                self._fail_node(node, error)

    def leave(self, me: NodeId) -> None:
        """Calls the protocol's `on_leave`, unless the node is down or paused. After that, the node
        neither sends nor receives."""
        node = self.nodes[me]
        if not node.over:
            try:
                self._perform_actions(node, node.protocol.on_leave(self._now_s))
            except Exception as error:
                self._fail_node(node, error)
            node.over = True

    def _require_up(self, me: NodeId, verb: str) -> SimulatedNode:
        node = self.nodes[me]
        if node.down:
            raise TestbedError(f"node {me} is down; restart it before you {verb} it")
        return node

    def _adjust_awaited(self, node: SimulatedNode, number: int) -> None:
        """Adds a node to the nodes that the run waits for (1), or removes it (-1)."""
        if not node.reached:
            self.missing += number
        if len(node.settled or ()) < self._multicast_count:
            self.unsettled += number

    def _start_node(self, node: SimulatedNode) -> None:
        """Calls the protocol at the start or restart of a node."""
        self._record_event(node, START, k=node.life)
        self._schedule_round(node)
        protocol, now = node.protocol, self._now_s
        try:
            if node.life:
                stored = self._stored.get(node.me, {}).items()
                node.receipts.restore(stored)
                for key, value in stored:
                    protocol.on_stored(key, value)
            actions = [*protocol.on_start(now)]
            if not node.life and self._schedule.is_held_by_all:
                payload = self._schedule.make_payload(0, SHARED_MULTICAST_ID.origin)
                actions += protocol.hold(SHARED_MULTICAST_ID, payload, now)
            elif not node.life and self._schedule.sends_at_start(node.me):
                actions += self._begin_multicast(node)
            self._perform_actions(node, actions)
            self._schedule_multicast(node)
        except Exception as error:
            self._fail_node(node, error)

    def _begin_multicast(self, node: SimulatedNode) -> Actions:
        node.begun += 1
        payload = self._schedule.make_payload(node.begun - 1, node.me)
        actions = node.protocol.multicast(payload, self._now_s)
        origin, sequence = streams.find_multicast_id(node.me, actions)
        self._record_event(node, MULTICAST, EventFields(origin=origin, sequence=sequence))
        return actions

    def _schedule_multicast(self, node: SimulatedNode) -> None:
        if node.begun < self._schedule.counts.get(node.me, 0):
            self._set_timer(node, protocol_run.MULTICAST, self._schedule.due_ns(node.begun))
