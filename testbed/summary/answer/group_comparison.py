"""Compares two groups of runs: each metric gets a ratio, a difference, intervals and a verdict.

Cells are compared in pairs, one from each group. The two cells of a pair agree in all conditions
except those that differ between the whole groups. The test is Welch's on the means of runs, and
the probability of any false difference is below 5%. The effects keep their own tests, and
the others share the rest of the 5% by Holm's procedure. Each interval has the level of its test, so
a reader can see the verdict in it.

On hosts, a router has one count for all runs that go on together. A difference of such single
counts is shown, but not tested. Nor is a total against a partial cost, or seconds at rounds that
differ by our own choice.
"""

import math
from collections.abc import Collection, Iterator, Mapping, Sequence
from dataclasses import dataclass, field, replace
from itertools import product
from typing import Any, NamedTuple

import numpy as np

from testbed import spelling
from testbed.analysis import metrics
from testbed.analysis.queries import cell_conditions, outcomes
from testbed.analysis.queries.conditions import Conditions, find_differences
from testbed.analysis.queries.load import between_groups, independent_runs
from testbed.analysis.stats import estimates
from testbed.analysis.stats.estimates import Estimate, Interval
from testbed.errors import UsageError
from testbed.evaluation.effects import chosen_metrics, compared_measures
from testbed.evaluation.effects.comparability import ALIKE, Mismatch, find_mismatches
from testbed.evaluation.effects.groups import Group
from testbed.evaluation.rows import (
    cell_row,
    cell_summary,
    equal_terms,
    figures,
    load_metric,
    percentile_entries,
    row_settings,
)
from testbed.evaluation.rows.cell_row import Row
from testbed.evaluation.rows.default_columns import choose_default_columns
from testbed.evaluation.rows.figures import Figure
from testbed.experiment.expect.bound import Bound
from testbed.experiment.expect.metric_traits import PERCENTILES
from testbed.records.code_changes import describe_code_changes
from testbed.summary.answer import assembly, metric_lines
from testbed.summary.answer.assembly import Answer
from testbed.summary.caveat import MISSING_LOADS, as_caveat
from testbed.summary.conditions import fault_line
from testbed.summary.verdicts import bound_claims
from testbed.verdicts.bounds import censoring
from topologies.model.core_setting import split_core

ALPHA = 0.05
FEWEST = 2
"""The fewest runs for an interval."""

HIGHER, LOWER, SAME, OPEN = "higher", "lower", "alike", "open"

