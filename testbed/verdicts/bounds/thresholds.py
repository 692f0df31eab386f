"""Judges runs by the bounds that their experiment expects, see
`testbed.experiment.expect.expectations`.

A run keeps a bound or not. The verdict is about the share of the runs that do, with the exact
interval of a proportion, for each protocol, size and set of conditions. A run without a value is
left out, and a note counts it. Each bound is a question of its own, with the error
rate `ALPHA`. A bound on the load of a router or link is about the mean, as is a bound with `mean`;
`means` tests these, except for loads per round or second.
`evaluation/expect/user_claims.py` judges laws of growth and comparisons.
"""

import math
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from contextlib import suppress
from dataclasses import replace
from functools import partial
from typing import Any
from weakref import WeakKeyDictionary

import pandas as pd

from testbed.analysis import metrics, omitted_delay
from testbed.analysis.metrics.registry import display, traits
from testbed.analysis.queries import (
    cell_choice,
    cell_conditions,
    fault_draws,
    host_clock,
    outcomes,
    polling,
    program_runs,
)
from testbed.analysis.queries.load import between_groups, cost_period, independent_runs, loads
from testbed.analysis.stats import estimates
from testbed.analysis.stats.clustered import estimate_share
from testbed.analysis.stats.estimates import Interval, Proportion
from testbed.experiment.expect.bound import (
    Bound,
    count_needed_runs,
    format_expect_argument,
    has_numeric_limit,
    read_bounds,
)
from testbed.experiment.expect.formulas import FormulaError
from testbed.experiment.expect.metric_traits import PERCENTILES
from testbed.experiment.probes.recurring_timers import fit_periods
from testbed.records import planned_runs
from testbed.records.tables import RunTables
from testbed.verdicts import load_samples, more_runs_advice
from testbed.verdicts.bounds import (
    cell_obstacles,
    censoring,
    claim_scope,
    judged_cells,
    means,
    percentile_limits,
    reliability,
    remedies,
)
from testbed.verdicts.bounds.flaws import IGNORED_RATES, Bias, Flaw
from testbed.verdicts.bounds.remedies import Change
from testbed.verdicts.selection import Arm, arm_rows, group_into_arms
from testbed.verdicts.verdict import ALPHA, BOUND, INCONCLUSIVE, Finding, Verdict, decide

MOST_RUNS = 100_000
"""If this many runs would not decide a bound either, the true share is about that of the bound."""

_LATENESS = {
    "median_stable_latency": "median_stable_lateness",
    "max_stable_latency": "max_stable_lateness",
}
"""For a time, the metric with the part of it that the testbed has added."""
_MAX_ADVISED_RUNS = 10_000
"""If more runs would be needed, the figure is at its limit, and no command is printed."""
_TABLE_LEVEL = 0.95
"""The confidence level of the intervals in the summary."""
_JUDGED: WeakKeyDictionary[RunTables, list[Verdict]] = WeakKeyDictionary()
"""Both the summary and the list of verdicts need the result of `judge`."""


def judge(tables: RunTables, summary: Sequence[Mapping[str, Any]] = ()) -> list[Verdict]:
    """Returns a verdict for each bound with a numeric limit, in each cell that it is about.

    The experiment's baseline is judged only by a bound that names it. If nothing else ran, the
    other bounds stay open. The `details` of a verdict have a row for each of its cells. A verdict
    on a mean reports the interval in `summary`. A load with `mean` stays open without these rows.
    """
    if not summary:
        return _judge_cells(tables, {})
    if tables not in _JUDGED:
        _JUDGED[tables] = _judge_cells(tables, {row["cell"]: row for row in summary})
    return [*_JUDGED[tables]]


