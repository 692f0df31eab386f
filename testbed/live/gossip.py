"""`testbed.Gossip`: the interface with which a script controls the agents on a running network.

Its state is in `gossip_state`, and each multicast is a `Spread`. In a saturated run, all hosts
gossip continuously, and only the load is measured.
"""

import math
from collections import Counter
from collections.abc import Callable, Iterable, Mapping
from numbers import Integral
from pathlib import Path
from typing import Any

import numpy as np
import pandas as pd
lazy from matplotlib.figure import Figure

from testbed.api import Result
from testbed.errors import UsageError
from testbed.live import notices
from testbed.live.changes import Change
from testbed.live.gossip_settings import (
    MAX_LOAD_ROUNDS,
    MAX_WAIT_S,
    MIN_LOAD_ROUNDS,
    check_positive,
)
from testbed.live.gossip_state import GossipState
from testbed.live.impairments import Direction
from testbed.live.layout import Layout, natural_sort_key
from testbed.live.measuring.core_load import measure_current_load, measure_saturated_load
from testbed.live.measuring.samples import describe_lateness
from testbed.live.network_state import NetworkState
from testbed.live.saving.gossip_save import save_gossips
from testbed.live.spread import Spread
from testbed.live.spread_series import list_series
from topologies.formats.wiring import abbreviate_distinct_names
lazy from testbed.live import spread_plot


