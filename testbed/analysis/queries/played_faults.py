"""Replays the stored timelines of faults, up to the end of each run."""

import math
from collections.abc import Collection, Iterator, Mapping
from dataclasses import dataclass, replace
from itertools import groupby, pairwise
from operator import itemgetter
from typing import Any, NamedTuple

import numpy as np
import pandas as pd

from testbed.analysis.queries import cell_conditions, spread, streams
from testbed.analysis.queries.by_run import get_run_column, pack_run_and_host
from testbed.analysis.queries.conditions import Conditions
from testbed.experiment.faults.kinds import KINDS
from testbed.experiment.faults.sampling import FaultSampler
from testbed.experiment.faults.timeline import State, Step, Timeline
from testbed.experiment.faults.weather import Weather, map_port_impairments
from testbed.records.tables import RunTables, cached_frame


class Span(NamedTuple):
    """The time in which a fault was in force. Both ends are equal if its effect is momentary."""

    kind: str
    """In words, such as "link down"."""
    begin_s: float
    end_s: float


@dataclass(frozen=True)
class _PlayedRun:
    """The steps that took place in one run."""

    run: int
    cell: Conditions
    timeline: Mapping[str, Any]
    steps: list[Step]

    def replay_agent_steps(self) -> State:
        """Returns the state of the agents after these steps: which are dead, paused or dropping."""
        turns = frozenset(n for n, fault in enumerate(self.cell.faults) if fault.record.turns)
        state = State(self.cell.nodes, Timeline((), (), {}, {}, {}, turns))
        for step in self.steps:
            if step.effect and step.effect.on == "agent":
                state.apply(step)
        return state

    def _make_initial_state(self) -> State:
        faults = [replace(fault, source="any") for fault in self.cell.faults]
        drawn = FaultSampler(faults, self.cell.graph, 1.0, 0.0).draw(0)
        stored = self.timeline.get("sides", {}).items()
        sides = {int(fault): tuple(map(frozenset, its)) for fault, its in stored}
        return State(self.cell.nodes, replace(drawn, sides={**drawn.sides, **sides}))

    def replay_network_steps(self) -> State:
        """Returns the state of the network after these steps: which hosts can reach each other."""
        state = self._make_initial_state()
        for step in self.steps:
            if step.effect and step.effect.on != "agent":
                state.apply(step)
        return state

    def list_disconnected_hosts(self, source: int) -> list[tuple[float, frozenset[int]]]:
        """Returns the time and the new set for each change in the set of hosts that cannot reach
        `source`."""
        state = self._make_initial_state()
        hosts_at_s = {}
        for step in self.steps:
            if step.effect and step.effect.on != "agent":
                state.apply(step)
                parted = (
                    host for host in range(self.cell.nodes) if state.are_disconnected(source, host)
                )
                hosts_at_s[step.at_s] = frozenset(parted)
        return [next(same) for _, same in groupby(hosts_at_s.items(), key=itemgetter(1))]

    def count_unstarted_hosts(self) -> int:
        """Counts the hosts that were dead or paused from the start of the run to its end."""
        stopped, returned = set[int](), set[int]()
        for step in self.steps:
            if step.do in ("kill", "pause") and step.at_s <= 0:
                stopped.update(step.nodes)
            elif step.do in ("restart", "resume"):
                returned.update(step.nodes)
        return len(stopped - returned)

    def list_spans(self, length_s: float) -> Iterator[Span]:
        """Yields the span of each fault that began or ended during the run, which lasted
        `length_s`. A fault that comes and goes, such as churn, has one span for all its turns."""
        state, faults = self._make_initial_state(), self.cell.faults
        begins_s: dict[int, float] = {}
        ends_s: dict[int, float] = {}
        for step in self.steps:
            ends_s |= dict.fromkeys([*state.faults_in_force, step.fault], step.at_s)
            begins_s.setdefault(step.fault, step.at_s)
            state.apply(step)
        ends_s |= dict.fromkeys(state.faults_in_force, length_s)
        for place, begin_s in begins_s.items():
            fault = faults[place]
            if fault.profile is not None:
                yield from self._list_weather_spans(place, length_s)
            elif not fault.record.ends_other_faults and (
                fault.is_timed or ends_s[place] < length_s
            ):
                words = fault.kind.replace("_", " ")
                if fault.loss_ratio is not None:
                    words = f"{100 * fault.loss_ratio:g}% loss"
                yield Span(words, begin_s, ends_s[place])

    def _list_weather_spans(self, place: int, length_s: float) -> Iterator[Span]:
        """Yields a span from each change of links to the next, unless it restores all links."""
        graph = self.cell.graph
        weather = Weather(graph, self.cell.faults[place].profile or ())
        at_first, now = map_port_impairments(graph), map_port_impairments(graph)
        steps = [step for step in self.steps if step.fault == place]
        ends_s = [*(step.at_s for step in steps[1:]), length_s]
        for step, end_s in zip(steps, ends_s, strict=True):
            now.update(weather.take(step.nodes[0]))
            if end_s > step.at_s and now != at_first:
                has_new_loss = any(now[n].loss_ratio != at_first[n].loss_ratio for n in now)
                yield Span("loss changed" if has_new_loss else "links changed", step.at_s, end_s)

    def count_unplayed_faults(self) -> int:
        """Counts the faults that had not begun when the run ended. Random faults that were not
        drawn for this run do not count."""
        due = {step["fault"] for step in self.timeline["steps"]}
        due |= {place for place, fault in enumerate(self.cell.faults) if not fault.may_be_absent}
        return len(due - {step.fault for step in self.steps})


