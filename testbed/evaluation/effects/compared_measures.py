"""Chooses the measures by which cells are compared, and tests whether two cells differ in one.

A *measure* is a metric that has a column in the results table, with the rules for testing it.
`compare` uses the same test, so it agrees with the table of a run.

A `Figure` is a metric with its heading (`head`) and unit. The argument `shown` holds the table's
main figures. Its `topic` says what the runs measure: a `SINGLE_MULTICAST`, a `STREAM` of
them, `FAILURE_DETECTION`, the agreement of `REPLICATED_DATA`, or only a load, in which case
`topic.best` is None. The *coverage* (`shown.share`) is the fraction of success, such as the
fraction of hosts reached, and `shown.is_complete_success` says whether it is 100%. A *partial* cost
was counted only until the run ended, because the protocol never stops. The module
`measurement_checks` checks whether rows were measured in the same way.
"""

import math
from collections.abc import Sequence
from dataclasses import dataclass, replace

from testbed.analysis.metrics.registry import display
from testbed.evaluation.effects.comparability import (
    COVERAGE_ALPHA,
    EQUIVALENCE_MARGIN,
    Mismatch,
    compare_complete_runs,
    find_mismatches,
    is_biased,
)
from testbed.evaluation.rows import figures, load_metric, measurement_checks
from testbed.evaluation.rows.cell_row import Row
from testbed.evaluation.rows.figures import Figure, Mean, SummaryFigures, count_valid_runs
from testbed.experiment.expect.metric_traits import CORE_TOTALS

TIME, LOAD, COST, MISTAKES, COVERAGE = "time", "load", "cost", "mistakes", "coverage"
"""The kinds of measure. `MISTAKES` are the false positives of a failure detector."""
SIGNIFICANT, SAME, NOT_SIGNIFICANT, UNTESTED = "clear", "same", "chance", "untested"
"""The results of a test. `SAME` means that the means are equivalent within 10%. The result is
`UNTESTED` if a cell has a single run, or only a few runs that all have the same value."""

FIRST_ALPHA, OTHER_ALPHA = 0.025, 0.02
"""The significance levels of the first measure, and of all others together. They leave part of
the 5% family-wise error rate unused, which `testbed compare` spends on its additional metrics."""
_TIME_TO_HALF_ALPHA = 0.0025
"""The significance level for the time to reach half of the hosts. It is not taken from the other
measures' levels, so that this column does not change the tests of the others."""

MISSED = "hosts missed"
"""The reason why a row has no time to show, if some run never reached all hosts."""

ALL_HOSTS = "hosts"
"""The noun for the hosts that a multicast must reach, if faults have removed none."""

_PAUSE_NOTICE = "seconds_to_pause_notice"
"""The time that a failure detector takes to declare a paused host failed."""
_TIME_NOUNS = {
    "residue": "the time to reach all {hosts}",
    "delivery_ratio": "the time to the last receiver",
    "outdated": "the time to agreement",
    "noticed": "the time to detect a failure",
}
"""The name of the time measure in sentences, keyed by the topic's metric of success. The residue is
the fraction of hosts that a multicast missed."""
_FRACTIONS = {
    "residue": "{hosts} reached",
    "delivery_ratio": "multicasts delivered",
    "outdated": "replicas with the right data",
    "noticed": "failure reports made",
    "misled": "hosts without wrong data",
}
"""What the coverage is a fraction of, keyed by the topic's metric of success."""