def _judge_cells(tables: RunTables, summary: Mapping[int, Mapping[str, Any]]) -> list[Verdict]:
    bounds = [*filter(has_numeric_limit, read_bounds(tables.manifest))]
    if not bounds:
        return []
    cells, verdicts = _list_cells(tables), []
    for bound in bounds:
        has_namesake = any(str(each) == str(bound) for each in bounds[: bounds.index(bound)])
        share = f" in {100 * bound.share:.10g}% of the runs" if has_namesake else ""
        samples = _select_samples(bound, cells, tables)
        fixed = [
            index for index in samples if means.needs_fixed_sample(bound, samples[index].cells[0])
        ]
        planned = planned_runs.select_planned_runs(tables) if fixed else tables
        planned_samples = samples
        if planned is not tables:
            planned_samples = _select_samples(bound, _list_cells(planned), planned)
        for index, own in samples.items():
            row = summary.get(index, {})
            if index in fixed and planned_samples[index].runs < own.runs:
                entry = {**row, **row.get("planned", {})}.get(bound.metric, {})
                verdict = _judge_cell(bound, planned_samples[index], planned, entry)
                verdict = _note_added_runs(verdict, own.runs)
            else:
                verdict = _judge_cell(bound, own, tables, row.get(bound.metric, {}))
            verdicts.append(replace(verdict, part=verdict.part + share))
    return verdicts


def _list_cells(tables: RunTables) -> list[Arm]:
    runs = arm_rows(metrics.per_run(tables), tables, 0)
    selected = [
        arm for protocol in runs["protocol"].unique() for arm in group_into_arms([runs], protocol)
    ]
    return [arm.at_size(nodes) for arm in selected for nodes in arm.sizes]


def _select_samples(bound: Bound, cells: Sequence[Arm], tables: RunTables) -> dict[int, Arm]:
    """Returns the runs of each verdict on a bound, by the index of their first cell."""
    samples = (own for cell in cells for own in judged_cells.select_samples(bound, cell, tables))
    return {_get_cell_index(own): own for own in samples}


def _note_added_runs(verdict: Verdict, recorded: int) -> Verdict:
    """Returns a verdict on the planned runs that says so. Its cell has `recorded` runs in all."""
    note = planned_runs.describe_omission(recorded - verdict.runs)
    details = tuple({**each, "recorded_runs": recorded} for each in verdict.details)
    return replace(verdict, notes=(*verdict.notes, note), details=details)


def _get_cell_index(cell: Arm) -> int:
    return int(cell.rows["cell"].iloc[0])


def _judge_cell(bound: Bound, cell: Arm, tables: RunTables, entry: Mapping[str, Any]) -> Verdict:
    """Returns the verdict on one cell. If it is open, its details have the `change` to make.
    `entry` has the statistics of the bound's metric from the cell's summary."""
    index = _get_cell_index(cell)
    own_limit = {}
    with suppress(FormulaError):  # `find_obstacle` reports it
        if bound.formula:
            bound = cell_choice.apply_formula(bound, cell.cells[0])
            own_limit["limit"] = bound.least if bound.most is None else bound.most
    finding, change = _judge_with_flaws(bound, cell, tables, entry)
    scope = claim_scope.describe_scope(bound, tables, index)
    finding = replace(finding, notes=(*finding.notes, *_list_hints(bound)))
    if obstacle := cell_obstacles.find_obstacle(bound, tables, index):
        finding = replace(
            finding, measured=None, blocks=(obstacle.reason,), doubts=(), needed_runs=0
        )
        change = obstacle.remedy
    [verdict] = decide([finding], {})
    if verdict.needed_runs:
        notes = (*verdict.notes, *means.suggest_median(bound, cell, tables))
        verdict = replace(verdict, notes=notes, more_runs=verdict.needed_runs - verdict.runs)
    is_capped = bool(finding.details) and "cap" in finding.details[0]
    if (bound.mean or is_capped or bound.metric in PERCENTILES) and finding.measured:
        low, high = (math.nan if entry.get(end) is None else entry[end] for end in ("low", "high"))
        verdict = replace(verdict, low=low, high=high, level=_TABLE_LEVEL)
    if verdict.verdict != INCONCLUSIVE:
        change = None
    elif bound.of_mean and not (change or finding.blocks or finding.doubts):
        change = _suggest_runs_for_mean(verdict)
    runs = finding.measured.trials if isinstance(finding.measured, Proportion) else 0
    about: dict[str, Any] = {
        "metric": bound.metric,
        "hosts": bound.hosts,
        "limits": (replace(bound, formula="") if own_limit else bound).limits,
        **own_limit,
        "runs": runs,
        "percentiles": [*_measure_percentiles(bound, cell, tables)] if runs else [],
    }
    about |= {**scope, "change": remedies.serialize_change(change)}
    about |= finding.details[0] if finding.measured and finding.details else {}
    details = tuple({"cell": int(each), **about} for each in cell.rows["cell"].unique())
    return replace(verdict, details=details)


