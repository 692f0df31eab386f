"""Compares the nodes' reports of failures, joins and leaves with the events that really occurred.

A node is *away* while it is dead or paused, and from its goodbye until it is back. For the nodes on
the other side of a partition it is away, too. Nodes report in notes who has failed, left or joined
(`agents.parts.membership_notes`). Only the notes of correct nodes count.

Each failure report has one class, by the state of its subject at that moment: *true* if that node
is dead or out of reach, else *pause* if it is paused, else *false*.
"""

import math
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass
from typing import Any, NamedTuple

import numpy as np
import pandas as pd

from agents.parts.membership_notes import FAILED, JOINED, LEFT
from testbed.analysis.queries import faults, notes, played_faults, program_runs, streams
from testbed.analysis.queries.by_run import get_run_column
from testbed.analysis.queries.spread import select_correct_nodes
from testbed.experiment.programs.note_names import ONLY_DETECTS, UNKNOWN_HOST
from testbed.records.tables import RunTables, cached_frame

LEAVES = {"leave": "restart", "kill": "restart", "pause": "resume", "down": "up", "cut": "join"}
"""The actions of a timeline that take a node away, and the actions that bring it back."""
PARTS = ("cut", "down")
"""The actions that leave the node running, but out of reach of others."""
_ENDING_PROCESS = ("kill", "leave")
"""The actions that end a node's process."""

CAUSES = {FAILED: ("kill", *PARTS), LEFT: ("leave",), JOINED: ("kill", "leave", *PARTS)}
"""The kinds of absence that nodes have to report by each kind of note."""
_CLASSES = {"pause": ("pause",), "true": CAUSES[FAILED]}
"""The kinds of absence that give a failure report its class. The last one that applies decides."""


class Away(NamedTuple):
    """One absence of a node. Times are in nanoseconds from the start of the run."""

    run: int
    node: int
    how: str
    """The action that took the node away, a key of `LEAVES`."""
    from_ns: float
    until_ns: float
    """Infinite if the node did not return."""
    apart: frozenset[int] | None = None
    """The nodes that cannot reach it; None for all others."""


def list_absences(tables: RunTables, *, overlapping: bool = False) -> list[Away]:
    """Returns every absence of a node, according to the steps that were played.

    A fault that hits a node which is away anyway counts only with `overlapping`.
    The tables may lack some runs of a timeline.
    """
    sizes = dict(zip(tables.runs["run"], tables.runs["nodes"], strict=True))
    return [
        absence
        for timeline in tables.manifest.get("timelines", ())
        for run in timeline["runs"]
        if run in sizes
        for absence in _find_absences(tables, run, timeline, sizes[run], overlapping)
    ]


def _list_steps(
    tables: RunTables, run: int, timeline: Mapping[str, Any]
) -> list[tuple[float, Mapping[str, Any]]]:
    """Returns the steps of a timeline that took place in a run, each with its time in ns."""
    if played := timeline.get("played"):
        return [(float(step["at_ns"]), step) for step in played]
    # In virtual time, the planned steps took place until the run ended.
    end_ns = 1e9 * _get_length_s(tables, run) + 1
    planned = (
        (1e9 * played_faults.compute_step_time_s(tables, run, step), step)
        for step in timeline["steps"]
    )
    return sorted((pair for pair in planned if pair[0] <= end_ns), key=lambda pair: pair[0])


def _find_absences(
    tables: RunTables, run: int, timeline: Mapping[str, Any], nodes: int, overlapping: bool
) -> Iterator[Away]:
    """Pairs each step that takes a node away with the step that brings it back."""
    steps = _list_steps(tables, run, timeline)
    removing_faults = {step.get("fault") for _, step in steps if step["do"] in LEAVES}
    ongoing: dict[int, dict[Any, Away]] = {}  # by node, and by the fault that caused it
    for at_ns, step in steps:
        action, fault = step["do"], step.get("fault")
        if action not in (*LEAVES, *LEAVES.values()):
            continue
        ends_any_fault = fault not in removing_faults  # as `heal` does
        for node, apart in _find_affected_nodes(step, timeline.get("sides", {}), nodes):
            by_fault = ongoing.setdefault(node, {})
            if action in LEAVES and (overlapping or not by_fault):
                by_fault.setdefault(fault, Away(run, node, action, at_ns, math.inf, apart))
            for cause, absence in [*by_fault.items()]:
                if action == LEAVES[absence.how] and (cause == fault or ends_any_fault):
                    yield by_fault.pop(cause)._replace(until_ns=at_ns)
    yield from (absence for by_fault in ongoing.values() for absence in by_fault.values())


