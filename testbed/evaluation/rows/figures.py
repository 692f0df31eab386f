"""Chooses and formats the figures that describe some cells: how much arrived, how long it took, and
what it cost.

A row summarizes one cell. The headline (a result's summary sentence), the table and `compare` all
take their figures from the function `choose_summary_figures`. A `Figure` has the unit of its
metric, and the *topic* (a `ResultKind`) says what the runs measure, so these outputs always agree.

A *cost* is a count of messages or bytes. It is a total if it was counted until the protocol stopped
sending, and is partial otherwise. A row's field `cost_until` says when a partial count ended. The
module `measurement_checks` checks whether rows were measured in comparable ways.
"""

import math
from collections.abc import Iterable, Sequence
from dataclasses import dataclass, replace
from operator import le

import numpy as np

from testbed.analysis.metrics.registry import display
from testbed.analysis.queries.load.cost_period import LAST_DELIVERY, format_count_end
from testbed.analysis.stats import estimates
from testbed.analysis.stats.estimates import Estimate
from testbed.evaluation.rows import cell_row, measurement_checks
from testbed.evaluation.rows.cell_row import Row
from testbed.evaluation.rows.cell_summary import (
    CONFIDENCE_LEVEL,
    has_large_messages,
    is_shown_in_ms,
)


@dataclass(frozen=True)
class Mean:
    """A mean over runs, with its 95% interval. There is no interval for a single run, or if all
    runs have the same value."""

    value: float
    low: float
    high: float
    runs: int
    student_half_width: float | None = None
    """Half the width of Student's interval, if `low` and `high` are not its ends."""
    binomial_trials: int = 0
    """The number of trials, if the interval is a binomial one."""
    draws: int = 0
    """The number of independent samples of random faults, if several runs shared each sample."""

    @property
    def samples(self) -> int:
        """The number of independent values."""
        return self.draws or self.runs

    @property
    def _half_width(self) -> float:
        if self.student_half_width is None:
            return (self.high - self.low) / 2
        return self.student_half_width

    @property
    def is_testable(self) -> bool:
        """Whether the variance of the runs is known, even if it is 0."""
        return not math.isnan(self._half_width)

    @property
    def is_asymmetric(self) -> bool:
        """Whether `mean ± margin` would misstate the interval. That is so for a binomial interval,
        for one that was cut at the end of the metric's range, and if one side is over 50%
        longer."""
        if self.student_half_width is None:
            return False
        short, long = sorted([self.value - self.low, self.high - self.value])
        return bool(self.binomial_trials) or short < 0.999 * self._half_width or long > 1.5 * short

    @property
    def has_too_few_runs(self) -> bool:
        """Whether there are too few runs for a useful interval, because Student's t interval
        extends below 0."""
        return self.value < self._half_width and not self.binomial_trials

    @property
    def estimate(self) -> Estimate:
        df = max(self.samples - 1, 1)
        t_quantile = Estimate(0.0, 1.0, df).interval(CONFIDENCE_LEVEL).high
        return Estimate(self.value, self._half_width / t_quantile, df)

    @property
    def has_variance(self) -> bool:
        return 2 * self._half_width > 1e-8 * abs(self.value)

    def is_below(self, other: Mean, alpha: float) -> bool:
        """Returns whether this mean is significantly below another, by Welch's one-sided test. It
        is always false for a single run."""
        if not (self.is_testable and other.is_testable) or self.value >= other.value * (1 - 1e-4):
            return False
        if not (self.has_variance or other.has_variance):
            # A few runs often take equally many rounds, so use the exact permutation test.
            return 1 / math.comb(self.samples + other.samples, self.samples) <= alpha
        return estimates.combine([1.0, -1.0], [other.estimate, self.estimate]).p_above(0) <= alpha

    def plus(self, amount: float) -> Mean:
        return replace(
            self, value=self.value + amount, low=self.low + amount, high=self.high + amount
        )

    def times(self, factor: float) -> Mean:
        """Returns this mean and its interval multiplied by a factor."""
        scaled = factor * self.value, factor * self.low, factor * self.high
        half_width = self.student_half_width and factor * self.student_half_width
        return Mean(*scaled, self.runs, half_width, self.binomial_trials, self.draws)

    def minus(self, other: Mean) -> Mean:
        """Returns this mean minus an independent one, with Welch's interval."""
        gap = estimates.combine([1.0, -1.0], [self.estimate, other.estimate])
        fewer = min(self, other, key=lambda mean: mean.samples)
        return Mean(gap.value, *gap.interval(CONFIDENCE_LEVEL), fewer.runs, draws=fewer.draws)


