"""Compares what nodes say about each other with what really happened to them.

A node is *away* while it is dead or paused, and from its goodbye until it is back. For the nodes on
the other side of a partition it is away, too. Nodes report in notes who has failed, left or joined
(`agents.parts.membership_notes`). Only the notes of correct nodes count.

Each failure report has one class, by the state of its subject at that moment: *true* if that node
is dead or out of reach, else *pause* if it is paused, else *false*.
"""

from __future__ import annotations

import math
from collections.abc import Iterator, Mapping, Sequence
from itertools import chain
from typing import Any, NamedTuple

import numpy as np
import pandas as pd

from agents.parts.membership_notes import FAILED, JOINED, LEFT
from testbed.analysis.queries import _played_faults, faults, notes, program_runs, streams
from testbed.analysis.queries.by_run import of_run
from testbed.analysis.queries.spread import of_correct
from testbed.experiment.programs.note_names import ONLY_DETECTS, UNKNOWN_HOST
from testbed.records.tables import RunTables, cached_frame

LEAVES = {"leave": "restart", "kill": "restart", "pause": "resume", "down": "up", "cut": "join"}
"""The actions of a timeline that take a node away, and the actions that bring it back."""
PARTS = ("cut", "down")
"""Those that leave the node running, but out of reach of others."""
_ENDS = ("kill", "leave")
"""The actions that end a node's process."""
_RELEASED_DETECTORS = ("cassandra", "swim")
"""The failure detectors of the versions whose manifests do not list them."""

CAUSES = {FAILED: ("kill", *PARTS), LEFT: ("leave",), JOINED: ("kill", "leave", *PARTS)}
"""The kinds of absence that nodes have to report by each kind of note."""
_CLASSES = {"pause": ("pause",), "true": CAUSES[FAILED]}
"""The kinds of absence that give a failure report its class. The last one that applies decides."""


class Away(NamedTuple):
    """One absence of a node. Times are in nanoseconds from the start of the run."""

    run: int
    node: int
    how: str
    from_ns: float
    until_ns: float
    apart: frozenset[int] | None = None
    """The nodes that cannot reach it; None for all others."""


def away(tables: RunTables, *, overlapping: bool = False) -> list[Away]:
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
        for absence in _away_in(tables, run, timeline, sizes[run], overlapping)
    ]


def _away_in(
    tables: RunTables, run: int, timeline: Mapping[str, Any], nodes: int, overlapping: bool
) -> Iterator[Away]:
    steps = [(float(step["at_ns"]), step) for step in timeline.get("played") or ()]
    if not steps:  # in virtual time, the planned steps took place until the run ended
        end_ns = 1e9 * _length_s(tables, run) + 1
        planned = ((1e9 * _played_faults.time_s(tables, run, s), s) for s in timeline["steps"])
        steps = sorted((pair for pair in planned if pair[0] <= end_ns), key=lambda pair: pair[0])
    absent: dict[int, dict[Any, Away]] = {}
    removing = {step.get("fault") for _, step in steps if step["do"] in LEAVES}
    for at_ns, step in steps:
        if step["do"] not in (*LEAVES, *LEAVES.values()):
            continue
        for node, apart in _hit(step, timeline.get("sides", {}), nodes):
            by_fault, fault = absent.setdefault(node, {}), step.get("fault")
            if step["do"] in LEAVES and (overlapping or not by_fault):
                by_fault.setdefault(fault, Away(run, node, step["do"], at_ns, math.inf, apart))
            for cause, absence in [*by_fault.items()]:
                # A fault such as `heal` ends the absences of all faults.
                if step["do"] == LEAVES[absence.how] and (cause == fault or fault not in removing):
                    yield by_fault.pop(cause)._replace(until_ns=at_ns)
    yield from (absence for by_fault in absent.values() for absence in by_fault.values())