def _find_affected_nodes(
    step: Mapping[str, Any], sides: Mapping[str, Sequence[Sequence[int]]], nodes: int
) -> Iterator[tuple[int, frozenset[int] | None]]:
    """Yields each node that a step takes away or brings back, with the nodes on the other sides of
    its partition; None if the step is no partition."""
    if step["do"] not in ("cut", "join") and step["nodes"]:
        yield from ((node, None) for node in step["nodes"])
        return
    everyone = frozenset(range(nodes))
    named_sides = sides.get(str(step.get("fault", "")), ())
    for side in (*map(frozenset, named_sides), everyone.difference(*named_sides)):
        yield from ((node, everyone - side) for node in side)


@cached_frame
def select_reports(tables: RunTables, name: str) -> pd.DataFrame:
    """Returns the notes of that name by correct nodes, with the columns run, host, other and
    time_ns."""
    reports = notes.named(tables.events, name)
    frame = reports.reindex(columns=["run", "host", "time_ns", "value"])
    frame = frame.assign(other=frame["value"].astype("int64"))
    return select_correct_nodes(tables, frame.drop(columns="value"))


def has_reporters(tables: RunTables) -> bool:
    """Returns whether the nodes of any run report who is in the group."""
    return any(_find_reporting_protocols(tables, name) for name in CAUSES)


def _find_reporting_runs(tables: RunTables, name: str) -> pd.Series[bool]:
    """Returns, for each run, whether its nodes would write notes of that name. A run without such a
    note then counts 0, and is not missing."""
    return get_run_column(tables, "protocol").isin(_find_reporting_protocols(tables, name))


def _find_reporting_protocols(tables: RunTables, name: str) -> set[str]:
    """Returns the protocols and programs that write notes of that name, by their declaration or by
    a note in any of their runs. A program with patterns only writes the notes that it has patterns
    for."""
    writers = _list_written_notes(tables)
    detectors = {
        *tables.manifest.get("failure_detectors", ()),
        *writers["protocol"],
    }
    for program, described in program_runs.get_programs(tables).items():
        patterns = CAUSES.keys() & described.get("patterns", {})
        if name in patterns:
            detectors.add(program)
        elif patterns:
            detectors.discard(program)
    if name == FAILED:  # if we understood none of its reports, then 0 would be a wrong count
        detectors.difference_update(writers["protocol"][writers["note"] == UNKNOWN_HOST])
    detectors.update(writers["protocol"][writers["note"] == name])
    return detectors.intersection(tables.runs["protocol"].unique())


@cached_frame
def _list_written_notes(tables: RunTables) -> pd.DataFrame:
    """Returns a row (`protocol`, `note`) for each kind of membership note that a protocol wrote."""
    protocols = get_run_column(tables, "protocol")
    rows = [
        (protocol, name)
        for name in ((*CAUSES, ONLY_DETECTS, UNKNOWN_HOST) if notes.has_notes(tables) else ())
        for protocol in protocols.reindex(notes.named(tables.events, name)["run"].unique()).unique()
    ]
    return pd.DataFrame(rows, columns=["protocol", "note"])


class Detection(NamedTuple):
    """How many nodes reported one death, goodbye or return, and how soon."""

    run: int
    due: int
    """The number of nodes that had to report the event."""
    said: int
    """The number of them that reported it."""
    seconds: float
    """The time from the event to the last of their reports; NaN without a report."""
    waited_s: float = math.nan
    """The time from the event to the end of the run, if further reports could still come then."""
    first_s: float = math.nan
    """The time from the event to the first report; NaN without a report."""