@dataclass(frozen=True)
class Measure:
    """A metric that has a column in the results table. Lower values are better, except for the
    coverage."""

    kind: str
    figure: Figure
    noun: str
    """The measure's name in a sentence, such as "the cost"."""
    shown: SummaryFigures
    place: load_metric.Place = load_metric.CORE
    """Where a load is counted, such as at the core. In a network without a core, it is counted
    between the network's branches (`BETWEEN_GROUPS`)."""
    alpha: float = FIRST_ALPHA
    hosts: str = ALL_HOSTS
    """For a time to reach all hosts, the noun for the hosts that count, such as "live hosts"."""

    def value(self, row: Row) -> float:
        """Returns the row's mean; for the coverage, in percent."""
        return 100 * self.shown.share(row) if self.kind == COVERAGE else self.figure.mean(row).value

    @property
    def head(self) -> str:
        """The heading of its column, with the unit. The JSON output uses it as the `unit` of a
        comparison."""
        if self.kind == COVERAGE:
            return self.figure.head
        if self.kind == TIME:
            return self.figure.head + ("" if self.hosts == ALL_HOSTS else f" {self.hosts}")
        if self.kind != LOAD:
            return self.figure.plural
        if self.place == load_metric.BETWEEN_GROUPS:
            return f"{self.figure.plural} {self.place.name}"
        return f"{self.place.name} {self.figure.plural}"

    def describe(self, row: Row) -> str:
        """Returns the mean of a row for a sentence, and until when it was counted if it is only
        a partial cost."""
        return f"{self.describe_amount(row)} {self.figure.counted([row])}".rstrip()

    def describe_amount(self, row: Row) -> str:
        """Returns a row's mean with its unit, and for a load where it was counted:
        `17 packets per round through the core`."""
        amount = self.figure.say(self.amounts([row], unit=False))
        if self.kind != LOAD:
            return amount
        if self.place == load_metric.BETWEEN_GROUPS:
            return f"{amount} {self.place.name}"
        return f"{amount} through {self.place.with_article}"

    def obstacle(self, row: Row) -> str:
        """Returns why a row has no mean to show, such as "hosts missed"; "" if it has one, even if
        that mean cannot be tested."""
        if self.applies(row):
            return ""
        topic, value = self.shown.topic, self.value(row)
        has_misses = topic is not None and topic.best is not None and self.shown.share(row) < 1
        if self.kind != TIME:
            return "" if math.isfinite(value) and (value or has_misses) else "not measured"
        if topic is figures.FAILURE_DETECTION or self.figure.metric == _PAUSE_NOTICE:
            return "reports missing"
        is_of_reached_hosts = topic is figures.STREAM or self.figure.metric.endswith("_to_half")
        if is_of_reached_hosts and math.isfinite(value):
            return ""
        if topic is figures.REPLICATED_DATA and has_misses:
            return "data outdated"
        return MISSED if has_misses else "not measured"

    def is_lower_bound(self, row: Row) -> bool:
        """Returns whether the true value may exceed the row's mean, for example because many bytes
        were still queued (a backlog) when the runs ended."""
        metric = self.figure.metric
        return measurement_checks.is_lower_bound(
            metric, row
        ) or measurement_checks.omits_queued_bytes(metric, row)

    def is_biased(self, row: Row) -> bool:
        """Returns whether a load or cost is biased, because the runs were short compared with the
        period of one of the protocol's timers."""
        return is_biased(self.figure.metric, row)

    def applies(self, row: Row) -> bool:
        """Returns whether the figure of a row may be tested. A run that missed hosts has no time to
        reach them all, and one that missed many has a misleadingly low cost."""
        metric, topic = self.figure.metric, self.shown.topic
        if not math.isfinite(self.value(row)):
            return False
        if self.kind == COVERAGE:
            return True
        if metric == _PAUSE_NOTICE:
            return figures.make_figure("pause_noticed").mean(row).value == 1
        if metric.endswith("_to_half"):  # this time is 0 if the source alone is half of the hosts
            return self.value(row) > 0 or self.shown.is_complete_success(row)
        if self.kind == TIME:
            return self.shown.is_complete_success(row)
        if topic is None or topic.best is None or topic is figures.FAILURE_DETECTION:
            return True
        is_cut_short = self.is_lower_bound(row)
        is_complete = self.shown.share(
            row
        ) >= 1 - EQUIVALENCE_MARGIN and not figures.count_stopped_runs(row)
        return is_complete and not is_cut_short and (self.kind == LOAD or self.value(row) > 0)

    def find_mismatches(self, rows: Sequence[Row]) -> list[Mismatch]:
        """Returns the reasons why the rows are not comparable in this measure."""
        return [*find_mismatches(self.figure.metric, rows, self.shown, self.alpha)]

    def is_comparable(self, rows: Sequence[Row]) -> bool:
        """Returns whether the rows are comparable in this measure."""
        return not self.find_mismatches(rows)

    def mixes_counting_periods(self, rows: Sequence[Row]) -> bool:
        """Returns whether only some of the rows were counted until their protocol stopped."""
        return not measurement_checks.is_comparable_load(self.figure.metric, rows)

    def tested_figure(self, rows: Sequence[Row]) -> Figure:
        """Returns the figure on which the test of these rows is run. In emulation, a router has one
        count for all runs that run concurrently. That count has no variance, so the test uses the
        same load as computed from the senders' traces (`INTER_SUBNET_SEND_RATE`), which has one
        value per run."""
        is_pooled = any(self.figure.mean(row).runs < count_valid_runs(row) for row in rows)
        if (
            self.figure.metric == figures.CORE_LOAD_METRIC
            and is_pooled
            and load_metric.has_inter_subnet_send_rate(rows)
        ):
            return figures.make_figure(load_metric.INTER_SUBNET_SEND_RATE)
        return self.figure

    def test(self, one: Row, other: Row, tests: int = 1) -> str:
        """Compares two rows by Welch's test, and returns `SIGNIFICANT`, `SAME`, `NOT_SIGNIFICANT`
        or `UNTESTED`. The significance level is divided by the number of `tests`."""
        figure = self.tested_figure([one, other])
        result = compare_means(figure.mean(one), figure.mean(other), self.alpha / tests)
        if self.kind != COVERAGE or result == SIGNIFICANT or self.value(one) == self.value(other):
            return result
        # Welch's test overlooks a difference if a few runs missed many hosts.
        if (
            self.shown.topic is figures.SINGLE_MULTICAST
            and compare_complete_runs(one, other) <= self.alpha / tests
        ):
            return SIGNIFICANT
        return (
            UNTESTED if result == UNTESTED else NOT_SIGNIFICANT
        )  # never `SAME`, because even a small fraction of missed hosts matters

    def is_large(self, one: Row, other: Row) -> bool:
        """Returns whether the higher mean of two rows exceeds the lower by more than 10%; for the
        coverage, whether they differ at all."""
        low, high = sorted(map(self.value, (one, other)))
        return high > (low if self.kind == COVERAGE else (1 + EQUIVALENCE_MARGIN) * low)

    def amounts(
        self,
        rows: Sequence[Row],
        joint: str = "",
        *,
        unit: bool = True,
        apart: bool = True,
        above: str = ">",
    ) -> str:
        """Formats the means of rows, joined by `joint`, such as " to ". `unit` appends their unit.
        With `apart`, means that would look equal get more digits. `above` is the prefix for a value
        that is only a lower bound."""
        if self.kind == COVERAGE:
            return joint.join(
                f"{figures.format_part_of_whole(self.value(row), 100)}%" for row in rows
            )
        shown_indices = [index for index, row in enumerate(rows) if not self.obstacle(row)]
        values = [self.value(rows[index]) for index in shown_indices]
        numbers = (
            figures.format_distinct_numbers(values) if apart else map(figures.format_number, values)
        )
        texts = ["n/a"] * len(rows)
        has_total = measurement_checks.mixes_total_and_partial_costs(self.figure.metric, rows)
        for index, number in zip(shown_indices, numbers, strict=True):
            is_partial = has_total and measurement_checks.describe_count_end(
                self.figure.metric, rows[index]
            )
            texts[index] = (
                f"{above}{number}" if is_partial or self.is_lower_bound(rows[index]) else number
            )
        if unit:
            end, shown_rows = shown_indices[-1] + 1, [rows[index] for index in shown_indices]
            counted = (
                "" if self.mixes_counting_periods(shown_rows) else self.figure.counted(shown_rows)
            )  # if the rows were counted differently, a separate note says so
            amount = joint.join(texts[:end])
            if self.kind == MISTAKES:  # the subject of the sentence says what is counted
                amount += f" {display(self.figure.metric).axis_unit}"
            else:
                amount = self.figure.say(amount)
            texts[:end] = [f"{amount} {counted}".rstrip()]
        return joint.join(texts)


