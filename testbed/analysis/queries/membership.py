"""Compares what nodes say about each other with what really happened to them.

A node is *away* while it is dead or paused, and from its goodbye until it is back. For the nodes on
the other side of a partition it is away, too. Nodes report in notes who has failed, left or joined
(`agents.parts.membership_notes`). Only the notes of correct nodes count.
"""

from __future__ import annotations

import math
from collections.abc import Iterator, Mapping, Sequence
from typing import Any, NamedTuple

import pandas as pd

from agents.parts.membership_notes import FAILED, JOINED, LEFT
from testbed.analysis.queries import notes, streams
from testbed.analysis.queries.spread import of_correct
from testbed.records.tables import RunTables, cached_frame

LEAVES = {"leave": "restart", "kill": "restart", "pause": "resume", "down": "up", "cut": "join"}
"""The actions of a timeline that take a node away, and the actions that bring it back."""
PARTS = ("cut", "down")
"""Those that leave the node running, but out of reach of others."""


CAUSES = {FAILED: ("kill", *PARTS), LEFT: ("leave",), JOINED: ("kill", "leave", *PARTS)}
"""The kinds of absence that nodes have to report by each kind of note."""


class Away(NamedTuple):
    """One absence of a node. Times are in nanoseconds from the start of the run."""

    run: int
    node: int
    how: str
    from_ns: float
    until_ns: float
    apart: frozenset[int] | None = None
    """The nodes that cannot reach it; None for all others."""


def away(tables: RunTables) -> list[Away]:
    """Returns every absence of a node, according to the steps that were played.

    The tables may lack some runs of a timeline.
    """
    found = []
    sizes = dict(zip(tables.runs["run"], tables.runs["nodes"], strict=True))
    for timeline in tables.manifest.get("timelines", ()):
        runs = [run for run in timeline["runs"] if run in sizes]
        if not runs:
            continue
        since: dict[int, tuple[str, float, frozenset[int] | None]] = {}
        over = []
        for step in timeline.get("played") or timeline["steps"]:  # planned ones, in virtual time
            at_ns = float(step.get("at_ns", 1e9 * step.get("at_s", 0.0)))
            if step["do"] not in (*LEAVES, *LEAVES.values()):
                continue
            for node, apart in _hit(step, timeline.get("sides", {}), sizes[runs[0]]):
                if step["do"] in LEAVES:
                    since.setdefault(node, (step["do"], at_ns, apart))
                elif node in since and step["do"] == LEAVES[since[node][0]]:
                    how, from_ns, others = since.pop(node)
                    over.append((node, how, from_ns, at_ns, others))
        over += [(node, how, at, math.inf, apart) for node, (how, at, apart) in since.items()]
        found += [Away(run, *each) for run in runs for each in over]
    return found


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
    said = notes.named(tables.events, name)
    frame = said.reindex(columns=["run", "host", "time_ns", "value"])
    frame = frame.assign(other=frame["value"].astype("int64"))
    return of_correct(tables, frame.drop(columns="value"))


def reports_membership(tables: RunTables) -> pd.Series[bool]:
    """For each run, whether any node reports who is in the group."""
    if not (tables.events["event"] == "note").any():
        return pd.Series(False, index=tables.runs["run"])
    said = {run for name in (FAILED, LEFT, JOINED) for run in opinions(tables, name)["run"]}
    return pd.Series(tables.runs["run"].isin(said).to_numpy(), index=tables.runs["run"])


class Detection(NamedTuple):
    """How a death, goodbye or return got known."""

    run: int
    due: int
    """The nodes that had to report it."""
    said: int
    """Those that did."""
    seconds: float
    """When the last of them did, after the event; NaN if none did."""


def detections(tables: RunTables, name: str) -> pd.DataFrame:
    """A row with the fields of `Detection` for each death, goodbye or return, by the kind of note
    that reports it. Empty if no run has one."""
    said = opinions(tables, name)
    convicted = opinions(tables, FAILED)
    runs = tables.runs.set_index("run")
    rows = []
    for each in away(tables):
        start_ns = each.until_ns if name == JOINED else each.from_ns
        if each.how not in CAUSES[name] or not math.isfinite(start_ns):
            continue
        due = set(range(runs["nodes"][each.run])) - {each.node, *runs["faulty"][each.run]}
        if each.apart is not None:
            due &= each.apart
        if each.how in PARTS and name == JOINED:  # who never missed the node need not welcome it
            due &= set(_about(convicted, each, each.from_ns, each.until_ns)["host"])
        if not due:
            continue
        mine = _about(said, each, start_ns, math.inf)
        first = mine[mine["host"].isin(due)].groupby("host")["time_ns"].min()
        rows.append(Detection(each.run, len(due), len(first), (first.max() - start_ns) / 1e9))
    return pd.DataFrame(rows, columns=Detection._fields)


