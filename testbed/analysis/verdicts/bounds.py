"""Judges runs by the bounds that their experiment expects, see `testbed.experiment.expectations`.

A run keeps a bound or not. The verdict is about the share of the runs that do, with the exact
interval of a proportion, for each protocol, size and set of conditions. A run without a value is
left out, and a note counts it. Each bound is a question of its own, with the error
rate `ALPHA`. A bound on the load of a router or link is about the mean.
`summaries/_claimed_laws.py` judges the laws of growth.
"""

from __future__ import annotations

import math
from collections.abc import Iterable
from dataclasses import replace
from itertools import product

import pandas as pd

from testbed.analysis import metrics
from testbed.analysis.metrics._registry import display
from testbed.analysis.queries import (
    _between_groups,
    _costs,
    _fault_draws,
    _host_clock,
    _independent_runs,
    _polling,
    cell_conditions,
    loads,
    outcomes,
    program_runs,
)
from testbed.analysis.stats import estimates
from testbed.analysis.stats._clustered import estimate_share
from testbed.analysis.stats.estimates import Interval, Proportion
from testbed.analysis.verdicts import _censoring, _load_samples
from testbed.analysis.verdicts.selection import Arm, arm_rows, arms
from testbed.analysis.verdicts.user_protocols import unchecked
from testbed.analysis.verdicts.verdict import ALPHA, BOUND, Finding, Verdict, decide
from testbed.experiment._bound import Bound
from testbed.experiment._timers import fit_periods
from testbed.records.tables import RunTables

MOST_RUNS = 100_000
"""If this many runs would not decide a bound either, the true share is about that of the bound."""

_LATENESS = {
    "median_stable_latency": "median_stable_lateness",
    "max_stable_latency": "max_stable_lateness",
}
"""For a time, the metric with the part of it that the testbed has added."""
_PEAK = "core_peak_mbit_per_second"
_FROM_SENDERS = ("core_crossings_per_round", _PEAK)
"""Metrics that are named after the core, but come from the senders' traces."""


def judge(tables: RunTables) -> list[Verdict]:
    """A verdict for each bound in each cell; none if the experiment expects nothing.

    The experiment's baseline is not judged. If nothing else ran, the bounds stay open. The
    `details` of a verdict have a row for each of its cells.
    """
    experiment = tables.manifest.get("experiment", {})
    bounds = [Bound(**fields) for fields in experiment.get("expect", ()) if not fields.get("grows")]
    if not bounds:
        return []
    runs = arm_rows(metrics.per_run(tables), tables, 0)
    baseline = experiment.get("baseline")
    judged = [protocol for protocol in runs["protocol"].unique() if protocol != baseline]
    selected = [arm for protocol in judged or [baseline] for arm in arms([runs], protocol)]
    verdicts = []
    for bound, arm in product(bounds, selected):
        for nodes in arm.sizes:
            finding = (_of_mean if bound.of_mean else _finding)(bound, arm, nodes, tables)
            finding = replace(finding, blocks=(*unchecked([tables], arm.protocol), *finding.blocks))
            if not judged:
                why = f"only {baseline} ran, for comparison; `testbed run` judges your program"
                finding = replace(finding, measured=None, blocks=(why,), doubts=())
            runs_judged = finding.measured.trials if isinstance(finding.measured, Proportion) else 0
            details = tuple(
                {"cell": int(cell), "metric": bound.metric, "hosts": bound.hosts}
                | {"limits": bound.limits, "runs": runs_judged}
                for cell in arm.rows["cell"][arm.rows["nodes"] == nodes].unique()
            )
            verdicts += decide([replace(finding, details=details)], {})
    return verdicts