def choose_measures(
    rows: Sequence[Row], shown: SummaryFigures, *, has_misses: bool
) -> list[Measure]:
    """Returns the measures by which the rows are compared, the main one first. With `has_misses`,
    they include the coverage, such as the fraction of hosts reached."""
    if figures.has_detection_only(rows):
        found = _choose_detector_measures(rows, shown)
    elif shown.topic is None:
        found = []
    elif shown.topic.best is None:
        found = _choose_load_measures(rows, shown)
        is_between_groups = shown.topic.metric == load_metric.INTER_GROUP_LOAD_PER_ROUND
        if is_between_groups or shown.topic.metric == figures.BUSIEST_LOAD_METRICS["link"]:
            link = replace(
                figures.make_figure(figures.BUSIEST_LOAD_METRICS["link"]),
                unit="packet{s} per round",
            )
            found.insert(
                1 if is_between_groups else 0,
                Measure(LOAD, link, "the busiest link's load", shown, load_metric.BUSIEST_LINK),
            )
    else:
        found = _choose_multicast_measures(rows, shown)
    alpha = OTHER_ALPHA / max(2, len(found) - 1)
    found = [replace(each, alpha=alpha if at else FIRST_ALPHA) for at, each in enumerate(found)]
    found = [each for measure in found for each in (measure, *_choose_time_to_half(measure, rows))]
    if has_misses and shown.topic:
        head = _FRACTIONS[shown.topic.metric].format(hosts=name_counted_hosts(rows))
        fraction = replace(figures.make_figure(shown.topic.metric), head=head)
        found.append(
            Measure(COVERAGE, fraction, f"the fraction of {head}", shown, alpha=COVERAGE_ALPHA)
        )
    return found


