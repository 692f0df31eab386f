"""Defines the row that summarizes one cell. All tables, sentences and general plots are made from
rows.

`cell_summary.summarize_cells` makes them. They are plain dictionaries, which users' programs read,
too. Besides the fields of `Row`, a row has an `Entry` under the name of each metric that applies to
its cell. A user's setting could have the same name as a field, so swept settings are stored
separately, in `_point`. Only `flatten` merges them with the fields, for the output that users
read.

*Costs* are the packets and bytes that a multicast caused. They are totals if they were counted
until the protocol stopped sending.
"""

from collections.abc import Collection, Mapping
from typing import Any, TypedDict, cast


class Entry(TypedDict, total=False):
    """One metric over the valid runs of a cell, in the metric's own unit."""

    mean: float | None
    """None if some value is infinite. For a metric such as `p99`, it is that percentile."""
    is_lower_bound: bool
    """Present only if a percentile depends on deliveries that the runs did not wait for, or if a
    time may be over 5% too short because virtual time ignores the links' rates."""
    sd: float | None
    low: float | None
    high: float | None
    """The 95% interval; None without a mean, for a single sample, and for equal samples."""
    n: int
    """The number of values."""
    infinite: int
    """How many of the values are infinite."""
    draws: int
    """The number of independent samples, if runs shared their random faults."""
    student_half_width: float
    """Half the width of Student's t interval, for tests of differences. It is present only if
    `low` and `high` come from another method."""
    binomial_trials: int
    """The number of trials of a binomial interval, or 0 for another kind of interval. It is present
    together with `student_half_width`."""


class Row(TypedDict, total=False):
    """A row lacks the fields that do not apply to its cell."""

    # What ran
    cell: int
    trial: int
    """In a sweep, which repetition of the experiment this is. Each has its own seed."""
    protocol: str
    topology: str
    nodes: int
    subnets: int
    loss_ratio: float
    timing: str | None
    fan_out: int | None
    replacement: bool | None
    """Whether a round's targets are drawn with replacement."""
    retention: str | None
    """The rule for when a host stops sending a rumor."""
    sources: str
    messages: int
    interval_s: float
    """The time between two multicasts of a stream."""
    options: dict[str, Any]
    parameters: dict[str, Any]
    settings: dict[str, Any]
    clock: str
    round_s: float
    given_round_s: float | None
    """The round length that the user set; None if the testbed chose it."""
    has_period: bool
    """Whether the protocol or program has a gossip period."""
    has_default_warm_up: bool
    duration_s: float | None
    only_detects: bool
    """Whether the runs measure only failure detection."""
    live: bool
    """Whether a script or the prompt made the runs."""

    # Loss and faults
    path_loss: tuple[float, float]
    """The smallest and the largest loss ratio between two hosts."""
    other_losses: tuple[str, ...]
    """A phrase for each cause of loss that `path_loss` does not include."""
    loss_is_initial: bool
    """Whether `loss_ratio` applies only until a fault replaces it."""
    faults: str
    fault_kinds: list[str]
    fault_settings: dict[str, Any]
    late_faults: dict[str, dict[str, int]]
    """The number of runs in which a fault began too late to have an effect. The keys are how late
    it was, such as "after_end", and then the kind of fault."""
    has_endless_churn: bool
    """Whether hosts keep failing and restarting until the run ends."""

    # How the runs ended
    runs: int
    voided: int
    stopped_runs: int
    """The number of runs that were stopped at their time limit. The next two fields give the length
    of the shortest and the longest of them."""
    stopped_after_rounds: int | None
    last_stopped_after_rounds: int | None
    stalled_rounds: int | None
    """For at least this many final rounds, the stopped runs sent and delivered no payload."""
    runs_reaching_all: int
    runs_cut_short: int
    """The number of runs whose costs are lower bounds, because the time limit ended the count."""
    runs_without_multicast: int
    runs_partly_sent: int
    """The number of runs that sent only some of their planned multicasts."""
    runs_before_fault: int
    """The number of runs that ended before one of their faults began."""
    runs_within_fault: int
    """The number of runs that ended while a temporary fault was still active."""
    runs_with_reports_due: int
    """The number of runs that ended before all hosts had reported a failure."""
    runs_with_failed_source: int
    runs_with_restarted_receiver: int
    runs_with_forgotten: int
    """The number of runs in which a host had the multicast, but no longer had it at the end."""
    runs_with_second_delivery: int
    missed_pattern: dict[str, Any] | None
    """What the missed hosts have in common, such as "began in s2 and missed all of s1"."""

    # Where the load was
    core_routers: int
    busiest_router: str
    busiest_link: str
    busiest_is_switch: bool
    """Whether `busiest_router` is in fact a switch."""
    busier_than_core: str
    """The name of a router, or of a group of routers such as a backbone ring, that carried clearly
    more packets than an automatically chosen core."""
    crossings_are_core_load: bool
    """Whether the core's counters match the packets that hosts sent to other subnets."""

    # Limitations of the measurements
    cost_until: str
    """The event at which the counting of costs ended; "" if they are totals."""
    ends_at_last_delivery: bool
    measured_rounds: list[int]
    """The lengths of the shortest and the longest saturated run, in which all hosts gossip."""
    interval_omits: list[str]
    """The sources of error that the confidence intervals do not include."""
    load_not_measurable: str
    """Why the load that an external program's multicasts add cannot be measured; otherwise ""."""
    late_by_polling: dict[str, float]
    """By metric, the mean delay that polling an external program has added."""
    ask_s: float
    """The interval at which the testbed polls an external program for its deliveries."""
    omitted_delay: dict[str, float]
    """By metric, how much a measured time may be too short, because virtual time ignores the links'
    rates."""
    receive_p99_s: float
    """The 99th percentile of the agents' delay in handling a packet, averaged over the runs."""

    # What the user asked for
    about_load: bool
    """Whether the experiment measures an external program's load instead of its latency."""
    chosen_metrics: list[str]
    bounds: list[dict[str, Any]]
    """The verdict on each numeric limit that the user claims."""

    # Only in some rows
    _point: Mapping[str, Any]
    """In a sweep, the value of each swept key."""
    has_delay_or_rate: bool
    """Whether links take time, so that the figures depend on the length of a round."""
    has_shared_loss: bool
    """Whether packets are lost before the last link to a host. It is only present if true."""
    reach_shares: dict[str, float]
    """For the metrics `rounds_to_reach` and `seconds_to_reach`, the fraction of the hosts that must
    be reached, if a claim specifies one."""
    abandoned_runs: int
    """The number of runs that are void because a script saved them while they were still
    spreading."""
    slow_timer: dict[str, Any]
    """A protocol timer whose long period biases the measured load."""
    laws: list[dict[str, Any]]
    """An entry for each growth rate that the user claims."""
    comparisons: list[dict[str, Any]]
    looks: dict[str, list[list[Any]]]
    """The interim analyses ("looks") of a sequential test, by the name of the comparison. Each is a
    list of the fields of a `Look`, such as its number of runs and its significance level. The key
    "" has the single test of the planned runs. Present only if runs were or may be added."""
    first_runs: dict[str, dict[str, Any]]
    """What this row was at each interim analysis, by the number of runs so far. Only differences
    are stored: "changed" has the fields with other values, and "missing" names the absent ones."""
    label: str | float
    """The label that a script gave these runs when it saved them."""
    faults_in_words: str
    """A description of the faults. Only the rows of a script have this field and `label`."""