Cell = dict[str, Any]
"""The conditions of a cell by name."""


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
    ratio: float = math.nan
    """`second` over `first`; NaN if `first` is not positive."""
    ratio_low: float = math.nan
    ratio_high: float = math.nan
    """Fieller's interval of the ratio, at `level`. It excludes 1 if the interval of the difference
    excludes 0. It has no upper end if `first` may be 0."""

    @property
    def figure(self) -> Figure:
        """The metric's heading and unit for display. The numbers here have the metric's own
        `unit`."""
        return figures.figure(self.metric)

    @property
    def tested(self) -> bool:
        """Whether the difference was tested. A single count has no interval, and its verdict stays
        open."""
        return not math.isnan(self.low)

    @property
    def label(self) -> str:
        """The metric in words."""
        if self.metric.startswith(("busiest_link", "busiest_router")):  # its head has no unit
            return figures.name_metric(self.metric.replace("_packets", ""))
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
    """The effects of the second group against the first, as one text."""
    _unmeasurable: tuple[str, ...] = ()
    """Sentences on the loads of programs that are left out."""
    _skipping: tuple[str, ...] = ()
    """The sides whose hosts skipped idle time, unless `changed` has the clock."""
    is_within_run: bool = False
    """Whether both groups are of one run directory."""
    remarks: tuple[str, ...] = ()
    """Sentences on the runs, which stand below the table."""
    _found: Answer = field(default_factory=Answer, compare=False, repr=False)
    has_chosen_metrics: bool = field(default=False, compare=False)
    """Whether the caller named the metrics. Their rows are then shown, and not the answer's."""
    _faults: tuple[str, ...] = ()
    """The line on the faults of the compared cells."""
    _code_change: str = ""
    """The sentence on code that differs between the groups, if any."""
    _has_user_names: bool = False
    """Whether `names` are the names that the user gave to the two results."""
    _bounds: Sequence[Sequence[bound_claims.BoundSummary]] = field(
        default=((), ()), compare=False, repr=False
    )
    """The thresholds of each group, in its compared cells."""
    _is_partial: Sequence[bool] = (False, False)
    """Whether each group has cells that were not compared."""

    @property
    def _claims(self) -> Answer:
        """The verdicts on the thresholds of both groups. Each title names its group."""
        summaries = []
        for label, own, is_partial in zip(self.labels, self._bounds, self._is_partial, strict=True):
            scope = " (compared configurations only)" if is_partial else ""
            summaries += [each._replace(title=f"for {label}{scope}: {each.title}") for each in own]
        return Answer(bounds=summaries)

    @property
    def _answer(self) -> Answer:
        return self._found.with_headline(self.headline)

    @property
    def told(self) -> dict[str, tuple[Any, Any]]:
        """The changed conditions to show: `changed` without the options that only one of two
        protocols has."""
        shared = {name: pair for name, pair in self.changed.items() if None not in pair}
        return shared if "protocol" in self.changed else self.changed

    @property
    def labels(self) -> tuple[str, str]:
        """Short names: those of two protocols, values or named results, or else A and B."""
        is_short = self.names == self.changed.get("protocol") or self.is_within_run
        return self.names if is_short or self._has_user_names else ("A", "B")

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


@dataclass(frozen=True, eq=False)
class _Pair:
    """A cell of each group, with its row of the summary."""

    rows: tuple[Row, Row]
    conditions: str
    """What distinguishes this pair from the others, besides the size."""


class _Sample(NamedTuple):
    """One metric in one cell. The standard error is NaN if it has no interval."""

    estimate: Estimate
    runs: int


def compare(first: Group, second: Group, wanted: Sequence[str]) -> Comparison:
    """Compares the `wanted` metrics that both groups have. There are no rows if no cells match."""
    groups = first, second
    one, other = _collect_cell_settings(first, second)
    changed = _find_changed_conditions([*one.values()], [*other.values()])
    if not any(_match_cells(one, other, changed)):
        # A network from a file, and a list in `[run]`, have another value at each size.
        for nodes in sorted({cell["nodes"] for cell in one.values()}):
            sides = ([c for c in side.values() if c["nodes"] == nodes] for side in (one, other))
            changed |= _find_changed_conditions(*sides)
    indices = list(_match_cells(one, other, changed))
    ones, others = (
        {row["cell"]: row for row in cell_summary.summarize_cells(g.tables)} for g in groups
    )
    labels = _label_pairs([one[a] for a, _ in indices], but=(*changed, "network", "nodes"))
    pairs = [_Pair((ones[a], others[b]), s) for (a, b), s in zip(indices, labels, strict=True)]
    answer, stated = _make_pair_answer(pairs, _label_sides(groups))
    if note := describe_code_changes([[first.tables], [second.tables]]):
        answer = replace(answer, remarks=[note, *answer.remarks])
    rows = _test_pairs(groups, pairs, wanted, stated)
    missing = metric_lines.explain_unmeasurable_loads([row for pair in pairs for row in pair.rows])
    is_explained = any(MISSING_LOADS in as_caveat(text).about for text in answer.caveats)
    return Comparison(
        names=(first.name, second.name),
        changed=changed,
        rows=sorted(rows, key=lambda r: (wanted.index(r.metric), r.conditions, r.nodes)),
        alone=len(one) + len(other) - 2 * len(pairs),
        never=tuple(
            name
            for name in wanted
            if _has_infinite_value(first, name) or _has_infinite_value(second, name)
        ),
        headline=answer.headline,
        _unmeasurable=() if is_explained else tuple(missing),
        _skipping=tuple(
            group.protocol or _label_sides(groups)[side]
            for side, group in enumerate(groups)
            if "clock" not in changed
            and any(
                cell_conditions.read_conditions(group.tables)[p[side]].skips_idle_time
                for p in indices
            )
        ),
        is_within_run=first.cells is not None and first.tables is second.tables,
        remarks=tuple(answer.remarks),
        _found=answer,
        _code_change=note,
        _bounds=[
            bound_claims.summarize_selection(group.tables, {pair[side] for pair in indices})
            for side, group in enumerate(groups)
        ],
        _is_partial=(len(one) > len(pairs), len(other) > len(pairs)),
        _has_user_names=_label_sides(groups) == [first.name, second.name],
        _faults=tuple(
            fault_line.describe_cells(
                [
                    cell_conditions.read_conditions(group.tables)[pair[side]]
                    for side, group in enumerate(groups)
                    for pair in indices
                ]
            )
        ),
    )