def _measure_percentiles(
    bound: Bound, cell: Arm, tables: RunTables
) -> Iterator[list[float | None]]:
    """Yields the rank and the value of each percentile of the runs that a bound limits, such as the
    95th for an upper limit and the 5th for a lower one. An infinite value becomes None."""
    values = sorted(
        censoring.mark_unfinished_runs(bound, cell.healthy, tables)[bound.metric].dropna()
    )
    count = max(1, math.ceil(round(bound.share * len(values), 9)))
    ends = (
        (bound.least, 1 - bound.share, values[-count]),
        (bound.most, bound.share, values[count - 1]),
    )
    for limit, rank, value in ends:
        if limit is not None:
            yield [round(100 * rank, 9), value if math.isfinite(value) else None]


def _judge_with_flaws(
    bound: Bound, cell: Arm, tables: RunTables, entry: Mapping[str, Any]
) -> tuple[Finding, Change | None]:
    """Tests a bound, and withholds each verdict that a flaw of the figure could have caused."""
    flaws = [*reliability.find_flaws(bound, cell, tables)]
    test: Callable[[Bound, Arm, RunTables], tuple[Finding, Change | None]] = _judge_runs
    if bound.of_mean:
        is_load = means.is_load(bound.metric, cell.cells[0])
        test = partial(_judge_load, entry=entry) if is_load else _judge_mean
        test = _judge_percentile if bound.metric in PERCENTILES else test
        flaws += _check_runs_of_mean(bound, cell, tables)
    finding, change = test(bound, cell, tables)
    if bound.least is not None and any(flaw.bias is Bias.TOO_LOW for flaw in flaws):
        # Only the upper limit can be broken by a figure that is too low.
        upper = replace(bound, least=None)
        p_refute = 1.0 if bound.most is None else test(upper, cell, tables)[0].p_refute
        finding = replace(finding, p_refute=p_refute)
        if bound.most is None and finding.p_support <= ALPHA:
            flaws = [flaw for flaw in flaws if flaw.bias is not Bias.TOO_LOW]
    blocks = (*(flaw.reason for flaw in flaws if flaw.bias is Bias.UNKNOWN), *finding.blocks)
    doubts = tuple(flaw.reason for flaw in flaws if flaw.bias is not Bias.UNKNOWN)
    if flaws:
        fallback = change if finding.blocks else None  # more runs would have the same flaws
        change = next((flaw.remedy for flaw in flaws if flaw.remedy), fallback)
        finding = replace(finding, needed_runs=0)
    # Notes are always printed, so they explain why a figure within its limit decides nothing.
    notes = () if blocks or finding.p_refute <= ALPHA else doubts
    finding = replace(finding, blocks=blocks, doubts=doubts or finding.doubts)
    return replace(finding, notes=(*finding.notes, *notes)), change


def _check_runs_of_mean(bound: Bound, cell: Arm, tables: RunTables) -> Iterator[Flaw]:
    """Yields the flaws that unfinished runs cause in a mean."""
    rows = censoring.mark_unfinished_runs(bound, cell.healthy, tables)
    is_short, bias = cost_period.is_cut_short(rows) & display(bound.metric).cost, Bias.TOO_LOW
    if bound.metric in rows and len(rows):
        is_short = censoring.find_lower_limits(bound, rows, tables).notna()
        is_infinite = rows[bound.metric] == math.inf
        if count := (is_infinite & ~is_short).sum():
            median = format_expect_argument(replace(bound, mean=False, share=0.5))
            change = Change("Test a weaker claim, on the median", {}, "", median, str(bound))
            reason = f"in {count} of {len(rows)} runs the value is infinite, so there is no mean"
            yield Flaw(reason, Bias.UNKNOWN, change)
        if is_infinite.any():
            bias = Bias.UNKNOWN
        yield from reliability.check_unfinished_runs(bound.metric, rows)
    if count := is_short.sum():
        reason, change = _explain_early_end(bound, rows[is_short], count, len(rows), tables)
        yield Flaw(reason, bias, change)
    if rows["faults_unplayed"].any():
        yield Flaw(reliability.BEFORE_FAULT, Bias.UNREPRESENTATIVE)


