"""Finds the reasons why the means of some cells cannot decide a growth rate or a comparison.

Such a reason is an *obstacle*, and is returned as a `Flaw`. Its *remedy* is a `Change` to the
settings or to the claim. A `Bound` is the parsed claim. The *horizon* is the time limit of a run,
and a multicast is *stuck* if it reached no new host for a long time before that limit.
A `Measure` wraps a metric with the rules for comparing it. Its `obstacle(row)` says why a row has
no mean, and `applies(row)` whether the mean may be tested. A `bound.baseline` selects the cells to
compare with, and is set only for a comparison.
"""

import math
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import replace
from typing import Any, NamedTuple

from testbed.analysis.metrics.registry import display, traits
from testbed.analysis.queries.outcomes import ARRIVAL_TIME_METRICS
from testbed.analysis.stats.growth_tests import MIN_RUNS
from testbed.evaluation.effects import chosen_metrics, compared_measures
from testbed.evaluation.effects.comparability import EQUIVALENCE_MARGIN, Mismatch, find_mismatches
from testbed.evaluation.rows import figures, percentile_entries
from testbed.evaluation.rows.cell_row import Row
from testbed.evaluation.rows.measurement_checks import is_in_seconds, omits_transmission_delay
from testbed.experiment.expect.bound import Bound, format_expect_argument
from testbed.experiment.expect.metric_traits import PERCENTILES
from testbed.verdicts.advice.remedies import Change
from testbed.verdicts.bounds.flaws import IGNORED_RATES, Flaw
from testbed.verdicts.bounds.reliability import ENDED_BEFORE_FAULT, explain_unfired_timer

_DETAILS = (
    "metric",
    "law",
    "hosts",
    "during_spread",
    "claim",
    "window",
    "load_period",
    "counted_hosts",
    "partitioned_hosts",
    "time_limit_rounds",
    "round_s",
)
"""The keys of a claim's record that are copied into the verdict. They say what was measured, when,
and over which hosts. "law" is the claimed growth rate."""
_ROUND_COVERAGES = (0.999, 0.99, 0.95, 0.9, 0.8, 0.7, 0.6, 0.5)
"""The fractions of the hosts that a suggested weaker claim may use, as in "time to reach 99%"."""
_ONE_SIDED = (
    Mismatch.UNEQUAL_AVERAGING_PERIODS,
    Mismatch.TOTAL_AND_PARTIAL_COST,
    Mismatch.UNEQUAL_COVERAGE,
    Mismatch.IGNORED_LINK_RATES,
)
"""The mismatches that bias only one side of a comparison, in a known direction. The module
`unequal_sides` or the test of the ratio handles them."""


class Evidence(NamedTuple):
    """One cell that a claim is tested on."""

    row: Row
    entry: Mapping[str, Any]
    """The claim's record in the row, from `cell_evidence`. Its "blocks" are reasons that rule out
    any verdict, and its "doubts" are reasons that rule out only support."""
    where: str
    """A phrase that identifies the cell in messages, such as "with 64 hosts"."""


def find_obstacles(cells: Sequence[Evidence]) -> Iterator[Flaw]:
    """Yields the reasons against any verdict on these cells. Only the first one is valid, because
    each check relies on the checks before it."""
    rows, bound = [cell.row for cell in cells], Bound(**cells[0].entry["claim"])
    for cell in cells:
        yield from (
            Flaw(each, remedy=join_remedies([cell, *cells])) for each in cell.entry["blocks"]
        )
    if not any(bound.metric in row for row in rows):
        yield Flaw(f"these runs have no {bound.metric}; `testbed list metrics` describes it")
    measure = chosen_metrics.make_measure(bound.metric, rows, figures.choose_summary_figures(rows))
    # If a cell is stuck, the longer horizon that another cell suggests may not help.
    for cell in sorted(cells, key=lambda cell: not cell.entry["is_stuck"]):
        yield from _check_early_end(cell, bound, measure, rows)
        yield from _check_missed_hosts(cell, bound, measure, cells)
        yield from _check_value(cell, bound.metric, measure)
    yield from _check_timers(cells, bound)
    yield from _check_comparability(rows, bound)


