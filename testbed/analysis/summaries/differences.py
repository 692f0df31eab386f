"""Compares two groups of runs: each metric gets a difference with an interval and a verdict.

Cells are compared in pairs, one from each group. The two cells of a pair agree in all conditions
except those that differ between the whole groups. The test is Welch's on the means of runs, and
Holm's procedure keeps the probability of any false difference below 5%. The interval of each
difference has the level that the procedure gives it, so a reader can see the verdict in it.

On hosts, a router has one count for all runs that go on together. A difference of such single
counts is shown, but not tested. Nor is a total against a partial cost, or seconds at rounds that
differ by our own choice.
"""

from __future__ import annotations

import math
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, replace
from typing import Any

import numpy as np

from testbed.analysis import metrics
from testbed.analysis.queries import _added_load, _costs, cell_conditions
from testbed.analysis.stats import estimates
from testbed.analysis.stats.estimates import Estimate, Interval
from testbed.analysis.summaries import (
    _equal_terms,
    cell_summary,
    figures,
    headline,
    varied,
    wording,
)
from testbed.analysis.summaries.figures import Figure, Mean
from testbed.analysis.summaries.headline import ALIKE
from testbed.analysis.verdicts.selection import distinguishing_conditions
from testbed.records.tables import RunTables
from topologies.parts._core import split_core

ALPHA = 0.05
FEWEST = 2
"""The fewest runs for an interval."""

HIGHER, LOWER, SAME, OPEN = "higher", "lower", "alike", "open"

Cell = dict[str, Any]
"""The conditions of a cell by name."""


@dataclass(frozen=True)
class Group:
    """Runs of one directory: all of them, or those of one protocol."""

    name: str
    tables: RunTables
    protocol: str = ""


@dataclass(frozen=True)
class Difference:
    """One metric under one set of conditions: the second group against the first."""

    metric: str
    unit: str
    nodes: int
    conditions: str
    """Further conditions that distinguish this pair of cells from others; "" if there are none."""
    first: float
    second: float
    runs: tuple[int, int]
    difference: float
    low: float
    high: float
    p: float
    """The adjusted p-value of the test that the means are equal."""
    verdict: str
    more_runs: int = 0
    """How many more runs of each would decide an open difference, if they are like these."""
    level: float = 1 - ALPHA
    """The level of the interval from `low` to `high`."""
    note: str = ""
    """Until when a partial cost was counted, or the rounds behind a time in seconds."""
    comparable: bool = True
    """Whether the two means are on equal terms. If not, they are not tested."""

    @property
    def figure(self) -> Figure:
        """How a reader sees the metric. The numbers here have the metric's own `unit`."""
        return figures.figure(self.metric)

    @property
    def tested(self) -> bool:
        """A single count has no interval, and its verdict stays open."""
        return not math.isnan(self.low)

    @property
    def label(self) -> str:
        """The metric in words."""
        if self.metric.startswith(("busiest_link", "busiest_router")):  # its head has no unit
            return wording.metric(self.metric.replace("_packets", ""))
        if self.metric == "core_crossings_per_round":  # as in plots
            return "core load per round"
        return self.figure.head


@dataclass(frozen=True)
class Comparison:
    names: tuple[str, str]
    changed: dict[str, tuple[Any, Any]]
    """The conditions that differ between the whole groups, each with its two values."""
    rows: list[Difference]
    alone: int
    """The number of cells that only one of the groups has."""
    never: tuple[str, ...]
    """Metrics that are infinite in some run, for example because a host was never reached. They are
    not compared there."""
    headline: str = ""
    """What a reader wants to know first: which one is better, and at what cost."""
    _unmeasurable: tuple[str, ...] = ()
    """Sentences on the loads of programs that are left out."""
    _skipping: tuple[str, ...] = ()
    """The sides whose hosts skipped idle time, unless `changed` has the clock."""

    @property
    def told(self) -> dict[str, tuple[Any, Any]]:
        """`changed` without the options that only one of two protocols has."""
        shared = {name: pair for name, pair in self.changed.items() if None not in pair}
        return shared if "protocol" in self.changed else self.changed

    @property
    def labels(self) -> tuple[str, str]:
        """Short names: those of two protocols, or A and B for two runs."""
        return self.names if self.names == self.changed.get("protocol") else ("A", "B")

    @property
    def sentence(self) -> str:
        """The result in a sentence: `b against a: rounds to all higher in 6 of 8 cells, residue
        alike.`"""
        clauses = []
        for metric in dict.fromkeys(row.label for row in self.rows):
            verdicts = [row.verdict for row in self.rows if row.label == metric]
            shown = [word for word in (HIGHER, LOWER, SAME) if word in verdicts] or [OPEN]
            counts = [f"{verdicts.count(word)} of {len(verdicts)} cells" for word in shown]
            words = [f"{word} in {count}" for word, count in zip(shown, counts, strict=True)]
            alike = len(set(verdicts)) == 1
            clauses.append(f"{metric} {shown[0] if alike else ' and '.join(words)}")
        return f"{self.names[1]} against {self.names[0]}: {', '.join(clauses)}."