def _list_hints(bound: Bound) -> Iterator[str]:
    """Yields a note for each likely misunderstanding of the bound, such as a share that was given
    in percent."""
    is_too_high = (bound.least or 0) > 1 or (bound.least is None and 1 <= (bound.most or 0) <= 100)
    if (
        is_too_high
        and not bound.formula
        and traits(bound.metric).is_share
        and traits(bound.metric).range[1] == 1
    ):
        limit = bound.most if bound.least is None else bound.least
        yield f"this metric is a fraction from 0 to 1; if you meant a percentage, write {limit:g}%"


def _suggest_runs_for_mean(verdict: Verdict) -> Change | None:
    """Returns the change of `repeats` that is likely to decide a bound on a mean; None if the mean
    is too close to its limit."""
    if verdict.needs:
        return Change("Add runs", {"repeats": verdict.needs["repeats"]})
    interval = Interval(verdict.low, verdict.high)
    factor = more_runs_advice.choose_factor(
        verdict.runs, verdict.more_runs, interval, verdict.margin
    )
    settings = more_runs_advice.scale_settings({"repeats": verdict.runs}, factor)
    return Change("Add runs", settings) if settings else None


def _judge_runs(bound: Bound, cell: Arm, tables: RunTables) -> tuple[Finding, Change | None]:
    """Tests the share of a cell's runs that keep a bound. Returns the finding, and a change to the
    experiment that would decide it, or None."""
    rows, [nodes] = cell.rows, cell.sizes
    healthy, known, trials = censoring.mark_unfinished_runs(bound, cell.healthy, tables), [], 0
    if bound.metric in rows and len(valued := healthy.dropna(subset=bound.metric)):
        undecided = censoring.flag_undecided_runs(bound, valued, tables)
        late_s = _find_decisive_lateness(bound, valued[~undecided], tables)
        undecided = undecided | valued.index.isin(late_s.index)
        too_fast = ~undecided & _may_cross_with_rates(bound, valued, tables)
        undecided = undecided | too_fast
        known, trials = valued[bound.metric][~undecided].tolist(), len(valued)
    without_value = censoring.count_unfinished_without_value(bound.metric, healthy)
    trials += without_value
    kept = Proportion(sum(map(bound.keeps, known)), len(known))
    left_out = _list_data_gaps(bound, healthy, kept, trials, tables)
    abandoned = censoring.count_abandoned_runs(rows) if trials else 0
    trials += abandoned
    blocks: tuple[str, ...] = ()
    if not trials and not cell.blocks(least=1):
        blocks = (f"{cell.protocol} N={nodes}: these runs have no {bound.metric}",)
    # Stopped runs are the slow ones, so they can't be left out. A verdict must hold however they
    # would have ended, and the share shown is the one that speaks least for it.
    stopped = trials - kept.trials
    draws = fault_draws.count_shared(tables, valued["run"]) if trials else 0
    fewest, most = (estimate_share(kept.successes + more, trials, draws) for more in (0, stopped))
    p_support, p_refute = fewest.p_above(bound.share), most.p_below(bound.share)
    measured: Proportion | None = most if p_refute <= ALPHA else fewest
    change = None
    if stopped and min(p_support, p_refute) > ALPHA:
        blocks += tuple(f.reason for f in reliability.check_unfinished_runs(bound.metric, healthy))
        blocks += tuple(flaw.reason for flaw in reliability.check_abandoned_runs(rows))
        if too_fast.any():
            blocks += (IGNORED_RATES.reason,)
            change = IGNORED_RATES.remedy
        if short := stopped - len(late_s) - too_fast.sum() - without_value - abandoned:
            reason, change = _explain_early_end(bound, valued[undecided], short, trials, tables)
            blocks += (reason,)
        if len(late_s):
            blocks += (_explain_lateness(bound, late_s, valued, tables),)
        measured = None
    if trials and p_refute > ALPHA:
        blocks += _check_receivers(cell)
    broken = kept.trials - kept.successes
    conditions = cell_conditions.read_conditions(tables)[rows["cell"].iloc[0]]
    cost_until = ""
    if display(bound.metric).cost:
        cost_until = cost_period.find_count_end(tables, healthy, conditions)
    stated, on_counting = _qualify_bound(bound, cost_until)
    left_out += on_counting
    is_decided = blocks or not trials or min(p_support, p_refute) <= ALPHA
    doubts: tuple[str, ...] = () if is_decided else (_describe_runs_needed(kept, bound.share),)
    if doubts:
        change = _suggest_runs_for_share(bound, kept, cell.runs)
    if doubts and draws and fault_draws.is_program_start(conditions):
        doubts = (fault_draws.describe_shortage(trials, draws, of_program=True),)
        change = _suggest_starts(bound, kept, draws, cell.runs, conditions.run.concurrent or 1)
    elif doubts and draws:
        doubts = (fault_draws.describe_shortage(trials, draws),)
        repeats = max(cell.runs, count_needed_runs(bound))
        change = Change("Run them sequentially", {"concurrent": 1, "repeats": repeats})
    finding = Finding(
        claim=BOUND,
        part=str(bound),
        statement=f"{stated}, in at least {bound.share:.4g} of the runs",
        source="the experiment",
        clock=host_clock.name_cell_clocks([conditions]),
        expected="supported",
        conditions={
            "protocol": cell.protocol,
            "nodes": nodes,
            **cell.conditions,
            "options": cell.options,
            "parameters": cell.parameters,
        },
        predicted=bound.share,
        measured=measured if trials else None,
        unit="fraction of runs",
        margin=Interval(bound.share, math.inf),
        p_support=p_support,
        p_refute=p_refute,
        blocks=blocks,
        doubts=doubts,
        refutation="; ".join(
            [f"{broken} of {trials} runs broke it{_describe_violations(bound, known)}", *left_out]
        ),
        notes=left_out,
        cost_until=cost_until,
        details=({"undecided_runs": stopped},) if stopped else (),
        runs=cell.runs,
        voided=cell.voided,
        evidence=cell.conditions["evidence"],
    )
    return finding, change


