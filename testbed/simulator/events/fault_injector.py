"""Carries out a timeline of faults in a simulated run. Each step happens exactly at its time.

It differs from emulation in three ways. A simulated host does not notice that its link is down,
whereas an emulated host's sends fail. The queue of a slow node never overflows. All routers change
their routes at once.
"""

from collections.abc import Sequence, Set

from agents.api import NodeId
from agents.seeds import derive
from testbed.experiment.faults import Fault
from testbed.experiment.faults.timeline import Playback, State, Step, Timeline
from testbed.experiment.faults.weather import Weather
from testbed.simulator.events.engine import Simulation
from topologies.links import ticket_draws


class SimulatedFaultInjector:
    """The faults of one simulated run, whose timeline begins at `start_ns`.

    A run waits only for the *correct* nodes: those that have not failed, and that `source` can
    reach. With `forgets`, the protocol loses the multicast in a restart, so the node must receive
    it again.
    """

    def __init__(
        self,
        simulation: Simulation,
        faults: Sequence[Fault],
        timeline: Timeline,
        *,
        seed: int,
        source: NodeId,
        start_ns: int = 0,
        forgets: bool = False,
    ) -> None:
        self.state = State(simulation.network.nodes, timeline)
        self._simulation = simulation
        self._faults = faults
        self._playback = Playback(timeline)
        self._source = source
        self._start_ns = start_ns
        self._forgets = forgets
        self._ever_reached: set[NodeId] = set()
        self._reached: set[NodeId] = set()
        self._correct: Set[NodeId] = frozenset()
        self._unreached: set[NodeId] = set()
        """The correct nodes that the multicast has not reached."""
        self._changed_nodes: list[NodeId] = []
        """The nodes that steps have affected since `_unreached` was last updated."""
        self._maybe_failed: set[NodeId] = set()
        """The nodes that steps have affected. Once no more nodes will recover, the run stops
        waiting for those of them that have failed."""
        self._interrupted = False
        self._losses = {
            index: _FaultLoss(simulation, fault, timeline.targets[index], seed, index)
            for index, fault in enumerate(faults)
            if fault.loss_ratio is not None
        }
        self._link_profiles = {
            index: Weather(simulation.network.graph, fault.profile)
            for index, fault in enumerate(faults)
            if fault.profile is not None
        }

    def play_on(self, horizon_ns: int) -> bool:
        """Continues a begun run until all correct nodes have the multicast and no more nodes will
        come back. Returns false if it reaches `horizon_ns` first."""
        simulation = self._simulation
        while True:
            self._update_missing_count()
            simulation.advance(horizon_ns, until_all=True)
            if not self._interrupted:
                return not simulation.missing
            self._interrupted = False
            self._schedule_next_step()

    def begin(self) -> None:
        """Applies the fault steps that are due before the start, and schedules the next one."""
        self._simulation.watch = self._on_first_delivery
        self._apply_steps(self._playback.take(0.0))
        self._schedule_next_step()

    @property
    def faulty(self) -> frozenset[int]:
        """The nodes that are not correct now."""
        return frozenset(range(self.state.nodes)) - self.state.correct(self._source)

    def holds_messages(self) -> bool:
        """See `State.holds_messages`."""
        return self.state.holds_messages(self._playback)

    def _schedule_next_step(self) -> None:
        if self._playback.next_s < float("inf"):
            due_ns = self._start_ns + round(self._playback.next_s * 1e9)
            self._simulation.at(max(due_ns, self._simulation.now_ns), self._apply_due_steps)

    def _apply_due_steps(self) -> None:
        self._apply_steps(self._playback.take(self._get_timeline_seconds() + 1e-9))
        self._update_missing_count()
        self._schedule_next_step()

    def _on_first_delivery(self, node: NodeId) -> None:
        """Counts a node as reached, which may trigger faults that wait for a fraction of reached
        nodes."""
        self._reached.add(node)
        self._ever_reached.add(node)
        self._unreached.discard(node)
        before_s = self._playback.next_s
        fraction = len(self._ever_reached) / self.state.nodes
        self._playback.reached(fraction, self._get_timeline_seconds())
        self._update_missing_count()
        if self._playback.next_s < before_s:
            # A step is now due earlier than scheduled. Makes `advance` return, so that `play_on`
            # can schedule it.
            self._interrupted = True
            self._simulation.missing = 0

    def _get_timeline_seconds(self) -> float:
        """Returns the simulation's present time, in seconds since the start of the fault
        timeline."""
        return (self._simulation.now_ns - self._start_ns) / 1e9

    def _update_missing_count(self) -> None:
        correct = self.state.correct(self._source)
        if correct is not self._correct:
            self._correct, self._unreached = correct, set(correct - self._reached)
        else:
            for node in self._changed_nodes:
                if node in correct and node not in self._reached:
                    self._unreached.add(node)
                else:
                    self._unreached.discard(node)
        self._changed_nodes.clear()
        self._simulation.missing = len(self._unreached) + self._playback.has_pending_recovery

    def _apply_steps(self, steps: Sequence[Step]) -> None:
        simulation = self._simulation
        for step in steps:
            self._apply_step(step)
        state = self.state
        if (
            not self._playback.has_pending_recovery
        ):  # as in emulation, a stream then ignores failed nodes
            for node in filter(state.has_failed, self._maybe_failed):
                simulation.exempt(node)
            self._maybe_failed.clear()
        simulation.transport.reaches = None if state.quiet else self._can_reach
        simulation.transport.forwards = self._escapes_loss if state.lossy else None

    def _apply_step(self, step: Step) -> None:
        simulation = self._simulation
        changed = self.state.apply(step)
        numbers = [key for key in changed if isinstance(key, int)]
        if step.effect and step.effect.on == "agent":
            self._changed_nodes += step.nodes or range(self.state.nodes)
            self._maybe_failed.update(step.nodes)
        if step.do == "weather":
            for port, impairment in self._link_profiles[step.fault].take(numbers[0]).items():
                simulation.paths.impair(port, impairment)
        elif step.do in ("down", "up", "reroute"):
            simulation.transport.unplugged = self.state.down
            changes_router_links = len(numbers) < len(changed)  # their keys are names
            if step.do == "reroute" or changes_router_links:
                simulation.paths.switch(*self.state.links(simulation.network.graph))
        elif step.do in ("cut", "join", "lossy", "clear"):
            pass  # `_can_reach` and `_escapes_loss` read these from the state
        else:
            for node in numbers:
                self._apply_to_node(step, node)

    def _apply_to_node(self, step: Step, node: NodeId) -> None:
        simulation = self._simulation
        match step.do:
            case "kill":
                simulation.crash(node)
            case "restart":
                self._restart_node(node)
            case "pause":
                simulation.pause(node)
            case "resume":
                simulation.resume(node)
            case "drop" | "forward":
                simulation.nodes[node].drops = step.do == "drop"
            case "clock":
                simulation.clock_step(node, self._faults[step.fault].seconds or 0.0)
            case "leave":
                simulation.leave(node)
            case "flip":
                simulation.flip(node, int(self._faults[step.fault].bit or 0))
            case _:
                raise ValueError(f"{__name__} has no case for the step {step.do!r}")

    def _restart_node(self, node: NodeId) -> None:
        if self._forgets and node in self._reached:
            self._reached.remove(node)
            self._simulation.forget(node)
        self._simulation.restart(node)

    def _can_reach(self, sender: NodeId, receiver: NodeId) -> bool:
        return not self.state.are_disconnected(sender, receiver) and self._escapes_loss(receiver)

    def _escapes_loss(self, location: NodeId | str) -> bool:
        """Draws whether a datagram to a node, or at a router, escapes the loss of all active
        faults."""
        return not any(self._losses[index].drops_at(location) for index in self.state.lossy)


class _FaultLoss:
    """The additional loss of one fault, towards some nodes or at a router."""

    def __init__(
        self, simulation: Simulation, fault: Fault, targets: Sequence[int], seed: int, index: int
    ) -> None:
        self._locations: frozenset[NodeId | str] = frozenset(
            targets if fault.router is None else (fault.router,)
        )
        self._tickets = simulation.paths.tickets
        """With tickets, the fault drops the same datagrams as in an emulation in virtual time."""
        self._hash_seeds = {
            location: ticket_draws.derive_fault_seed(index, location, simulation.network.nodes)
            for location in (self._locations if self._tickets else ())
        }
        self._ratio = fault.loss_ratio or 0.0
        self._random = derive(seed, "fault loss", index).random

    def drops_at(self, location: NodeId | str) -> bool:
        """Draws whether this fault drops a datagram to a node, or at a router."""
        if location not in self._locations:
            return False
        if self._tickets is None:
            return self._random() < self._ratio
        threshold = ticket_draws.compute_loss_threshold(self._ratio)
        return ticket_draws.is_lost(self._tickets.current, self._hash_seeds[location], threshold)