def _hit(
    step: Mapping[str, Any], sides: Mapping[str, Sequence[Sequence[int]]], nodes: int
) -> Iterator[tuple[int, frozenset[int] | None]]:
    """The nodes that a step takes away or brings back, and who cannot reach each."""
    parted = sides.get(str(step.get("fault", "")), ())
    if step["do"] not in ("cut", "join") and step["nodes"]:
        yield from ((node, None) for node in step["nodes"])
        return
    everyone = frozenset(range(nodes))
    rest = everyone.difference(*parted)
    for side in (*map(frozenset, parted), rest) if parted else (everyone,):
        yield from ((node, everyone - side) for node in side)


@cached_frame
def opinions(tables: RunTables, name: str) -> pd.DataFrame:
    """Returns the notes of that name by correct nodes, with the columns run, host, other and
    time_ns."""
    reports = notes.named(tables.events, name)
    frame = reports.reindex(columns=["run", "host", "time_ns", "value"])
    frame = frame.assign(other=frame["value"].astype("int64"))
    return of_correct(tables, frame.drop(columns="value"))


def reports_membership(tables: RunTables) -> pd.Series[bool]:
    """For each run, whether its nodes report who is in the group."""
    return _reporting(tables, FAILED) | _reporting(tables, LEFT) | _reporting(tables, JOINED)


def has_reporters(tables: RunTables) -> bool:
    """Whether the nodes of any run report who is in the group."""
    return any(_reporters(tables, name) for name in CAUSES)


def _reporting(tables: RunTables, name: str) -> pd.Series[bool]:
    """For each run, whether its nodes would write notes of that name. A run without such a note
    then counts 0, and is not missing."""
    return of_run(tables, "protocol").isin(_reporters(tables, name))


def _reporters(tables: RunTables, name: str) -> set[str]:
    """The protocols and programs that write notes of that name, by their declaration or by a note
    in any of their runs. A program with patterns only writes the notes that it has patterns for."""
    writers = _writers(tables)
    detectors = {
        *tables.manifest.get("failure_detectors", _RELEASED_DETECTORS),
        *writers["protocol"],
    }
    for program, described in program_runs.programs(tables).items():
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
def _writers(tables: RunTables) -> pd.DataFrame:
    """Columns protocol, note: the kinds of notes about members that each protocol has written."""
    protocols = of_run(tables, "protocol")
    rows = [
        (protocol, name)
        for name in ((*CAUSES, ONLY_DETECTS, UNKNOWN_HOST) if notes.has_notes(tables) else ())
        for protocol in protocols.reindex(notes.named(tables.events, name)["run"].unique()).unique()
    ]
    return pd.DataFrame(rows, columns=["protocol", "note"])


class Detection(NamedTuple):
    """How a death, goodbye or return got known."""

    run: int
    due: int
    """The nodes that had to report it."""
    said: int
    """Those that did."""
    seconds: float
    """When the last of them did, after the event; NaN if none did."""
    waited_s: float = math.nan
    """The time from the event to the end of the run, if further reports could still come then."""
    first_s: float = math.nan
    """When the first of them reported it; NaN if none did."""


@cached_frame
def detections(tables: RunTables, name: str) -> pd.DataFrame:
    """A row with the fields of `Detection` for each death, goodbye or return, by the kind of note
    that reports it. Empty if no run has one.

    A node that is away is no witness: it need not report an event unless it did so before it went.
    """
    return _detections(tables, name, CAUSES[name], away(tables))


@cached_frame
def _pause_detections(tables: RunTables) -> pd.DataFrame:
    """`detections` for pauses. Runs with slow nodes have none."""
    slow = [i for i, own in faults.by_cell(tables).items() if any(f.kind == "slow" for f in own)]
    runs = set(tables.runs["run"][~tables.runs["cell"].isin(slow)])
    return _detections(tables, FAILED, ["pause"], [a for a in away(tables) if a.run in runs])