def _label_sides(groups: Sequence[Group]) -> list[str]:
    """Returns the names of two results if the user named both, and otherwise A and B."""
    are_named = all(group.name == group.tables.manifest.get("name") for group in groups)
    return [group.name for group in groups] if are_named else ["A", "B"]


def _label_pairs(cells: Sequence[Cell], but: Collection[str]) -> list[str]:
    """Returns a label for each pair, with the conditions that set its first cell apart."""
    differing = [name for name in row_settings.list_differing(cells) if name not in but]

    def format_condition(name: str, value: Any) -> str:
        is_bare = name == "protocol" or row_settings.is_choice(name, value)
        return (
            f"loss {value:g}"
            if name == "loss_ratio"
            else row_settings.format_setting(name, value, bare=is_bare)
        )

    return [
        ", ".join(format_condition(n, cell[n]) for n in differing if n in cell) for cell in cells
    ]


_Stated = Mapping[tuple[_Pair, str], tuple[float, bool]]
"""For a pair and a metric that the effects have tested: the error rate, and whether they differ."""


def _make_pair_answer(pairs: Sequence[_Pair], labels: Sequence[str]) -> tuple[Answer, _Stated]:
    """Returns the answer that a run with both groups would give, and the results of its tests."""
    sides = [[pair.rows[side] for pair in pairs] for side in (0, 1)]
    if any(a.get("settings") == b.get("settings") for a, b in zip(*sides, strict=True)):
        sides = [
            [{**row, "settings": {**row["settings"], "run": label}} for row in side]
            for side, label in zip(sides, labels, strict=True)
        ]
    answer = assembly.compare_pairs(*sides)
    pair_of = {id(row): pair for row, pair in zip(sides[0], pairs, strict=True)}
    stated = {}
    for line in (line for table in answer.tables for line in table.lines):
        for effect in line.effects:
            if (
                effect.result != compared_measures.UNTESTED
                and effect.measure.kind != compared_measures.COVERAGE
            ):
                metric = effect.measure.tested_figure([cell.row for cell in line.cells]).metric
                is_clear = effect.result == compared_measures.CLEAR
                stated[pair_of[id(line.cells[0].row)], metric] = 1 - effect.level, is_clear
    return answer, stated