def name_counted_hosts(rows: Sequence[Row]) -> str:
    """Returns the noun for the hosts that a multicast must reach, such as "live hosts"."""
    # A "dropping" host is running, but a fault keeps it from forwarding payloads.
    if any(figures.count_hosts(state, row) for state in ("cut_off", "dropping") for row in rows):
        return "remaining hosts"
    return "live hosts" if any(map(figures.count_removed_hosts, rows)) else ALL_HOSTS


def _choose_multicast_measures(rows: Sequence[Row], shown: SummaryFigures) -> list[Measure]:
    assert shown.topic is not None
    found, cost = [], shown.cost
    if shown.time:
        hosts = name_counted_hosts(rows) if shown.topic is figures.SINGLE_MULTICAST else ALL_HOSTS
        noun = _TIME_NOUNS[shown.topic.metric].format(hosts=hosts)
        found.append(Measure(TIME, shown.time, noun, shown, hosts=hosts))
    if shown.topic is figures.FAILURE_DETECTION:
        return [*found, *_choose_detector_measures(rows, shown, times=False)]
    loads = _choose_load_measures(rows, shown)
    # `about_load` marks an experiment that measures a program's load instead of its latency.
    found = [*loads, *found] if all(row.get("about_load") for row in rows) else [*found, *loads]
    if cost and cost.metric in CORE_TOTALS.values():
        # A count of core packets treats large payloads and short control messages alike, so similar
        # counts may hide a difference in bytes. Use another cost instead.
        cost = (
            figures.choose_bytes_figure(rows)
            if shown.topic is figures.STREAM
            else figures.make_figure("traffic")
        )
    if cost and cost.metric == "traffic_to_last" and not any(map(shown.is_complete_success, rows)):
        # Counting only until the last delivery would favor a multicast that stops spreading early.
        cost = figures.make_figure("traffic")
    if cost and any(cost.metric in row for row in rows):
        found.append(Measure(COST, cost, "the cost", shown))
    return found