def find_too_few_runs(cells: Sequence[Evidence]) -> Iterator[Flaw]:
    """Yields an obstacle for each cell whose mean has no useful interval."""
    for row, entry, where in cells:
        mean = figures.make_figure(entry["metric"]).mean(row)
        for reason in percentile_entries.explain_missing_intervals(entry["metric"], [row]):
            repeats = PERCENTILES[entry["metric"]].min_runs * row["runs"] // mean.samples
            more = Change("Add runs", {"repeats": max(repeats, 2 * row["runs"])})
            yield Flaw(reason, remedy=more)
        if mean.samples < MIN_RUNS or not math.isfinite(mean.estimate.se):
            more = Change("Add runs", {"repeats": 10 * row["runs"] // max(1, mean.samples)})
            if row["runs"] >= MIN_RUNS and not figures.is_saturated([row]):
                more = Change("Run them sequentially", {"concurrent": 1})
            yield Flaw(f"too few independent runs {where}", remedy=more)


def list_unreliability_reasons(cells: Sequence[Evidence]) -> list[str]:
    """Returns the reasons why these cells cannot support a claim, although they may refute it."""
    problems = [problem for cell in cells for problem in cell.entry["doubts"]]
    if any(cell.row.get("runs_before_fault") for cell in cells):
        problems.append(ENDED_BEFORE_FAULT)
    return [*dict.fromkeys(problems)]


def describe_cell(cell: Evidence, series: str) -> dict[str, Any]:
    """Returns a cell as a row of its verdict's `details`."""
    about = {"cell": cell.row["cell"], "nodes": cell.row["nodes"], "series": series}
    return about | {key: cell.entry.get(key) for key in _DETAILS}


def join_remedies(cells: Sequence[Evidence]) -> Change | None:
    """Returns the first change that a cell suggests, or else one that combines the remedies of all
    cells; None if there is none. The combined remedy takes the largest value of each setting. A
    script's runs (`live`) get none, because a script does not have these settings."""
    for change in filter(None, (cell.entry["change"] for cell in cells)):
        return Change(**change)
    largest = dict(sorted(remedy for cell in cells for remedy in cell.entry["remedies"].items()))
    is_live = cells[0].row.get("live")
    return Change("Measure it again", largest) if largest and not is_live else None


def _compares_misses(bound: Bound) -> bool:
    """Returns whether a claim compares fractions or counts of hosts. Missed hosts make a cell seem
    fast or cheap, but do not block such a claim."""
    is_share = traits(bound.metric).is_share and not display(bound.metric).cost
    return bool(bound.baseline) and (is_share or bound.metric in ("hosts_reached", "hosts_missed"))


def _check_early_end(
    cell: Evidence, bound: Bound, measure: compared_measures.Measure, rows: Sequence[Row]
) -> Iterator[Flaw]:
    row, entry, where = cell
    # Some runs were stopped at the horizon. With `stalled_rounds`, they had already ceased to
    # send and deliver payloads, so more time would not change them.
    is_stopped = figures.count_stopped_runs(row) and not (
        row.get("stalled_rounds") or _compares_misses(bound)
    )
    if is_stopped and entry["is_stuck"]:
        # A faulty protocol looks the same as a slow one, so no command is suggested.
        yield Flaw(
            f"runs {where} missed hosts, and reached no new host in their last rounds; "
            "a longer horizon_rounds may help"
        )
    if omits_transmission_delay(bound.metric, row):
        yield IGNORED_RATES
    is_cut_short = measure.is_lower_bound(row) or (
        row.get("runs_cut_short") and measure.mixes_counting_periods(rows)
    )
    if is_stopped or is_cut_short:
        longest = max(each.get("last_stopped_after_rounds") or 0 for each in rows)
        longer = Change("Let them run longer", {"horizon_rounds": max(100, 4 * longest)})
        yield Flaw(f"runs {where} were cut short", remedy=longer)


def _check_missed_hosts(
    cell: Evidence, bound: Bound, measure: compared_measures.Measure, cells: Sequence[Evidence]
) -> Iterator[Flaw]:
    row, where, main_metrics = cell.row, cell.where, measure.shown
    is_time_to_reach = traits(bound.metric).is_infinite_if_missed
    # `topic` is the subject of the runs, such as failure detection. Its `best` is None if they
    # measure only load. `share` is the success rate, such as the fraction of the hosts reached.
    has_coverage = main_metrics.topic is not None and main_metrics.topic.best is not None
    has_low_coverage = has_coverage and main_metrics.share(row) < 1 - EQUIVALENCE_MARGIN
    if has_low_coverage and not (_compares_misses(bound) or is_time_to_reach):
        if main_metrics.topic is not figures.FAILURE_DETECTION:
            reason = (
                f"runs {where} missed more than 10% of the hosts; let the hosts gossip for longer"
            )
            yield Flaw(reason, remedy=suggest_fewer_hosts(cells, bound))
        elif measure.kind == compared_measures.TIME:
            yield Flaw(f"runs {where} lack more than 10% of the failure reports")
    if math.isinf(measure.value(row)) and is_time_to_reach:
        change = suggest_fewer_hosts(cells, bound)
        more = "" if change else ", and at the end of some runs most hosts lacked the multicast"
        yield Flaw(f"a run {where} missed a host{more}", remedy=change)


def _check_value(cell: Evidence, metric: str, measure: compared_measures.Measure) -> Iterator[Flaw]:
    row, where = cell.row, cell.where
    if metric not in row:
        yield Flaw(f"runs {where} have no {metric}")
    # A time is usable even if hosts were missed, because it covers the hosts that were reached.
    if measure.obstacle(row) or not (
        measure.kind == compared_measures.TIME or measure.applies(row)
    ):
        yield Flaw(f"{where}: {measure.obstacle(row) or 'hosts missed'}")


def suggest_fewer_hosts(cells: Sequence[Evidence], bound: Bound) -> Change | None:
    """Suggests a weaker claim than one about a delivery time: the time to reach a fraction of the
    hosts, the largest in `_ROUND_COVERAGES` that every run reached. Returns None for other metrics,
    or if a run reached less than half of the hosts."""
    reached = min(cell.entry.get("min_coverage", 0) for cell in cells)
    hosts = next((each for each in _ROUND_COVERAGES if each <= round(reached, 9)), None)
    if not (
        hosts
        and (traits(bound.metric).is_infinite_if_missed or bound.metric in ARRIVAL_TIME_METRICS)
    ):
        return None
    unit = "seconds" if is_in_seconds(bound.metric) else "rounds"
    weaker = replace(bound, metric=f"{unit}_to_reach", hosts=hosts)
    if weaker.metric not in cells[0].row:  # round-based models record no arrival times
        weaker = replace(bound, metric=f"{unit}_to_half", hosts=None)
    claim = format_expect_argument(weaker)
    return Change("Test a weaker claim", {}, claim=claim, replaces=str(bound))


def _check_timers(cells: Sequence[Evidence], bound: Bound) -> Iterator[Flaw]:
    """Yields an obstacle for each cell whose runs ended before a timer of the protocol had
    fired."""
    rounds = max(cell.entry["timer_rounds"] for cell in cells)
    during_spread = cells[0].entry["during_spread"]
    for timer in filter(None, (cell.entry["unfired_timer"] for cell in cells)):
        yield explain_unfired_timer(bound, timer, rounds, during_spread=during_spread)


def _check_comparability(rows: Sequence[Row], bound: Bound) -> Iterator[Flaw]:
    """Yields the reasons why the means of the rows are not comparable."""
    longest_s = max(row["round_s"] or 0 for row in rows)
    changes = {
        Mismatch.UNEQUAL_ROUND_LENGTHS: Change("Use the same round length", {"round_s": longest_s}),
        Mismatch.IGNORED_LINK_RATES: IGNORED_RATES.remedy,
    }
    for mismatch in find_mismatches(bound.metric, rows):
        if not (bound.baseline and mismatch in _ONE_SIDED):
            yield Flaw(str(mismatch), remedy=changes.get(mismatch))