@cached_frame
def tabulate_detections(tables: RunTables, name: str) -> pd.DataFrame:
    """Returns a row with the fields of `Detection` for each death, goodbye or return, by the kind
    of note that reports it. Empty if no run has one.

    A node that is away itself counts only if it reported the event before it went.
    """
    return _tabulate_detections(tables, name, CAUSES[name], list_absences(tables))


@cached_frame
def _tabulate_pause_detections(tables: RunTables) -> pd.DataFrame:
    """Returns a row with the fields of `Detection` for each pause. Runs with slow nodes have
    none."""
    slow_cells = [
        cell
        for cell, cell_faults in faults.read_faults_by_cell(tables).items()
        if any(fault.kind == "slow" for fault in cell_faults)
    ]
    runs = set(tables.runs["run"][~tables.runs["cell"].isin(slow_cells)])
    absences = [absence for absence in list_absences(tables) if absence.run in runs]
    return _tabulate_detections(tables, FAILED, ["pause"], absences)


def _tabulate_detections(
    tables: RunTables, name: str, causes: Sequence[str], all_absences: Sequence[Away]
) -> pd.DataFrame:
    """Returns a `Detection` for each absence with one of these `causes` that a node had to report
    by a note of that name."""
    by_run: dict[int, list[Away]] = {}
    for absence in all_absences:
        by_run.setdefault(absence.run, []).append(absence)
    runs = tables.runs.set_index("run")
    reports_returns = _find_reporting_runs(tables, JOINED)
    rows = []
    for run, absences in by_run.items():
        correct = frozenset(range(runs["nodes"][run])).difference(runs["faulty"][run])
        history = _RunHistory(tables, absences, correct, bool(reports_returns[run]))
        for absence in absences:
            if absence.how in causes and (detection := history.detect(absence, name)):
                rows.append(detection)
    return pd.DataFrame(rows, columns=Detection._fields)


