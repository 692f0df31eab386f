"""Agents on a running network: multicasts on demand, their spread, and the routers' counts.

Each multicast is a run, as in experiments.
"""

import atexit
import itertools
import math
import tempfile
import time
import warnings
import zlib
from collections import Counter
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from contextlib import ExitStack, contextmanager, suppress
from dataclasses import replace
from numbers import Integral, Real
from pathlib import Path
from random import Random
from typing import Any

import numpy as np
import pandas as pd
lazy from matplotlib.figure import Figure

from agents.api import Protocol
from agents.options import suggest_names
from agents.seeds import derive_seed
from testbed.api import Result, call_arguments, class_source
from testbed.emulator.network import Network
from testbed.errors import Notice, TestbedError, UsageError
from testbed.experiment import fresh_imports
from testbed.experiment.plan import saturation
from testbed.experiment.probes import agent_imports, recurring_timers, steady_state
from testbed.experiment.programs import catalog
from testbed.experiment.settings import MAX_HORIZON_ROUNDS, RunSettings, gossips_forever
from testbed.experiment.sources import check_no_passwords
from testbed.live import gossip_settings, interrupts, pace
from testbed.live.changes import Change, ChangeListener
from testbed.live.layout import Layout, flatten_nodes, natural_sort_key
from testbed.live.monitor import POLL_S, Monitor, Run, Sample
from testbed.live.packet_balance import PacketBalance
from testbed.live.saving import saved_cells
from testbed.live.saving.description import Describer, Description
from testbed.live.saving.measuring import Counted, Measurer
from testbed.live.saving.recorded_faults import select_in_force
from testbed.live.session import LiveSession
from testbed.live.spread_series import SpreadSeries
from testbed.records.fidelity import health
from topologies.formats.wiring import abbreviate_distinct_names
from topologies.model.core_setting import suggest_core
lazy from testbed.live import spread_plot

_PATIENCE_ROUNDS = RunSettings().horizon_rounds
_DIED_OUT_S = 10.0
"""A rumor that no host has sent for so long, and for `_PATIENCE_ROUNDS`, has died out."""
_LEAST_ROUNDS = 10
"""`measure_load` counts each rumor of a steady load for so many rounds. With fewer, the spreading
takes longer than the count."""
_QUIET_S = 0.03
_DRAIN_S = 2.0
"""After a run, the counters must stand still for `_QUIET_S`. This is the longest wait for that."""