@dataclass(frozen=True)
class Figure:
    """A metric with the heading, unit and scale in which it is displayed."""

    metric: str
    head: str
    """The heading of its column."""
    unit: str = ""
    """The unit that follows the number in a sentence. `{s}` becomes "s" in the plural."""
    factor: float = 1.0
    """The factor that converts the metric's own unit to the displayed unit."""

    def mean(self, row: Row) -> Mean:
        """Returns the row's mean in the displayed unit. It is infinite if a run's value is, and NaN
        if the row lacks the metric."""
        summary = cell_row.get_entry(row, self.metric) or {"mean": math.nan}
        value = math.inf if summary["mean"] is None else summary["mean"]
        ends = summary.get("low"), summary.get("high")
        low, high = (math.nan if end is None else end for end in ends)
        runs, trials = summary.get("n", count_valid_runs(row)), summary.get("binomial_trials", 0)
        half_width, draws = summary.get("student_half_width"), summary.get("draws", 0)
        mean = Mean(value, low, high, runs, half_width, trials, draws)
        return mean.times(self.factor)

    @property
    def plural(self) -> str:
        """The unit in the plural."""
        return self.unit.format(s="s")

    def counted(self, rows: Sequence[Row]) -> str:
        """Returns the phrase that says until when a partial cost was counted in these rows;
        otherwise ""."""
        if count_end := self._find_defined_count_end(rows):
            return format_count_end(count_end)
        return measurement_checks.describe_cost_period(self.metric, rows)

    def find_count_end(self, row: Row) -> str:
        """Returns the value of `cost_until` for this figure in a row; "" for a total."""
        return self._find_defined_count_end([row]) or measurement_checks.find_count_end(
            self.metric, row
        )

    def _find_defined_count_end(self, rows: Sequence[Row]) -> str:
        """Returns when the count ended, for a metric that by definition counts only until the last
        delivery; otherwise ""."""
        if self.metric == _TRAFFIC_TO_LAST and any(count_hosts("missed", row) > 0 for row in rows):
            return "until the last delivery"
        if self.metric in (_TRAFFIC_TO_LAST, "core_crossings_per_round"):
            return LAST_DELIVERY
        return ""

    def say(self, numbers: str) -> str:
        """Returns the formatted `numbers` followed by the unit."""
        unit = self.unit.format(s="" if numbers == "1" else "s")
        return f"{numbers} {unit}".rstrip()


FALSE_RATE, BANDWIDTH = "false_conviction_rate", "sent_bytes_per_second"
"""The rate of false failure reports, and the bytes sent per second."""
_TRAFFIC_TO_LAST = "traffic_to_last"
"""The traffic until the last delivery."""
_IN_SECONDS = {"rounds_to_all": "seconds_to_all", "t_last": "seconds_to_last"}
"""For each time in rounds, the same time in seconds. It is shown if rounds are not a useful unit,
for example because protocols forward messages on receipt. `t_last` is the time until the last
delivery."""


_METRIC_NAMES = {"t_last": "rounds to last"}
"""Readable names for the metrics whose identifier is not self-explanatory."""


def name_metric(name: str) -> str:
    """Returns a metric in words, for the heading of a column."""
    return _METRIC_NAMES.get(name, name.replace("_", " "))


def make_figure(metric: str) -> Figure:
    """Returns the heading, unit and scale with which a metric is shown. The metric may be
    user-defined."""
    shown = display(metric)
    return Figure(metric, shown.head or name_metric(metric), shown.shown_as, shown.factor)


