"""Decides whether cells may be compared in a metric.

The table, `compare`, the CSV file, the cheapest cell, the plots and users' claims all ask
`find_mismatches`, so a new rule reaches all of them.

A *partial* cost was counted only until the run ended, because the protocol never stops. A
*saturated* run measures the load while all hosts gossip. A fault is *late* if it came too late to
affect a run, for example after the last delivery. `SummaryFigures` holds a table's main metrics,
and its `topic` says what the runs measure: a `SINGLE_MULTICAST`, a `STREAM` of them,
`FAILURE_DETECTION` or `BIT_FLIPS`.
"""

import math
from collections.abc import Iterator, Sequence
from enum import StrEnum
from itertools import combinations

from testbed.analysis.metrics.registry import traits
from testbed.evaluation.effects import shifted_times
from testbed.evaluation.rows import cell_row, figures, load_metric, measurement_checks, run_kinds
from testbed.evaluation.rows.cell_row import Row
from testbed.evaluation.rows.cell_summary import forwards_on_receipt
from testbed.evaluation.rows.figures import SummaryFigures, count_valid_runs
from testbed.experiment.faults.kinds import KINDS

EQUIVALENCE_MARGIN = 0.1
"""Two means are alike if their difference is significantly less than this fraction of the lower
one."""
COVERAGE_ALPHA = 0.05
"""The significance level of the test for different coverage (the fraction of hosts reached). Missed
hosts are reported even if the difference is not significant."""
_COSTS_UNTIL_LAST_DELIVERY = (
    "traffic_to_last",
    "sends_to_last_infection",
    "busiest_node",
    load_metric.INTER_SUBNET_SEND_RATE,
)


class Mismatch(StrEnum):
    """A reason why means are not comparable. Its value is the text for the reader."""

    UNEQUAL_KINDS = "the figures come from different kinds of run"
    SLOW_TIMER_BIAS = "a slow timer makes the measured load unreliable"
    UNEQUAL_AVERAGING_PERIODS = "only one load is averaged until the protocol stopped"
    TOTAL_AND_PARTIAL_COST = "one cost is a total and the other is partial"
    UNEQUAL_ROUND_LENGTHS = "the figures depend on round lengths, which differ"
    UNEQUAL_RUN_LENGTHS = "the costs come from saturated runs of different lengths"
    POLLING_DELAY = "the times include polling delay"
    IGNORED_LINK_RATES = "virtual time ignores the links' rates"
    UNEQUAL_FAULT_EFFECTS = "faults came too late or had unequal effects"
    AUTOMATIC_ROUND_LENGTH = (
        "only one side depends on a round length that the testbed chose; set round_s, or period_s "
        "for a program"
    )
    UNEQUAL_HOST_PERCENTAGES = "the times are to reach different percentages of the hosts"
    OMITTED_UNFINISHED_RUNS = "a mean omits runs that were still spreading"
    UNEQUAL_COVERAGE = "the lower cost comes from runs that reached fewer hosts"


def find_mismatches(
    metric: str, rows: Sequence[Row], shown: SummaryFigures | None = None, alpha: float = 0.05
) -> Iterator[Mismatch]:
    """Yields each reason against comparing the rows in this metric by a test at level `alpha`.
    `shown` are the figures of the table that the rows are in, if any."""
    if _mixes_kinds_of_run(metric, rows):
        yield Mismatch.UNEQUAL_KINDS
    if any(is_biased(metric, row) for row in rows):
        yield Mismatch.SLOW_TIMER_BIAS
    if any(row.get("abandoned_runs") for row in rows):
        yield Mismatch.OMITTED_UNFINISHED_RUNS
    if measurement_checks.mixes_averaging_periods(metric, rows):
        yield Mismatch.UNEQUAL_AVERAGING_PERIODS
    if measurement_checks.mixes_total_and_partial_costs(metric, rows):
        yield Mismatch.TOTAL_AND_PARTIAL_COST
    tests = (
        measurement_checks.is_distorted_by_round_lengths,
        load_metric.mixes_round_lengths,
        _counts_unequal_rounds,
    )
    if any(test(metric, rows) for test in tests):
        yield Mismatch.UNEQUAL_ROUND_LENGTHS
    elif measurement_checks.depends_on_chosen_round(metric, rows):
        yield Mismatch.AUTOMATIC_ROUND_LENGTH
    if len(measurement_checks.list_host_percentages(metric, rows)) > 1:
        yield Mismatch.UNEQUAL_HOST_PERCENTAGES
    if measurement_checks.mixes_run_lengths(metric, rows):
        yield Mismatch.UNEQUAL_RUN_LENGTHS
    if shifted_times.depends_on_polling(
        figures.make_figure(metric), rows, EQUIVALENCE_MARGIN, alpha / 2
    ):
        yield Mismatch.POLLING_DELAY
    if shifted_times.depends_on_rates(figures.make_figure(metric), rows, alpha / 2):
        yield Mismatch.IGNORED_LINK_RATES
    if is_distorted_by_faults(rows, shown or figures.choose_summary_figures(rows)):
        yield Mismatch.UNEQUAL_FAULT_EFFECTS
    lower_coverage_row = (
        metric in _COSTS_UNTIL_LAST_DELIVERY and len(rows) == 2 and find_lower_coverage(rows)
    )
    if lower_coverage_row and lower_coverage_row is min(
        rows, key=lambda row: figures.make_figure(metric).mean(row).value
    ):
        yield Mismatch.UNEQUAL_COVERAGE