def compare(first: Group, second: Group, wanted: Sequence[str]) -> Comparison:
    """Compares the `wanted` metrics that both groups have. There are no rows if no cells match."""
    one, other = _cells(first, second)
    changed = _changed([*one.values()], [*other.values()])
    if not any(_pairs(one, other, changed)):
        # A network from a file, and a list in `[run]`, have another value at each size.
        for nodes in sorted({cell["nodes"] for cell in one.values()}):
            sides = ([c for c in side.values() if c["nodes"] == nodes] for side in (one, other))
            changed |= _changed(*sides)
    pairs = list(_pairs(one, other, changed))
    shared = [{k: v for k, v in one[a].items() if k not in (*changed, "network")} for a, _ in pairs]
    samples = _samples(first, wanted), _samples(second, wanted)
    table_rows = []
    for (a, b), common in zip(pairs, shared, strict=True):
        label = distinguishing_conditions(
            {**common, "nodes": ""}, [{**each, "nodes": ""} for each in shared]
        )
        for name in wanted:
            if (a, name) in samples[0] and (b, name) in samples[1]:
                values = samples[0][a, name], samples[1][b, name]
                table_rows.append((a, name, int(one[a]["nodes"]), label, *values))
    ones, others = ({r["cell"]: r for r in cell_summary.rows(g.tables)} for g in (first, second))
    labels = first.protocol or "A", second.protocol or "B"
    sides_of = {
        a: [{**ones[a], "protocol": labels[0]}, {**others[b], "protocol": labels[1]}]
        for a, b in pairs
    }
    terms = {(cell, name): _terms(name, sides_of[cell]) for cell, name, *_ in table_rows}
    differences = [
        _difference(a, b, terms[cell, name]["comparable"]) for cell, name, *_, a, b in table_rows
    ]
    for side, group in enumerate((first, second)):
        differences = [
            _added_load.with_idle_error(each, name, group.tables, sides_of[cell][side]["cell"])
            for each, (cell, name, *_) in zip(differences, table_rows, strict=True)
        ]
    tested = [each.p_outside(0, 0) for each in differences if not math.isnan(each.se)]
    holm, untested = (
        iter(estimates.holm(tested, len(tested), ALPHA)),
        estimates.Step(ALPHA, 1, False),
    )
    steps = [untested if math.isnan(each.se) else next(holm) for each in differences]
    by_cell = {
        (cell, name): replace(_row(name, nodes, label, a, b, *judged), **terms[cell, name])
        for (cell, name, nodes, label, a, b), judged in zip(
            table_rows, zip(differences, steps, strict=True), strict=True
        )
    }
    rows = sorted(by_cell.values(), key=lambda r: (wanted.index(r.metric), r.conditions, r.nodes))
    alone = len(one) + len(other) - 2 * len(pairs)
    never = [name for name in wanted if _never(first, name) or _never(second, name)]
    names = (first.name, second.name)
    answer = _headline(labels, [ones[a] for a in sorted(sides_of)], sides_of, by_cell)
    missing = _equal_terms.unmeasurable_loads([row for pair in sides_of.values() for row in pair])
    unsaid = tuple(text for text in missing if text.lower() not in answer.lower())
    skipping = tuple(
        labels[side]
        for side, group in enumerate((first, second))
        if "clock" not in changed
        and any(cell_conditions.of(group.tables)[pair[side]].skips_idle_time for pair in pairs)
    )
    return Comparison(names, changed, rows, alone, tuple(never), answer, unsaid, skipping)


def load_metrics(groups: Sequence[Group], rows: Sequence[figures.Row]) -> list[str]:
    """A metric for the load of the core and one for the busiest link, as far as the `rows` of these
    groups have them. Without a core, the busiest router stands for it."""
    cells = [cell for group in groups for cell in cell_conditions.of(group.tables).values()]
    per_round = not any("delivery_ratio" in row or cell_summary.in_ms(row) for row in rows)
    per_round &= not figures.has_programs(rows)  # their periods differ
    units = ["round", "multicast"] if per_round or figures.is_saturated(rows) else ["multicast"]
    core = ["core_packets_per_multicast", "added_core_packets"]
    if "round" in units:
        # In older run directories, only the senders' traces tell runs apart.
        traced = all(cell.has_central_core and cell.loses_only_at_receivers for cell in cells)
        core = [figures.LOAD, *["core_crossings_per_round"] * traced, *core]

    def best(names: Sequence[str]) -> list[str]:
        """The first of the metrics that the most rows have, if possible with an interval and on
        equal terms."""
        counts = {name: [row[name]["n"] for row in rows if name in row] for name in names}
        ranks = {
            name: (len(ns), min(ns) >= FEWEST, _equal_terms.is_fair_load(name, rows))
            for name, ns in counts.items()
            if ns
        }
        return [max(ranks, key=ranks.__getitem__)] if ranks else []

    router, link = ([f"busiest_{kind}_packets_per_{u}" for u in units] for kind in figures.BUSIEST)
    return [*(best(core) or best(router)), *best(link)]