_REACHED, _MISSED, _DEAD, _ = HOSTS = tuple(
    make_figure(f"hosts_{state}") for state in ("reached", "missed", "dead", "cut_off")
)
"""The numbers of hosts in each final state, which add up to the size of the network."""
BUSIEST_LOAD_METRICS = {kind: f"busiest_{kind}_packets_per_round" for kind in ("router", "link")}
CORE_LOAD_METRIC = "core_packets_per_round"


@dataclass(frozen=True)
class ResultKind:
    """The metrics and phrases that describe one kind of run, such as a stream."""

    metric: str
    """The metric of success. The function `choose_summary_figures` picks the first topic whose
    metric all rows have."""
    best: float | None
    """The value of `metric` if nothing went wrong: 0 or 1. None for a load."""
    whole: str
    """The phrase for a complete success. `{}` stands for the hosts."""
    part: str
    """The phrase for any other result. `{}` stands for the amount."""
    times: tuple[str, ...] = ()
    """The metrics of time, in order of preference. The first that all rows have is used."""
    costs: tuple[str, ...] = ()
    """The metrics of cost, which are chosen in the same way."""
    time_prefix: str = "in"
    """The words before the time of a single run."""
    _place: str = ""
    """The phrase that says where a load was counted, such as "over the busiest link"."""


_CORRECT_DATA = "left the right data on {}"
FAILURE_DETECTION = ResultKind(
    "noticed",
    1,
    "reported each failure to every host that was up",
    "had made {} of the possible failure reports when the runs ended",
    ("seconds_to_last_notice",),
    ("false_convictions",),
    time_prefix="in a mean of",
)
"""Failure detection. `noticed` is the fraction of the expected failure reports that were made, and
`false_convictions` counts the reports about hosts that had not failed."""
BIT_FLIPS = ResultKind(
    "misled", 0, "gave wrong data to no host", "gave wrong data to {} of the hosts"
)
"""Bit flips. `misled` is the fraction of hosts that adopted the corrupted data."""
REPLICATED_DATA = ResultKind(
    "outdated",
    0,
    _CORRECT_DATA,
    _CORRECT_DATA.format("{} of the replicas"),
    ("rounds_to_agreement", "rounds_to_all"),
    ("core_packets_per_multicast", "traffic"),
)
"""Replicated data. `outdated` is the fraction of replicas that lack the last update."""
STREAM = ResultKind(
    "delivery_ratio",
    1,
    "delivered each multicast to {}",
    "delivered {} of the multicasts to the average receiver",
    ("t_last", "seconds_to_last"),
    ("msgs_per_op", "core_packets_per_multicast", "sent_bytes"),
    time_prefix="in a mean of",
)
"""A series of multicasts. `msgs_per_op` is the Maelstrom test tool's messages per operation."""
SINGLE_MULTICAST = ResultKind(
    "residue",
    0,
    "reached {}",
    "reached {}",
    ("rounds_to_all", "seconds_to_all"),
    ("traffic", "added_core_packets"),
)
"""A single multicast. `residue` is the fraction of hosts that it missed, `traffic` counts its
messages, and `added_core_packets` counts the core packets that it adds to background traffic."""


@dataclass(frozen=True)
class SummaryFigures:
    """The figures that summarize some cells. A field is None unless all cells have its metric."""

    topic: ResultKind | None
    time: Figure | None
    cost: Figure | None

    def share(self, row: Row) -> float:
        """Returns the row's success rate, from 0 to 1, such as the fraction of hosts reached. If
        the topic is a load, it returns the load."""
        assert self.topic is not None
        value = make_figure(self.topic.metric).mean(row).value
        return 1 - value if self.topic.best == 0 else value

    def is_complete_success(self, row: Row) -> bool:
        """Returns whether nothing went wrong in any run. Always false for a load, or without a
        topic."""
        return self.topic is not None and self.topic.best is not None and self.share(row) == 1

    def best(self, rows: Sequence[Row]) -> list[Row]:
        """Returns the Pareto front: the rows that no other row beats in success, time and cost. A
        total and a partial cost never beat each other."""
        if self.topic is None:
            return list(rows)
        if (cost := self.cost) and measurement_checks.mixes_total_and_partial_costs(
            cost.metric, rows
        ):
            totals = [
                row for row in rows if not measurement_checks.describe_count_end(cost.metric, row)
            ]
            best = self.best(totals) + self.best([row for row in rows if row not in totals])
            return [row for row in rows if row in best]
        sign = 1 if self.topic.best is None else -1
        measures = [each for each in (self.time, self.cost) if each]
        points = [(sign * self.share(r), *(m.mean(r).value for m in measures)) for r in rows]
        return [
            row
            for row, own_point in zip(rows, points, strict=True)
            if not any(other != own_point and all(map(le, other, own_point)) for other in points)
        ]


