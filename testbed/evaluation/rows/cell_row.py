"""Defines the row that summarizes one cell. All tables, sentences and general plots are made from
rows.

`cell_summary.summarize_cells` makes them. They are plain dictionaries, which users' programs read,
too. Besides the fields of `Row`, a row has an `Entry` under the name of each metric that applies to
its cell. A user's setting could have the same name as a field, so settings are stored apart. Only
`flatten` joins the two, for the output that users read.
"""

from collections.abc import Collection, Mapping
from typing import Any, TypedDict, cast


class Entry(TypedDict, total=False):
    """One metric over the valid runs of a cell, in the metric's own unit."""

    mean: float | None
    """None if some value is infinite. For a metric such as `p99`, it is that percentile."""
    is_lower_bound: bool
    """Only there if a percentile depends on deliveries that runs did not wait for, or if the rates
    that virtual time ignores may raise a time by over 5%."""
    sd: float | None
    low: float | None
    high: float | None
    """The 95% interval; None without a mean, for a single sample, and for equal samples."""
    n: int
    infinite: int
    draws: int
    """The number of independent samples, if runs shared their random faults."""
    student_half_width: float
    binomial_trials: int
    """These two are only there if `intervals` has replaced Student's interval. Tests of
    differences need the first one. The second is 0 unless the interval is a binomial one."""


class Row(TypedDict, total=False):
    """A row lacks the fields that do not apply to its cell."""

    # What ran
    cell: int
    trial: int
    protocol: str
    topology: str
    nodes: int
    subnets: int
    loss_ratio: float
    timing: str | None
    fan_out: int | None
    replacement: bool | None
    retention: str | None
    sources: str
    messages: int
    interval_s: float
    options: dict[str, Any]
    parameters: dict[str, Any]
    settings: dict[str, Any]
    clock: str
    round_s: float
    given_round_s: float | None
    """None if the testbed chose the round."""
    has_period: bool
    has_default_warm_up: bool
    duration_s: float | None
    only_detects: bool
    live: bool
    """Whether a script or the prompt made the runs."""

    # Loss and faults
    path_loss: tuple[float, float]
    other_losses: tuple[str, ...]
    loss_is_initial: bool
    faults: str
    fault_kinds: list[str]
    fault_settings: dict[str, Any]
    late_faults: dict[str, dict[str, int]]
    """The number of runs, by the way in which a fault was late, and by its kind."""
    has_endless_churn: bool

    # How the runs ended
    runs: int
    voided: int
    stopped_runs: int
    stopped_after_rounds: int | None
    last_stopped_after_rounds: int | None
    stalled_rounds: int | None
    runs_reaching_all: int
    runs_cut_short: int
    runs_without_multicast: int
    runs_partly_sent: int
    runs_before_fault: int
    runs_within_fault: int
    runs_with_reports_due: int
    runs_with_failed_source: int
    runs_with_restarted_receiver: int
    runs_with_forgotten: int
    runs_with_second_delivery: int
    missed_pattern: dict[str, Any] | None

    # Where the load was
    core_routers: int
    busiest_router: str
    busiest_link: str
    busiest_is_switch: bool
    busier_than_core: str
    crossings_are_core_load: bool

    # What limits the figures
    cost_until: str
    """Until when the costs were counted; "" if they are totals."""
    ends_at_last_delivery: bool
    measured_rounds: list[int]
    """The lengths of the shortest and the longest saturated run."""
    interval_omits: list[str]
    load_not_measurable: str
    late_by_polling: dict[str, float]
    ask_s: float
    omitted_delay: dict[str, float]
    """By how much each time may be too short, because virtual time ignores the links' rates."""
    receive_p99_s: float

    # What the user asked for
    about_load: bool
    chosen_metrics: list[str]
    bounds: list[dict[str, Any]]

    # Only in some rows
    _point: Mapping[str, Any]
    """In a sweep, the value of each swept key."""
    has_shared_loss: bool
    """Whether packets are lost before the last link to a host. It is only present if true."""
    reach_shares: dict[str, float]
    """The fraction of hosts for `rounds_to_reach` and `seconds_to_reach`, if a claim names one."""
    abandoned_runs: int
    slow_timer: dict[str, Any]
    laws: list[dict[str, Any]]
    """An entry for each growth rate that the user claims."""
    comparisons: list[dict[str, Any]]
    planned: dict[str, Any]
    """The fields that have other values without the runs that were added to decide claims. It is
    only present if a claim needs them."""
    recorded_runs: int
    """The number of all runs, in a row that summarizes only the planned ones."""
    label: str | float
    faults_in_words: str
    """These two are only in the rows of a script, see `row_settings.describe_script`."""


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

    A field replaces a swept key of its name: `protocol` is a name, not a path. A metric gets
    `METRIC_PREFIX` if a swept key or one of the user's `names` has its name.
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
    """Returns whether the runs sent a stream of multicasts that had a receiver."""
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