def _test_pairs(
    groups: Sequence[Group], pairs: Sequence[_Pair], wanted: Sequence[str], stated: _Stated
) -> list[Difference]:
    """Returns a tested difference for each pair and metric. `stated` has the tests that the
    headline already made; they are kept, and the others share the rest of the error rate."""
    samples = [_collect_samples(group, wanted) for group in groups]
    cut_short = {name: [_find_cut_short_cells(g, name) for g in groups] for name in wanted}
    gaps, values, terms = {}, {}, {}
    for key in product(pairs, wanted):
        pair, name = key
        one, other = (own.get((r["cell"], name)) for own, r in zip(samples, pair.rows, strict=True))
        if one is not None and other is not None:
            sides = zip(groups, _label_sides(groups), pair.rows, strict=True)
            rows: list[Row] = [{**row, "protocol": g.protocol or s} for g, s, row in sides]
            is_cut = any(r["cell"] in cells for r, cells in zip(rows, cut_short[name], strict=True))
            terms[key] = _assess_comparability(name, rows, is_cut_short=is_cut)
            values[key], gaps[key] = (
                (one, other),
                _estimate_difference(one.estimate, other.estimate, terms[key]["comparable"]),
            )
            for group, row in zip(groups, pair.rows, strict=True):
                gaps[key] = between_groups.add_idle_error(
                    gaps[key], name, group.tables, row["cell"]
                )
    p_values = {key: gap.p_outside(0, 0) for key, gap in gaps.items() if not math.isnan(gap.se)}
    steps = {
        key: estimates.Step(alpha, min(1.0, p_values[key] * ALPHA / alpha), differ)
        for key, (alpha, differ) in stated.items()
        if key in p_values
    }
    # As in Holm's procedure, a test that has found a difference passes its share on.
    rest = ALPHA - sum(step.alpha for step in steps.values() if not step.rejected)
    further = {key: p for key, p in p_values.items() if key not in steps}
    holm = estimates.holm([*further.values()], len(further), rest)
    for key, step in zip(further, holm, strict=True):
        steps[key] = step._replace(p=min(1.0, step.p * ALPHA / rest))
    untested = estimates.Step(ALPHA, 1, False)
    return [
        replace(_make_difference(*key, *values[key], gap, steps.get(key, untested)), **terms[key])
        for key, gap in gaps.items()
    ]


def choose_load_metrics(rows: Sequence[Row]) -> list[str]:
    """Returns one metric each for the load of the core, between top-level groups and of the busiest
    link, as far as the `rows` have them. The busiest router is added if a core is missing or in
    doubt."""
    per_round = not any(cell_row.is_stream(row) or cell_summary.is_shown_in_ms(row) for row in rows)
    per_round &= not figures.has_programs(rows)  # their periods differ
    units = ["round", "multicast"] if per_round or figures.is_saturated(rows) else ["multicast"]
    core = ["core_packets_per_multicast", "added_core_packets"]
    if "round" in units:
        # In older run directories, only the senders' traces tell runs apart.
        core = [
            figures.LOAD,
            *([load_metric.CROSSINGS] if load_metric.has_crossings(rows) else []),
            *core,
        ]

    def choose_best_metric(names: Sequence[str]) -> list[str]:
        """Returns the first of the metrics that the most rows have, if possible with an interval
        and on equal terms."""
        counts = {
            name: [cell_row.get_entry(row, name)["n"] for row in rows if name in row]
            for name in names
        }
        ranks = {
            name: (len(ns), min(ns) >= FEWEST, equal_terms.is_fair_load(name, rows))
            for name, ns in counts.items()
            if ns
        }
        return [max(ranks, key=ranks.__getitem__)] if ranks else []

    router, link = ([f"busiest_{kind}_packets_per_{u}" for u in units] for kind in figures.BUSIEST)
    between = [f"between_groups_packets_per_{unit}" for unit in units]
    places = core, between, router if load_metric.needs_busiest_router(rows) else [], link
    return [name for names in places for name in choose_best_metric(names)]


def _collect_cell_settings(*groups: Group) -> list[dict[int, Cell]]:
    """Returns, for each group, the size of each cell and the settings in which any cells differ."""
    sides = [
        {
            index: cell
            for index, cell in cell_conditions.read_conditions(group.tables).items()
            if group.has(index) and (group.tables.runs["cell"] == index).any()
        }
        for group in groups
    ]
    cores = [cell.parameters.get("core", "") for side in sides for cell in side.values()]
    # A user's topology may have a parameter of this name that is no text.
    if all(isinstance(each, str) for each in cores) and any(split_core(each)[0] for each in cores):
        sides = [{index: _spell_out_core(cell) for index, cell in side.items()} for side in sides]
    differ = find_differences([cell for side in sides for cell in side.values()])
    names = dict.fromkeys([*differ, "nodes"])
    return [
        {
            index: {name: value for name in names if (value := cell.settings.get(name)) is not None}
            for index, cell in side.items()
        }
        for side in sides
    ]