def _detections(
    tables: RunTables, name: str, causes: Sequence[str], all_away: Sequence[Away]
) -> pd.DataFrame:
    reports = opinions(tables, name)
    convicted = opinions(tables, FAILED)
    reports_returns = _reporting(tables, JOINED)
    runs = tables.runs.set_index("run")
    by_run: dict[int, list[Away]] = {}
    for each in all_away:
        by_run.setdefault(each.run, []).append(each)
    rows = []
    for each in chain.from_iterable(by_run.values()):
        start_ns = each.until_ns if name == JOINED else each.from_ns
        if each.how not in causes or not math.isfinite(start_ns):
            continue
        due = set(range(runs["nodes"][each.run])) - {each.node, *runs["faulty"][each.run]}
        if each.apart is not None:
            due &= each.apart
        if each.how in PARTS and name == JOINED:  # who never missed the node need not welcome it
            due &= set(_about(convicted, each, each.from_ns, each.until_ns)["host"])
        others = by_run[each.run]
        later = (o.from_ns for o in others if o.node == each.node and o.from_ns > each.from_ns)
        next_ns = min(later, default=math.inf)  # from then on, notes are about the next absence
        last_ns = each.until_ns if name == FAILED else next_ns
        first = _about(reports, each, start_ns, last_ns).groupby("host")["time_ns"].min().to_dict()
        if name == FAILED:
            convinced = dict.fromkeys(_convinced(tables, each, others), start_ns)
            # Without reports of returns, only a new conviction shows that the old one had ended.
            first = first | convinced if reports_returns[each.run] else convinced | first
        end_ns = next_ns if name == JOINED else each.until_ns
        due -= {
            other.node
            for other in others
            if other.apart is None
            and other.until_ns > each.from_ns
            and other.from_ns < first.get(other.node, end_ns)
        }
        if due:
            times_ns = [first[host] for host in due if host in first]
            seconds = (max(times_ns, default=math.nan) - start_ns) / 1e9
            is_open = len(times_ns) < len(due) and end_ns == math.inf
            waited_s = _length_s(tables, each.run) - start_ns / 1e9 if is_open else math.nan
            first_s = (min(times_ns, default=math.nan) - start_ns) / 1e9
            rows.append(Detection(each.run, len(due), len(times_ns), seconds, waited_s, first_s))
    return pd.DataFrame(rows, columns=Detection._fields)


def _about(reports: pd.DataFrame, each: Away, from_ns: float, until_ns: float) -> pd.DataFrame:
    """The notes about a node that is away, from one time to another."""
    run, other, time_ns = (reports[column].to_numpy() for column in ("run", "other", "time_ns"))
    selected = (run == each.run) & (other == each.node)
    return reports.take(np.flatnonzero(selected & (from_ns <= time_ns) & (time_ns <= until_ns)))


def _convinced(tables: RunTables, each: Away, others: Sequence[Away]) -> set[int]:
    """The nodes that take a node for dead already when it goes away. They have nothing new to
    report. A node forgets its convictions when it dies."""
    convicted, welcomed = (
        _about(opinions(tables, name), each, -math.inf, each.from_ns) for name in (FAILED, JOINED)
    )
    ends = [
        *zip(welcomed["host"], welcomed["time_ns"], strict=True),
        *((o.node, o.from_ns) for o in others if o.how in _ENDS and o.from_ns <= each.from_ns),
    ]
    return {
        host
        for host, time_ns in zip(convicted["host"], convicted["time_ns"], strict=True)
        if not any(node == host and end_ns >= time_ns for node, end_ns in ends)
    }


def seconds_until_all_say(tables: RunTables, name: str) -> pd.Series[float]:
    """Seconds from a node's death, goodbye or return until all nodes that should know have reported
    it. This is the mean over the events of a run. It is infinite if a node never reports one, and
    NaN if there are no events or the nodes write no such notes.
    """
    reporting = _reporting(tables, name)
    if not reporting.any():
        return reporting.where(reporting).astype(float)
    detected = detections(tables, name)
    seconds = detected["seconds"].where(detected["said"] == detected["due"], math.inf).astype(float)
    means = seconds.groupby(detected["run"]).mean()
    return means.reindex(tables.runs["run"]).astype(float).where(reporting)