def _about(said: pd.DataFrame, each: Away, from_ns: float, until_ns: float) -> pd.DataFrame:
    """The notes about a node that is away, from one time to another."""
    mine = said[(said["run"] == each.run) & (said["other"] == each.node)]
    return mine[mine["time_ns"].between(from_ns, until_ns)]


def seconds_until_all_say(tables: RunTables, name: str) -> pd.Series[float]:
    """Seconds from a node's death, goodbye or return until all nodes that should know have reported
    it. This is the mean over the events of a run. It is infinite if a node never reports one, and
    NaN if there are no events or the nodes never report who is in the group.
    """
    reporting = reports_membership(tables)
    if not reporting.any():
        return reporting.where(reporting).astype(float)
    found = detections(tables, name)
    seconds = found["seconds"].where(found["said"] == found["due"], math.inf).astype(float)
    means = seconds.groupby(found["run"]).mean()
    return means.reindex(tables.runs["run"]).astype(float).where(reporting)


def notices(tables: RunTables) -> pd.DataFrame:
    """For each run, how the deaths in it got known: `share` of the nodes that reported one, and
    `seconds` until the last of them did, as a mean over the deaths."""
    reporting = reports_membership(tables)
    found = (
        detections(tables, FAILED) if reporting.any() else pd.DataFrame(columns=Detection._fields)
    )
    each = found.groupby("run")
    shares = pd.DataFrame({"share": each["said"].sum() / each["due"].sum()})
    shares["seconds"] = each["seconds"].mean()
    return shares.astype(float).reindex(tables.runs["run"]).where(reporting)


def false_convictions(tables: RunTables) -> pd.Series[float]:
    """How often a correct node takes another for dead that is not away, or has said goodbye. NaN if
    the nodes never report who is in the group."""
    reporting = reports_membership(tables)
    if not reporting.any():
        return reporting.where(reporting).astype(float)
    said = opinions(tables, FAILED)
    right = pd.Series(False, index=said.index)
    for each in away(tables):
        if each.how == "leave":
            continue
        mine = (said["run"] == each.run) & (said["other"] == each.node)
        if each.apart is not None:
            mine &= said["host"].isin(each.apart)
        right |= mine & (said["time_ns"] >= each.from_ns) & (said["time_ns"] <= each.until_ns)
    count = said[~right].groupby("run").size()
    return count.reindex(tables.runs["run"], fill_value=0).astype(float).where(reporting)


def reachable(tables: RunTables) -> pd.DataFrame:
    """Columns run, origin, sequence, host: each multicast with each correct node that was up, and
    that its source could reach, when it was sent."""
    sent = streams.multicasts(tables).merge(tables.runs[["run", "nodes"]], on="run")
    sent["host"] = sent["nodes"].map(lambda nodes: range(int(nodes)))
    pairs = of_correct(tables, sent.drop(columns="nodes").explode("host").astype("int64"))
    pairs = pairs[pairs["host"] != pairs["origin"]]
    missed = pd.Series(False, index=pairs.index)
    for each in away(tables) if len(pairs) else ():
        mine = (pairs["run"] == each.run) & (pairs["host"] == each.node)
        if each.apart is not None:
            mine &= pairs["origin"].isin(each.apart)
        missed |= mine & pairs["sent_ns"].between(each.from_ns, each.until_ns)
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
        said = opinions(tables, name)
        mine = said.loc[said["run"] == run, ["time_ns", "host", "other"]].to_numpy()
        changes += [(float(at), name == FAILED, int(host), int(other)) for at, host, other in mine]
    nodes = int(tables.runs.set_index("run")["nodes"][run])
    for each in away(tables):
        if each.run == run and each.how == "kill":
            changes += [(each.from_ns, False, each.node, other) for other in range(nodes)]
    since: dict[tuple[int, int], float] = {}
    found = []
    for at_ns, dead, host, other in sorted(changes):
        if dead:
            since.setdefault((host, other), at_ns)
        elif (host, other) in since:
            found.append(Belief(host, other, since.pop((host, other)) / 1e9, at_ns / 1e9))
    return found + [Belief(*pair, at_ns / 1e9, end_s) for pair, at_ns in since.items()]


def _length_s(tables: RunTables, run: int) -> float:
    runs = tables.runs.set_index("run")
    return float((runs["stop_ns"] - runs["start_ns"])[run]) / 1e9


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
