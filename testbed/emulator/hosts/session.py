"""A running network with an agent on every host, for many runs one after the other.

All runs use the same network and agents. Starting them takes about a second; after that, a run only
takes its own rounds. A run is one multicast or one stream of multicasts. Several runs can take
place at the same time.
"""

from __future__ import annotations

import os
import tempfile
import time
from collections.abc import Callable, Collection, Iterator, Mapping, Sequence
from contextlib import ExitStack, contextmanager, suppress
from functools import partial
from pathlib import Path
from types import TracebackType
from typing import Any, Self

from agents._large_messages import MAX_SMALL
from agents.address_table import AddressTable
from agents.runtime._activity import Activity
from agents.runtime.protocol_run import RunSpec
from testbed import machine
from testbed.emulator import shaping
from testbed.emulator.counters import routers
from testbed.emulator.counters._by_run import RunCounters
from testbed.emulator.counters.program_ports import LoopbackCounters, PortCounters
from testbed.emulator.hosts import _congestion_control
from testbed.emulator.hosts._accounting import Accounting
from testbed.emulator.hosts._agent_control import AgentControl
from testbed.emulator.hosts._agent_control import SessionError as SessionError
from testbed.emulator.hosts._fault_rules import FaultRules
from testbed.emulator.hosts._fleet import Fleet
from testbed.emulator.hosts._hang_detector import PACE_S
from testbed.emulator.hosts._port_forwarding import forward_ports
from testbed.emulator.hosts._process_per_host import ProcessPerHost
from testbed.emulator.hosts._program_findings import ProgramFindings
from testbed.emulator.hosts._programs import Programs
from testbed.emulator.hosts._shared_processes import SharedProcesses
from testbed.emulator.hosts._skip_command import Skip
from testbed.emulator.hosts._skipping_fleet import SkippingFleet
from testbed.emulator.network import Network, _neighbours
from testbed.emulator.network.detours import Detours
from testbed.emulator.network.multicast import Multicast
from testbed.emulator.shaping import _hashed_loss
from testbed.experiment.faults.weather import places
from testbed.experiment.orders import Order, SessionReport
from testbed.experiment.programs import catalog
from testbed.records.fidelity.packet_counts import Count, leaving_core
from testbed.records.fidelity.unplanned_loss import UnplannedLoss
from topologies.graph import Graph, Impairment

AGENTS: Mapping[str, Callable[..., Fleet]] = {
    "shared": SharedProcesses,
    "crew": SharedProcesses,
    "process": ProcessPerHost,
}
"""The class that starts the processes of the agents, by the setting `run.agents`."""