@cached_frame
def seconds_waited(tables: RunTables, name: str) -> pd.Series[float]:
    """For the runs that ended while reports could still come: `seconds_until_all_say`, if these
    reports had come at the end."""
    if not _reporting(tables, name).any():
        return pd.Series(dtype=float)
    events = detections(tables, name).astype({"seconds": float, "waited_s": float})
    final = events["seconds"].where(events["said"] == events["due"], math.inf)
    means = events["waited_s"].fillna(final).groupby(events["run"]).mean()
    return means[means.index.isin(events["run"][events["waited_s"].notna()])]


def notices(tables: RunTables, *, pauses: bool = False) -> pd.DataFrame:
    """For each run, how the deaths or `pauses` in it got known: `share` of the nodes that reported
    one, and `first_s` and `seconds` until the first and the last of them did, as means."""
    reporting = _reporting(tables, FAILED)
    detected = pd.DataFrame(columns=Detection._fields)
    if reporting.any():
        detected = _pause_detections(tables) if pauses else detections(tables, FAILED)
    each = detected.groupby("run")
    shares = pd.DataFrame({"share": each["said"].sum() / each["due"].sum()})
    shares["seconds"] = each["seconds"].mean()
    shares["first_s"] = each["first_s"].mean()
    return shares.astype(float).reindex(tables.runs["run"]).where(reporting)


def false_convictions(tables: RunTables, from_ns: float = -math.inf) -> pd.Series[float]:
    """How often a correct node takes another for dead that it can reach, or that has said goodbye.
    NaN if the nodes report no failures. Reports before `from_ns` are left out."""
    return _convictions(tables, "false", from_ns)


def _convictions(tables: RunTables, kind: str, from_ns: float = -math.inf) -> pd.Series[float]:
    """The number of failure reports of one class, by run."""
    reporting = _reporting(tables, FAILED)
    if not reporting.any():
        return reporting.where(reporting).astype(float)
    reports = _classified(tables)
    count = reports["run"][
        (reports["kind"] == kind) & (reports["time_ns"] >= from_ns)
    ].value_counts()
    return count.reindex(tables.runs["run"], fill_value=0).astype(float).where(reporting)


def _convictions_during(tables: RunTables, kind: str) -> pd.Series[float]:
    """The same for a key of `_CLASSES`, in the cells that have such an absence."""
    runs = {each.run for each in away(tables, overlapping=True) if each.how in _CLASSES[kind]}
    cell = of_run(tables, "cell")
    return _convictions(tables, kind).where(cell.isin(cell[cell.index.isin(runs)]))


@cached_frame
def _classified(tables: RunTables) -> pd.DataFrame:
    """The failure reports, with their class in the column `kind`."""
    reports = opinions(tables, FAILED)
    run, host, other, time_ns = (reports[c].to_numpy() for c in ("run", "host", "other", "time_ns"))
    kinds = np.full(len(reports), "false", object)
    all_away = away(tables, overlapping=True) if len(reports) else []
    for kind, causes in _CLASSES.items():
        for each in (each for each in all_away if each.how in causes):
            about_node = other == each.node
            if each.apart is not None:
                about_node &= np.isin(host, [*each.apart])
            elif each.how == "down":  # without its link, the node itself can reach nobody
                about_node |= host == each.node
            during = (run == each.run) & (each.from_ns <= time_ns) & (time_ns <= each.until_ns)
            kinds[about_node & during] = kind
    return reports.assign(kind=kinds)