def _list_data_gaps(
    bound: Bound, healthy: pd.DataFrame, kept: Proportion, trials: int, tables: RunTables
) -> tuple[str, ...]:
    """Returns notes on runs that lack the bound's metric, or a measurement of their lateness.
    `trials` is the number of runs that have the metric."""
    lacking = f"{len(healthy) - trials} of {len(healthy)} runs have no {bound.metric}"
    left_out: tuple[str, ...] = (
        (f"{lacking}, and are excluded",) if 0 < trials < len(healthy) else ()
    )
    if bound.metric in _LATENESS and kept.successes < kept.trials:
        carried = healthy[healthy["run"].isin(program_runs.list_maelstrom_runs(tables))]
        if carried[_LATENESS[bound.metric]].isna().any():
            left_out += (
                "the times include the testbed's own delay, which cannot be measured on this "
                "network",
            )
    return left_out


def _explain_lateness(
    bound: Bound, late_s: pd.Series[float], rows: pd.DataFrame, tables: RunTables
) -> str:
    """Says that the testbed's own delay, `late_s`, may have decided some of the runs."""
    trials = len(rows)
    if censoring.find_overestimates(bound.metric, rows, tables).any():
        return _explain_early_end(bound, rows.loc[late_s.index], len(late_s), trials, tables)[0]
    if bound.metric not in _LATENESS:
        return (
            f"in {len(late_s)} of {trials} runs, polling delay may have pushed the time past the "
            f"limit; {polling.REMEDY}"
        )
    return (
        f"{len(late_s)} of {trials} runs are closer to the limit than the testbed's own delay of "
        f"up to {1000.0 * late_s.max():.3g} ms; repeat them on an idle machine"
    )


def _qualify_bound(bound: Bound, cost_until: str) -> tuple[str, tuple[str, ...]]:
    """Returns the bound in words that say how its metric was counted, and notes on that."""
    stated = str(bound)
    notes: tuple[str, ...] = ()
    if cost_until:
        stated += f" {cost_period.format_count_end(cost_until)}"
        notes += (cost_period.format_count_note(cost_until),)
    if bound.metric in claim_scope.FROM_SENDERS:
        stated += " as sent"
        notes += ("this is counted at the senders, not at the core",)
    return stated, notes


def _check_receivers(cell: Arm) -> tuple[str, ...]:
    hosts = cell.healthy["hosts_reached"] + cell.healthy["hosts_missed"]
    is_alone = (hosts < min(2, *cell.sizes)).all()
    return ("no run had a receiver that was up and connected",) if is_alone else ()