def _spell_out_core(cell: Conditions) -> Conditions:
    """Returns the same cell with the routers of its default core written out."""
    named, impairments = split_core(cell.parameters.get("core", ""))
    if named or cell.engine:
        return cell
    core = ",".join(filter(None, [*sorted(cell.graph.cores), impairments]))
    return replace(cell, parameters={**cell.parameters, "core": core})


def _find_changed_conditions(
    one: Sequence[Cell], other: Sequence[Cell]
) -> dict[str, tuple[Any, Any]]:
    """Returns the conditions that have one value in each group, and not the same one."""
    changes = {}
    for name in dict.fromkeys(name for cell in (*one, *other) for name in cell):
        values = [{str(cell.get(name)): cell.get(name) for cell in side} for side in (one, other)]
        if len(values[0]) == len(values[1]) == 1 and values[0].keys() != values[1].keys():
            changes[name] = (next(iter(values[0].values())), next(iter(values[1].values())))
    return changes


def _match_cells(
    one: Mapping[int, Cell], other: Mapping[int, Cell], changed: Mapping[str, Any]
) -> Iterator[tuple[int, int]]:
    """Yields the indices of each two cells that agree in all conditions except the `changed`
    ones."""

    def make_match_key(cell: Cell) -> str:
        return repr(sorted((k, str(v)) for k, v in cell.items() if k not in changed))

    twins = {make_match_key(cell): index for index, cell in other.items()}
    for index, cell in one.items():
        if make_match_key(cell) in twins:
            yield index, twins[make_match_key(cell)]


def _collect_samples(group: Group, wanted: Sequence[str]) -> dict[tuple[int, str], _Sample]:
    """Summarizes the healthy runs or batches, by cell and metric. A metric is left out of a
    cell where it has an infinite value, or fewer than two runs and samples."""
    samples = {}
    for frame, of in (
        (metrics.per_run(group.tables), "run"),
        (metrics.per_batch(group.tables), "batch"),
    ):
        names = [name for name in wanted if of == metrics.load(name).OF and name in frame]
        for cell, rows in frame[~frame["voided"].astype(bool)].groupby("cell"):
            for name in names:
                if of == "batch":
                    values = independent_runs.make_samples(group.tables, rows.index, rows[name])
                    runs = rows.loc[rows[name].notna(), "runs"].sum()
                else:
                    values = independent_runs.merge_draws(group.tables, rows["run"], rows[name])
                    runs = rows[name].count()
                if max(runs, len(values)) >= FEWEST and np.isfinite(values).all():
                    single = Estimate(float(values[0]), math.nan)
                    mean = estimates.mean(values) if len(values) >= FEWEST else single
                    samples[int(str(cell)), name] = _Sample(mean, len(values))
    for row, name in product(cell_summary.summarize_cells(group.tables), PERCENTILES):
        if math.isfinite((percentile := figures.Figure(name, name).mean(row)).value):
            samples[row["cell"], name] = _Sample(percentile.estimate, percentile.samples)
    return samples


def _has_infinite_value(group: Group, name: str) -> bool:
    """Returns whether a healthy run of the group has an infinite value."""
    if name in PERCENTILES:
        rows = (row for row in cell_summary.summarize_cells(group.tables) if group.has(row["cell"]))
        return any(cell_row.get_entry(row, name).get("infinite") for row in rows)
    runs = metrics.per_run(group.tables)
    runs = runs[~runs["voided"].astype(bool)]
    runs = runs[runs["cell"].isin([*filter(group.has, runs["cell"].unique())])]
    return name in runs and bool(np.isinf(runs[name].to_numpy(float)).any())