@cached_frame
def _host_seconds(tables: RunTables) -> pd.DataFrame:
    """By run, the time for which nodes were running, summed over `all` and the `correct` nodes."""
    length_s = (of_run(tables, "stop_ns") - of_run(tables, "start_ns")).astype(float) / 1e9
    everyone, correct = ((length_s * of_run(tables, n)).to_dict() for n in ("nodes", "survivors"))
    faulty, ends_s = tables.runs.set_index("run")["faulty"].to_dict(), length_s.to_dict()
    counted_s: dict[tuple[int, int], float] = {}
    for each in sorted(away(tables, overlapping=True), key=lambda each: each.from_ns):
        from_s = max(each.from_ns / 1e9, counted_s.get((each.run, each.node), 0))
        until_s = min(each.until_ns / 1e9, ends_s[each.run])
        if each.how not in PARTS and until_s > from_s:
            counted_s[each.run, each.node] = until_s
            everyone[each.run] -= until_s - from_s
            correct[each.run] -= (until_s - from_s) * (each.node not in faulty[each.run])
    seconds = pd.DataFrame({"all": everyone, "correct": correct}, length_s.index, dtype=float)
    return seconds.where(seconds > 1e-9)


def reachable(tables: RunTables) -> pd.DataFrame:
    """Columns run, origin, sequence, host: each multicast with each correct node that was up, and
    that its source could reach, when it was sent."""
    sent = streams.multicasts(tables).merge(tables.runs[["run", "nodes"]], on="run")
    sent["host"] = sent["nodes"].map(lambda nodes: range(int(nodes)))
    pairs = of_correct(tables, sent.drop(columns="nodes").explode("host").astype("int64"))
    pairs = pairs[pairs["host"] != pairs["origin"]]
    missed = pd.Series(False, index=pairs.index)
    for each in away(tables, overlapping=True) if len(pairs) else ():
        at_node = (pairs["run"] == each.run) & (pairs["host"] == each.node)
        if each.apart is not None:
            at_node &= pairs["origin"].isin(each.apart)
        missed |= at_node & pairs["sent_ns"].between(each.from_ns, each.until_ns)
    return pairs.loc[~missed, [*streams.NAME, "host"]]


class Belief(NamedTuple):
    """For some time, a node takes another one for dead. Times are in seconds of the run."""

    host: int
    other: int
    from_s: float
    until_s: float


def beliefs(tables: RunTables, run: int) -> list[Belief]:
    """Who takes whom for dead in one run, and when. A node that dies forgets what it believed."""
    end_s = _length_s(tables, run)
    changes = []
    for name in (FAILED, LEFT, JOINED):
        reports = opinions(tables, name)
        of_run = reports.loc[reports["run"] == run, ["time_ns", "host", "other"]]
        # Notes of one instant count in the order of the trace.
        changes += [
            (float(at), order, name == FAILED, int(host), int(other))
            for order, at, host, other in of_run.itertuples()
        ]
    nodes = int(tables.runs.set_index("run")["nodes"][run])
    for each in away(tables):
        if each.run == run and each.how == "kill":
            changes += [
                (each.from_ns, len(tables.events), False, each.node, other)
                for other in range(nodes)
            ]
    since: dict[tuple[int, int], float] = {}
    history = []
    for at_ns, _, dead, host, other in sorted(changes):
        if dead:
            since.setdefault((host, other), at_ns)
        elif (host, other) in since:
            history.append(Belief(host, other, since.pop((host, other)) / 1e9, at_ns / 1e9))
    return history + [Belief(*pair, at_ns / 1e9, end_s) for pair, at_ns in since.items()]


def _length_s(tables: RunTables, run: int) -> float:
    return float(of_run(tables, "stop_ns")[run] - of_run(tables, "start_ns")[run]) / 1e9


def absences(tables: RunTables, run: int) -> list[Belief]:
    """Who really could not reach whom in one run, in the same form as `beliefs`."""
    end_s = _length_s(tables, run)
    everyone = frozenset(range(int(tables.runs.set_index("run")["nodes"][run])))
    return [
        Belief(host, each.node, each.from_ns / 1e9, min(each.until_ns / 1e9, end_s))
        for each in away(tables)
        if each.run == run
        for host in (everyone if each.apart is None else each.apart) - {each.node}
    ]