class Gossip:
    """The agents started by `Network.start_gossip`. Results remain available after they stop.

    You get a warning if the machine was too busy to measure accurately, or if packets were lost
    beyond the links' configured loss. If an agent has failed, the next call raises `TestbedError`.

    Threads may share a gossip. They take turns to multicast, measure and save, and in virtual time
    also to wait. A forked child that uses a running gossip gets a `UsageError`.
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
        net: NetworkState,
        layout: Layout,
        protocol: Any,
        settings: Mapping[str, Any],
        losses: Callable[[], Mapping[Direction, float]],
    ) -> None:
        self._state = state = GossipState(net, layout, protocol, settings, losses)
        self.protocol = state.protocol
        self.options = dict(state.start_command.options)
        self.round_s = state.start_command.round_s
        self.spreads = state.spreads

    def multicast(self, source: Any = None) -> Spread:
        """Sends a rumor from `source`, which defaults to the first live host. In real time, the
        rumor starts about 0.1 s after the call. This method does not wait for it to spread.

        Each multicast is a separate run, with fresh protocol state on all hosts. This call also
        ends earlier rumors that have reached all live hosts or died out. Other rumors keep
        spreading.
        """
        sources = [] if source is None else [self._state.controller.hosts.resolve_host(source)]
        with self._state.controller.monitor.turn:
            return self._state.multicast(sources)[0]

    def kill(self, *hosts: Any) -> None:
        """Crashes the agents of these hosts, or of a subnet. The hosts still answer pings."""
        controller = self._state.controller
        controller.monitor.check()
        nodes = controller.hosts.resolve_nodes(hosts)
        if nodes >= controller.monitor.alive:
            raise UsageError("no host would be left; leave one alive, or stop the gossip")
        controller.inject_host_fault("kill", nodes & controller.monitor.alive)

    def restart(self, *hosts: Any) -> None:
        """Restarts killed agents (by default, all of them). An agent keeps only the state that its
        protocol has stored. To see a completed rumor reach these hosts, call `wait` on it again."""
        controller = self._state.controller
        controller.monitor.check()
        dead = controller.monitor.injector.state.dead
        nodes = controller.hosts.resolve_nodes(hosts) if hosts else dead
        if nodes and not nodes & dead:
            names = abbreviate_distinct_names(controller.hosts.list_names(nodes))
            raise UsageError(f"{names}: not killed; kill a host first")
        controller.inject_host_fault("restart", nodes & dead)

    def partition(self, *sides: Any) -> None:
        """Drops all packets between the sides, until you call `heal` or stop the agents.

        A side is a subnet, a router with the hosts below it, or a list. Hosts passed individually
        form one side together, and all remaining hosts form another. As in experiments, a packet is
        dropped at its receiver, so the core still counts it. A second partition adds to the first.
        """
        controller = self._state.controller
        controller.monitor.check()
        hosts = controller.hosts
        single_hosts = [side for side in sides if str(side) in hosts.names]
        named_sides = [side for side in sides if side not in single_hosts]
        if single_hosts:
            named_sides.insert(0, single_hosts)
        groups = [hosts.resolve_nodes([side], routers=True) for side in named_sides]
        mentions = Counter(node for group in groups for node in group)
        if repeated := hosts.list_names(node for node in mentions if mentions[node] > 1):
            raise UsageError(
                f"{abbreviate_distinct_names(repeated)}: on two sides; name each host once"
            )
        has_remaining_side = len(mentions) < len(hosts.names)
        if not all(groups) or len(groups) + has_remaining_side < 2:
            example = min(controller.layout.subnets(), key=natural_sort_key)
            raise UsageError(f"a partition needs hosts on two sides; name some, such as {example}")
        nodes_by_side = tuple(tuple(sorted(group)) for group in groups)
        controller.monitor.inject(Change("partition", "partition", sides=nodes_by_side))

    def heal(self) -> None:
        """Ends all partitions. Links that are down stay down."""
        monitor = self._state.controller.monitor
        monitor.check()
        # `cuts` are the partitions that are in force.
        if monitor.injector.state.cuts:
            monitor.inject(Change("heal", "heal"))
        else:
            notices.warn("there is no partition to heal")

    def wait(self, *, rounds: float | None = None, seconds: float | None = None) -> None:
        """Lets the hosts gossip for a number of `rounds` or `seconds`. Give one of the two.
        Unlike `time.sleep`, this also advances virtual time. The limit is a billion seconds."""
        if (rounds is None) == (seconds is None):
            raise UsageError("wait: give either rounds or seconds, such as wait(rounds=20)")
        if rounds is not None:
            seconds = check_positive("rounds", rounds, MAX_WAIT_S // self.round_s) * self.round_s
        monitor = self._state.controller.monitor
        monitor.check()
        with monitor.turn_to_wait:
            monitor.wait(check_positive("seconds", seconds))
        monitor.record_changes()
        monitor.check()

    def core_load(self, rounds: float = 20) -> float:
        """Measures the core load for the given number of rounds, in packets per round. After
        `multicast().wait()`, that is the load while all hosts gossip. Before the first multicast,
        it is the idle load of a failure detector. `rounds` ranges from 0.001 to a million.

        Implementation: while all hosts are gossiping, the load is measured in intervals of about
        5 s. If the machine falls behind during an interval, that interval is repeated up to three
        times.
        """
        with self._state.controller.monitor.turn:
            return measure_current_load(self._state, _check_load_rounds(rounds))

    def measure_spread(self, repeats: int = 20, source: Any = None) -> list[Spread]:
        """Spreads `repeats` rumors from a host, stops them, and returns them. The default `source`
        is the first live host. With "random", each rumor begins at a random live host, as in an
        experiment. Claims compare the times with a prediction for the sources that were used.

        As in an experiment, rumors spread concurrently if they cannot affect each other. If the
        machine falls behind for more than 5% of them, the rumors from that period are discarded and
        repeated, up to three times. Rumors interrupted by Ctrl-C are also discarded.
        """
        _check_repeats(repeats)
        with self._state.controller.monitor.turn:
            return self._state.measure_spread(int(repeats), source)

    def measure_load(self, rounds: float | None = None, repeats: int | None = None) -> float:
        """Returns the core load, in packets per round, while all hosts gossip one rumor.

        This method measures `repeats` new rumors, each like a saturated run. If the load is known
        to be steady, all hosts have the rumors from the start, unless one is down. The `rounds`
        (100 by default) are then divided among the rumors, and the default is one rumor per 10
        rounds, up to 10 rumors. Otherwise, at least 3 rumors are spread by default. Each is
        measured for at least 100 rounds and two full periods of the protocol's traffic, or for
        `rounds` if you specify fewer. Only the load of these rumors is saved, and its confidence
        interval is based on their variance.

        Raises `UsageError` if you omit `rounds` and a timer is too slow for the default length.
        The message names the `rounds` that are needed.

        Implementation: rumors are measured concurrently if they cannot affect each other. If the
        machine falls behind, that part of the measurement is repeated with half as many rumors.
        """
        whole_rounds = None if rounds is None else math.ceil(_check_load_rounds(rounds))
        if repeats is not None:
            _check_repeats(repeats)
        with self._state.controller.monitor.turn:
            return measure_saturated_load(self._state, whole_rounds, repeats)

    def convictions(self) -> pd.DataFrame:
        """Returns a row for each time a failure detector, such as `swim`, declared a host dead.

        | Column | Meaning |
        |---|---|
        | `time_s`, `round` | since the agents started |
        | `host`, `convicted` | the reporting host, and the host that it declared dead |
        | `alive` | whether the convicted agent was running, perhaps behind a partition |
        """
        monitor, names = self._state.controller.monitor, self._state.controller.hosts.names
        if not monitor.detects_failures:
            raise UsageError(f"{self.protocol} does not detect failures; start swim or cassandra")
        monitor.sample()
        reports = [report for run in self._state.list_runs() for report in run.detector_reports]
        rows = []
        for report in sorted(reports):
            if report.failed:
                time_s = (report.time_ns - monitor.samples[0].time_ns) / 1e9
                host, convicted = names[report.node], names[report.other]
                rows.append((time_s, time_s / self.round_s, host, convicted, report.other_is_up))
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
        also works after the network has stopped. The routers' load since `start_gossip`, with every
        fault and link change, is saved as `Result.recording`, which `plot(x="time")` draws.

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
        with self._state.controller.monitor.turn:
            return save_gossips(
                [self._state],
                name,
                label,
                claims=claims,
                expect=expect,
                results=results,
                plots=plots,
            )

    def counts(self) -> pd.DataFrame:
        """Returns the agents' packet counts for each router and each link between routers, sampled
        once per round and at the time of the call. A packet counts even if the next link loses it.
        To limit the memory use, samples that are over 1,000 rounds old may be several rounds apart.

        | Column | Meaning |
        |---|---|
        | `time_s`, `round` | since the agents started |
        | `kind`, `name` | "router" and "r0", or "link" and "r0->r1" |
        | `packets`, `bytes` | forwarded since the agents started |
        """
        controller = self._state.controller
        monitor = controller.monitor
        if monitor.failure:
            monitor.check()
        with monitor.lock:
            samples = [*monitor.samples, monitor.sample()]
        notices.warn_if_late(
            describe_lateness(samples[0], samples[-1], monitor.round_s)
            or controller.check_link_lateness()
        )
        kinds, names, rows = [], [], []
        for (sender, receiver), row in self._state.measurer.counter_rows.items():
            kinds.append("router" if sender == receiver else "link")
            names.append(sender if sender == receiver else f"{sender}->{receiver}")
            rows.append(row)
        elapsed_ns = np.repeat([each.time_ns - samples[0].time_ns for each in samples], len(rows))
        traffic = np.concatenate([each.load.traffic[rows] for each in samples])
        return pd.DataFrame(
            {
                "time_s": elapsed_ns / 1e9,
                "round": elapsed_ns / 1e9 / self.round_s,
                "kind": kinds * len(samples),
                "name": names * len(samples),
                # Columns 0 and 1 of `traffic` count data messages; 2 and 3 count all other types.
                "packets": traffic[:, 0] + traffic[:, 2],
                "bytes": traffic[:, 1] + traffic[:, 3],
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
        series = []
        for gossip in (self, *others):
            series += list_series(get_gossip_state(gossip))
        if not series:
            raise UsageError("nothing to plot; multicast a rumor first")
        return spread_plot.draw(series)

    def stop(self) -> None:
        """Stops the agents. Calling `start_gossip` again or stopping the network also does this."""
        self._state.controller.monitor.check_process()
        self._state.stop()

    def __repr__(self) -> str:
        graph = self._state.controller.monitor.session.graph
        subnets = f"{len(graph.subnets)} subnet{'s' if len(graph.subnets) > 1 else ''}"
        core = "no core"
        if graph.cores:
            core = f"core {abbreviate_distinct_names(sorted(graph.cores))}"
        if graph.core_is_chosen:
            core += " (chosen from the routes; override with core=NAME)"
        network = f"{graph.nodes} hosts in {subnets}, {core}"
        options = "".join(f", {key}={value}" for key, value in self.options.items())
        return f"{self.protocol} on {network}\nround_s={self.round_s:g}{options}"


def get_gossip_state(gossip: Gossip) -> GossipState:
    """Returns the internal state. This is a function so that users do not see it as a member."""
    return gossip._state


def _check_load_rounds(rounds: Any) -> float:
    return check_positive("rounds", rounds, MAX_LOAD_ROUNDS, MIN_LOAD_ROUNDS)


def _check_repeats(repeats: Any) -> None:
    if isinstance(repeats, bool) or not isinstance(repeats, Integral) or repeats < 1:
        raise UsageError(f"repeats={repeats!r}: must be a positive integer")