@dataclass(frozen=True)
class _RunHistory:
    """The absences of one run, and the nodes that could report them."""

    tables: RunTables
    absences: Sequence[Away]
    correct_nodes: frozenset[int]
    reports_returns: bool
    """Whether the run's nodes write the note JOINED."""

    def detect(self, absence: Away, name: str) -> Detection | None:
        """Returns how many nodes reported an absence with the note `name`, and how soon; for
        JOINED, the end of the absence. None if no node had to report it."""
        next_absence_ns = self._find_next_absence_ns(absence)
        if name == JOINED:
            event_ns, deadline_ns = absence.until_ns, next_absence_ns
        else:
            event_ns, deadline_ns = absence.from_ns, absence.until_ns
        if not math.isfinite(event_ns):  # the node never returned
            return None
        # A goodbye also counts if it is reported after the node has returned.
        latest_ns = next_absence_ns if name == LEFT else deadline_ns
        reported_ns = self._find_first_reports(absence, name, event_ns, latest_ns)
        observers = self._find_observers(absence, name)
        observers -= self._find_excused_nodes(absence, reported_ns, deadline_ns)
        if not observers:
            return None
        times_ns = [reported_ns[node] for node in observers if node in reported_ns]
        waited_s = math.nan
        if len(times_ns) < len(observers) and deadline_ns == math.inf:
            waited_s = _get_length_s(self.tables, absence.run) - event_ns / 1e9
        return Detection(
            absence.run,
            due=len(observers),
            said=len(times_ns),
            seconds=(max(times_ns, default=math.nan) - event_ns) / 1e9,
            waited_s=waited_s,
            first_s=(min(times_ns, default=math.nan) - event_ns) / 1e9,
        )

    def _find_next_absence_ns(self, absence: Away) -> float:
        """Returns when the same node goes away again. Later notes are about that absence."""
        starts_ns = (other.from_ns for other in self.absences if other.node == absence.node)
        return min((at_ns for at_ns in starts_ns if at_ns > absence.from_ns), default=math.inf)

    def _find_observers(self, absence: Away, name: str) -> set[int]:
        """Returns the correct nodes that could not reach the absent node."""
        observers = set(self.correct_nodes) - {absence.node}
        if absence.apart is not None:
            observers &= absence.apart
        if absence.how in PARTS and name == JOINED:  # only a conviction needs to be taken back
            convictions = self._select_reports(FAILED, absence, absence.from_ns, absence.until_ns)
            observers &= set(convictions["host"])
        return observers

    def _find_excused_nodes(
        self, absence: Away, reported_ns: Mapping[Any, float], deadline_ns: float
    ) -> set[int]:
        """Returns the nodes that were away themselves before they had reported an absence."""
        return {
            other.node
            for other in self.absences
            if other.apart is None
            and other.until_ns > absence.from_ns
            and other.from_ns < reported_ns.get(other.node, deadline_ns)
        }

    def _find_first_reports(
        self, absence: Away, name: str, event_ns: float, until_ns: float
    ) -> dict[Any, float]:
        """Returns, by node, the time of its first note `name` about an absence, between `event_ns`
        and `until_ns`. A node that already took the absent node for dead gets `event_ns`."""
        reports = self._select_reports(name, absence, event_ns, until_ns)
        first_ns: dict[Any, float] = reports.groupby("host")["time_ns"].min().to_dict()
        if name != FAILED:
            return first_ns
        beforehand = dict.fromkeys(self._find_standing_convictions(absence), event_ns)
        # Without reports of returns, only a new conviction shows that the old one had ended.
        return first_ns | beforehand if self.reports_returns else beforehand | first_ns

    def _find_standing_convictions(self, absence: Away) -> set[int]:
        """Returns the nodes that take a node for dead already when it goes away. A conviction ends
        when its holder reports a return, or dies."""
        convictions = self._select_reports(FAILED, absence, -math.inf, absence.from_ns)
        returns = self._select_reports(JOINED, absence, -math.inf, absence.from_ns)
        ends = [*zip(returns["host"], returns["time_ns"], strict=True)]
        ends += [
            (other.node, other.from_ns)
            for other in self.absences
            if other.how in _ENDING_PROCESS and other.from_ns <= absence.from_ns
        ]
        return {
            host
            for host, time_ns in zip(convictions["host"], convictions["time_ns"], strict=True)
            if not any(node == host and end_ns >= time_ns for node, end_ns in ends)
        }

    def _select_reports(
        self, name: str, absence: Away, from_ns: float, until_ns: float
    ) -> pd.DataFrame:
        """Returns the notes of that name about the absent node, from one time to another."""
        reports = select_reports(self.tables, name)
        run, other, time_ns = (reports[column].to_numpy() for column in ("run", "other", "time_ns"))
        is_about = (run == absence.run) & (other == absence.node)
        return reports.take(np.flatnonzero(is_about & (from_ns <= time_ns) & (time_ns <= until_ns)))


def compute_seconds_until_all_report(tables: RunTables, name: str) -> pd.Series[float]:
    """Returns the seconds from a node's death, goodbye or return until all nodes that should know
    have reported it. This is the mean over the events of a run. It is infinite if a node never
    reports one, and NaN if there are no events or the nodes write no such notes."""
    reporting = _find_reporting_runs(tables, name)
    if not reporting.any():
        return reporting.where(reporting).astype(float)
    detected = tabulate_detections(tables, name)
    seconds = detected["seconds"].where(detected["said"] == detected["due"], math.inf).astype(float)
    means = seconds.groupby(detected["run"]).mean()
    return means.reindex(tables.runs["run"]).astype(float).where(reporting)


@cached_frame
def compute_seconds_waited(tables: RunTables, name: str) -> pd.Series[float]:
    """Returns a lower bound on the seconds until all nodes report, for the runs that ended while
    reports could still come. Missing reports count as if they had come at the end."""
    if not _find_reporting_runs(tables, name).any():
        return pd.Series(dtype=float)
    events = tabulate_detections(tables, name).astype({"seconds": float, "waited_s": float})
    final = events["seconds"].where(events["said"] == events["due"], math.inf)
    means = events["waited_s"].fillna(final).groupby(events["run"]).mean()
    return means[means.index.isin(events["run"][events["waited_s"].notna()])]