def _suggest_runs_for_share(bound: Bound, kept: Proportion, runs: int) -> Change | None:
    """Returns the change of `repeats` that would decide a bound on a share of the runs; None if too
    many are needed. The number is exact if no run broke the bound, and otherwise an estimate."""
    needed = runs_needed(kept, bound.share)
    if needed is None or (kept.successes < kept.trials and needed > _MAX_ADVISED_RUNS):
        return None
    if kept.successes == kept.trials:
        return Change("Add runs", {"repeats": math.ceil(needed * runs / kept.trials)})
    factor = more_runs_advice.RESERVE * needed / kept.trials
    return Change("Add runs", more_runs_advice.scale_settings({"repeats": runs}, factor))


def _suggest_starts(
    bound: Bound, kept: Proportion, starts: int, runs: int, at_once: int
) -> Change | None:
    """Like `_suggest_runs_for_share`, for `runs` that shared some `starts` of a program. Runs that
    are added for a claim share a start only if they are concurrent (`at_once`)."""
    kept_starts = Proportion(kept.successes * starts // kept.trials, starts)
    if not (change := _suggest_runs_for_share(bound, kept_starts, starts)):
        return None
    more_starts = max(1, change.settings["repeats"] - starts)
    return Change("Add runs", {"repeats": runs + more_starts * at_once})


def _explain_early_end(
    bound: Bound, rows: pd.DataFrame, short: int, trials: int, tables: RunTables
) -> tuple[str, Change]:
    """Returns a message that `short` of `trials` runs ended too early to judge the bound, and a
    change that makes the runs in `rows` longer. For a bound on a time, just past its limit is
    enough."""
    run, round_s = (
        cell_conditions.read_conditions(tables)[rows["cell"].iloc[0]].run,
        rows["round_s"].min(),
    )
    rounds = 4 * math.ceil(
        max(run.horizon_rounds, rows["run"].map(outcomes.count_watched_rounds(tables)).max())
    )
    limit = bound.least if bound.most is None else bound.most
    if traits(bound.metric).is_infinite_if_missed and not bound.mean and math.isfinite(limit or 0):
        in_rounds = (limit or 0) / (round_s if metrics.load(bound.metric).UNIT == "seconds" else 1)
        rounds = math.floor(in_rounds) + 1 if in_rounds >= rounds / 4 else rounds
    settings: dict[str, float] = {"horizon_rounds": rounds}
    if rows["run"].map(outcomes.ended_before_horizon(tables)).any():
        settings = {"linger_rounds": rounds // 2, **settings}
    if run.duration_s:
        settings = {"duration_s": 2 * run.duration_s}
    reason = (
        f"{short} of {trials} runs ended too early for a verdict; raise {' and '.join(settings)}"
    )
    return reason, Change("Let them run longer", settings)


def _find_lateness(metric: str, rows: pd.DataFrame, tables: RunTables) -> pd.Series[float]:
    """Returns the largest delay that the testbed may have added to a metric in each run."""
    if _LATENESS.get(metric) in rows:
        return rows[_LATENESS[metric]].fillna(0)
    waits = polling.find_waits(tables, metric, rows["run"])
    return waits + censoring.find_overestimates(metric, rows, tables)


def _find_decisive_lateness(
    bound: Bound, rows: pd.DataFrame, tables: RunTables
) -> pd.Series[float]:
    """Returns the delay that the testbed added, for each run in which that delay may have moved the
    value across the bound."""
    measured, late = rows[bound.metric], _find_lateness(bound.metric, rows, tables)
    return late[_spans_limit(bound, measured - late, measured)]


def _may_cross_with_rates(bound: Bound, rows: pd.DataFrame, tables: RunTables) -> pd.Series[bool]:
    """Returns for each run whether the rates that virtual time ignores may move its value across
    the bound."""
    omitted = omitted_delay.find_omitted_delays(tables, bound.metric, rows["run"])
    return _spans_limit(bound, rows[bound.metric], rows[bound.metric] + omitted)


def _spans_limit(bound: Bound, low: pd.Series[float], high: pd.Series[float]) -> pd.Series[bool]:
    """Returns for each range whether some of its values meet the bound, and others do not."""
    spans = low.map(bound.keeps) != high.map(bound.keeps)
    if bound.least is not None and bound.most is not None:
        spans |= (low < bound.least) & (high > bound.most)
    return spans


def _start_mean_finding(bound: Bound, cell: Arm, tables: RunTables) -> tuple[Finding, Interval]:
    """Returns the finding on a mean before its test, and the range that keeps the bound."""
    least = -math.inf if bound.least is None else bound.least
    margin = Interval(least, math.inf if bound.most is None else bound.most)
    finding = replace(
        _judge_runs(bound, cell, tables)[0],
        statement=f"{replace(bound, mean=False)}, on average",
        predicted=least if bound.most is None else bound.most,
        unit=metrics.load(bound.metric).UNIT if bound.mean else display(bound.metric).axis_unit,
        margin=margin,
        doubts=(),
        details=(),
    )
    return replace(finding, measured=None, p_support=1.0, p_refute=1.0), margin


def _judge_mean(bound: Bound, cell: Arm, tables: RunTables) -> tuple[Finding, Change | None]:
    """Tests a limit on a mean that is no load. Returns the finding, and a change to the experiment
    that would decide it, or None."""
    finding, _ = _start_mean_finding(bound, cell, tables)
    values = means.collect_values(bound.metric, cell, tables)
    if values.empty:
        return _explain_missing_mean(finding, bound, tables)
    finding, mean = replace(finding, blocks=()), float(values.mean())
    if math.isinf(mean):  # `_check_runs_of_mean` gives the reason
        return finding, None
    late = pd.Series(0.0, values.index)
    if bound.metric in cell.rows:
        late_s = _find_lateness(bound.metric, cell.healthy, tables)
        late = late_s.set_axis(cell.healthy["run"])[values.index]
    measured = estimates.Estimate(mean, math.nan)
    finding = replace(finding, measured=measured, refutation=f"the mean was {mean:.4g}")
    omitted = omitted_delay.find_omitted_delays(tables, bound.metric, values.index.to_series())
    tested, change = means.judge_mean(
        finding, bound, cell, tables, values + omitted, late + omitted
    )
    if tested.p_refute <= ALPHA:
        return tested, None
    if blocks := _check_receivers(cell):
        return replace(finding, blocks=blocks), None
    if tested.p_support > ALPHA and bound.keeps(mean) != bound.keeps(mean - late.mean()):
        reason = _explain_lateness(bound, late_s[late_s > 0], cell.healthy, tables)
        return replace(finding, blocks=(reason,)), None
    if tested.p_support > ALPHA and bound.keeps(mean) != bound.keeps(mean + omitted.mean()):
        reason, change = IGNORED_RATES.reason, IGNORED_RATES.remedy
        return replace(finding, blocks=(reason,)), change
    return tested, change


def _judge_percentile(bound: Bound, cell: Arm, tables: RunTables) -> tuple[Finding, Change | None]:
    finding, _ = _start_mean_finding(bound, cell, tables)
    finding = replace(finding, statement=f"{bound}, over all deliveries", unit="seconds")
    if blocks := _check_receivers(cell):
        return replace(finding, blocks=blocks), None
    return percentile_limits.judge_percentile(finding, bound, cell, tables)


def _explain_missing_mean(
    finding: Finding, bound: Bound, tables: RunTables
) -> tuple[Finding, Change | None]:
    """Returns the finding on a metric that no run has, and the change of the claim that helps."""
    has_core = len(tables.batches) and not between_groups.lacks_core(tables)
    if has_core and bound.metric.startswith("between_groups"):
        remedy = (
            "the network has a core; set a bound on core_packets_per_round or core_mbit_per_second"
        )
        of_core = bound.metric.replace("between_groups", "core")
        other = remedies.change_metric("Test the core load", bound, of_core)
        return replace(finding, blocks=(remedy,)), other
    missing = f"these runs have no mean of {bound.metric}"
    return replace(finding, blocks=finding.blocks or (missing,)), None


def _judge_load(
    bound: Bound, cell: Arm, tables: RunTables, entry: Mapping[str, Any]
) -> tuple[Finding, Change | None]:
    """Tests the mean of a load against a bound. Returns the finding, and a change to the experiment
    if more runs alone would not decide it, or else None. A bound with `mean` is tested on the
    table's `entry`."""
    values, place, among = (
        ([], "", 1) if bound.mean else _collect_load_samples(bound.metric, cell, tables)
    )
    samples = entry.get("draws", entry.get("n", 0)) if bound.mean else len(values)
    missing, margin = _start_mean_finding(bound, cell, tables)
    if not samples:
        return _explain_missing_mean(missing, bound, tables)
    if samples < 2:
        once = "the load was measured only once; lower run.concurrent, or add repeats or rounds"
        serial = Change("Run them sequentially", {"concurrent": 1, "repeats": max(cell.runs, 10)})
        return replace(missing, blocks=(once,)), serial
    if not bound.mean:
        mean = estimates.mean(values)
    elif entry["mean"] is None:  # `_check_runs_of_mean` gives the reason
        return replace(missing, blocks=()), None
    else:
        mean = estimates.Estimate(entry["mean"], entry["sd"] / math.sqrt(samples), samples - 1)
    mean = between_groups.add_idle_error(mean, bound.metric, tables, cell.rows["cell"].iloc[0])
    # The highest of many means is high by chance, so "above" needs Bonferroni's correction.
    p_support = max(min(1.0, among * mean.p_above(margin.low)), mean.p_below(margin.high))
    p_refute = min(1.0, 2 * mean.p_below(margin.low), 2 * among * mean.p_above(margin.high))
    if mean.se == 0:  # also a load that is exactly the bound
        p_support, p_refute = (0.0, 1.0) if bound.keeps(mean.value) else (1.0, 0.0)
    conditions = cell_conditions.read_conditions(tables)[cell.rows["cell"].iloc[0]]
    run = conditions.run
    # Advice with fewer rounds would cut the periods of a timer.
    rounds = fit_periods(run.rounds, conditions.timers, cell.rows["round_s"].min())
    finding = replace(
        missing,
        measured=mean,
        length={"rounds": rounds, "repeats": cell.runs} if run.kind == "saturated" else {},
        p_support=p_support,
        p_refute=p_refute,
        blocks=(),
        notes=(
            *missing.notes,
            *([load_samples.SINGLE_RUN] if samples > len(cell.healthy) else []),
        ),
        refutation=f"the mean was {mean.value:.4g}"
        if bound.mean
        else f"{place} carried {mean.value:.4g} {missing.unit}",
    )
    return finding, None


def _collect_load_samples(
    metric: str, cell: Arm, tables: RunTables
) -> tuple[list[float], str, int]:
    """Returns the samples of a load, the name of the measured core, link or router, and the number
    of candidates among which it was the busiest (1 unless the metric is `busiest_*`)."""
    if not metric.startswith("busiest"):
        batches = reliability.select_batches(cell, tables)
        place = "the links between groups" if metric.startswith("between_groups") else "the core"
        return [*independent_runs.make_samples(tables, batches.index, batches[metric])], place, 1
    busiest = loads.find_busiest(tables, "link" if "link" in metric else "router")
    busiest = busiest[busiest.index.isin(cell.rows["cell"])]
    rates = {row: rate for by_row in busiest["rates"] for row, rate in by_row.items()}
    values = [*independent_runs.make_samples(tables, [*rates], [*rates.values()])]
    return values, next(iter(busiest["label"]), ""), max(busiest["among"], default=1)


def _describe_violations(bound: Bound, values: Iterable[float]) -> str:
    """Returns the end of a sentence, such as ", with 9 to 12", on the values that broke a bound."""
    broke = sorted(value for value in values if not bound.keeps(value))
    finite = [*filter(math.isfinite, broke)]
    ends = dict.fromkeys(f"{value:.4g}" for value in (*finite[:1], *finite[-1:]))
    ways = [f"with {' to '.join(ends)}"] if ends else []
    if math.inf in broke:
        ways.append("by not finishing")
    return f", {' or '.join(ways)}" if ways else ""


def _describe_runs_needed(kept: Proportion, share: float) -> str:
    """Says how many more runs would decide, if further runs break the bound as often."""
    needed = runs_needed(kept, share)
    if needed is None:
        return (
            "the fraction of runs that broke it is close to the limit; a verdict needs more than "
            f"{MOST_RUNS:,} runs"
        )
    more = needed - kept.trials
    return (
        f"a verdict needs about {more:,} more runs" if more > 1 else "a verdict needs one more run"
    )


def runs_needed(kept: Proportion, share: float) -> int | None:
    """Returns the total number of runs needed to decide whether more than `share` of all runs keep
    a bound, if the proportion `kept` stays the same; None for more than `MOST_RUNS`.

    59 runs show that 95% keep it, if none breaks it: 0.95^59 = 0.049.
    """
    return kept._trials_to_decide(share, ALPHA, MOST_RUNS)
