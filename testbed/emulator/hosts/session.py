"""A running network with an agent on every host, for many runs one after the other.

All runs use the same network and agents. Starting them takes about a second; after that, a run only
takes its own rounds. A run is one multicast or one stream of multicasts. Several runs can take
place at the same time.
"""

from __future__ import annotations

import json
import os
import select
import signal
import tempfile
import time
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import ExitStack, contextmanager, suppress
from dataclasses import asdict
from functools import partial
from pathlib import Path
from types import TracebackType
from typing import Any, Self

from agents._large_messages import MAX_SMALL
from agents.address_table import AddressTable
from testbed.emulator import shaping
from testbed.emulator.counters import routers
from testbed.emulator.counters.program_ports import LoopbackCounters, PortCounters
from testbed.emulator.hosts import _kernel_counts
from testbed.emulator.hosts._accounting import Accounting
from testbed.emulator.hosts._fault_rules import FaultRules
from testbed.emulator.hosts._fleet import Death, Fleet, check_room, last_log_line
from testbed.emulator.hosts._hang_detector import EXIT, PACE_S, HangDetector
from testbed.emulator.hosts._process_per_host import ProcessPerHost
from testbed.emulator.hosts._programs import Programs
from testbed.emulator.hosts._shared_processes import SharedProcesses
from testbed.emulator.network import Network, _neighbours
from testbed.emulator.network.detours import Detours
from testbed.emulator.network.multicast import Multicast
from testbed.errors import TestbedError
from testbed.experiment import void_reasons
from testbed.experiment.faults.weather import places
from testbed.experiment.orders import Order, SessionReport
from testbed.experiment.programs import catalog
from testbed.experiment.void_reasons import VoidReason
from testbed.records.fidelity.packet_counts import Count
from testbed.records.fidelity.unplanned_loss import UnplannedLoss
from topologies.graph import Graph, Impairment

AGENTS: Mapping[str, Callable[..., Fleet]] = {"crew": SharedProcesses, "process": ProcessPerHost}
"""By `run.agents`."""

ORDER_BYTES = 50_000
"""The most bytes for orders in one message. The socket can hold four times as much."""

READY_S = 60.0


class SessionError(TestbedError):
    """Agents cannot be started, or do not answer any more. The message names the host."""


