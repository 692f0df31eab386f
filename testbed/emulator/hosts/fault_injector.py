"""Injects the faults of a timeline into an emulated network, with signals and firewall rules.

A killed agent gets SIGKILL and loses its socket. A paused agent is stopped, and its socket fills.
Links go down at both ends. Firewall rules at the routers implement partitions and injected packet
loss (`testbed.emulator.hosts.fault_rules`). A "weather" fault changes the impairments of links over
time, following a table (its profile). The `Session` controls the agents of the network.

Each step is done at its time, or some milliseconds later on a busy machine. `executed_steps` has
the actual times. If a step is too late, `lateness_error` has the reason to void the runs. If a step
makes nodes late, that lateness is expected and voids no run, see
`testbed.records.fidelity.expected_lateness`. After the runs, all faults are undone.
"""

import signal
from collections.abc import Iterable, Mapping, Sequence
from contextlib import AbstractContextManager, nullcontext
from math import inf
from typing import Any

from testbed.emulator.hosts import kernel_counts
from testbed.emulator.hosts.session import Session
from testbed.emulator.routing.multicast import Port
from testbed.emulator.shaping import hashed_loss
from testbed.experiment.faults import Fault
from testbed.experiment.faults.timeline import (
    ENDS,
    Playback,
    State,
    Step,
    Timeline,
    find_link_by_key,
)
from testbed.experiment.faults.weather import Weather, key_by_router_port
from testbed.experiment.plan.void_reasons import VoidReason
from testbed.records.fidelity import health
from testbed.records.fidelity.expected_lateness import Window
from topologies.graph import Graph