def _finding(bound: Bound, arm: Arm, nodes: int, tables: RunTables) -> Finding:
    rows = arm.rows[arm.rows["nodes"] == nodes]
    cell = Arm(arm.protocol, arm.conditions, rows, arm.options, arm.parameters, arm.faults)
    healthy, known, trials = _censoring.with_missing_reports(bound, cell.healthy, tables), [], 0
    if bound.metric in rows and len(valued := healthy.dropna(subset=bound.metric)):
        undecided = _censoring.undecided(bound, valued, tables)
        late_s = _deciding_lateness(bound, valued[~undecided], tables)
        undecided = undecided | valued.index.isin(late_s.index)
        known, trials = valued[bound.metric][~undecided].tolist(), len(valued)
    kept = Proportion(sum(map(bound.keeps, known)), len(known))
    lacking = f"{len(healthy) - trials} of {len(healthy)} runs have no {bound.metric}"
    left_out: tuple[str, ...] = (
        (f"{lacking}, and are left out",) if 0 < trials < len(healthy) else ()
    )
    if bound.metric in _LATENESS and kept.successes < kept.trials:
        carried = healthy[healthy["run"].isin(program_runs.of_maelstrom(tables))]
        if carried[_LATENESS[bound.metric]].isna().any():
            left_out += ("the times include the testbed's lateness, which this network hides",)
    blocks = cell.blocks(least=1)
    if not trials and not blocks:
        blocks = (f"{arm.protocol} N={nodes}: these runs have no {bound.metric}",)
    # Stopped runs are the slow ones, so they can't be left out. A verdict must hold however they
    # would have ended, and the share shown is the one that speaks least for it.
    stopped = trials - kept.trials
    draws = _fault_draws.count_shared(tables, valued["run"]) if trials else 0
    fewest, most = (estimate_share(kept.successes + more, trials, draws) for more in (0, stopped))
    p_support, p_refute = fewest.p_above(bound.share), most.p_below(bound.share)
    measured: Proportion | None = most if p_refute <= ALPHA else fewest
    if stopped and min(p_support, p_refute) > ALPHA:
        if short := stopped - len(late_s):
            blocks += (_ended_too_early(valued[undecided], short, trials, tables),)
        if len(late_s) and bound.metric not in _LATENESS:
            blocks += (
                f"in {len(late_s)} of {trials} runs, the wait for ask may have carried the time "
                f"past the limit; {_polling.REMEDY}",
            )
        elif len(late_s):
            blocks += (
                f"{len(late_s)} of {trials} runs are closer to the limit than the testbed's own "
                f"lateness of up to {1e3 * late_s.max():.3g} ms; an idle machine is less late",
            )
        measured = None
    alone = healthy["hosts_reached"] + healthy["hosts_missed"] < min(2, nodes)
    if trials and p_refute > ALPHA and alone.all():
        blocks += ("no run had a receiver that was up and connected",)
    broken = kept.trials - kept.successes
    conditions = cell_conditions.of(tables)[rows["cell"].iloc[0]]
    stated = str(bound)
    if display(bound.metric).cost and (until := _costs.counted_until(tables, healthy, conditions)):
        stated += f" {until}"
        left_out += (f"{_costs.COUNTED}{until}",)
    if bound.metric in _FROM_SENDERS:
        stated += " as sent"
        left_out += ("this is what hosts sent, and not what the core counted",)
    is_decided = blocks or min(p_support, p_refute) <= ALPHA
    doubts: tuple[str, ...] = () if is_decided else (_remedy(kept, bound.share),)
    if doubts and draws:
        doubts = (_fault_draws.describe_shortage(trials, draws),)
    if bound.metric == _PEAK and conditions.run.kind == "saturated":
        # Later rounds may have a higher peak, but they cannot undo the one that was seen.
        batches = _load_samples.with_trend(tables, _select_batches(cell, tables), _PEAK)
        omissions = _load_samples.list_omissions(batches)
        doubts = tuple(o.reason for o in omissions if o.blocks or o.needs_spread) or doubts
    return Finding(
        claim=BOUND,
        part=str(bound),
        statement=f"{stated}, in at least {bound.share:.4g} of the runs",
        source="the experiment",
        clock=_host_clock.name_for_cells([conditions]),
        expected="supported",
        conditions={
            "protocol": arm.protocol,
            "nodes": nodes,
            **arm.conditions,
            "options": arm.options,
            "parameters": arm.parameters,
        },
        predicted=bound.share,
        measured=measured if trials else None,
        unit="share of the runs",
        margin=Interval(bound.share, math.inf),
        p_support=p_support,
        p_refute=p_refute,
        blocks=blocks,
        doubts=doubts,
        refutation="; ".join(
            [f"{broken} of {trials} runs broke it{_span(bound, known)}", *left_out]
        ),
        notes=left_out,
        runs=cell.runs,
        voided=cell.voided,
        evidence=arm.conditions["evidence"],
    )


def _ended_too_early(rows: pd.DataFrame, short: int, trials: int, tables: RunTables) -> str:
    """Says that so many runs were too short, with the setting that makes these `rows` longer."""
    early = rows["run"].map(outcomes.ended_before_horizon(tables)).any()
    remedy = f"raise {'linger_rounds and ' if early else ''}horizon_rounds"
    if cell_conditions.of(tables)[rows["cell"].iloc[0]].run.duration_s:
        remedy = "raise duration_s"
    return f"{short} of {trials} runs ended too early to tell; {remedy}"


def _deciding_lateness(bound: Bound, rows: pd.DataFrame, tables: RunTables) -> pd.Series[float]:
    """The lateness of each run that would be on the other side of the bound without it."""
    measured, late = rows[bound.metric], _polling.find_waits(tables, bound.metric, rows["run"])
    if _LATENESS.get(bound.metric) in rows:
        late = rows[_LATENESS[bound.metric]].fillna(0)
    earliest = measured - late
    crosses = measured.map(bound.keeps) != earliest.map(bound.keeps)
    if bound.least is not None and bound.most is not None:
        crosses |= (earliest < bound.least) & (measured > bound.most)
    return late[crosses]