def _map_runs_to_column(tables: RunTables, name: str) -> dict[int, Any]:
    return dict(zip(tables.runs["run"].tolist(), tables.runs[name].tolist(), strict=True))


def _replay_runs(tables: RunTables) -> Iterator[_PlayedRun]:
    timelines = tables.manifest.get("timelines", ())
    if not timelines:
        return
    cells, cell_of = cell_conditions.read_conditions(tables), _map_runs_to_column(tables, "cell")
    length_s = (
        (get_run_column(tables, "stop_ns") - get_run_column(tables, "start_ns")) / 1e9
    ).to_dict()
    for timeline in timelines:
        for run in timeline["runs"]:
            if run in cell_of and (cell := cells[cell_of[run]]).faults:
                steps = _list_steps(tables, run, cell, timeline)
                done = [step for step in steps if step.at_s <= length_s[run] + 1e-9]
                yield _PlayedRun(run, cell, timeline, done)


def find_spans(tables: RunTables, runs: Collection[int]) -> list[Span]:
    """Returns the times in which faults were in force in any of these runs. Overlapping spans of
    one kind are joined."""
    lengths_ns = get_run_column(tables, "stop_ns") - get_run_column(tables, "start_ns")
    spans: set[Span] = set()
    for played in _replay_runs(tables):
        if played.run in runs:
            spans.update(played.list_spans(lengths_ns[played.run] / 1e9))
    joined: list[Span] = []
    for span in sorted(spans):
        if joined and joined[-1].kind == span.kind and span.begin_s < joined[-1].end_s:
            joined[-1] = joined[-1]._replace(end_s=max(joined[-1].end_s, span.end_s))
        else:
            joined.append(span)
    return joined


def find_disconnections(
    tables: RunTables, run: int, source: int
) -> dict[frozenset[int], list[tuple[float, float]]]:
    """Maps each set of hosts that faults cut off from `source` in a run to the begin and end of
    each such period, in seconds. The end is infinite if the run ended first."""
    periods: dict[frozenset[int], list[tuple[float, float]]] = {}
    for played in _replay_runs(tables):
        if played.run == run:
            changes = played.list_disconnected_hosts(source)
            for (begin_s, hosts), (end_s, _) in pairwise([*changes, (math.inf, frozenset[int]())]):
                if hosts:
                    periods.setdefault(hosts, []).append((begin_s, end_s))
    return periods