def _mixes_kinds_of_run(metric: str, rows: Sequence[Row]) -> bool:
    """Returns whether the rows' kinds of run give a metric different meanings. A total or a peak
    grows with the length of a run, which each kind ends by its own rule. And a saturated run
    reaches all hosts by definition."""
    own = traits(metric)
    measured = [row for row in rows if metric in row]
    if own.kind in ("cost", "peak") and not own.is_per_multicast:
        kinds = {(run_kinds.classify_row(row), cell_row.is_stream(row)) for row in measured}
        return len(kinds) > 1
    return own.is_share and len({figures.is_saturated([row]) for row in measured}) > 1


def _counts_unequal_rounds(metric: str, rows: Sequence[Row]) -> bool:
    """Returns whether protocols that do not wait for rounds are timed in rounds of different
    lengths. The same duration then counts as fewer rounds where the rounds are longer."""
    is_in_rounds = traits(metric).kind == "time" and not measurement_checks.is_in_seconds(metric)
    return is_in_rounds and len({r.get("round_s") for r in rows if forwards_on_receipt(r)}) > 1


def improves_by_missing_hosts(metric: str) -> bool:
    """Returns whether a protocol can improve a metric by reaching fewer hosts. Such a metric covers
    only the hosts that were reached, or ends at the last one."""
    is_time = traits(metric).kind == "time" and not traits(metric).is_infinite_if_missed
    return is_time or metric in (*_COSTS_UNTIL_LAST_DELIVERY, "last_hop", "most_hops")


def choose_coverage(rows: Sequence[Row]) -> SummaryFigures:
    """Returns the figures whose `share` is the fraction of hosts that received a multicast or, for
    a failure detector, a failure report. They have no topic if the rows measure neither."""
    is_detector = figures.has_detection_only(rows)
    topics = (
        [figures.FAILURE_DETECTION] if is_detector else [figures.STREAM, figures.SINGLE_MULTICAST]
    )
    return SummaryFigures(
        next((t for t in topics if all(t.metric in r for r in rows)), None), None, None
    )


def find_lower_coverage(pair: Sequence[Row]) -> Row | None:
    """Returns the one of two rows that reached significantly fewer hosts; None if neither did."""
    shown = choose_coverage(pair)
    if not shown.topic:
        return None
    low, high = sorted(
        map(figures.make_figure(shown.topic.metric).mean, pair), key=lambda m: m.value
    )
    differs = low.is_below(high, COVERAGE_ALPHA / 2)
    differs |= (
        shown.topic is figures.SINGLE_MULTICAST and compare_complete_runs(*pair) <= COVERAGE_ALPHA
    )
    return min(pair, key=shown.share) if differs else None