def choose_summary_figures(rows: Sequence[Row]) -> SummaryFigures:
    """Returns the metrics that summarize the rows: their success, time and cost. Rows without a
    result are ignored."""
    rows = [row for row in rows if has_result(row)]
    if is_saturated(rows):
        return SummaryFigures(_choose_load_topic(rows), None, None)
    topics = (FAILURE_DETECTION, BIT_FLIPS, REPLICATED_DATA, STREAM, SINGLE_MULTICAST)
    topic = next(
        (each for each in topics if rows and _find_common_figure([each.metric], rows)), None
    )
    if topic is None:
        return SummaryFigures(None, None, None)
    return SummaryFigures(topic, _choose_time(topic, rows), _choose_cost(topic, rows))


def _find_common_figure(metrics: Sequence[str], rows: Sequence[Row]) -> Figure | None:
    """Returns the figure of the first metric that all rows have."""
    return next((make_figure(name) for name in metrics if all(name in row for row in rows)), None)


def _choose_time(topic: ResultKind, rows: Sequence[Row]) -> Figure | None:
    # Times in seconds mislead if the round lengths differ although the user did not ask for it.
    seconds_mislead = measurement_checks.is_distorted_by_round_lengths("seconds_to_all", rows)
    prefers_seconds = has_programs(rows) and not seconds_mislead
    times = [name for name in topic.times if prefers_seconds and name.startswith("seconds")]
    time = _find_common_figure([*times, *topic.times], rows)
    # `given_round_s` is a round length that the user set. Ignore the sizes for which the testbed
    # chose all lengths, because those only reflect the machine's load.
    sizes_with_round = {row["nodes"] for row in rows if row.get("given_round_s")}
    periods = {
        (r["nodes"], r.get("given_round_s") or r["round_s"])
        for r in rows
        if r["nodes"] in sizes_with_round
    }
    rounds_differ = len(periods) > len(dict(periods)) and not seconds_mislead
    if time and rounds_differ and time.metric == "rounds_to_agreement":
        return None
    if time and time.metric in _IN_SECONDS and (rounds_differ or all(map(is_shown_in_ms, rows))):
        return (
            time
            if seconds_mislead
            else _find_common_figure([_IN_SECONDS[time.metric], time.metric], rows)
        )
    return time


def _choose_cost(topic: ResultKind, rows: Sequence[Row]) -> Figure | None:
    cost = _find_common_figure(topic.costs, rows)
    counts_messages = cost and cost.metric in ("traffic", "core_packets_per_multicast")
    # A count of messages would hide their size. Rows with times in ms also show bytes.
    large = counts_messages and any(map(has_large_messages, rows))
    if large or (topic is SINGLE_MULTICAST and all(map(is_shown_in_ms, rows))):
        cost = _find_common_figure(["sent_bytes"], rows) or cost
    if cost and cost.metric == "sent_bytes":
        cost = choose_bytes_figure(rows)
    ends = {
        LAST_DELIVERY if r.get("ends_at_last_delivery") else r.get("cost_until", "") for r in rows
    }
    if cost and cost.metric == "traffic" and ends == {"", LAST_DELIVERY}:
        cost = _find_common_figure([_TRAFFIC_TO_LAST], rows) or cost
    return cost


def choose_bytes_figure(rows: Sequence[Row]) -> Figure:
    cost, is_stream = make_figure("sent_bytes"), any(map(cell_row.is_stream, rows))
    return replace(cost, unit="kB per host per multicast") if is_stream else cost