class Session:
    """A context manager. The network and its agents run inside it, and end with it."""

    skipping: SkippingFleet | None = None
    """The process that drives all agents with the clock "skip"; None in real time."""

    def __init__(
        self,
        graph: Graph,
        protocols: Sequence[str],
        trace: Path,
        *,
        agents: str = "shared",
        crews_per_core: int = 1,
        nice: int = 0,
        seed: int = 0,
        later: Mapping[str, Sequence[Impairment]] | None = None,
        options: Mapping[str, Any] | None = None,
        whole_paths: bool = False,
        payload_bytes: int = 0,
        congestion_control: str = "",
        clock: str = "real",
        pipe: bool = False,
        findings: ProgramFindings | None = None,
    ) -> None:
        """`protocols` are names or paths of files. Agents write their traces below `trace`.

        `agents` is "process" for one process for each host. With "shared", a process drives the
        agents of many hosts, and each core gets `crews_per_core` of them. A program is the only one
        of its session: it runs from the first run to the last, with these `options` and
        `payload_bytes`. Its hosts' TCP has this `congestion_control`; if empty, the machine's.
        With `pipe`, its output is no terminal. `findings` gets the diagnosis of the program.

        `seed` is for the random loss, delay and so on of links, if the testbed draws them and not
        the kernel. `later` has the impairments that `impair` may set later, see
        `testbed.experiment.faults.weather`. `whole_paths` is as for `shaping.apply`. It is ignored
        for programs and for protocols that multicast. With the `clock` "skip", one process drives
        all agents, and `skip` may be called.
        """
        self.graph = graph
        self.trace = trace
        self.net: Network
        self.counters: routers.Counters
        self.run_counters: RunCounters | None = None
        """None for a program, whose packets name no run."""
        self.shaping: shaping.Shaper
        self.multicast: Multicast | None = None
        self._names = [host.name for host in graph.hosts]
        self._addresses = [str(host.address) for host in graph.hosts]
        self._protocols = tuple(protocols)
        self._agents = agents
        self._clock = clock
        self._processes_per_core = crews_per_core
        self._nice = nice
        self._seed = seed
        self._congestion_control = congestion_control
        self._programs = partial(
            Programs, seed=seed, options=options or {}, payload_bytes=payload_bytes, pipe=pipe
        )
        self._findings = findings
        self._later = places(graph, later or {})
        self._uses_ip_multicast = any(catalog.load(each).protocol.GROUPS for each in protocols)
        self.program = catalog.find(protocols[0]) if len(protocols) == 1 else None
        """The program that runs on the hosts instead of agents, if there is one."""
        self._whole_paths = whole_paths and not self._uses_ip_multicast and self.program is None
        self._loopback_counters: LoopbackCounters | None = None
        self._stack = ExitStack()
        self._infected: list[tuple[int, int]] = []
        self._overlays: dict[str, str] = {"": ""}
        """The file from which agents read each edge list, which may be too long for a command."""
        self._rules: FaultRules | None = None
        self.reckoning = UnplannedLoss(graph)
        self.ready: set[int] = set()
        """Nodes whose agents are ready for commands."""

    def __enter__(self) -> Self:
        with ExitStack() as stack:
            self._prepare_network(stack)
            if self.program is not None and self.program.base_port is not None:
                by_node = self._names, self._namespaces, self._addresses
                stack.enter_context(forward_ports(self.program, *by_node))
            # /run belongs to the lab, so nothing remains there after a SIGKILL.
            folder = stack.enter_context(tempfile.TemporaryDirectory(prefix="testbed-", dir="/run"))
            self._folder = Path(folder)
            hosts = AddressTable.make(
                self._addresses,
                [self.graph.groups(host.node) for host in self.graph.hosts],
            )
            make_fleet = AGENTS[self._agents]
            if self.program is not None:
                make_fleet = self._programs
            elif self._clock == "skip":
                make_fleet = partial(SkippingFleet, graph=self.graph)
            elif make_fleet is SharedProcesses:
                make_fleet = partial(SharedProcesses, per_core=self._processes_per_core)
            self.fleet: Fleet = make_fleet(
                hosts, control=Path(folder), trace=self.trace, protocols=self._protocols
            )
            stack.callback(self.fleet.close)
            if isinstance(self.fleet, SkippingFleet):
                self.skipping = self.fleet
            self._control = AgentControl(
                self.fleet,
                self._names,
                self._namespaces,
                self.trace,
                self.reckoning,
                ready=self.ready,
                on_infection=self._record_infection,
                program=self.program,
                findings=self._findings,
                nice=self._nice,
                skips=self.skipping is not None,
            )
            self._accounting = Accounting(
                self.net,
                self.graph,
                self.fleet,
                self.reckoning,
                counters=self.counters,
                shaping=self.shaping,
                multicast=self.multicast,
                loops=self._loopback_counters,
                fault_drops=lambda: None if self._rules is None else self._rules.cut(),
                kills=self._control.kills,
                running=self._control.running,
                listen=self._control.listen,
                wait_until=self.wait_until,
            )
            self._control.start_agents()
            self._stack = stack.pop_all()
        return self

    def _prepare_network(self, stack: ExitStack) -> None:
        """Builds the network, with its impairments, counters and rules."""
        if self._clock != "skip":  # this raises its errors before there is a network
            shaping.choose(self.graph, later=self._later)
        net = self.net = stack.enter_context(Network(self.graph, ipv6=False, shaped=False))
        _neighbours.fill(net)
        if self.program is not None and self._congestion_control:
            is_local = self.program.base_port is not None
            _congestion_control.choose(
                net, self.graph, self._congestion_control, also_local=is_local
            )
        self._namespaces = [host.netns for host in net.hosts]
        if self._clock == "skip":
            self.shaping = _hashed_loss.apply(net, self.graph)
        else:
            self.shaping = shaping.apply(
                net, self.graph, seed=self._seed, later=self._later, whole_paths=self._whole_paths
            )
        stack.callback(self.shaping.close)
        if self.program is None:
            self.counters = routers.install(net, self.graph)
            self.run_counters = RunCounters(net, self.graph, multicast=self._uses_ip_multicast)
            stack.callback(self.run_counters.close)
        else:
            self.counters = PortCounters(net, self.graph, self.program.all_ports(self.graph.nodes))
            self._loopback_counters = LoopbackCounters(net, self.graph)
            stack.callback(self._loopback_counters.close)
        stack.callback(self.counters.close)
        self.detours = Detours(net, self.graph)
        stack.callback(self.detours.close)
        self.multicast = Multicast(net, self.graph) if self._uses_ip_multicast else None
        if self.multicast is not None:
            stack.callback(self.multicast.close)
        if self.graph.near:
            self._rules = FaultRules(net, self.graph)
            stack.callback(self._rules.close)

    def __exit__(
        self,
        kind: type[BaseException] | None,
        error: BaseException | None,
        traceback: TracebackType | None,
    ) -> None:
        self._stack.close()

    def start(self, orders: Sequence[Order], spare_s: float = 0.0) -> int:
        """Starts runs on all agents at the same time, `spare_s` later than they need to prepare.
        Returns that time, see `now_ns`."""
        if self.skipping or not self.fleet.rests:  # a process that starts again may take seconds
            self._control.await_restarts()
        for edges in {order.overlay for order in orders} - self._overlays.keys():
            path = self._folder / f"{len(self._overlays)}.edges"
            path.write_text(edges, encoding="utf-8")
            self._overlays[edges] = str(path)
        lead_s = self.fleet.lead_s(self.graph.nodes, len(orders)) + spare_s
        at_ns = self.now_ns() + int(lead_s * 1e9)
        runs = [
            order._arguments(RunSpec._fields) | {"overlay": self._overlays[order.overlay]}
            for order in orders
        ]
        self._accounting.note_start(any(order.payload_bytes > MAX_SMALL for order in orders))
        self._control.start_runs(runs, at_ns)
        return at_ns

    def stop(self, runs: Sequence[int]) -> None:
        """Ends runs on all agents. Agents drop datagrams that arrive later, with the reason
        `other_run`."""
        self._control.stop_runs(runs)

    def infections(self, timeout_s: float) -> list[tuple[int, int]]:
        """The nodes that multicasts have reached since the last call, as (run, node). Waits for
        reports, at most for this time."""
        self._control.listen(timeout_s)
        infected, self._infected = self._infected, []
        return infected

    def settlements(self, timeout_s: float) -> list[tuple[int, int]]:
        """The nodes that have delivered each multicast of a stream or declared it lost, since the
        last call, as (run, node)."""
        return self._control.settlements(timeout_s)

    def activity(self, run: int) -> Activity:
        """What the agents have reported so far on a run in progress with `Order.until_quiet`."""
        return self._control.activity[run]

    def deaths(self) -> list[str]:
        """Messages about agents that died since the last call. They have already been started
        again. Also their errors in runs in progress; `finish` reports errors of earlier runs."""
        deaths = self._control.deaths()
        dead = self.shaping.dead()
        return [*deaths, dead] if dead else deaths

    @property
    def zygote(self) -> Any:
        """The object that kills, pauses and continues agents, by `kill(node, number)`."""
        return self.fleet

    @property
    def rules(self) -> FaultRules:
        """The rules for faults at the routers. They are created on first use."""
        if self._rules is None:
            self._rules = FaultRules(self.net, self.graph)
            self._stack.callback(self._rules.close)
        return self._rules

    def kill(self, nodes: Sequence[int]) -> None:
        """Kills agents by SIGKILL, on purpose: this voids no run, and the agents are not started
        again until `revive`."""
        self._control.kill(nodes)

    def revive(self, nodes: Sequence[int]) -> None:
        """Starts agents again that `kill` has ended. They take part in the runs in progress."""
        self._control.revive(nodes)

    def set_clocks(self, ahead_s: Mapping[int, float]) -> None:
        """Sets how far the clocks of some nodes' protocols are ahead. This also holds for later
        runs, and after a restart."""
        self._control.set_clocks(ahead_s)

    def set_dropping(self, nodes: Sequence[int], on: bool) -> None:
        """Keeps agents from sending payloads, or lets them again. This also holds for later runs,
        and after a restart."""
        self._control.set_dropping(nodes, on)

    def leave(self, nodes: Sequence[int]) -> None:
        """Lets agents announce that they leave. `kill` has to end them afterwards."""
        self._control.send({"do": "leave"}, nodes)

    def flip(self, nodes: Sequence[int], bit: int) -> None:
        """Flips a bit of the data that the protocols of some nodes keep."""
        self._control.send({"do": "flip", "bit": bit}, nodes)

    def await_ready(self, nodes: Sequence[int]) -> None:
        """Waits until restarted agents are ready."""
        self._control.await_ready(nodes)

    def wait_until(self, monotonic_s: float) -> None:
        """Waits until a time on the monotonic clock, and receives reports meanwhile."""
        while (left_s := monotonic_s - time.monotonic()) > 0:
            self._control.listen(min(left_s, PACE_S))

    @property
    def skipped_ns(self) -> int:
        """The time on the clock "skip"; 0 in real time."""
        return self.skipping.now_ns if self.skipping else 0

    def now_ns(self) -> int:
        """The time on the agents' clock. In real time, that is the monotonic clock."""
        return self.skipping.now_ns if self.skipping else time.monotonic_ns()

    def skip(self, until_ns: int, run: int = 0, awaited: Collection[int] = ()) -> None:
        """Moves the clock "skip" to `until_ns`, or until the `awaited` nodes have the multicast of
        the only `run` in progress. An error of an agent ends it early."""
        self.skip_to(Skip(until_ns, goal="infected" if awaited else "", awaited=[*awaited]))

    def skip_to(self, skip: Skip, meanwhile: Callable[[], None] = lambda: None) -> None:
        """Advances the clock "skip" until the time or the goal in `skip` is reached. If that takes
        long, calls `meanwhile` whenever reports arrive."""
        self._control.skip(skip, meanwhile)

    def await_commands(self) -> None:
        """With the clock "skip", waits until the agents have carried out all commands so far."""
        self.skip_to(Skip(self.now_ns(), before=True))

    @property
    def skip_failure(self) -> str:
        """Why the clock "skip" could not go on; empty if it could."""
        return self.skipping.failure if self.skipping else ""

    def worked_s(self) -> float:
        """The processor time of the living agents and of the processes that delay their packets,
        divided among all processors."""
        ticks = 0
        for pid in (*self.fleet.pids.values(), *self.shaping.pids):
            with suppress(OSError):  # it has just died
                fields = Path(f"/proc/{pid}/stat").read_bytes().rpartition(b")")[2].split()
                ticks += int(fields[11]) + int(fields[12])  # utime and stime, see proc_pid_stat(5)
        return ticks / os.sysconf("SC_CLK_TCK") / machine.processors()

    def wait_until_idle(self) -> None:
        """Waits until no datagram is under way. If the wait times out, `finish` reports an
        error."""
        if self.fleet.rests:
            self._accounting.drain()

    def impair(self, changes: Mapping[str, Impairment]) -> None:
        """Changes the impairments of ports, which have the same names as in the simulator. Raises
        ShapingError."""
        for (router, direction), impairment in places(self.graph, changes).items():
            self.shaping.change(router, direction, impairment)

    def sample_core(self) -> tuple[int, list[Count]]:
        """The packets that have left the core, with the time of the reading, see `now_ns`."""
        before_ns = self.now_ns()
        read = (count for name in sorted(self.graph.cores) for count in self.counters.read(name))
        counts = leaving_core(self.graph, read)
        return (before_ns + self.now_ns()) // 2, counts

    @contextmanager
    def trial(self) -> Iterator[None]:
        """For trial runs that show how much the machine can do. Losses inside this context do not
        count.

        Afterwards `shaping.late_ms` is the lateness of the trial alone.
        """
        self.mark_losses()
        yield
        self.discard_losses()

    def mark_losses(self) -> None:
        """Charges the unplanned losses so far to the runs so far. `lossless` and `discard_losses`
        then concern only later losses."""
        self._accounting.mark_losses()

    def lossless(self) -> bool:
        """Whether no datagram was lost since `mark_losses`, except by the loss and the faults that
        the experiment sets. This waits until no datagram is under way."""
        return self._accounting.lossless()

    def discard_losses(self) -> None:
        """Forgets the losses since `mark_losses`, because the runs since then will not be
        judged."""
        self._accounting.discard_losses()

    def mark_links_up(self) -> None:
        """Records that all links are up again. From now on, losses at them are not expected any
        more."""
        self._accounting.note_links_up()

    def printed(self) -> bytes:
        """Returns the output of the agents."""
        return (self.trace / "agents.log").read_bytes()

    def finish(self) -> SessionReport:
        """Waits until no datagram is under way, ends the agents, and compares their counts with the
        kernel's."""
        errors, sent = self._accounting.finish(self.trace, self._control.end_agents)
        losses = self.graph.loss_classes()
        return SessionReport(
            errors,
            {
                **self.shaping.facts(),
                "composed_loss": {f"{a}->{b}": loss for (a, b), loss in losses.items()},
                "datagrams": sent,
                **(self._skipping_facts() if self.skipping else {}),
                "killed_agents": self._control.kills,
            },
            self._control.void_runs(),
        )

    def _skipping_facts(self) -> dict[str, Any]:
        return {
            "skipped_s": self.skipped_ns / 1e9,
            "random_loss": _hashed_loss.is_random(self.graph),
        }

    def _record_infection(self, report: dict[str, Any]) -> None:
        self._infected.append((report["run"], report["node"]))