class FaultInjector:
    """Injects the faults of one batch of runs. Times are nanoseconds on the agents' clock."""

    def __init__(
        self,
        session: Session,
        faults: Sequence[Fault],
        timeline: Timeline,
        round_s: float,
        scale_s: float | None = None,
    ) -> None:
        """Prepares the rules and routes that the timeline needs. A step counts as too late after a
        tenth of `scale_s`, which defaults to `round_s`."""
        self.state = State(session.graph.nodes, timeline)
        """The effects that are in force after the steps so far."""
        self.playback = Playback(timeline)
        """A cursor in the timeline. Its `take` returns the new steps that are due by a time."""
        self._executed: list[tuple[int, dict[str, Any]]] = []
        """Each step that was done, with its time."""
        self.windows: list[Window] = []
        """The periods in which a node may be late, because a fault had paused or killed it."""
        self.unplugged: set[int] = set()
        """The nodes whose link was down at some time."""
        self.restarted: set[int] = set()
        """The nodes that were started again since the caller last cleared this."""
        self.lateness_error: VoidReason | None = None
        """The reason to void the runs if a step was too late."""
        self.start_ns = 0
        """The start of the runs, or of the first one; 0 until it is known."""
        self._session = session
        self._faults = faults
        self._graph: Graph = session.graph
        self._lateness_scale_s = scale_s or round_s
        # After a pause, a node first handles its queue. Lateness in this time is excused too.
        self._catch_up_ns = int(health.MAX_LATE_SHARE * round_s * 1e9)
        self._outage_start_ns: dict[int, int] = {}
        """When each node was last killed or paused."""
        self._restarting: set[int] = set()
        """The nodes that were restarted, and are not ready yet."""
        self._leaving: set[int] = set()
        """The nodes that have announced their departure, and are about to be killed."""
        self._overflows_before_pause: dict[int, int] = {}
        """For each node that is paused or catching up, its count of socket overflows before the
        pause."""
        self._catching_up: dict[int, int] = {}
        """For each resumed node, the time by which it should have handled its backlog."""
        self._clock_offsets_s: dict[int, float] = {}
        """Seconds by which the clock of a node is ahead, if a fault has changed it."""
        self._link_profiles = {
            index: Weather(self._graph, fault.profile)
            for index, fault in enumerate(faults)
            if fault.profile is not None
        }
        """For each "weather" fault, the profile of link impairments that change over time."""
        # `effect.on` names the target of a step. Only links and paths need firewall rules.
        if any(step.effect and step.effect.on in ("link", "path") for step in timeline.steps):
            ratios = [fault.loss_ratio or 0.0 for fault in faults]
            is_hashed = bool(session.virtual_clock_driver) and hashed_loss.check_hash(ratios)
            session.rules.install(faults, timeline, is_hashed=is_hashed)
        if timeline.steps:
            # Detours are the routes that avoid failed links.
            session.detours.prepare(timeline.detours())

    @property
    def executed_steps(self) -> list[dict[str, Any]]:
        """The steps done so far, each with its time in ns since the start (negative before it) and
        its duration."""
        return [{"at_ns": began_ns - self.start_ns, **row} for began_ns, row in self._executed]

    def begin(self) -> None:
        """Injects the faults that are due before the runs start. Agents that are then dead get no
        commands."""
        self._execute_steps(self.playback.take(0.0))

    @property
    def faulty(self) -> frozenset[int]:
        """The nodes that are now dead, paused or dropping payloads. Nodes that are only slow or cut
        off are not included."""
        return frozenset(self.state.failed)

    def seconds(self) -> float:
        """Returns the seconds since the start of the runs, which is the timeline's clock."""
        return (self._session.now_ns() - self.start_ns) / 1e9

    @property
    def next_s(self) -> float:
        """The time of the next action, on the timeline's clock; infinite if there is none."""
        caught_up_ns = min(self._catching_up.values(), default=inf)
        return min(self.playback.next_s, (caught_up_ns - self.start_ns) / 1e9)

    def advance(self) -> None:
        """Carries out all steps of the fault timeline that are due."""
        if ready := self._restarting & self._session.ready:
            self._restarting -= ready
            self._excuse_lateness(sorted(ready))
        now_ns = self._session.now_ns()
        self._excuse_overflows([node for node, at in self._catching_up.items() if at <= now_ns])
        # Steps are due at whole nanoseconds.
        self._execute_steps(self.playback.take(self.seconds() + 1e-9))

    def inject(
        self, do: str, nodes: Sequence[int] = (), sides: Sequence[frozenset[int]] = ()
    ) -> int:
        """Carries out an unscheduled fault step at once, and returns its time in ns. `do` is the
        action, such as "kill", or "cut" for a partition into `sides`. An action that ends an
        effect, such as "resume", ends it whichever fault caused it."""
        fault = len(self._faults) + len(self._executed)
        if sides:
            # `quiet` means that no partition, link failure or loss fault is in force.
            self._session.rules.add_partition(fault, sides, alone=self.state.quiet)
            self.state.add_sides(fault, sides)
        self._execute_steps(
            [Step(self.seconds(), do, tuple(nodes), fault, ends_other_faults=do in ENDS)]
        )
        return self._executed[-1][0]

    def end(self, *, revives: bool = True) -> None:
        """Undoes all faults, and waits until all agents run again and no link holds packets that a
        weather fault has delayed. If `revives` is false, killed agents stay down until
        `Session.restart_all`."""
        self._switch_host_links(sorted(self.state.down), up=True)
        for name in sorted(self.state.down_links):
            self._switch_router_link(name, up=True)
        # No link is down any more, so restore the original routes.
        self._session.detours.switch(frozenset(), frozenset())
        # `cuts` and `lossy` are the numbers of the partitions and loss faults in force.
        for fault in sorted(self.state.cuts | self.state.lossy):
            self._session.rules.switch(fault, False)
        for each in self._link_profiles.values():
            self._session.impair(each.end())
        self._resume(sorted(self.state.paused))
        if self._catching_up:
            self._session.wait_until(max(self._catching_up.values()) / 1e9)
        self._excuse_overflows([*self._catching_up])
        self._session.set_clocks(dict.fromkeys(self._clock_offsets_s, 0.0))
        self._session.set_dropping(sorted(self.state.dropping), False)
        dead = sorted(self.state.dead | self._leaving)
        if self._leaving:
            self._kill(sorted(self._leaving))
        if dead and revives:
            self._session.revive(dead)
        if revives or not dead:
            self._session.await_ready(range(self._graph.nodes))
        self._session.mark_links_up()
        if self._link_profiles:  # queued packets would delay the packets of later runs
            self._session.wait_until_idle()

    def _execute_steps(self, steps: Sequence[Step]) -> None:
        for step in steps:
            began_ns = self._session.now_ns()
            changed = self.state.apply(step)
            numbers = tuple(key for key in changed if isinstance(key, int))
            router_links = [key for key in changed if isinstance(key, str)]
            if changed or not step.effect:  # otherwise another fault has this effect already
                self._execute_step(step, numbers, router_links)
            # In virtual time, the next step may change the routers at once, so the agents must
            # finish this one first.
            if self._session.virtual_clock_driver:
                self._session.await_commands()
            self._record_step(step, numbers, began_ns)

    def _execute_step(
        self, step: Step, numbers: Sequence[int], router_links: Sequence[str]
    ) -> None:
        """Carries out one step. `numbers` identifies its targets: usually nodes, but the fault
        for a partition or loss, and the row of the profile for a "weather" step."""
        match step.do:
            case "kill":
                self._kill(numbers)
            case "restart":
                self._restart(numbers)
            case "pause":
                self._pause(numbers)
            case "resume":
                self._resume(numbers)
            case "drop" | "forward":  # the nodes start or stop dropping their outgoing payloads
                self._session.set_dropping(numbers, step.do == "drop")
            case "clock":
                self._step_clocks(numbers, self._faults[step.fault].seconds or 0.0)
            case "down" | "up":
                self._switch_host_links(numbers, up=step.do == "up")
                for name in router_links:
                    self._switch_router_link(name, up=step.do == "up")
                self._session.detours.switch(*self.state.links(self._graph))
            case "reroute":
                self._session.detours.switch(*self.state.links(self._graph))
            # Start or end a partition ("cut", "join"), or a period of loss ("lossy", "clear").
            case "cut" | "join" | "lossy" | "clear":
                for fault in numbers:
                    self._session.rules.switch(fault, step.do in ("cut", "lossy"))
            case "leave":
                self._leaving |= set(numbers)
                self._session.leave(numbers)
            case "flip":  # flips one bit of the protocol's data, as memory corruption would
                self._session.flip(numbers, int(self._faults[step.fault].bit or 0))
            case "weather":
                self._session.impair(self._link_profiles[step.fault].take(numbers[0]))
            case _:
                raise ValueError(f"{__name__} has no case for the step {step.do!r}")

    def _record_step(self, step: Step, numbers: Sequence[int], began_ns: int) -> None:
        """Adds a step to `executed_steps`, and checks whether it was on time."""
        took_ns = self._session.now_ns() - began_ns
        affects_path = step.effect is not None and step.effect.on == "path"
        nodes = step.nodes if affects_path else numbers
        row = {"do": step.do, "nodes": list(nodes), "fault": step.fault, "took_ns": took_ns}
        self._executed.append((began_ns, row))
        if self.start_ns and not self.lateness_error:  # steps before the start are never late
            what = f"step {step.do} of fault {step.fault}"
            # `at=""` omits "at p99" from the message, because this delay is not a percentile.
            self.lateness_error = health.describe_if_late(
                what, self.seconds() - step.at_s, self._lateness_scale_s, at=""
            )

    def _step_clocks(self, nodes: Sequence[int], seconds: float) -> None:
        stepped = {node: self._clock_offsets_s.get(node, 0.0) + seconds for node in nodes}
        self._clock_offsets_s |= stepped
        self._session.set_clocks(stepped)

    def _kill(self, nodes: Sequence[int]) -> None:
        now_ns = self._session.now_ns()
        for node in self._restarting & set(nodes):  # killed again before it was ready
            self._restarting.discard(node)
            self.windows.append(Window(node, self._outage_start_ns[node], now_ns))
        self._outage_start_ns |= dict.fromkeys(nodes, now_ns)
        self._leaving -= set(nodes)
        self._session.kill(nodes)
        self._excuse_overflows(nodes)

    def _restart(self, nodes: Sequence[int]) -> None:
        self._session.revive(nodes)
        self._restarting |= set(nodes)
        self.restarted |= set(nodes)

    def _pause(self, nodes: Sequence[int]) -> None:
        now_ns = self._session.now_ns()
        self._outage_start_ns |= dict.fromkeys(nodes, now_ns)
        for node in nodes:
            self._catching_up.pop(node, None)
            self._overflows_before_pause.setdefault(node, self._count_overflows(node))
        self._session.host_processes.signal(nodes, signal.SIGSTOP)

    def _resume(self, nodes: Sequence[int]) -> None:
        self._session.host_processes.signal(nodes, signal.SIGCONT)
        self._catching_up |= dict.fromkeys(nodes, self._excuse_lateness(nodes))

    def _excuse_overflows(self, nodes: Iterable[int]) -> None:
        """Marks the socket overflows of these nodes since their pause as planned loss. Call it when
        they have caught up, or are dead."""
        for node in nodes:
            before = self._overflows_before_pause.pop(node, None)
            self._catching_up.pop(node, None)
            if before is not None:
                self._session.unplanned_loss.excused += self._count_overflows(node) - before

    def _count_overflows(self, node: int) -> int:
        return kernel_counts.count_overflows(self._session.net.hosts[node].netns)

    def _excuse_lateness(self, nodes: Sequence[int]) -> int:
        """Records the time windows in which resumed or restarted nodes may be late. Returns the end
        of these windows."""
        until_ns = self._session.now_ns() + self._catch_up_ns
        self.windows += [Window(node, self._outage_start_ns[node], until_ns) for node in nodes]
        return until_ns

    def _switch_host_links(self, nodes: Sequence[int], *, up: bool) -> None:
        """Sets both ends of these hosts' links up or down."""
        hosts = [self._graph.hosts[node] for node in nodes]
        if not up:
            self.unplugged |= set(nodes)
            self._session.unplanned_loss.unplugged |= {host.name for host in hosts}
        addresses = [host.address for host in hosts]
        ports = [(self._graph.router_of(host).name, host.subnet, host.name) for host in hosts]
        if not up and addresses:
            self._session.rules.set_hosts_down(addresses, True)
        # "h1" names the direction towards host h1, and "h1>" the direction away from it.
        links = {
            (host.name, f"{host.name}>"): self._session.net.hosts[node].defaultIntf().link
            for node, host in zip(nodes, hosts, strict=True)
        }
        self._switch_links(links, ports, up)
        if up and addresses:
            self._session.rules.set_hosts_down(addresses, False)

    def _switch_router_link(self, name: str, *, up: bool) -> None:
        """Sets both ends of a link between routers up or down."""
        link = find_link_by_key(self._graph, name)
        a, b = link.upper, link.lower  # the routers at its two ends
        self._session.unplanned_loss.unplugged |= {a, b}
        links = {(f"{a}>{b}", f"{b}>{a}"): self._session.net.get(b).intf(link.device(b)).link}
        ends = (a, b) if b in self._graph.list_multicast_hops(a) else ()
        self._switch_links(links, [(end, link.side(end), "") for end in ends], up)

    def _switch_links(
        self, links: Mapping[tuple[str, str], Any], ports: Sequence[Port], up: bool
    ) -> None:
        """Sets both ends of each link up or down; a link's key names its two directions.

        `ports` are the ports through which routers send multicasts to these links.
        """
        multicast = self._session.multicast
        if multicast is not None and not up:
            # Count the multicast copies that these ports miss while their links are down.
            multicast.withhold(ports)
        for directions, link in links.items():
            # Nothing else happens inside this context, because packets that are sent meanwhile may
            # be lost uncounted.
            with nullcontext() if up else self._count_link_down_losses(directions):
                for intf in (link.intf1, link.intf2):
                    intf.ifconfig("up" if up else "down")
        if multicast is not None and up:
            multicast.resume(ports)

    def _count_link_down_losses(self, directions: Sequence[str]) -> AbstractContextManager[None]:
        return self._session.shaping.going_down(
            key_by_router_port(self._graph, dict.fromkeys(directions))
        )