class Session:
    """A context manager. The network and its agents run inside it, and end with it."""

    def __init__(
        self,
        graph: Graph,
        protocols: Sequence[str],
        trace: Path,
        *,
        agents: str = "crew",
        crews_per_core: int = 1,
        nice: int = 0,
        seed: int = 0,
        later: Mapping[str, Sequence[Impairment]] | None = None,
        options: Mapping[str, Any] | None = None,
        whole_paths: bool = False,
    ) -> None:
        """`protocols` are names or paths of files. Agents write their traces below `trace`.

        `agents` is "process" for one process for each host. With "crew", a process drives the
        agents of many hosts, and each core gets `crews_per_core` of them. A program is the only one
        of its session: it runs from the first order to the last, with these `options`.

        `seed` is for the random loss, delay and so on of links, if the testbed draws them and not
        the kernel. `later` has the impairments that `impair` may set later, see
        `testbed.experiment.faults.weather`. `whole_paths` is as for `shaping.apply`. It is ignored
        for programs and for protocols that multicast.
        """
        self.graph = graph
        self.trace = trace
        self.net: Network
        self.counters: routers.Counters
        self.shaping: shaping.Shaper
        self.multicast: Multicast | None = None
        self._names = [host.name for host in graph.hosts]
        self._addresses = [str(host.address) for host in graph.hosts]
        self._protocols = tuple(protocols)
        self._agents = agents
        self._crews_per_core = crews_per_core
        self._nice = nice
        self._seed = seed
        self._options = options or {}
        self._later = places(graph, later or {})
        self._casts = any(catalog.load(each).protocol.GROUPS for each in protocols)
        self.program = catalog.find(protocols[0]) if len(protocols) == 1 else None
        """The program that runs on the hosts instead of agents, if there is one."""
        self._whole_paths = whole_paths and not self._casts and self.program is None
        self._loops: LoopbackCounters | None = None
        self._lost: set[int] = set()
        """Nodes whose program has ended before it was ready: nobody starts it again."""
        self._stack = ExitStack()
        self._infected: list[tuple[int, int]] = []
        self._settled: list[tuple[int, int]] = []
        self._deaths: list[str] = []
        self._errors: list[tuple[int, str]] = []
        """Errors that agents reported for single runs, until `deaths` hands them out."""
        self._late_errors: dict[int, str] = {}
        self._kills: dict[int, int] = {}
        self._doomed: set[int] = set()
        self._running: dict[int, dict[str, Any]] = {}
        self._missed: dict[int, set[int]] = {}  # by node, the runs that began before its agent
        self._ahead_s: dict[int, float] = {}
        self._dropping: set[int] = set()
        self._overlays: dict[str, str] = {"": ""}
        """The file from which agents read each edge list, which may be too long for an order."""
        self._rules: FaultRules | None = None
        self.reckoning = UnplannedLoss(graph)
        self.ready: set[int] = set()
        """Nodes whose agents are ready for orders."""
        self._exited: set[int] = set()
        self._leaving = False
        self._watch = HangDetector(self._overflows)

    def __enter__(self) -> Self:
        with ExitStack() as stack:
            self._prepare_network(stack)
            # /run belongs to the lab, so nothing remains there after a SIGKILL.
            folder = stack.enter_context(tempfile.TemporaryDirectory(prefix="testbed-", dir="/run"))
            self._folder = Path(folder)
            hosts = AddressTable.make(
                self._addresses,
                [self.graph.groups(host.node) for host in self.graph.hosts],
            )
            make = AGENTS[self._agents]
            if self.program is not None:
                make = partial(Programs, seed=self._seed, options=self._options)
            elif self._agents == "crew":
                make = partial(SharedProcesses, per_core=self._crews_per_core)
            self.fleet: Fleet = make(
                hosts, control=Path(folder), trace=self.trace, protocols=self._protocols
            )
            stack.callback(self.fleet.close)
            self._accounting = Accounting(
                self.net,
                self.graph,
                self.fleet,
                self.reckoning,
                counters=self.counters,
                shaping=self.shaping,
                multicast=self.multicast,
                loops=self._loops,
                fault_drops=lambda: None if self._rules is None else self._rules.cut(),
                kills=self._kills,
                running=self._running,
                listen=self._listen,
                wait_until=self.wait_until,
            )
            self._spawn(everyone := range(self.graph.nodes))
            self._await("start", lambda: set(everyone) - self.ready)
            self._stack = stack.pop_all()
        return self

    def _prepare_network(self, stack: ExitStack) -> None:
        """Builds the network, with its impairments, counters and rules."""
        shaping.choose(self.graph, later=self._later)  # raises its errors before there is a network
        net = self.net = stack.enter_context(Network(self.graph, ipv6=False, shaped=False))
        _neighbours.fill(net)
        self._namespaces = [host.netns for host in net.hosts]
        self.shaping = shaping.apply(
            net, self.graph, seed=self._seed, later=self._later, whole_paths=self._whole_paths
        )
        stack.callback(self.shaping.close)
        if self.program is None:
            self.counters = routers.install(net, self.graph)
        else:
            self.counters = PortCounters(net, self.graph, self.program.ports)
            self._loops = LoopbackCounters(net, self.graph)
            stack.callback(self._loops.close)
        stack.callback(self.counters.close)
        self.detours = Detours(net, self.graph)
        stack.callback(self.detours.close)
        self.multicast = Multicast(net, self.graph) if self._casts else None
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

    def start(self, orders: Sequence[Order]) -> int:
        """Starts runs on all agents at the same time. Returns that time (monotonic, in ns)."""
        if not self.fleet.rests:  # a program that was started again may take seconds
            gone = self._lost | self._doomed
            self._await("start again", lambda: {*range(self.graph.nodes)} - self.ready - gone)
        for edges in {order.overlay for order in orders} - self._overlays.keys():
            path = self._folder / f"{len(self._overlays)}.edges"
            path.write_text(edges, encoding="utf-8")
            self._overlays[edges] = str(path)
        lead_s = self.fleet.lead_s(self.graph.nodes, len(orders))
        at_ns = time.monotonic_ns() + int(lead_s * 1e9)
        runs = [asdict(order) | {"overlay": self._overlays[order.overlay]} for order in orders]
        self._accounting.note_start(any(order.payload_bytes > MAX_SMALL for order in orders))
        self._running |= {run["run"]: {**run, "at_ns": at_ns} for run in runs}
        for part in _parts(runs):
            self._tell({"do": "start", "at_ns": at_ns, "runs": part})
        return at_ns

    def stop(self, runs: Sequence[int]) -> None:
        """Ends runs on all agents. Agents drop datagrams that arrive later, with the reason
        `other_run`."""
        for run in runs:
            self._running.pop(run, None)
        self._watch.ask(self.fleet.pids, runs, time.monotonic())
        self._tell({"do": "stop", "runs": list(runs)})

    def infections(self, timeout_s: float) -> list[tuple[int, int]]:
        """The nodes that multicasts have reached since the last call, as (run, node). Waits for
        reports, at most for this time."""
        self._listen(timeout_s)
        infected, self._infected = self._infected, []
        return infected

    def settlements(self, timeout_s: float) -> list[tuple[int, int]]:
        """The nodes that have delivered each multicast of a stream or declared it lost, since the
        last call, as (run, node)."""
        self._listen(timeout_s)
        settled, self._settled = self._settled, []
        return settled

    def deaths(self) -> list[str]:
        """Messages about agents that died since the last call. They have already been started
        again. Also their errors in runs in progress; `finish` reports errors of earlier runs."""
        self._listen(0)
        deaths, self._deaths = self._deaths, []
        errors, self._errors = self._errors, []
        for run, reason in errors:
            if run in self._running:
                deaths.append(reason)
            else:
                self._late_errors.setdefault(run, reason)
        if deaths:
            check_room(self.trace)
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
        self._doomed |= set(nodes)
        before = {node: self._kills.get(node, 0) for node in nodes}
        self.fleet.signal(nodes, signal.SIGKILL)
        self._await(
            "end", lambda: {node for node in nodes if self._kills.get(node, 0) == before[node]}
        )

    def revive(self, nodes: Sequence[int]) -> None:
        """Starts agents again that `kill` has ended. They take part in the runs in progress."""
        self._doomed -= set(nodes)
        self._spawn(nodes)

    def set_clocks(self, ahead_s: Mapping[int, float]) -> None:
        """Sets how far the clocks of some nodes' protocols are ahead. This also holds for later
        runs, and after a restart."""
        self._ahead_s |= ahead_s
        for node, seconds in ahead_s.items():
            self._tell({"do": "clock", "ahead_s": seconds}, [node])

    def set_dropping(self, nodes: Sequence[int], on: bool) -> None:
        """Keeps agents from sending payloads, or lets them again. This also holds for later runs,
        and after a restart."""
        self._dropping = self._dropping.union(nodes) if on else self._dropping.difference(nodes)
        if nodes:
            self._tell({"do": "drop", "on": on}, nodes)

    def leave(self, nodes: Sequence[int]) -> None:
        """Lets agents say goodbye. `kill` has to end them afterwards."""
        self._tell({"do": "leave"}, nodes)

    def flip(self, nodes: Sequence[int], bit: int) -> None:
        """Flips a bit of the data that the protocols of some nodes keep."""
        self._tell({"do": "flip", "bit": bit}, nodes)

    def await_ready(self, nodes: Sequence[int]) -> None:
        """Waits until restarted agents are ready."""
        self._await("start again", lambda: set(nodes) - self.ready)

    def wait_until(self, monotonic_s: float) -> None:
        """Waits until a time on the monotonic clock, and receives reports meanwhile."""
        while (left_s := monotonic_s - time.monotonic()) > 0:
            self._listen(min(left_s, PACE_S))

    def worked_s(self) -> float:
        """The processor time of the living agents so far, divided among all processors."""
        ticks = 0
        for pid in self.fleet.pids.values():
            with suppress(OSError):  # it has just died
                fields = Path(f"/proc/{pid}/stat").read_bytes().rpartition(b")")[2].split()
                ticks += int(fields[11]) + int(fields[12])  # utime and stime, see proc_pid_stat(5)
        return ticks / os.sysconf("SC_CLK_TCK") / len(os.sched_getaffinity(0))

    def wait_until_idle(self) -> None:
        """Waits until no datagram is under way. If that never happens, the report at the end says
        so."""
        if self.fleet.rests:
            self._accounting.drain()

    def impair(self, changes: Mapping[str, Impairment]) -> None:
        """Changes the impairments of ports, which have the same names as in the simulator. Raises
        ShapingError."""
        for (router, way), impairment in places(self.graph, changes).items():
            self.shaping.change(router, way, impairment)

    def sample_core(self) -> tuple[int, list[Count]]:
        """The packets that have left the core, with the monotonic time in ns at which they were
        read."""
        before_ns = time.monotonic_ns()
        read = (count for name in sorted(self.graph.cores) for count in self.counters.read(name))
        counts = [count for count in read if count.target(self.graph) not in self.graph.cores]
        return (before_ns + time.monotonic_ns()) // 2, counts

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
        """Assigns all losses so far to the runs so far; see `discard_losses`."""
        self._accounting.mark_losses()

    def lossless(self) -> bool:
        """Whether the experiment asked for all losses since `mark_losses`. This waits until no
        datagram is under way."""
        return self._accounting.lossless()

    def discard_losses(self) -> None:
        """Forgets the losses since `mark_losses`, because the runs since then will not be
        judged."""
        self._accounting.discard_losses()

    def mark_links_up(self) -> None:
        """Notes that all links are up again. From now on, losses at them are not expected any
        more."""
        self._accounting.note_links_up()

    def printed(self) -> bytes:
        """What the agents have printed."""
        return (self.trace / "agents.log").read_bytes()

    def finish(self) -> SessionReport:
        """Waits until no datagram is under way, ends the agents, and compares their counts with the
        kernel's."""
        complaints, sent = self._accounting.finish(self.trace, self._leave)
        losses = self.graph.loss_classes()
        return SessionReport(
            complaints,
            {
                **self.shaping.facts(),
                "composed_loss": {f"{a}->{b}": loss for (a, b), loss in losses.items()},
                "datagrams": sent,
                "killed_agents": self._kills,
            },
            dict(self._errors) | self._late_errors | self._watch.spoilt,
        )

    def _leave(self) -> None:
        """Has all agents exit, and waits until they have."""
        self._leaving = True
        everyone = set(range(self.graph.nodes))
        self._watch.ask(self.fleet.pids, [EXIT], time.monotonic())
        self._tell({"do": "exit"})
        self._await("exit", lambda: everyone - self._exited)

    def _spawn(self, nodes: Sequence[int]) -> None:
        self._missed |= {node: set(self._running) for node in nodes}
        self.fleet.spawn([(node, self._namespaces[node]) for node in nodes], self._nice)

    def _await(self, what: str, missing: Callable[[], set[int]]) -> None:
        """Waits until `missing` returns no more nodes, and receives reports meanwhile."""
        # Twice as long for the end: `HangDetector` ends an agent that does not exit.
        patience_s = READY_S * (1 + (what == "exit"))
        if self.program is not None:  # the driver reports and ends programs that do not get ready
            patience_s += 3 * (self.program.ready_s + self.graph.nodes)
        deadline = time.monotonic() + patience_s
        while left := missing():
            self._listen(0.05)
            check_room(self.trace)
            if what == "start" and self._deaths:
                if self.program is not None:
                    raise SessionError(self._deaths[0])
                said = last_log_line(self.trace)
                raise SessionError(f"{self._deaths[0]} before it was ready; {said}")
            if time.monotonic() > deadline:
                raise self._overdue(left, what)

    def _overdue(self, missing: set[int], what: str) -> SessionError:
        """The error about agents that do not answer."""
        rounds = "" if what == "start" else "lengthen round_s, or "
        return SessionError(
            f"{len(missing)} of {self.graph.nodes} agents did not {what} within {READY_S:.0f} s, "
            f"{self._names[min(missing)]} first; {rounds}use fewer nodes or a machine "
            f"with less to do; {last_log_line(self.trace)}"
        )

    def _tell(self, command: dict[str, Any], nodes: Sequence[int] | None = None) -> None:
        """Sends a command to some agents, or to all if `nodes` is None."""
        # If the queue is full, the agent is busy, or waits until we read its reports.
        self.fleet.tell(command, nodes, lambda: self._listen(0.001))

    def _listen(self, timeout_s: float) -> None:
        """Reads the reports of agents. Waits for the first one, at most for this time."""
        for process in self._watch.look(self.fleet, time.monotonic()):
            self.fleet.end(process)
        poll = select.poll()
        for source in self.fleet.sources():
            poll.register(source, select.POLLIN)
        if not poll.poll(timeout_s * 1e3):
            return
        for report in self.fleet.reports():
            kind = report["is"]
            if kind == "infected":
                self._note_infection(report)
            elif kind == "settled":
                self._settled.append((report["run"], report["node"]))
            elif kind == "ready":
                self.ready.add(report["node"])
                self._welcome(report["node"])
            elif kind == "stopped":
                process = self.fleet.process_of(report["node"])
                self._watch.answered(process, report["run"], time.monotonic())
            elif kind == "exited":
                self._exited.add(report["node"])
            elif kind == "error":
                name = self._names[report["node"]]
                said = report["text"]
                if self.program is None:
                    said = f"the agent of {name} failed: {said}"
                reason = VoidReason(said, void_reasons.FAILED)
                if report.get("run") is None:
                    self._deaths.append(reason)
                else:
                    self._errors.append((report["run"], reason))
        for death in self.fleet.deaths():
            if self._leaving and death.status == 0:
                self._exited |= {*death.nodes}
            elif not self._exited.issuperset(death.nodes):
                self._bury(death)

    def _note_infection(self, report: dict[str, Any]) -> None:
        self._infected.append((report["run"], report["node"]))

    def _bury(self, death: Death) -> None:
        """Notes the death of agents. If no fault killed them and more runs will follow, starts them
        again."""
        process = self.fleet.process_of(death.nodes[0])
        for node in death.nodes:
            self._kills[node] = self._kills.get(node, 0) + 1
        ready = self.ready.intersection(death.nodes)
        self.ready -= ready
        mourned = [node for node in death.nodes if node not in self._doomed]
        if not mourned:
            if death.process:
                self._watch.gone(process)
            return
        status = death.status
        how = f"exit status {status}" if status >= 0 else signal.Signals(-status).name
        how = self._watch.ended.get(process, f"died ({how})")
        others = f" and {len(mourned) - 1} others" if len(mourned) > 1 else ""
        said = f"the agent of {self._names[mourned[0]]}{others} {how}"
        if self.program is not None and death.process:  # the driver itself died: a bug
            said += f"; {last_log_line(self.trace)}"
        cause = void_reasons.FAILED if death.said else void_reasons.of(how)
        self._deaths.append(VoidReason(death.said or said, cause))
        if death.process:
            self.reckoning.excused += self._watch.gone(process, self._deaths[-1])
        if self._leaving:
            self._exited |= {*mourned}
        elif again := sorted(ready.intersection(mourned)):
            self._spawn(again)
        else:
            self._lost |= {*mourned}

    def _overflows(self, process: int) -> int:
        """The number of datagrams so far that found the socket of an agent full, for all agents of
        a process."""
        nodes = self.fleet.nodes_of(process)
        return sum(_kernel_counts.overflows(self._namespaces[node]) for node in nodes)

    def _welcome(self, node: int) -> None:
        """Sends a restarted agent its host's clock and the runs in progress."""
        if node in self._ahead_s:
            self._tell({"do": "clock", "ahead_s": self._ahead_s[node]}, [node])
        if node in self._dropping:
            self._tell({"do": "drop", "on": True}, [node])
        if missed := self._missed.pop(node, set()) & self._running.keys():
            runs = [{**self._running[run], "again": self._kills[node]} for run in sorted(missed)]
            self._tell({"do": "start", "runs": runs}, [node])


def _parts(runs: Sequence[dict[str, Any]]) -> Iterator[list[dict[str, Any]]]:
    """Splits runs into parts whose orders fit into one message each."""
    part: list[dict[str, Any]] = []
    size = 0
    for run in runs:
        own = len(json.dumps(run))
        if part and size + own > ORDER_BYTES:
            yield part
            part, size = [], 0
        part.append(run)
        size += own
    yield part