def _choose_load_topic(rows: Sequence[Row]) -> ResultKind | None:
    """Returns a topic for the first load that all rows have: of the core, between the top-level
    groups of hosts (such as regions), or of the busiest link or router."""
    single = all(row.get("core_routers", 1) == 1 for row in rows)
    places = {
        CORE_LOAD_METRIC: "through the core router"
        if single
        else "through the core routers together",
        "between_groups_packets_per_round": "between groups",
        BUSIEST_LOAD_METRICS["link"]: "over the busiest link",
        BUSIEST_LOAD_METRICS["router"]: f"through the busiest {name_busiest_device(rows)}",
    }
    for metric, place in places.items():
        if all(metric in row for row in rows):
            return ResultKind(
                metric, None, "", f"sent {{}} packet{{s}} per round {place}", _place=place
            )
    return None


def choose_table_columns(rows: Sequence[Row], shown: Sequence[str]) -> list[Figure]:
    """Returns the columns of a table: counts of hosts if not all were reached, the metrics in
    `shown`, and the metrics of the headline. A column that no row has is left out."""
    headline = choose_summary_figures(rows)
    by_metric = {name: make_figure(name) for name in shown}
    if CORE_LOAD_METRIC in by_metric and any(
        "added_core_packets" in row and CORE_LOAD_METRIC not in row for row in rows
    ):
        del by_metric[CORE_LOAD_METRIC]  # runs that are shorter than a round have no rate per round
        by_metric["added_core_packets"] = make_figure("added_core_packets")
    for each in (
        headline.topic and make_figure(headline.topic.metric),
        headline.time,
        headline.cost,
    ):
        if each:
            by_metric[each.metric] = each
    if BUSIEST_LOAD_METRICS["router"] in by_metric:
        name = BUSIEST_LOAD_METRICS["router"]
        by_metric[name] = replace(by_metric[name], head=f"at busiest {name_busiest_device(rows)}")
    lost = [each for each in HOSTS[1:] if any(each.mean(row).value > 0 for row in rows)]
    lost = [replace(f, head=f"hosts {name_dead_hosts(rows)}") if f is _DEAD else f for f in lost]
    # For a stream, the delivery ratio is more informative than the hosts that got every message.
    single = not any(map(cell_row.is_stream, rows))
    counts = [_REACHED, *lost] if lost and (single or lost != [_MISSED]) else []
    counts = [] if has_detection_only(rows) else counts
    return [
        each
        for each in (*counts, *by_metric.values())
        if any(
            each.metric in row or measurement_checks.is_unmeasurable(each.metric, row)
            for row in rows
        )
    ]


def count_hosts(state: str, row: Row) -> float:
    """Returns the mean number of hosts in a state, such as "dead", "cut_off" or "missed"."""
    if f"hosts_{state}" in row:
        return make_figure(f"hosts_{state}").mean(row).value
    return (
        float(row["nodes"] * make_figure("residue").mean(row).value) if state == "missed" else 0.0
    )


def count_removed_hosts(row: Row) -> float:
    """Returns the mean number of hosts that were dead or cut off."""
    return count_hosts("dead", row) + count_hosts("cut_off", row)


def has_receiver(row: Row) -> bool:
    """Returns whether a multicast had a possible receiver: faults left more than one host up and
    connected on average, or some host was missed."""
    return bool(
        count_removed_hosts(row) < max(1, row["nodes"] - 1) or count_hosts("missed", row) > 0
    )


def host_counts_vary(states: Iterable[str], rows: Sequence[Row]) -> bool:
    """Returns whether, in any row, the runs differ in their number of hosts in one of these states,
    such as "dead" or "cut_off"."""
    return any(
        cell_row.get_entry(row, f"hosts_{state}").get("sd") for state in states for row in rows
    )


def name_dead_hosts(rows: Sequence[Row], *, dropping: str = "dropping") -> str:
    """Returns the word for the hosts that count as dead, such as "dead", "paused" or "dead or
    dropping". `dropping` is the word for hosts that drop packets."""
    alive = {"paused": "paused", "dropping": dropping}
    killed = any(
        count_hosts("dead", r) - sum(count_hosts(state, r) for state in alive) > 1e-9 for r in rows
    )
    states = [word for state, word in alive.items() if any(count_hosts(state, row) for row in rows)]
    return " or ".join(["dead", *states] if killed or not states else states)