class Gossip:
    """The agents started by `Network.start_gossip`. Results remain available after they stop.

    You get a warning if the machine was too busy to measure accurately, or if packets were lost
    beyond the links' configured loss. If an agent has failed, the next call raises `TestbedError`.
    """

    protocol: str
    """The protocol's name."""
    options: dict[str, Any]
    """The protocol's options, with the defaults filled in."""
    round_s: float
    """The gossip period."""
    spreads: list[Spread]
    """All multicasts so far."""

    def __init__(
        self,
        net: Network,
        layout: Layout,
        protocol: Any,
        settings: Mapping[str, Any],
        losses: Callable[[], Mapping[tuple[str, str], float]],
    ) -> None:
        self._net: Any = net
        self._describer = Describer(net, self._net._origin, layout)
        self._layout, self._losses = self._describer.layout, losses
        self._names: list[str] = [host.name for host in self._layout.hosts]
        self._sort_keys = [*map(natural_sort_key, self._names)]
        self._links_read_ns = 0
        self._idle: Run | None = None
        """The run of a failure detector before the first multicast."""
        self._labels: dict[tuple[int, int], str | float | None] = {}
        """The label of each saved run, by its seed and its start."""
        with ExitStack() as stack:
            folder = tempfile.TemporaryDirectory(prefix="testbed-", dir="/run")
            self._folder = Path(stack.enter_context(folder))
            source = _resolve_protocol_source(protocol, self._folder)
            self._order = gossip_settings.make_order(source, len(self._names), settings)
            self._stack = stack.pop_all()
        plugin = catalog.load(source)
        fresh_imports.check_variables(source)
        agent_imports.check_imports(source, self._order.options, len(self._names))
        code = Path(source).read_text(errors="replace") if source.endswith(".py") else ""
        check_no_passwords({plugin.name: f"{self._order.options} {code}"})
        nested = any(kind.DRAWN == "nested" for kind in plugin.messages.values())
        uses_subnets = nested or source == "subnet_first"
        if uses_subnets and len((self._layout.group or layout.graph).subnets) == 1:
            text = f"all hosts are in one subnet, so {plugin.name} chooses its targets uniformly"
            warnings.warn(text, Notice, stacklevel=3)
        if unrouted := self._describer.unrouted:
            text = (
                f"there is no route from {abbreviate_distinct_names(unrouted)}, so rumors may "
                "miss hosts; add the routes and enable forwarding, or create the routers with "
                "addRouter, which does both"
            )
            warnings.warn(text, Notice, stacklevel=3)
        self.protocol = plugin.name
        self.options, self.round_s = dict(self._order.options), self._order.round_s
        self.spreads = []
        self._source_rng = Random(derive_seed(self._order.seed, "source"))

    def _start(self) -> None:
        with self._stack as stack:
            session = LiveSession(self._net, self._layout, self._order, self._folder)
            stack.enter_context(session)
            listener = ChangeListener(self._net, self._net._read_impairments)
            stack.callback(listener.close)
            self._monitor = Monitor(session, listener, self._order)
            stack.callback(self._monitor.close)
            self._balance = PacketBalance(self._net, self._monitor, self._order)
            stack.callback(self._finish)
            self._stack = stack.pop_all()
        cores = self._layout.graph.cores
        self._has_core = bool(cores) and cores <= session.counted
        self._measurer = Measurer(self._monitor, self._order, self._balance)
        atexit.register(self.stop)
        if self._monitor.detects_failures:
            (self._idle,) = self._start_runs([0], messages=0)

    def multicast(self, source: Any = None) -> Spread:
        """Sends a rumor from `source`, which defaults to the first live host. The rumor starts
        about 0.1 s after the call. This method does not wait for the rumor to spread.

        Each multicast is a separate run, with fresh protocol state on all hosts. This call also
        ends earlier rumors that have reached all live hosts or died out. Other rumors keep
        spreading.
        """
        return self._start_rumors([] if source is None else [self._resolve_host(source)])[0]

    def kill(self, *hosts: Any) -> None:
        """Crashes the agents of these hosts, or of a subnet. The hosts still answer pings."""
        self._monitor.check()
        nodes = self._resolve_nodes(hosts)
        if nodes >= self._monitor.alive:
            raise UsageError("no host would be left; leave one alive, or stop the gossip")
        self._inject_host_fault("kill", nodes & self._monitor.alive)

    def restart(self, *hosts: Any) -> None:
        """Restarts killed agents (by default, all of them). An agent keeps only the state that its
        protocol has stored. To see a completed rumor reach these hosts, call `wait` on it again."""
        self._monitor.check()
        dead = self._monitor.injector.state.dead
        nodes = self._resolve_nodes(hosts) if hosts else dead
        if nodes and not nodes & dead:
            raise UsageError(
                f"{abbreviate_distinct_names(self._list_host_names(nodes))}: not killed; kill a "
                "host first"
            )
        self._inject_host_fault("restart", nodes & dead)

    def partition(self, *sides: Any) -> None:
        """Drops all packets between the sides, until you call `heal` or stop the agents.

        A side is a subnet, a router with the hosts below it, or a list. Hosts passed individually
        form one side together, and all remaining hosts form another. As in experiments, a packet is
        dropped at its receiver, so the core still counts it. A second partition adds to the first.
        """
        self._monitor.check()
        single = [side for side in sides if str(side) in self._names]
        named = [*([single] if single else []), *(side for side in sides if side not in single)]
        groups = [self._resolve_nodes([side], routers=True) for side in named]
        counted = Counter(node for group in groups for node in group)
        if twice := self._list_host_names(node for node in counted if counted[node] > 1):
            raise UsageError(
                f"{abbreviate_distinct_names(twice)}: on two sides; name each host once"
            )
        if not all(groups) or len(groups) + (len(counted) < len(self._names)) < 2:
            example = min(self._layout.subnets(), key=natural_sort_key)
            raise UsageError(f"a partition needs hosts on two sides; name some, such as {example}")
        parted = tuple(tuple(sorted(group)) for group in groups)
        self._monitor.inject(Change("partition", "partition", sides=parted))

    def heal(self) -> None:
        """Ends all partitions. Links that are down stay down."""
        self._monitor.check()
        if self._monitor.injector.state.cuts:
            self._monitor.inject(Change("heal", "heal"))
        else:
            warnings.warn("there is no partition to heal", Notice, stacklevel=2)

    def core_load(self, rounds: float = 20) -> float:
        """Measures the core load for the given number of rounds, in packets per round. After
        `multicast().wait()`, that is the load while all hosts gossip. Before the first multicast,
        it is the idle load of a failure detector.

        Implementation: while all hosts are gossiping, the load is measured in intervals of about
        5 s. If the machine falls behind during an interval, that interval is repeated up to three
        times.
        """
        monitor, rounds = self._monitor, _check_positive("rounds", rounds)
        self._check_core()
        if not (self.spreads or self._idle):
            raise UsageError("no host has a rumor to gossip; call multicast().wait() first")
        monitor.check()
        runs = [*monitor.running]
        if not runs:
            text = "all rumors have ended; to measure the load, call multicast().wait() first"
            warnings.warn(text, Notice, stacklevel=2)
        if not gossips_forever(self.protocol, self.options):
            runs = monitor.list_gossiping_runs() or runs[-1:]
        rumors = [spread for spread in self.spreads if spread._run in runs]
        missing = [name for spread in rumors for name in spread._list_hosts_without_rumor()]
        if len(rumors) > 1:
            text = f"the load includes {len(rumors)} rumors; stop all but one"
            warnings.warn(text, Notice, stacklevel=2)
        elif missing:
            text = (
                "not all hosts are gossiping yet, so the load is lower; missing: "
                f"{abbreviate_distinct_names(missing)}"
            )
            warnings.warn(text, Notice, stacklevel=2)
        if monitor.running:  # a late count would forget these rumors' losses along with its own
            self._balance.check()
        else:
            self._balance.begin()
        began_ns = time.monotonic_ns()
        load = self._count_core_load(runs, rumors, rounds)
        self._warn_of_unexplained_loss(began_ns)
        return load

    def measure_spread(self, repeats: int = 20, source: Any = None) -> list[Spread]:
        """Spreads `repeats` rumors from a host, stops them, and returns them. The default `source`
        is the first live host. With "random", each rumor begins at a random live host, as in an
        experiment. Claims compare the times with a prediction for the sources that were used.

        As in an experiment, rumors spread concurrently if they cannot affect each other. If the
        machine falls behind for more than 5% of them, the rumors from that period are discarded and
        repeated, up to three times. Rumors interrupted by Ctrl-C are also discarded.
        """
        _check_repeats(repeats)
        at_once, first, discarded = self._choose_concurrency(), len(self.spreads), 0
        changes = len(self._monitor.changes)
        for attempt in itertools.count():
            while left := first + int(repeats) - len(self.spreads):
                with self._spread_rumors(min(left, at_once), source) as spreads:
                    self.spreads += spreads
            if len(self._monitor.changes) > changes:
                break
            runs = [each._run for each in self.spreads[first:]]
            if not (late := self._measurer.select_runs_to_repeat(runs, attempt)):
                break
            text = f"the machine fell behind, so {len(late)} of {repeats} rumors are repeated"
            warnings.warn(text, Notice, stacklevel=2)
            self.spreads[:] = [each for each in self.spreads if each._run.number not in late]
            at_once, discarded = math.ceil(at_once / 2), discarded + len(late)
        spreads = self.spreads[first:]
        spreads[-1]._run.discarded = discarded
        if short := [each for each in spreads if each.missing]:
            text = f"{len(short)} of {repeats} rumors missed hosts; {short[0]}"
            warnings.warn(text, Notice, stacklevel=2)
        _warn_if_late(max(each.late for each in spreads))
        self._warn_of_unexplained_loss(spreads[0]._run.start_ns)
        return spreads

    def measure_load(self, rounds: float | None = None, repeats: int | None = None) -> float:
        """Returns the core load, in packets per round, while all hosts gossip one rumor.

        This method spreads `repeats` new rumors, and measures each like a saturated run. If the
        load is known to be steady, the `rounds` (100 by default) are divided among the rumors, and
        the default is one rumor per 10 rounds, up to 10 rumors. Otherwise, the default is at least
        3 rumors. Each is then measured for at least 100 rounds and two full periods of the
        protocol's traffic, or for `rounds` if you specify fewer. Only the load of these rumors is
        saved, and its confidence interval is based on their variance.

        Raises `UsageError` if you omit `rounds` and a timer is too slow for the default length.
        The message names the `rounds` that are needed.

        Implementation: rumors are measured concurrently if they cannot affect each other. If the
        machine falls behind, that part of the measurement is repeated with half as many rumors.
        """
        whole_rounds = None if rounds is None else math.ceil(_check_positive("rounds", rounds))
        self._check_core()
        if not self._measurer.saturates:
            remedy = "call multicast() and core_load()"
            raise UsageError(
                f"{self.protocol} does not gossip a rumor forever with these settings; {remedy}"
            )
        if repeats is not None:
            _check_repeats(repeats)
        at_once, began_ns = self._choose_concurrency(), time.monotonic_ns()
        cell = self._measurer.make_saturated_cell(self._describe_network(), whole_rounds)
        is_steady = saturation.is_steady(cell)
        if repeats is None and is_steady:
            repeats = max(1, min(steady_state.DEFAULT_RUNS, cell.run.rounds // _LEAST_ROUNDS))
        cell = replace(cell, run=replace(cell.run, repeats=repeats or saturation.AUTO_REPEATS))
        repeats, periods = saturation.plan_runs(cell, at_once, in_real_time=True)
        if timer := recurring_timers.find_bias(cell.timers, periods, self.round_s):
            if rounds is None:
                raise UsageError(recurring_timers.describe_needed_rounds(timer, self.round_s))
            warnings.warn("; ".join(recurring_timers.describe_bias(timer)), Notice, stacklevel=2)
        parts: list[Counted] = []
        for first in range(0, repeats, at_once):
            with self._spread_rumors(min(at_once, repeats - first)) as rumors:
                if short := next((each for each in rumors if each.missing), None):
                    raise TestbedError(
                        f"{short}; to measure the load from the other hosts, call core_load()"
                    )
                time.sleep(saturation.plan_timer_warm_up(cell) * self.round_s)
                for shaper in self._net._list_shapers():  # a rumor is complete when links are good
                    shaper.redraw_states()
                parts += self._count_concurrent_rumors(rumors, periods, in_parts=is_steady)
        _warn_if_late(max(each.late for each in parts))
        self._warn_of_unexplained_loss(began_ns)
        return sum(each.packets for each in parts) / sum(each.rounds for each in parts)

    def convictions(self) -> pd.DataFrame:
        """Returns a row for each time a failure detector, such as `swim`, declared a host dead.

        | Column | Meaning |
        |---|---|
        | `time_s`, `round` | since the agents started |
        | `host`, `convicted` | the reporting host, and the host that it declared dead |
        | `alive` | whether the convicted agent was running, perhaps behind a partition |
        """
        monitor, names = self._monitor, self._names
        if not monitor.detects_failures:
            raise UsageError(f"{self.protocol} does not detect failures; start swim or cassandra")
        monitor.sample()
        rows = [
            (time_s, time_s / self.round_s, names[each.node], names[each.other], each.other_is_up)
            for each in sorted(
                each for run in self._list_runs() for each in run.opinions if each.failed
            )
            for time_s in [(each.time_ns - monitor.samples[0].time_ns) / 1e9]
        ]
        return pd.DataFrame(rows, columns=["time_s", "round", "host", "convicted", "alive"])

    def save(
        self,
        name: str = "live",
        *,
        label: str | float | None = None,
        claims: str | Iterable[str] | None = None,
        expect: str | Iterable[str] = (),
        results: str | Path = "results",
        plots: bool = True,
    ) -> Result:
        """Saves the runs so far in a run directory under `results/NAME`, and returns its `Result`.
        Each multicast is a run, and each part of a load measurement is a saturated run. If failures
        are reported after a multicast is complete, its whole time is also saved as a stream. Saving
        also works after the network has stopped.

        If the script saves again under the same name, the new runs are added to that directory.
        The runs are always stored at once, but only the first save with plots draws them at once.
        Later ones are analysed and drawn when you use a `Result` with that name, or when the script
        ends, also by an error or Ctrl-C. Until then, the directory has no plots. With
        `plots=False`, the analysis is deferred from the ninth save onwards.

        Use `label` to record a condition that the testbed does not track, such as background
        traffic or the choice of source. It is a string of up to 40 characters or a number, and is
        stored as the `label` setting of every run since this object was last saved. Runs share a
        row if all their settings are equal.

        By default, `claims` are the claims named by an earlier save, or else whichever of C1, C5,
        C11 and C12 apply to the runs. `show` prints only claims that were named explicitly.

        `expect` takes your own claims, as in `testbed.run`, and later saves evaluate them again. A
        claim about a growth rate stays open (inconclusive) until enough group sizes have been
        saved.

        If a claim or the label is invalid, the runs are stored before the error is raised.
        """
        return self._save(
            [self], name, label, claims=claims, expect=expect, results=results, plots=plots
        )

    def counts(self) -> pd.DataFrame:
        """Returns the agents' packet counts for each router and each link between routers, sampled
        once per round and at the time of the call. A packet counts even if the next link loses it.

        | Column | Meaning |
        |---|---|
        | `time_s`, `round` | since the agents started |
        | `kind`, `name` | "router" and "r0", or "link" and "r0->r1" |
        | `packets`, `bytes` | forwarded since the agents started |
        """
        monitor = self._monitor
        if monitor.failure:
            monitor.check()
        with monitor.lock:
            samples = [*monitor.samples, monitor.sample()]
        _warn_if_late(
            monitor.describe_lateness(samples[0], samples[-1]) or self._check_link_lateness()
        )
        places = self._name_counter_rows()
        since_ns = np.repeat([each.time_ns - samples[0].time_ns for each in samples], len(places))
        amounts = np.concatenate([each.load.amounts[[*places.values()]] for each in samples])
        return pd.DataFrame(
            {
                "time_s": since_ns / 1e9,
                "round": since_ns / 1e9 / self.round_s,
                "kind": ["link" if "->" in name else "router" for name in places] * len(samples),
                "name": [*places] * len(samples),
                "packets": amounts[:, 0] + amounts[:, 2],
                "bytes": amounts[:, 1] + amounts[:, 3],
            }
        )

    def plot(self, *others: Gossip) -> Figure:
        """Plots the hosts reached and the core load over time, for each multicast sent through this
        object or any of the `others`. The plot also shows faults, link changes and detected
        failures."""
        if not all(isinstance(each, Gossip) for each in others):
            raise UsageError(
                "plot accepts only other Gossip objects; to save the plot, write "
                'plot().savefig("spread.png")'
            )
        gossips = [each for each in (self, *others) if each._list_runs()]
        if not gossips:
            raise UsageError("nothing to plot; multicast a rumor first")
        return spread_plot.draw(gossips)

    def stop(self) -> None:
        """Stops the agents. Calling `start_gossip` again or stopping the network also does this."""
        atexit.unregister(self.stop)
        self._stack.close()

    def __repr__(self) -> str:
        options = "".join(f", {key}={value}" for key, value in self.options.items())
        graph = self._monitor.session.graph
        subnets = f"{len(graph.subnets)} subnet{'s' if len(graph.subnets) > 1 else ''}"
        core = (
            f"core {abbreviate_distinct_names(sorted(graph.cores))}" if graph.cores else "no core"
        )
        core += " (chosen from the routes; override with core=NAME)" if graph.core_is_chosen else ""
        network = f"{graph.nodes} hosts in {subnets}, {core}"
        return f"{self.protocol} on {network}\nround_s={self.round_s:g}{options}"

    def _start_rumors(self, sources: Sequence[int]) -> list[Spread]:
        """Starts a rumor at each source node, all at once; by default at the first live node."""
        monitor = self._monitor
        monitor.check()
        sources = sources or self._sort_by_name(monitor.alive)[:1]
        if dead := abbreviate_distinct_names(self._list_host_names({*sources} - monitor.alive)):
            raise UsageError(f"{dead} was killed; name a live host, or restart it")
        self._end_finished_runs()
        runs = zip(self._start_runs(sources), sources, strict=True)
        spreads = [Spread(self, run, self._names[node]) for run, node in runs]
        self.spreads += spreads
        return spreads

    def _end_finished_runs(self) -> None:
        monitor = self._monitor
        living = monitor.list_gossiping_runs(max(_PATIENCE_ROUNDS, _DIED_OUT_S / self.round_s))
        self._end_runs([r for r in monitor.running if r.end or r is self._idle or r not in living])

    @contextmanager
    def _spread_rumors(self, count: int, source: Any = None) -> Iterator[list[Spread]]:
        """Starts `count` rumors, and yields them once they are complete or overdue. They end after
        the body, and are not added to `spreads`."""
        alive = self._sort_by_name(self._monitor.alive)
        if source == "random" and source not in self._names:
            nodes = self._source_rng.choices(alive, k=count)
        else:
            nodes = [alive[0] if source is None else self._resolve_host(source)] * count
        self._end_finished_runs()
        if other := next((s for s in self.spreads if s._run in self._monitor.running), None):
            raise UsageError(
                f"the rumor from {other.source} is still spreading; wait for it, or stop it"
            )
        spreads = self._start_rumors(nodes)
        del self.spreads[-count:]
        try:
            for _ in itertools.zip_longest(*(spread._poll_until_done() for spread in spreads)):
                pass
            yield spreads
        finally:
            self._end_runs([s._run for s in spreads if s._run in self._monitor.running])

    def _choose_concurrency(self) -> int:
        """Returns how many rumors may spread at the same time."""
        self._monitor.check()
        graph = self._describe_network().graph
        cost = max((each.datagram_cost for each in self._net._list_shapers()), default=1)
        return (
            pace.choose_concurrency(self._order, graph, cost)
            if self._monitor.session.run_counters
            else 1
        )

    def _check_core(self) -> None:
        if not self._has_core:
            if not (graph := self._layout.graph).cores:
                has_groups = len({subnet.router for subnet in graph.subnets}) > 1
                other = "; for the load between its groups, call measure_spread() and save()"
                remedies = suggest_core(graph) + (other if has_groups else "")
                raise UsageError(f"the network has no core{remedies}")
            routers = suggest_names("", self._monitor.session.counted)
            raise UsageError(f"the network has no core; start the gossip with core=NAME: {routers}")

    def _count_core_load(
        self, runs: Sequence[Run], rumors: Sequence[Spread], rounds: float
    ) -> float:
        """Counts for `rounds` rounds, and returns the core's packets a round, of all runs
        together."""
        measurer, parts = self._measurer, []
        for part in pace.split_rounds(rounds, self.round_s) if measurer.saturates else [rounds]:
            missing = [name for spread in rumors for name in spread._list_hosts_without_rumor()]
            parts.append(
                measurer.count(
                    runs, self._describe_network(), part, missing, self._check_link_lateness
                )
            )
        _warn_if_late(max(each.late for each in parts), stacklevel=4)
        return sum(each.packets for each in parts) / sum(each.rounds for each in parts)

    def _count_concurrent_rumors(
        self, rumors: Sequence[Spread], periods: int, *, in_parts: bool
    ) -> Iterator[Counted]:
        """Counts the core's packets, for `periods` rounds of each rumor. Only a steady load may be
        counted `in_parts`, because a timer could fire between two parts."""
        runs = [each._run for each in rumors]
        rounds: float = periods * len(runs)

        def end_half_of_runs() -> list[Run]:
            self._end_runs([runs.pop() for _ in range(len(runs) // 2)])
            return runs

        while rounds > 0:
            left = math.ceil(rounds / len(runs))
            part = pace.split_rounds(left, self.round_s)[0] if in_parts else periods
            network, missing = self._describe_network(), rumors[0]._list_hosts_without_rumor()
            counted = self._measurer.count(
                runs, network, part, missing, self._check_link_lateness, end_half_of_runs
            )
            rounds -= part * len(runs)
            yield counted._replace(rounds=counted.rounds * len(runs))

    def _start_runs(self, sources: Sequence[int], messages: int = 1) -> list[Run]:
        first, order = len(self._monitor.session.arrivals_ns) + 1, self._order
        orders = [
            replace(order, run=number, seed=seed, sources=[node], messages=messages)
            for number, node in enumerate(sources, first)
            for seed in [derive_seed(order.seed, "run", number)]
        ]
        network = self._describe_network()
        if not self._monitor.running:  # the last run must leave no burst of losses behind
            for shaper in self._net._list_shapers():
                shaper.redraw_states()
                shaper.late_ms()  # forgets earlier lateness, such as that of the network's start
        self._balance.begin()
        return self._monitor.start(orders, network)

    def _warn_of_unexplained_loss(
        self, since_ns: int, until_ns: int = 0, stacklevel: int = 3
    ) -> None:
        check = self._balance.get_result(since_ns, until_ns or time.monotonic_ns())
        if check.complaint:
            text = f"no verdict will use these runs: {check.complaint}"
            warnings.warn(text, Notice, stacklevel=stacklevel)

    def _list_runs(self) -> list[Run]:
        return [*filter(None, [self._idle]), *(spread._run for spread in self.spreads)]

    def _describe_series(self) -> Iterator[SpreadSeries]:
        """Yields the plot's data for each multicast, and for a failure detector's idle time."""
        if self._idle and (len(self._idle.samples) > 2 or not self.spreads):
            yield self._make_series(self._idle, None)
        yield from (self._make_series(spread._run, spread) for spread in self.spreads)

    def _make_series(self, run: Run, spread: Spread | None) -> SpreadSeries:
        monitor, reach, convictions = self._monitor, None, None
        changes = [(0.0, words) for words in spread._describe_initial_cuts()] if spread else []
        changes += [(run.round_of(each.time_ns), each.words) for each in self._list_changes(run)]
        news_ns = [*run.arrivals_ns.values(), *(each.time_ns for each in run.opinions)]
        packets = [(run.round_of(each.time_ns), run.core_packets(each)) for each in [*run.samples]]
        if spread:
            rounds, hosts = spread._compute_reach_curve()
            end = max(
                run.round_of(spread._take_last_sample().time_ns),
                rounds[-1],
                *(at for at, _ in changes),
            )
            reach = [*zip(rounds, hosts, strict=True), (end, hosts[-1])]
            if len(packets) == 1:  # it was over within its first round
                packets = [(0, 0), (1, run.core_packets(spread._take_last_sample()))]
        if monitor.detects_failures:
            held = (
                (run.round_of(at), len(pairs)) for _, at, pairs in monitor.replay_convictions(run)
            )
            convictions = [(0.0, 0), *held]
        return SpreadSeries(
            protocol=self.protocol,
            options=self.options,
            source=spread.source if spread else "",
            remarks=spread._list_legend_remarks() if spread else ["no rumor"],
            changes=changes,
            last_news_round=max([1.0, *map(run.round_of, news_ns), *(at for at, _ in changes)]),
            reach=reach,
            convictions=convictions,
            core_packets=packets if self._has_core else None,
        )

    def _list_changes(self, run: Run) -> list[Change]:
        """Returns the changes of the network while a run was gossiped. Changes between its
        completion and a later rumor were made for that rumor."""
        monitor = self._monitor
        until_ns: float = max(run.samples[-1].time_ns, (run.closed or run.samples[-1]).time_ns)
        if run.start_ns == self._list_runs()[-1].start_ns:
            until_ns = math.inf if run in monitor.running else until_ns
        elif run.closed and not monitor.detects_failures:
            until_ns = run.closed.time_ns
        return [each for each in monitor.changes if run.start_ns < each.time_ns <= until_ns]

    def _describe_network(self) -> Description:
        self._monitor.notice_changes()
        return self._describer.describe(self._net._read_impairments(), [*self._monitor.changes])

    def _inject_host_fault(self, kind: str, nodes: set[int]) -> None:
        if nodes:
            names = (
                ", ".join(self._list_host_names(nodes))
                if len(nodes) <= 3
                else f"{len(nodes)} hosts"
            )
            self._monitor.inject(Change(kind, f"{kind} {names}", tuple(sorted(nodes))))

    @staticmethod
    def _save(gossips: Sequence[Gossip], name: str, label: Any = None, **options: Any) -> Result:
        measurements, label_error = [], None
        try:
            label = saved_cells.check_label(label)
        except UsageError as error:  # a stand-in keeps these runs apart from the other runs
            label, label_error = f"invalid label {zlib.crc32(repr(label).encode()):x}", error
        labels = {gossip: {**gossip._labels} for gossip in gossips}
        for gossip in gossips:
            gossip._check_link_lateness()
            if gossip._monitor.running:
                gossip._balance.check()
            for each in gossip._measurer.collect_measurements(gossip._list_runs()):
                own = labels[gossip].setdefault((each.order.seed, each.start_ns), label)
                measurements.append(replace(each, label=own))
        if not measurements:
            raise UsageError("nothing to save; multicast a rumor first")
        from testbed.live.saving.writer import save

        with interrupts.postpone():
            result = save(name, measurements, error=label_error, **options)
            is_new = any(gossip._labels != labels[gossip] for gossip in gossips)
            for gossip in gossips:  # only now, so that a corrected save can change the label
                gossip._labels = labels[gossip]
        if label not in (None, measurements[-1].label) and not is_new:
            text = f"label={label!r} is ignored, because all runs have already been saved"
            warnings.warn(
                f"{text}; pass the label when you first save the runs", Notice, stacklevel=3
            )
        return result

    def _check_link_lateness(self) -> str:
        """Returns a text on how late delayed packets have left since the last call; empty if they
        were on time. Also stores the text in the runs of that time."""
        if not self._monitor.running:
            return ""
        shapers = self._net._list_shapers()
        late_s = max((each.late_ms() for each in shapers), default=0) / 1e3
        late = health.describe_if_late("links were", late_s, self.round_s)
        complaints = "; ".join(text for each in shapers for text in each.list_errors())
        self._net._has_void_runs |= bool(complaints)
        late = late or complaints
        for run in self._monitor.running:
            if run.closed is None or run.closed.time_ns > self._links_read_ns:
                run.late_links = run.late_links or late
        self._links_read_ns = time.monotonic_ns()
        return late

    def _finish(self) -> None:
        monitor = self._monitor
        with suppress(TestbedError):  # the user may have flushed the counters
            self._end_runs(monitor.running)
            monitor.sample()
        with suppress(TestbedError), monitor.lock:
            monitor.injector.inject("join")
        monitor.running = []
        self._describer.record_undescribed_change(monitor.changes)

    def _end_runs(self, runs: list[Run]) -> None:
        """Stops runs, and waits for their last packets, which must not count for the next run."""
        monitor = self._monitor
        if not runs:
            return
        self._check_link_lateness()
        lossy_or_slow = (
            way.loss_ratio or way.rate_mbit for way in self._net._read_impairments().values()
        )
        monitor.session.findings.is_impaired |= bool(monitor.changes) or any(lossy_or_slow)
        monitor.stop(runs)
        deadline_s, before = time.monotonic() + _DRAIN_S, monitor.sample()
        quiet = monitor.session.fleet.is_silent_between_runs and not monitor.list_gossiping_runs()
        while quiet and time.monotonic() < deadline_s:
            time.sleep(_QUIET_S)
            now = monitor.sample()
            still = np.array_equal(now.load.amounts, before.load.amounts)
            if still and not any(shaper.held() for shaper in self._net._list_shapers()):
                break
            before = now
        if not monitor.running:
            self._balance.check()

    def _name_counter_rows(self) -> dict[str, int]:
        """Returns the row in a sample of each counted router and link, by its name."""
        return {
            source if source == target else f"{source}->{target}": row
            for (source, target), row in self._measurer.places.items()
        }

    def _resolve_host(self, host: Any) -> int:
        if str(host) not in self._names:
            raise UsageError(f"unknown host {host}; {suggest_names(str(host), self._names)}")
        return self._names.index(str(host))

    def _resolve_nodes(self, names: Iterable[Any], *, routers: bool = False) -> set[int]:
        """Returns the node numbers that names of hosts and subnets stand for. With `routers`, a
        router's name stands for the hosts below it."""
        graph, known = self._monitor.session.graph, self._layout.subnets()
        for name in graph.numbers if routers else ():
            own = [node for subnet in graph.subnets_of(name) for node in graph.span(subnet.name)]
            known.setdefault(name, own if graph.has_cycles else [*graph.below(name)])
        known |= {name: [node] for node, name in enumerate(self._names)}
        names = [*map(str, flatten_nodes((*names,)))]
        if unknown := [name for name in names if name not in known]:
            hosts, subnets = (
                self._list_host_names(range(graph.nodes)),
                (s.name for s in graph.subnets),
            )
            choices = (
                f"name hosts ({abbreviate_distinct_names(hosts)}) or subnets "
                f"({abbreviate_distinct_names(subnets)})"
            )
            raise UsageError(f"unknown host {unknown[0]}; {choices}")
        return {node for name in names for node in known[name]}

    def _sort_by_name(self, nodes: Iterable[int]) -> list[int]:
        """Sorts node numbers by their hosts' names. The numbers themselves follow the routers."""
        return sorted(nodes, key=self._sort_keys.__getitem__)

    def _list_host_names(self, nodes: Iterable[int]) -> list[str]:
        return [self._names[node] for node in self._sort_by_name(nodes)]


class Spread:
    """One multicast, from `Gossip.multicast`. Its results are final once it has reached all live
    hosts, unless you wait again after a restart. `print` shows them in one line."""

    source: str
    """The host that sent it."""

    def __init__(self, gossip: Gossip, run: Run, source: str) -> None:
        self._gossip, self._monitor, self._run = gossip, gossip._monitor, run
        self.source = source
        self._losses = gossip._losses()

    def wait(self, timeout_s: float | None = None) -> Spread:
        """Waits until all live hosts have the rumor, and returns this object.

        It gives up after `timeout_s` or, by default, after 40 rounds without progress or 640 rounds
        in total. A warning then lists the missing hosts. The hosts keep gossiping in both cases, so
        you can wait again.
        """
        for _ in self._poll_until_done(timeout_s):
            pass
        if self.missing:
            warnings.warn(str(self), Notice, stacklevel=2)
        _warn_if_late(self.late)
        self._check_balance()
        return self

    def stop(self) -> None:
        """Ends this rumor on all hosts. Its results remain available."""
        self._gossip._end_runs([run for run in self._monitor.running if run is self._run])

    @property
    def reached(self) -> int:
        """The number of live hosts that have the rumor, including the source."""
        return len(self._get_arrival_rounds())

    @property
    def missing(self) -> list[str]:
        """The names of the live hosts that lack the rumor."""
        return self._gossip._list_host_names(self._run.alive - self._get_arrival_rounds().keys())

    @property
    def rounds(self) -> float:
        """The time until the last live host received the rumor; infinite if any is missing."""
        return math.inf if self.missing else max(self._get_arrival_rounds().values())

    @property
    def seconds(self) -> float:
        """The same time in seconds."""
        return self.rounds * self._gossip.round_s

    @property
    def core_packets(self) -> int | None:
        """The number of this rumor's packets that crossed the core until the last live host
        received it. The counters are read a few milliseconds after that. None if there is no core
        or the counters missed packets. If the nodes are external programs or packets are counted at
        a switch, concurrent rumors are counted together. If the multicast completed because a host
        was killed, the reading can be up to one round after the last arrival."""
        if not self._gossip._has_core:
            return None
        if (last := self._take_last_sample()).miscount:
            warnings.warn(last.miscount, Notice, stacklevel=2)
            return None
        return self._run.core_packets(last)

    @property
    def late(self) -> str:
        """A description of how far the machine fell behind, or an empty string if it kept up."""
        return (
            self._monitor.describe_lateness(self._run.samples[0], self._take_last_sample())
            or self._run.late_links
        )

    def arrivals(self) -> pd.DataFrame:
        """Returns a row for each live host, sorted by name: `host`, `subnet`, and when it received
        the rumor, as a fractional `round` and in `seconds`. Both are NaN for a missing host."""
        gossip, graph, rounds = (
            self._gossip,
            self._monitor.session.graph,
            self._get_arrival_rounds(),
        )
        rows = [
            (gossip._names[node], graph.host(node).subnet, rounds.get(node, math.nan))
            for node in gossip._sort_by_name(self._run.alive)
        ]
        table = pd.DataFrame(rows, columns=["host", "subnet", "round"])
        return table.assign(seconds=table["round"] * gossip.round_s)

    def __repr__(self) -> str:
        text = (
            f"the rumor from {self.source} reached {self.reached} of {len(self._run.alive)} hosts"
        )
        missing, core = self.missing, self.core_packets
        rounds = (
            self._convert_to_round(self._take_last_sample().time_ns) if missing else self.rounds
        )
        text += f" {'after' if missing else 'in'} {rounds:.1f} rounds"
        seconds = rounds * self._gossip.round_s
        text += f" ({seconds * 1e3:.1f} ms)" if rounds < 1 else f" ({seconds:.2f} s)"
        if core is not None:
            text += f", with {core:,} packet{'s' if core != 1 else ''} through the core"
            if self._monitor.session.program:
                text += " until then, idle traffic included"
            text += " (from several rumors)" if self._run.overlaps else ""
        if missing and self._run.end:
            text += ", and has ended"
        return f"{text}; missing: {abbreviate_distinct_names(missing)}" if missing else text

    def _poll_until_done(self, timeout_s: float | None = None) -> Iterator[None]:
        """Yields every few milliseconds until the multicast is complete or overdue."""
        began_s, run = time.monotonic(), self._run
        first_round = self._convert_to_round(time.monotonic_ns())
        limit_s = MAX_HORIZON_ROUNDS * self._gossip.round_s
        if timeout_s is not None:
            limit_s = timeout_s and _check_positive("timeout_s", timeout_s)
        self._monitor.reopen(run)
        try:
            while run.end is None and time.monotonic() - began_s < limit_s:
                self._monitor.check()
                latest = max([first_round, *self._get_arrival_rounds().values()])
                stalled = self._convert_to_round(time.monotonic_ns()) - latest > _PATIENCE_ROUNDS
                if stalled and timeout_s is None:
                    break
                time.sleep(2 * POLL_S)
                yield
        finally:
            run.given_up = run.given_up if run.end else self._take_last_sample()
        if self._monitor.failure:
            self._monitor.check()
        self._gossip._check_link_lateness()

    def _check_balance(self) -> None:
        """Warns if packets were lost since its start that no link declares."""
        if self._run in self._monitor.running:
            self._gossip._balance.check()
        self._gossip._warn_of_unexplained_loss(
            self._run.start_ns, self._take_last_sample().time_ns, stacklevel=4
        )

    def _list_hosts_without_rumor(self) -> list[str]:
        """Returns the live hosts that lack the rumor now. Unlike `missing`, it includes hosts that
        have restarted since the rumor was complete."""
        having = self._monitor.session.arrivals_ns[self._run.number].copy()
        return self._gossip._list_host_names(self._monitor.alive - having.keys())

    def _is_cut_off(self) -> bool:
        """Returns whether partitions and broken links keep the rumor from all hosts that are
        missing."""
        state, having = self._monitor.compute_fault_state(self._run), self._get_arrival_rounds()
        missing = self._run.alive - having.keys()
        return bool(missing and having) and all(state.parted(a, b) for a in having for b in missing)

    def _list_legend_remarks(self) -> list[str]:
        """Returns phrases on this multicast's conditions and flaws, for a plot's legend."""
        ratios = sorted(self._losses.values())
        span = " to ".join(dict.fromkeys(f"{100 * each:.3g}%" for each in ratios[:1] + ratios[-1:]))
        killed = len(self._gossip._names) - len(self._run.alive)
        remarks = {
            **dict.fromkeys(self._describe_initial_cuts(), True),
            f"links with {span} loss": ratios,
            f"{killed} killed": killed,
            f"{len(self.missing)} missed": self.missing,
            "load of several rumors": self._run.overlaps,
            "load too low": self._take_last_sample().miscount or self._run.samples[-1].miscount,
            "machine late": self.late,
        }
        return [text for text, applies in remarks.items() if applies]

    def _describe_initial_cuts(self) -> list[str]:
        """Returns a phrase for each partition and broken link at the multicast's start."""
        before = [each for each in self._monitor.changes if each.time_ns <= self._run.start_ns]
        return [each.words for each in select_in_force(before) if each.kind != "kill"]

    def _compute_reach_curve(self) -> tuple[list[float], list[int]]:
        """Returns the rounds at which the number of live hosts with the rumor changed, and that
        number at each."""
        run, steps = self._run, self._list_reach_steps()
        if run.closed and run.start_ns < self._gossip.spreads[-1]._run.start_ns:
            steps = [step for step in steps if step[0] <= run.closed.time_ns]
        rounds = [0.0, *(run.round_of(at_ns) for at_ns, *_ in steps)]
        return rounds, [*itertools.accumulate((step for *_, step in steps), initial=0)]

    def _list_reach_steps(self) -> list[tuple[int, int, int]]:
        """Returns (time in ns, node, 1 or -1) whenever a node joined or left the live hosts with
        the rumor, in the order of time."""
        with self._monitor.lock:
            arrivals_ns = self._monitor.session.arrivals_ns[self._run.number].items()
            return sorted([*self._run.steps, *((at_ns, node, 1) for node, at_ns in arrivals_ns)])

    def _get_arrival_rounds(self) -> dict[int, float]:
        """Returns the round in which each live node got the rumor, by node."""
        times_ns = self._run.arrivals_ns.copy()
        return {
            node: self._convert_to_round(times_ns[node])
            for node in self._run.alive & times_ns.keys()
        }

    def _convert_to_round(self, time_ns: int) -> float:
        return self._run.round_of(time_ns)

    def _take_last_sample(self) -> Sample:
        """Returns the sample from the run's end, or a new one if the run has not ended."""
        return self._run.end or self._monitor.sample()


def _check_repeats(repeats: Any) -> None:
    if isinstance(repeats, bool) or not isinstance(repeats, Integral) or repeats < 1:
        raise UsageError(f"repeats={repeats!r}: must be a positive integer")


def _check_positive(name: str, value: Any) -> float:
    if isinstance(value, bool) or not isinstance(value, Real) or not 0 < float(value) < math.inf:
        raise UsageError(f"{name}={value!r}: must be a positive number")
    return float(value)


def _warn_if_late(reason: str, stacklevel: int = 3) -> None:
    if reason:
        remedy = "the results may be inaccurate: increase round_s, or use a less busy machine"
        warnings.warn(f"{reason}; {remedy}", Notice, stacklevel=stacklevel)


def _resolve_protocol_source(protocol: Any, folder: Path) -> str:
    """Returns the name or path by which agents load a protocol. A class is written into the
    folder."""
    if isinstance(protocol, type) and issubclass(protocol, Protocol):
        return class_source.write_class(protocol, folder)
    remedy = "give a name, a path, or a subclass of agents.api.Protocol"
    return call_arguments.check_name_or_path("protocol", protocol, remedy)