METRIC_PREFIX = "metric."
"""In a flattened row, it precedes the name of a metric that a user's setting also has."""


def get_entry(row: Row, metric: str) -> Entry:
    """Returns the row's statistics of a metric; an empty entry if the row lacks it."""
    return cast(Entry, row.get(metric) or {})


def get_field(row: Row, name: str, default: Any = None) -> Any:
    """Returns a field whose name is only known at run time."""
    return row.get(name, default)


def get_swept(row: Row, key: str, default: Any = None) -> Any:
    """Returns the value of a swept key, or else of the field of that name."""
    return row.get("_point", {}).get(key, row.get(key, default))


def add_point(row: Mapping[str, Any], point: Mapping[str, Any]) -> Row:
    """Returns a copy of a cell's row with `point`, the value of each swept key, attached."""
    return merge(row, {"_point": point})


def flatten(row: Mapping[str, Any], names: Collection[str] = ()) -> dict[str, Any]:
    """Returns a row as users get it, with the swept keys among its fields.

    If a field and a swept key have the same name, the field wins. For example, `protocol` is then
    the protocol's name, and not the swept file path. A metric gets `METRIC_PREFIX` if its name is
    also a swept key or is in `names`, the names of the user's settings.
    """
    point = row.get("_point", {})
    flat = {"trial": row["trial"], **point} if "trial" in row else {**point}
    for name, value in row.items():
        if is_entry(value) and (name in point or name in names):
            flat[METRIC_PREFIX + name] = value
        elif name != "_point":
            flat[name] = value
    return flat


def is_entry(value: object) -> bool:
    """Returns whether a value in a row is the `Entry` of a metric."""
    return isinstance(value, dict) and value.keys() >= {"mean", "sd", "low", "high"}


def merge(*parts: Mapping[str, Any]) -> Row:
    """Returns a new row with the fields of all parts. Later parts overrule earlier ones."""
    return cast(Row, {name: value for part in parts for name, value in part.items()})


def is_program(row: Row) -> bool:
    """Returns whether the nodes were an external program, whose rounds the testbed does not
    time."""
    return row.get("timing", "") is None


def is_stream(row: Row) -> bool:
    """Returns whether the runs sent a stream of multicasts, and so have a delivery ratio."""
    return "delivery_ratio" in row


def is_detector(row: Row) -> bool:
    """Returns whether the runs are about failure detection alone."""
    return bool(row.get("only_detects"))


def get_count_end(row: Row) -> str:
    """Returns a phrase that says until when the row's costs were counted; "" for totals."""
    from testbed.analysis.queries.load.cost_period import format_count_end  # this loads pandas

    return format_count_end(row.get("cost_until", ""))


def has_partial_costs(row: Row) -> bool:
    """Returns whether the count of the costs ended before the protocol had stopped sending."""
    return bool(row.get("cost_until"))