def count_stopped_runs(row: Row, among: Sequence[Row] = ()) -> int:
    """Counts the runs of a row that were stopped at their horizon (time limit). Returns 0 if the
    row and the other rows of its table (`among`) are about failure detection, where a dead host is
    expected to miss multicasts."""
    is_detection = all(
        FAILURE_DETECTION.metric in each and cell_row.is_stream(each) for each in (row, *among)
    )
    is_detection |= FAILURE_DETECTION.metric in row and has_detection_only(among)
    return 0 if is_detection else int(row.get("stopped_runs", 0))


def format_horizon(row: Row, factor: float = 1.0) -> str:
    """Formats the length in rounds of a row's shortest stopped run, multiplied by `factor`. It
    rounds down to a tenth, so that the phrase "more than X rounds" remains true."""
    tenths = math.floor(10 * factor * (row["stopped_after_rounds"] or 0) + 1e-6)
    return f"{tenths / 10:.1f}".removesuffix(".0")


def count_valid_runs(row: Row) -> int:
    """Counts the runs of a row that are not void."""
    return int(row["runs"] - row["voided"])


def has_result(row: Row) -> bool:
    """Returns whether the row has a valid run that sent a multicast, or needed none."""
    return bool(count_valid_runs(row) > row.get("runs_without_multicast", 0))


def has_detection_only(rows: Sequence[Row]) -> bool:
    """Returns whether any row measures only failure detection."""
    return any(map(cell_row.is_detector, rows))


def has_programs(rows: Sequence[Row]) -> bool:
    return any(map(cell_row.is_program, rows))


def is_saturated(rows: Sequence[Row]) -> bool:
    """Returns whether all hosts have the multicast from the start, so that only the load is
    measured."""
    return (
        bool(rows)
        and not has_detection_only(rows)
        and all(row.get("sources") == "all" and not cell_row.is_stream(row) for row in rows)
        # A stream whose hosts are all dead has no `delivery_ratio` either.
        and all(row.get("settings", {}).get("kind") != "stream" for row in rows)
    )


def name_busiest_device(rows: Sequence[Row]) -> str:
    """Returns "switch" if the busiest router of every row is a switch, and otherwise "router"."""
    return "switch" if all(row.get("busiest_is_switch") for row in rows) else "router"


def format_number(value: float, digits: int = 2) -> str:
    """Formats a number with `digits` significant digits and no exponent. All digits before the
    point are kept."""
    if abs(value) >= 10 ** (digits - 1):
        return f"{value:,.0f}"
    return np.format_float_positional(value + 0.0, digits, fractional=False, trim="-")


def format_distinct_numbers(values: Sequence[float]) -> list[str]:
    """Formats numbers with two significant digits, or with up to four if different values would
    look equal."""
    different = len({format_number(value, 4) for value in values})
    tried = ([format_number(value, digits) for value in values] for digits in (2, 3, 4))
    return next(texts for texts in tried if len(set(texts)) == different)


def format_span(
    values: Sequence[float], whole: float = 0, unit: str = "", *, in_order: bool = False
) -> str:
    """Formats values as a range, such as `2 to 5`. With `in_order`, two values keep their order, as
    in `5 and 2`. If `whole` is given, the values are parts of that total, and get enough digits to
    differ from both 0 and the total."""
    is_pair = in_order and len(values) == 2
    ends = values if is_pair else [min(values), max(values)]
    texts = (
        [format_part_of_whole(end, whole) for end in ends]
        if whole
        else format_distinct_numbers(ends)
    )
    return (" and " if is_pair else " to ").join(text + unit for text in dict.fromkeys(texts))


def format_part_of_whole(value: float, whole: float) -> str:
    """Formats a part of a whole with one decimal, or with more if it would look like 0 or like the
    whole."""
    places = 1
    while round(value, places) in (0, whole) and 0 < value < whole and places < 9:
        places += 1
    return f"{value:,.{places}f}".rstrip("0").rstrip(".")