def summarize_detections(tables: RunTables, *, pauses: bool = False) -> pd.DataFrame:
    """Returns, by run, how deaths were detected, or with `pauses` how pauses were. The columns are
    the `share` of the due reports that were made, and the mean seconds to the first report
    (`first_s`) and to the last (`seconds`)."""
    reporting = _find_reporting_runs(tables, FAILED)
    detected = pd.DataFrame(columns=Detection._fields)
    if reporting.any():
        detected = (
            _tabulate_pause_detections(tables) if pauses else tabulate_detections(tables, FAILED)
        )
    by_run = detected.groupby("run")
    shares = pd.DataFrame({"share": by_run["said"].sum() / by_run["due"].sum()})
    shares["seconds"] = by_run["seconds"].mean()
    shares["first_s"] = by_run["first_s"].mean()
    return shares.astype(float).reindex(tables.runs["run"]).where(reporting)


def count_false_convictions(tables: RunTables, from_ns: float = -math.inf) -> pd.Series[float]:
    """Counts, by run, how often a correct node reports the failure of a node that it can reach, or
    that has said goodbye. NaN if the nodes report no failures. Reports before `from_ns` are left
    out."""
    return _count_convictions(tables, "false", from_ns)


def _count_convictions(
    tables: RunTables, kind: str, from_ns: float = -math.inf
) -> pd.Series[float]:
    """Counts, by run, the failure reports of one `kind`: "true", "pause" or "false"."""
    reporting = _find_reporting_runs(tables, FAILED)
    if not reporting.any():
        return reporting.where(reporting).astype(float)
    reports = _classify_convictions(tables)
    is_counted = (reports["kind"] == kind) & (reports["time_ns"] >= from_ns)
    count = reports["run"][is_counted].value_counts()
    return count.reindex(tables.runs["run"], fill_value=0).astype(float).where(reporting)


def count_convictions_during(tables: RunTables, kind: str) -> pd.Series[float]:
    """Counts, by run, the failure reports about nodes that were dead or unreachable (`kind` "true")
    or paused ("pause"); NaN in cells without such a node."""
    runs = {
        absence.run
        for absence in list_absences(tables, overlapping=True)
        if absence.how in _CLASSES[kind]
    }
    cell = get_run_column(tables, "cell")
    return _count_convictions(tables, kind).where(cell.isin(cell[cell.index.isin(runs)]))


@cached_frame
def _classify_convictions(tables: RunTables) -> pd.DataFrame:
    """Returns the failure reports with a column `kind`: "true", "pause" or "false"."""
    reports = select_reports(tables, FAILED)
    run, host, other, time_ns = (reports[c].to_numpy() for c in ("run", "host", "other", "time_ns"))
    kinds = np.full(len(reports), "false", object)
    all_absences = list_absences(tables, overlapping=True) if len(reports) else []
    for kind, causes in _CLASSES.items():
        for absence in (absence for absence in all_absences if absence.how in causes):
            about_node = other == absence.node
            if absence.apart is not None:
                about_node &= np.isin(host, [*absence.apart])
            elif absence.how == "down":  # without its link, the node itself can reach nobody
                about_node |= host == absence.node
            during = (
                (run == absence.run) & (absence.from_ns <= time_ns) & (time_ns <= absence.until_ns)
            )
            kinds[about_node & during] = kind
    return reports.assign(kind=kinds)


@cached_frame
def sum_host_seconds(tables: RunTables) -> pd.DataFrame:
    """Returns, by run, the time for which nodes were running, summed over `all` and the `correct`
    nodes."""
    length_s = (get_run_column(tables, "stop_ns") - get_run_column(tables, "start_ns")).astype(
        float
    ) / 1e9
    everyone, correct = (
        (length_s * get_run_column(tables, n)).to_dict() for n in ("nodes", "survivors")
    )
    faulty, ends_s = tables.runs.set_index("run")["faulty"].to_dict(), length_s.to_dict()
    counted_s: dict[tuple[int, int], float] = {}  # up to when; absences of a node may overlap
    for absence in sorted(
        list_absences(tables, overlapping=True), key=lambda absence: absence.from_ns
    ):
        from_s = max(absence.from_ns / 1e9, counted_s.get((absence.run, absence.node), 0))
        until_s = min(absence.until_ns / 1e9, ends_s[absence.run])
        if absence.how not in PARTS and until_s > from_s:
            counted_s[absence.run, absence.node] = until_s
            everyone[absence.run] -= until_s - from_s
            correct[absence.run] -= (until_s - from_s) * (absence.node not in faulty[absence.run])
    seconds = pd.DataFrame({"all": everyone, "correct": correct}, length_s.index, dtype=float)
    return seconds.where(seconds > 1e-9)