def _find_cut_short_cells(group: Group, name: str) -> set[int]:
    """Returns the cells with a healthy run whose value could still have grown."""
    runs = metrics.per_run(group.tables)
    runs = runs[~runs["voided"].astype(bool)]
    if name not in runs:
        return set()
    return {*runs["cell"][censoring.find_lower_limits(Bound(name), runs, group.tables).notna()]}


def _assess_comparability(
    metric: str, pair: Sequence[Row], *, is_cut_short: bool = False
) -> dict[str, Any]:
    """Returns whether two rows are `comparable` in a metric, and a `note` that says why not, or how
    the metric was counted."""
    if metric in outcomes.ARRIVAL_TIMES and any(figures.hosts("missed", row) for row in pair):
        return {"note": "runs missed hosts", "comparable": False}
    if any(equal_terms.omits_delay(metric, row) for row in pair):
        return {"note": Mismatch.IGNORED_RATES.value, "comparable": False}
    if is_cut_short or any(equal_terms.is_lower_bound(metric, row) for row in pair):
        return {"note": "horizon_rounds cut the count short", "comparable": False}
    words = figures.figure(metric).counted(pair)
    mismatch = next(find_mismatches(metric, pair, alpha=ALPHA), None)
    shares = equal_terms.list_host_shares(metric, pair)
    hosts = f"to {shares[0]} of the hosts" if len(shares) == 1 else ""
    if equal_terms.is_in_seconds(metric) and mismatch in (None, Mismatch.ROUND_LENGTHS):
        no_interval = dict.fromkeys(percentile_entries.explain_missing_intervals(metric, pair))
        notes = filter(None, [equal_terms.describe_rounds_of_rows(pair), hosts, *no_interval])
        return {"note": "; ".join(notes), "comparable": not mismatch}
    if any(equal_terms.omits_backlog(metric, row) for row in pair):
        return {"note": "bytes were still queued at the end", "comparable": False}
    if mismatch:
        note = f"{mismatch} {words}" if mismatch is Mismatch.PARTIAL_COST else mismatch.value
        return {"note": note, "comparable": False}
    if metric == load_metric.CROSSINGS:
        return {"note": load_metric.describe_crossings(pair), "comparable": True}
    return {"note": f"counted {words}" if words else hosts, "comparable": True}


def _estimate_difference(one: Estimate, other: Estimate, comparable: bool = True) -> Estimate:
    if math.isnan(one.se + other.se) or not comparable:
        return Estimate(other.value - one.value, math.nan)
    gap = estimates.combine([-1.0, 1.0], [one, other])
    # Without scatter, the test would take a rounding error for a difference.
    return replace(gap, value=0.0) if math.isclose(one.value, other.value) else gap


def _make_difference(
    pair: _Pair,
    name: str,
    one: _Sample,
    other: _Sample,
    estimate: Estimate,
    step: estimates.Step,
) -> Difference:
    interval = estimate.interval(1 - step.alpha)
    word = _classify_difference(interval, one.estimate.value, step.rejected)
    half, margin = (interval.high - interval.low) / 2, ALIKE * abs(one.estimate.value)
    more = estimates.extra_runs_to_decide(min(one.runs, other.runs), estimate.value, half, margin)
    return Difference(
        metric=name,
        unit=metrics.load(name).UNIT,
        nodes=int(pair.rows[0]["nodes"]),
        conditions=pair.conditions,
        first=one.estimate.value,
        second=other.estimate.value,
        runs=(one.runs, other.runs),
        difference=estimate.value,
        low=interval.low,
        high=interval.high,
        p=step.p,
        verdict=word,
        more_runs=more if word == OPEN else 0,
        level=1 - step.alpha,
        **_compute_ratio_fields(one.estimate, other.estimate, half),
    )