def _choose_time_to_half(to_all: Measure, rows: Sequence[Row]) -> list[Measure]:
    """Returns a measure of the time to reach half of the hosts, if some row reached half of them
    but not all. Otherwise the list is empty."""
    metric = to_all.figure.metric.replace("_to_all", "_to_half")
    if to_all.shown.topic is not figures.SINGLE_MULTICAST or metric == to_all.figure.metric:
        return []
    figure = replace(figures.make_figure(metric), unit=to_all.figure.unit)
    noun = f"the time to reach half of the {to_all.hosts}"
    half = replace(to_all, figure=figure, noun=noun, alpha=_TIME_TO_HALF_ALPHA)
    is_needed = any(to_all.obstacle(row) and half.applies(row) for row in rows)
    return [half] if is_needed else []


def _choose_detector_measures(
    rows: Sequence[Row], shown: SummaryFigures, *, times: bool = True
) -> list[Measure]:
    """Returns the detection times, mistakes and cost of failure detectors. The mistakes (false
    positives, or "false convictions") are a count if all cells have one size and duration, and
    otherwise a rate."""
    nouns = {
        "seconds_to_last_notice": (TIME, _TIME_NOUNS["noticed"]),
        _PAUSE_NOTICE: (TIME, "the time to declare a paused host failed"),
    }
    mistakes = {"false_convictions": (MISTAKES, "the number of false positives")}
    has_equal_runs = len({(row["nodes"], row.get("duration_s")) for row in rows}) == 1
    if not has_equal_runs and any("false_conviction_rate" in row for row in rows):
        mistakes = {"false_conviction_rate": (MISTAKES, "the false positive rate")}
    nouns = (nouns if times else {}) | mistakes | {"sent_bytes_per_second": (COST, "the cost")}
    found = [
        Measure(kind, figures.make_figure(m), noun, shown) for m, (kind, noun) in nouns.items()
    ]
    return [each for each in found if any(map(each.applies, rows))]


def _choose_load_measures(rows: Sequence[Row], shown: SummaryFigures) -> list[Measure]:
    found = []
    for load in load_metric.choose_loads(rows):
        if all(row.get("subnets") == 1 and load.mean(row).value == 0 for row in rows):
            continue  # no packet has a reason to leave the only subnet
        found.append(make_load_measure(load, shown))
    return found


def make_load_measure(load: load_metric.Load, shown: SummaryFigures) -> Measure:
    has_own_name = load.place in (load_metric.CORE, load_metric.BETWEEN_GROUPS)
    noun = f"the {load.head}" if has_own_name else f"{load.place.with_article}'s load"
    return Measure(LOAD, load, noun, shown, load.place)


def compare_means(one: Mean, other: Mean, alpha: float) -> str:
    """Tests whether two means differ, and returns `SIGNIFICANT`, `SAME`, `NOT_SIGNIFICANT` or
    `UNTESTED`. `alpha` is the two-sided significance level."""
    low, high = sorted((one, other), key=lambda mean: mean.value)
    if not (low.is_testable and high.is_testable):
        return UNTESTED
    if low.is_below(high, alpha / 2):
        return SIGNIFICANT
    if not (low.has_variance or high.has_variance):
        return SAME if math.isclose(low.value, high.value, rel_tol=1e-4) else UNTESTED
    return SAME if high.minus(low).high <= EQUIVALENCE_MARGIN * low.value else NOT_SIGNIFICANT


def compute_ratio_interval(
    means: Sequence[float], variances: Sequence[float], half_width: float
) -> tuple[float, float]:
    """Returns Fieller's interval of the second mean over the first: all r for which
    `second - r * first` may be 0. `half_width` is half the width of the confidence interval of
    their difference, which is the case r = 1."""
    first, second = means
    fraction = variances[0] / sum(variances) if sum(variances) else 0.5
    first_margin_squared, second_margin_squared = (
        fraction * half_width**2,
        (1 - fraction) * half_width**2,
    )
    a, b, c = first**2 - first_margin_squared, first * second, second**2 - second_margin_squared
    root = math.sqrt(max(0.0, b * b - a * c))
    return c / (b + root) if c > 0 else 0.0, (b + root) / a if a > 0 else math.inf