def compute_step_time_s(tables: RunTables, run: int, step: Mapping[str, Any]) -> float:
    """Returns the time at which a step of a fault was due in a run; infinite if it waited for a
    share of infected hosts that was never reached."""
    at_s = float(step.get("at_s", 0))
    if "infected" not in step:
        return at_s
    times_ns = np.sort(spread.list_infection_times_ns(tables, run))
    enough = (
        np.arange(1, len(times_ns) + 1) / get_run_column(tables, "nodes")[run] >= step["infected"]
    )
    return at_s + float(times_ns[enough][0]) / 1e9 if enough.any() else math.inf


def _list_steps(
    tables: RunTables, run: int, cell: Conditions, timeline: Mapping[str, Any]
) -> list[Step]:
    """Returns the planned steps of a run's timeline, sorted by time."""
    steps = []
    for step in timeline["steps"]:
        at_s = compute_step_time_s(tables, run, step)
        lifts = cell.faults[step["fault"]].record.ends_other_faults
        steps.append(
            Step(at_s, step["do"], tuple(step["nodes"]), step["fault"], ends_other_faults=lifts)
        )
    return sorted(steps, key=lambda step: step.at_s)


@cached_frame
def count_fault_effects(tables: RunTables) -> pd.DataFrame:
    """Returns how many of each run's faulty hosts are `cut_off`, `paused` or `dropping`, and how
    many of its faults are `unplayed`. The other faulty hosts are dead."""
    faulty, kind = _map_runs_to_column(tables, "faulty"), _map_runs_to_column(tables, "kind")
    runs = get_run_column(tables, "run").index
    counts = np.zeros((len(faulty), 4))
    for played in _replay_runs(tables):
        place, state = runs.get_loc(played.run), played.replay_agent_steps()
        faulty_nodes, failed = set(faulty[played.run]), state.failed
        parts = any(step.do in ("down", "cut") for step in played.steps)
        cut_off = faulty_nodes - failed if parts and kind[played.run] != "stream" else set()
        paused = (faulty_nodes & failed & state.paused) - state.dead
        dropping = (faulty_nodes & state.dropping) - state.dead - paused
        counts[place] = len(cut_off), len(paused), len(dropping), played.count_unplayed_faults()
    return pd.DataFrame(counts, runs, ["cut_off", "paused", "dropping", "unplayed"])


@cached_frame
def count_largest_side(tables: RunTables) -> pd.Series[float]:
    """Returns the number of live hosts on the largest side of each run's partitions, at its end.
    That is the most correct hosts that any source could have had."""
    largest = get_run_column(tables, "survivors").astype(float)
    may_be_larger = count_fault_effects(tables)["cut_off"] > largest
    for played in _replay_runs(tables) if may_be_larger.any() else ():
        if not may_be_larger[played.run]:
            continue
        network = played.replay_network_steps()
        remaining = {*range(played.cell.nodes)} - played.replay_agent_steps().failed
        while len(remaining) > largest[played.run]:
            side = remaining & network.correct(min(remaining))
            largest[played.run] = max(largest[played.run], len(side))
            remaining -= side
    return largest


@cached_frame
def count_started_hosts(tables: RunTables) -> pd.Series[float]:
    """Returns the number of hosts that ran at some time in each run. A cost per host is a mean over
    these."""
    unstarted = {played.run: played.count_unstarted_hosts() for played in _replay_runs(tables)}
    nodes = get_run_column(tables, "nodes")
    return nodes - pd.Series(unstarted, nodes.index, float).fillna(0)