def _compute_ratio_fields(one: Estimate, other: Estimate, half_width: float) -> dict[str, Any]:
    """Returns the fields for the ratio of two means; none unless the first is positive and the
    second is not negative. `half_width` is that of their difference; if it is NaN, the ratio has no
    interval."""
    first, second = one.value, other.value
    if first <= 0 or second < 0:
        return {}
    if math.isnan(half_width):
        return {"ratio": second / first}
    variances = [one.se**2, other.se**2]
    low, high = compared_measures.compute_ratio_interval([first, second], variances, half_width)
    return {"ratio": second / first, "ratio_low": low, "ratio_high": high}


def _classify_difference(interval: Interval, first: float, differ: bool) -> str:
    """Returns "higher" or "lower" if the test found that the means `differ`, however little;
    "alike" if the interval is within 10% of the `first` mean; otherwise "open"."""
    if differ:
        return HIGHER if interval.low + interval.high > 0 else LOWER
    margin = ALIKE * abs(first)
    return SAME if -margin <= interval.low and interval.high <= margin else OPEN


def format_condition_value(value: Any) -> str:
    """Returns the value of a changed condition as text; "none" if it is missing or empty."""
    return "none" if value in (None, "") else str(value)


def compare_groups(one: Group, other: Group, metrics: Sequence[str] = ()) -> Comparison:
    """Compares two groups of runs in `metrics`. The default is the metrics of the summary table,
    and the network's loads. Raises `UsageError` if nothing can be compared."""
    tables = {
        each: chosen_metrics.request_metrics(each, metrics) for each in (one.tables, other.tables)
    }
    one, other = (replace(group, tables=tables[group.tables]) for group in (one, other))
    rows = [
        row
        for group in (one, other)
        for row in cell_summary.summarize_cells(group.tables)
        if group.has(row["cell"])
    ]
    has_chosen_metrics, metrics = bool(metrics), cell_summary.fit_metrics(metrics, rows)
    chosen_metrics.check_same_quantity([one.tables, other.tables], metrics)
    if not metrics:
        shown, loads = (
            [each.metric for each in choose_default_columns(rows)],
            choose_load_metrics(rows),
        )
        if load_metric.CROSSINGS in loads:  # the same load, with an interval
            shown = [name for name in shown if name != figures.LOAD]
        metrics = [*dict.fromkeys([*chosen_metrics.list_available_metrics(rows), *shown, *loads])]
        metrics = [name for name in metrics if len(equal_terms.list_host_shares(name, rows)) < 2]
    comparison = compare(one, other, metrics)
    lacks = _describe_missing_metrics((one, other), metrics) if has_chosen_metrics else {}
    if not comparison.rows and lacks.keys() >= {*metrics}:
        listing = spelling.choose_spelling("`testbed list metrics`", "the manual's page on metrics")
        raise UsageError(f"{'; '.join(lacks.values())}; {listing} explains what each one measures")
    if not comparison.rows:
        raise UsageError(
            f"{one.name} and {other.name}: no comparable cells; choose runs with the same number "
            "of nodes, and at least two valid runs each"
        )
    left_out = (*comparison._unmeasurable, *lacks.values())
    return replace(comparison, has_chosen_metrics=has_chosen_metrics, _unmeasurable=left_out)


def _describe_missing_metrics(groups: Sequence[Group], metrics: Sequence[str]) -> dict[str, str]:
    """Returns a sentence for each metric that no valid run of a group has."""
    valid = [
        [
            r
            for r in cell_summary.summarize_cells(group.tables)
            if group.has(r["cell"]) and figures.healthy(r)
        ]
        for group in groups
    ]
    lacks = {}
    for name in metrics:
        lacking = [
            (group.name, rows)
            for group, rows in zip(groups, valid, strict=True)
            if rows and not any(name in r or equal_terms.is_unmeasurable(name, r) for r in rows)
        ]
        if lacking:
            side, rows = lacking[0]
            subject = "these runs" if len(lacking) > 1 else f"the runs of {side}"
            lacks[name] = chosen_metrics.describe_lacking_metrics([name], rows, subject)
    return lacks