def _headline(
    names: tuple[str, str],
    ones: Sequence[figures.Row],
    pairs: Mapping[int, Sequence[figures.Row]],
    differences: Mapping[tuple[int, str], Difference],
) -> str:
    """The sentence of one run with both, on one pair of cells. If the groups compare something
    themselves, it only counts the differences."""
    if len(set(cell_summary.names(ones))) != 1:
        return _counted(names, [*differences.values()], len(pairs), figures.is_saturated(ones))
    twins = [{**row, "protocol": name} for name in names for row in ones]
    one = cells.rows[0] if (cells := varied.of(twins)) else twins[0]
    _, other = pairs[one["cell"]]
    gaps = {
        (row.metric, row.nodes): Mean(row.difference, row.low, row.high, min(row.runs))
        for (cell, _), row in differences.items()
        if cell == one["cell"] and row.tested
    }
    return headline.of([one, other], gaps=gaps)


def _counted(
    names: tuple[str, str], rows: Sequence[Difference], pairs: int, is_saturated: bool
) -> str:
    """Counts the clear differences. The widest gap without a test comes first, or the count would
    seem to deny it."""
    rows = [row for row in rows if row.comparable]
    untested = [row for row in rows if not row.tested]
    clear = sum(row.verdict in (HIGHER, LOWER) for row in rows)
    count = (
        f"There is a clear difference between {names[0]} and {names[1]} in {clear} of "
        f"{len(rows) - len(untested)} {'other ' * bool(untested)}figures, "
        f"in {pairs} pairs of cells."
    )
    if not untested:
        return count
    gap = max(untested, key=lambda r: round(abs(r.difference) / (r.first + r.second or 1), 1))
    one, other = figures.numbers([gap.figure.factor * mean for mean in (gap.first, gap.second)])
    remedy = "A lower `concurrent` gives several counts. " * is_saturated
    cell = ", ".join(filter(None, [f"{gap.nodes:,} hosts", gap.conditions]))
    return (
        f"{gap.label.capitalize()} ({cell}): {one} for {names[0]}, {other} for {names[1]}. "
        f"{len(untested)} of {len(rows)} figures, this one too, are single counts without a test. "
        f"{remedy}{count}"
    )


def _cells(*groups: Group) -> list[dict[int, Cell]]:
    """For each group, the size of each cell and the settings in which any cells differ."""
    sides = [
        {
            index: cell
            for index, cell in cell_conditions.of(group.tables).items()
            if group.protocol in ("", cell.protocol) and (group.tables.runs["cell"] == index).any()
        }
        for group in groups
    ]
    cores = [cell.parameters.get("core", "") for side in sides for cell in side.values()]
    # A user's topology may have a parameter of this name that is no text.
    if all(isinstance(each, str) for each in cores) and any(split_core(each)[0] for each in cores):
        sides = [{index: _with_named_core(cell) for index, cell in side.items()} for side in sides]
    differ = cell_conditions.differences([cell for side in sides for cell in side.values()])
    names = dict.fromkeys([*differ, "nodes"])
    return [
        {
            index: {name: value for name in names if (value := cell.settings.get(name)) is not None}
            for index, cell in side.items()
        }
        for side in sides
    ]


def _with_named_core(cell: cell_conditions.Conditions) -> cell_conditions.Conditions:
    """The same cell with the routers of its default core written out."""
    named, impairments = split_core(cell.parameters.get("core", ""))
    if named or cell.engine:
        return cell
    core = ",".join(filter(None, [*sorted(cell.graph.cores), impairments]))
    return replace(cell, parameters={**cell.parameters, "core": core})


def _changed(one: Sequence[Cell], other: Sequence[Cell]) -> dict[str, tuple[Any, Any]]:
    """The conditions that have one value in each group, and not the same one."""
    changes = {}
    for name in dict.fromkeys(name for cell in (*one, *other) for name in cell):
        values = [{str(cell.get(name)): cell.get(name) for cell in side} for side in (one, other)]
        if len(values[0]) == len(values[1]) == 1 and values[0].keys() != values[1].keys():
            changes[name] = (next(iter(values[0].values())), next(iter(values[1].values())))
    return changes