def find_late_faults(tables: RunTables) -> Iterator[tuple[int, str, str]]:
    """Yields (run, kind of fault, reason) for each kind of fault that came too late for a run. The
    reason is "after_end", "after_delivery", "absent" or "partly"."""
    for played in _replay_runs(tables):
        delivered_s = _find_completion_times_s(tables).get(played.run, math.inf)
        began_s = {step.fault: step.at_s for step in reversed(played.steps)}
        by_kind: dict[str, list[float]] = {}
        for place, fault in enumerate(played.cell.faults):
            if fault.nodes != 0:  # a share of 0 is meant to hit nobody
                by_kind.setdefault(fault.kind, []).append(began_s.get(place, math.inf))
        for kind, times_s in by_kind.items():
            if min(times_s) == math.inf:
                random = any(f.may_be_absent for f in played.cell.faults if f.kind == kind)
                yield played.run, kind, "absent" if random else "after_end"
            elif max(times_s) == math.inf:
                yield played.run, kind, "partly"
            elif min(times_s) > delivered_s + 1e-9 and not KINDS[kind].ends_other_faults:
                yield played.run, kind, "after_delivery"


@cached_frame
def _find_completion_times_s(tables: RunTables) -> pd.Series[float]:
    """Returns the time at which all N hosts had every planned multicast, for the runs that got so
    far."""
    first_ns = tables.deliveries.groupby(["run", "origin", "sequence", "host"])["time_ns"].min()
    kind = get_run_column(tables, "kind")
    runs = first_ns.groupby("run").agg(["size", "max"]).reindex(kind.index)
    lasting = spread.find_lasting_deliveries(tables).groupby("run")["time_ns"].agg(["size", "max"])
    runs = runs.where(kind == "stream", lasting.reindex(kind.index), axis=0)
    planned = (
        streams.count_planned_multicasts(tables.runs)
        .set_axis(kind.index)
        .where(kind == "stream", 1)
    )
    complete = (runs["size"] >= planned * get_run_column(tables, "nodes")) & (kind != "saturated")
    return runs["max"][complete].astype(float) / 1e9


def count_cut_off_in_streams(tables: RunTables, whole: pd.DataFrame) -> pd.Series[float]:
    """Counts, for each stream, the correct hosts that lack a multicast and have no path from one of
    its sources at the end. `whole` has the hosts with every multicast."""
    faulty, sent = _map_runs_to_column(tables, "faulty"), streams.tabulate_multicasts(tables)
    counts = pd.Series(0.0, get_run_column(tables, "run").index)
    for played in _replay_runs(tables):
        sources = set(sent["origin"][sent["run"] == played.run])
        if sources and any(step.do in ("down", "cut") for step in played.steps):
            state, everybody = played.replay_network_steps(), set(range(played.cell.nodes))
            joined = everybody.intersection(*(state.correct(int(each)) for each in sources))
            having = whole["host"][whole["run"] == played.run]
            counts[played.run] = len(everybody.difference(joined, having, faulty[played.run]))
    return counts


def may_return(tables: RunTables) -> pd.Series[bool]:
    """Returns, for each run, whether a host that is stopped at the end might come back later,
    because its fault is temporary or recurs."""
    returns = pd.Series(False, get_run_column(tables, "run").index)
    for played in _replay_runs(tables):
        faults, state = played.cell.faults, played.replay_agent_steps()
        ends = any(
            f.for_s or f.for_rounds or f.away_rounds or f.record.ends_other_faults for f in faults
        )
        turns = any(fault.record.turns and not fault.record.of_links for fault in faults)
        returns[played.run] = turns or (ends and bool(state.failed))
    return returns


def select_living(tables: RunTables, frame: pd.DataFrame) -> pd.DataFrame:
    """Returns the rows of hosts that can still forward the multicast. It drops hosts that are dead
    or paused for good, and dead hosts that will forget the multicast in their restart. The frame
    has the columns run and host."""
    forgets, returns, dead = spread.forgets_on_restart(tables), may_return(tables), []
    for played in _replay_runs(tables):
        state, hosts = played.replay_agent_steps(), set[int]()
        if forgets[played.run] or all(step["do"] != "restart" for step in played.timeline["steps"]):
            hosts |= state.dead
        if not returns[played.run]:
            hosts |= state.paused
        dead += [played.run << 32 | host for host in hosts]
    return frame[~np.isin(pack_run_and_host(frame["run"], frame["host"]), dead)]