def compare_complete_runs(one: Row, other: Row) -> float:
    """Returns the two-sided p-value of Fisher's exact test on the runs that reached all hosts; 1 if
    the test does not apply."""
    if (
        one["nodes"] != other["nodes"]
        or "runs_reaching_all" not in one
        or figures.count_removed_hosts(one)
        or figures.count_removed_hosts(other)
        # The test needs independent runs, and "draws" marks runs that shared their random faults.
        or any("draws" in cell_row.get_entry(row, "residue") for row in (one, other))
    ):
        return 1.0
    # The residue is the fraction of hosts that a multicast missed.
    worse, better = sorted(
        (one, other), key=lambda row: -figures.make_figure("residue").mean(row).value
    )
    better_runs, worse_runs = count_valid_runs(better), count_valid_runs(worse)
    complete = better["runs_reaching_all"] + worse["runs_reaching_all"]
    ways = sum(
        math.comb(better_runs, complete_in_better)
        * math.comb(worse_runs, complete - complete_in_better)
        for complete_in_better in range(better["runs_reaching_all"], min(better_runs, complete) + 1)
    )
    return 2 * ways / math.comb(better_runs + worse_runs, complete)


def is_biased(metric: str, row: Row) -> bool:
    """Returns whether a load or cost is biased, because the protocol has a timer whose period is
    long compared with the saturated runs. Its packets are then over- or underrepresented."""
    return "slow_timer" in row and traits(metric).kind in ("cost", "rate", "peak")


def faults_struck_equally(candidates: Sequence[Row], shown: SummaryFigures) -> bool:
    """Returns whether rows with the same faults lost equally many hosts, and had equally many late
    faults. Otherwise a difference may be due to the faults. Always true for runs about failure
    detection."""
    fault_effects = {
        (row.get("faults"), (figures.count_removed_hosts(row), average_late_faults(row, shown)))
        for row in candidates
    }
    return (
        len(fault_effects) == len(dict(fault_effects)) or shown.topic is figures.FAILURE_DETECTION
    )


def is_distorted_by_faults(rows: Sequence[Row], shown: SummaryFigures) -> bool:
    """Returns whether faults came too late or affected the rows unequally, so that a reader would
    mistake their effect for that of a setting."""
    # A sweep of random settings can have thousands of rows, but the faults affect most of them
    # equally. So keep one row for each distinct effect.
    distinct_rows = {
        (
            row["nodes"],
            row.get("faults"),
            figures.count_removed_hosts(row),
            average_late_faults(row, shown),
        ): row
        for row in rows
    }
    return any(
        _faults_distort_pair(*pair, shown) for pair in combinations(distinct_rows.values(), 2)
    )


def _faults_distort_pair(one: Row, other: Row, shown: SummaryFigures) -> bool:
    """Returns whether late or unequal faults make two rows incomparable. Late faults matter from a
    mean of 0.5 per run, which is one late fault in every second run."""
    late = average_late_faults(one, shown), average_late_faults(other, shown)
    if one.get("faults") != other.get("faults"):
        return max(late) >= 0.5 or _misses_varied_fault(one, other, shown)
    removed = abs(figures.count_removed_hosts(one) - figures.count_removed_hosts(other))
    struck_unequally = (
        one["nodes"] == other["nodes"] and removed > EQUIVALENCE_MARGIN * one["nodes"]
    )
    return abs(late[0] - late[1]) >= 0.5 or struck_unequally


def _misses_varied_fault(one: Row, other: Row, shown: SummaryFigures) -> bool:
    """Returns whether a fault in which two rows differ came too late for half of the runs of
    either."""
    first_faults, second_faults = (row.get("fault_settings", {}) for row in (one, other))
    varied = {
        name.split()[0]
        for name in first_faults.keys() & second_faults
        if first_faults[name] != second_faults[name]
    }
    return any(
        kind in varied and 2 * runs >= count_valid_runs(row)
        for row in (one, other)
        for (_, kind), runs in count_runs_with_late_faults(row, shown).items()
    )


def count_runs_with_late_faults(row: Row, shown: SummaryFigures) -> dict[tuple[str, str], int]:
    """Counts the runs of a row in which a fault came too late, by (reason, kind of fault). For
    failure detection and bit flips, a fault after the last delivery is not late."""
    return {
        (when, kind): runs
        for when, counts in row.get("late_faults", {}).items()
        for kind, runs in counts.items()
        if when != "after_delivery"
        or shown.topic not in (figures.FAILURE_DETECTION, figures.BIT_FLIPS)
    }


def average_late_faults(row: Row, shown: SummaryFigures) -> float:
    """Returns the mean number of faults that came too late for a run."""
    late = count_runs_with_late_faults(row, shown).items()
    # A kind of fault that only ends other faults is not counted.
    return sum(
        runs for (_, kind), runs in late if not KINDS[kind].ends_other_faults
    ) / count_valid_runs(row)