def _pairs(
    one: Mapping[int, Cell], other: Mapping[int, Cell], changed: Mapping[str, Any]
) -> Iterator[tuple[int, int]]:
    """Pairs of cells that agree in all conditions that have not changed."""

    def key(cell: Cell) -> str:
        return repr(sorted((k, str(v)) for k, v in cell.items() if k not in changed))

    twins = {key(cell): index for index, cell in other.items()}
    for index, cell in one.items():
        if key(cell) in twins:
            yield index, twins[key(cell)]


def _samples(group: Group, wanted: Sequence[str]) -> dict[tuple[int, str], estimates.Floats]:
    """The values of healthy runs or batches, by cell and metric. Metrics with an infinite value are
    left out."""
    samples = {}
    for frame, of in (
        (metrics.per_run(group.tables), "run"),
        (metrics.per_batch(group.tables), "batch"),
    ):
        names = [name for name in wanted if of == metrics.load(name).OF and name in frame]
        for cell, rows in frame[~frame["voided"].astype(bool)].groupby("cell"):
            for name in names:
                values = rows[name].dropna().to_numpy(float)
                runs = rows.loc[rows[name].notna(), "runs"].sum() if of == "batch" else len(values)
                if max(runs, len(values)) >= FEWEST and np.isfinite(values).all():
                    samples[int(str(cell)), name] = values
    return samples


def _never(group: Group, name: str) -> bool:
    """Whether a healthy run of the group has an infinite value."""
    runs = metrics.per_run(group.tables)
    runs = runs[~runs["voided"].astype(bool)]
    if group.protocol:
        runs = runs[runs["protocol"] == group.protocol]
    return name in runs and bool(np.isinf(runs[name].to_numpy(float)).any())


def _terms(metric: str, pair: Sequence[figures.Row]) -> dict[str, Any]:
    """The fields `note` and `comparable` of a difference."""
    if _equal_terms.mixes_windows(metric, pair):
        return {"note": "only one is a mean until the protocol stopped", "comparable": False}
    if _equal_terms.in_seconds(metric):
        distorted = _equal_terms.rounds_distort(metric, pair)
        return {"note": _equal_terms.rounds_of(pair), "comparable": not distorted}
    if any(_equal_terms.is_lower_bound(metric, row) for row in pair):
        return {"note": "horizon_rounds cut the count short", "comparable": False}
    if any(_equal_terms.omits_backlog(metric, row) for row in pair):
        return {"note": "bytes still waited for a link at the end", "comparable": False}
    words = figures.figure(metric).counted(pair)
    if metric == "core_crossings_per_round":  # the table of cells may have a longer window
        words = _costs.UNTIL_LAST
    if _equal_terms.mixes_costs(metric, pair):
        return {"note": f"one is a total and one is not {words}", "comparable": False}
    return {"note": words and f"counted {words}", "comparable": True}


def _difference(
    one: estimates.Floats, other: estimates.Floats, comparable: bool = True
) -> Estimate:
    if min(len(one), len(other)) < FEWEST or not comparable:
        return Estimate(float(other.mean() - one.mean()), math.nan)
    gap = estimates.combine([-1.0, 1.0], [estimates.mean(one), estimates.mean(other)])
    # Without scatter, the test would take a rounding error for a difference.
    return replace(gap, value=0.0) if math.isclose(one.mean(), other.mean()) else gap


def _row(
    name: str,
    nodes: int,
    label: str,
    one: estimates.Floats,
    other: estimates.Floats,
    estimate: Estimate,
    step: estimates.Step,
) -> Difference:
    interval = estimate.interval(1 - step.alpha)
    word = _word(interval, float(one.mean()), step.rejected)
    half, margin = (interval.high - interval.low) / 2, ALIKE * abs(float(one.mean()))
    more = estimates.extra_runs_to_decide(min(len(one), len(other)), estimate.value, half, margin)
    return Difference(
        metric=name,
        unit=metrics.load(name).UNIT,
        nodes=nodes,
        conditions=label,
        first=float(one.mean()),
        second=float(other.mean()),
        runs=(len(one), len(other)),
        difference=estimate.value,
        low=interval.low,
        high=interval.high,
        p=step.p,
        verdict=word,
        more_runs=more if word == OPEN else 0,
        level=1 - step.alpha,
    )


def _word(interval: Interval, first: float, differ: bool) -> str:
    """The verdict on a difference. If it certainly exists but is small, it still counts as a
    difference."""
    if differ:
        return HIGHER if interval.low + interval.high > 0 else LOWER
    margin = ALIKE * abs(first)
    return SAME if -margin <= interval.low and interval.high <= margin else OPEN


def words(value: Any) -> str:
    """A condition that has changed, in words."""
    return "none" if value in (None, "") else str(value)