def _of_mean(bound: Bound, arm: Arm, nodes: int, tables: RunTables) -> Finding:
    """The mean of a load, with the scatter of its runs."""
    cell = replace(arm, rows=arm.rows[arm.rows["nodes"] == nodes])
    values, place, among = _measured_loads(bound.metric, cell, tables)
    unit = display(bound.metric).axis_unit
    least = -math.inf if bound.least is None else bound.least
    margin = Interval(least, math.inf if bound.most is None else bound.most)
    missing = replace(
        _finding(bound, arm, nodes, tables),
        statement=f"{bound}, on average",
        predicted=least if bound.most is None else bound.most,
        unit=unit,
        margin=margin,
        doubts=(),
    )
    if len(values) < 2:
        has_core = len(tables.batches) and not _between_groups.lacks_core(tables)
        if has_core and bound.metric.startswith("between_groups"):
            remedy = "the network has a core; bound core_packets_per_round or core_mbit_per_second"
            return replace(missing, blocks=(remedy,))
        once = "the load was measured only once; lower run.concurrent, or add repeats or rounds"
        return replace(missing, blocks=(once,)) if values else missing
    mean = estimates.mean(values)
    mean = _between_groups.with_idle_error(mean, bound.metric, tables, cell.rows["cell"].iloc[0])
    # The highest of many means is high by chance, so "above" needs Bonferroni's correction.
    p_support = max(min(1.0, among * mean.p_above(margin.low)), mean.p_below(margin.high))
    p_refute = min(1.0, 2 * mean.p_below(margin.low), 2 * among * mean.p_above(margin.high))
    if mean.se == 0 and bound.keeps(mean.value):  # also a load that is exactly the bound
        p_support = 0.0
    batches = _load_samples.with_trend(tables, _select_batches(cell, tables), bound.metric)
    blocks = (*cell.blocks(least=1), *_load_samples.blocks(batches))
    cut_short = cell.healthy[_costs.is_cut_short(cell.healthy) & display(bound.metric).cost]
    if len(cut_short) and (mean.value < least if bound.most is None else mean.value <= bound.most):
        # The cost could still have grown into the bound, or out of it.
        blocks += (_ended_too_early(cut_short, len(cut_short), len(cell.healthy), tables),)
    conditions = cell_conditions.of(tables)[cell.rows["cell"].iloc[0]]
    run = conditions.run
    # Advice with fewer rounds would cut the periods of a timer.
    rounds = fit_periods(run.rounds, conditions.timers, cell.rows["round_s"].min())
    return replace(
        missing,
        measured=mean,
        length={"rounds": rounds, "repeats": cell.runs} if run.kind == "saturated" else {},
        p_support=p_support,
        p_refute=p_refute,
        blocks=blocks,
        doubts=_load_samples.doubts(batches),
        notes=(
            *missing.notes,
            *([_load_samples.SINGLE_RUN] if len(values) > len(cell.healthy) else []),
        ),
        refutation=f"{place} carried {mean.value:.4g} {unit}",
    )


def _select_batches(cell: Arm, tables: RunTables) -> pd.DataFrame:
    """Returns the valid rows of `_load_samples.batches`."""
    batches = _load_samples.batches(tables)
    return batches[batches["cell"].isin(cell.rows["cell"]) & ~batches["voided"].astype(bool)]


def _measured_loads(metric: str, cell: Arm, tables: RunTables) -> tuple[list[float], str, int]:
    """The measurements of a load, the name of their place, and the number of places among which it
    was the busiest."""
    if not metric.startswith("busiest"):
        batches = _select_batches(cell, tables)
        place = "the core" if metric.startswith("core") else "the links between groups"
        return [*_independent_runs.samples(tables, batches.index, batches[metric])], place, 1
    busiest = loads.busiest(tables, "link" if "link" in metric else "router")
    busiest = busiest[busiest.index.isin(cell.rows["cell"])]
    rates = {row: rate for by_row in busiest["rates"] for row, rate in by_row.items()}
    values = [*_independent_runs.samples(tables, [*rates], [*rates.values()])]
    return values, next(iter(busiest["label"]), ""), max(busiest["among"], default=1)


def _span(bound: Bound, values: Iterable[float]) -> str:
    """The least and the greatest value that broke a bound, for the end of a sentence."""
    broke = sorted(value for value in values if not bound.keeps(value))
    finite = [*filter(math.isfinite, broke)]
    ends = dict.fromkeys(f"{value:.4g}" for value in (*finite[:1], *finite[-1:]))
    ways = [f"with {' to '.join(ends)}"] if ends else []
    if math.inf in broke:
        ways.append("by not finishing")
    return f", {' or '.join(ways)}" if ways else ""


def _remedy(kept: Proportion, share: float) -> str:
    """The number of runs that would decide, if further runs break the bound as often."""
    needed = runs_needed(kept, share)
    if needed is None:
        return f"about as many runs broke it as may; more than {MOST_RUNS:,} runs would decide"
    more = needed - kept.trials
    return f"some {more:,} more runs would decide" if more > 1 else "one more run would decide"


def runs_needed(kept: Proportion, share: float) -> int | None:
    """The total number of runs that decides whether more than this share keeps a bound, if further
    runs break it as often as these; None for more than `MOST_RUNS`.

    59 runs show that 95% keep it, if none breaks it: 0.95^59 = 0.049.
    """
    return kept._trials_to_decide(share, ALPHA, MOST_RUNS)