def list_due_deliveries(tables: RunTables) -> pd.DataFrame:
    """Returns each multicast with each correct node that was up and reachable from its source when
    it was sent, as columns run, origin, sequence and host."""
    sent = streams.tabulate_multicasts(tables).merge(tables.runs[["run", "nodes"]], on="run")
    sent["host"] = sent["nodes"].map(lambda nodes: range(int(nodes)))
    pairs = select_correct_nodes(tables, sent.drop(columns="nodes").explode("host").astype("int64"))
    pairs = pairs[pairs["host"] != pairs["origin"]]
    rows_of_node = pairs.groupby(["run", "host"]).indices
    origins, sent_ns = pairs["origin"].to_numpy(), pairs["sent_ns"].to_numpy()
    missed = np.zeros(len(pairs), bool)
    for absence in list_absences(tables, overlapping=True) if len(pairs) else ():
        for row in rows_of_node.get((absence.run, absence.node), ()):
            if absence.apart is None or origins[row] in absence.apart:
                missed[row] |= absence.from_ns <= sent_ns[row] <= absence.until_ns
    return pairs.loc[~missed, [*streams.NAME, "host"]]


class Belief(NamedTuple):
    """For some time, a node takes another one for dead. Times are in seconds of the run."""

    host: int
    other: int
    from_s: float
    until_s: float


def list_beliefs(tables: RunTables, run: int) -> list[Belief]:
    """Returns the intervals of one run in which a node takes another one for dead. A node that dies
    forgets what it believed."""
    end_s = _get_length_s(tables, run)
    changes = []  # time, position in the trace, whether it is a conviction, host, other
    for name in (FAILED, LEFT, JOINED):
        reports = select_reports(tables, name)
        in_run = reports.loc[reports["run"] == run, ["time_ns", "host", "other"]]
        # Notes of one instant count in the order of the trace.
        changes += [
            (float(at), order, name == FAILED, int(host), int(other))
            for order, at, host, other in in_run.itertuples()
        ]
    nodes = int(tables.runs.set_index("run")["nodes"][run])
    for absence in list_absences(tables):
        if absence.run == run and absence.how == "kill":
            changes += [
                (absence.from_ns, len(tables.events), False, absence.node, other)
                for other in range(nodes)
            ]
    convicted_ns: dict[tuple[int, int], float] = {}
    history = []
    for at_ns, _, dead, host, other in sorted(changes):
        if dead:
            convicted_ns.setdefault((host, other), at_ns)
        elif (host, other) in convicted_ns:
            history.append(Belief(host, other, convicted_ns.pop((host, other)) / 1e9, at_ns / 1e9))
    return history + [Belief(*pair, at_ns / 1e9, end_s) for pair, at_ns in convicted_ns.items()]


def _get_length_s(tables: RunTables, run: int) -> float:
    return (
        float(get_run_column(tables, "stop_ns")[run] - get_run_column(tables, "start_ns")[run])
        / 1e9
    )


def list_unreachable_intervals(tables: RunTables, run: int) -> list[Belief]:
    """Returns the intervals of one run in which a node really could not reach another one."""
    end_s = _get_length_s(tables, run)
    everyone = frozenset(range(int(tables.runs.set_index("run")["nodes"][run])))
    return [
        Belief(host, absence.node, absence.from_ns / 1e9, min(absence.until_ns / 1e9, end_s))
        for absence in list_absences(tables)
        if absence.run == run
        for host in (everyone if absence.apart is None else absence.apart) - {absence.node}
    ]
