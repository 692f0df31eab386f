"""Checks whether the costs and times of some rows were measured in the same way, and names the
differences.

A row summarizes one cell. A *cost* is a count of packets or bytes. It is a *total* if it was
counted until the protocol stopped sending, and otherwise *partial*. A *rate* is a load per round or
second, and a *peak* is a maximum load. In a *saturated* run, all hosts gossip from the start, for a
given number of rounds. A *program* is an external program that runs in place of a protocol.
"""

from collections.abc import Iterable, Sequence
from itertools import compress

from testbed.analysis import metrics, omitted_delay
from testbed.analysis.metrics.registry import display, traits
from testbed.analysis.queries.load import added_load
from testbed.analysis.queries.load.cost_period import UNTIL_END, format_count_end
from testbed.evaluation.rows import cell_row, cell_summary
from testbed.evaluation.rows.cell_row import Row
from testbed.experiment.expect.bound import DEFAULT_HOST_FRACTION, HOST_FRACTION_METRICS
from testbed.experiment.settings import AUTO_ROUND_S
from testbed.spelling import MAX_NAMED, join_or_count

_MAX_AXIS_NAMES = 2
"""The maximum number of protocol names that fit in the label of a plot's axis."""
_MAX_BACKLOG_RATIO = 0.1
"""The largest acceptable ratio of bytes still queued to bytes sent. More could change the result of
a comparison, which treats costs within 10% as equivalent."""
_DETECTOR_TIMES = tuple(
    f"seconds_to_{event}"
    for event in ("conviction", "first_notice", "last_notice", "goodbye", "return")
)
"""The metrics for how long a failure detector takes to report that a host has failed, left or
returned. A program probes with its own period, so these cannot be converted to rounds."""


def describe_count_end(metric: str, row: Row) -> str:
    """Returns a phrase that says until when a partial cost was counted; "" for a total, and for any
    other metric."""
    return format_count_end(find_count_end(metric, row))


def find_count_end(metric: str, row: Row) -> str:
    """Returns the event that ended the count of a partial cost, such as the last delivery; "" for a
    total, and for any other metric."""
    return row.get("cost_until", "") if display(metric).cost and metric in row else ""


def is_lower_bound(metric: str, row: Row) -> bool:
    """Returns whether the true value may be higher than the row's. Either a run reached its time
    limit before a cost or percentile was complete, or `omits_transmission_delay` applies."""
    if cell_row.get_entry(row, metric).get("is_lower_bound"):
        return True
    if metric == "traffic_to_last":  # the messages sent until the last delivery
        return bool(row.get("stopped_runs"))
    is_cut_short = describe_count_end(metric, row) and row.get("runs_cut_short")
    return bool(is_cut_short and cell_row.get_entry(row, metric)["mean"])


def omits_transmission_delay(metric: str, row: Row) -> bool:
    """Returns whether a time is only a lower bound, because virtual time ignores the links'
    rates."""
    omitted = row.get("omitted_delay", {}).get(metric, 0)
    return omitted > 0 and omitted > omitted_delay.MAX_RATIO * _get_mean(row, metric)


def omits_queued_bytes(metric: str, row: Row) -> bool:
    """Returns whether a count of bytes is too low to compare, because many bytes were still queued
    at the end of the runs."""
    carried, multicasts = (_get_mean(row, name) for name in ("sent_bytes", "multicasts_sent"))
    is_large = compute_backlog_per_host(row) > _MAX_BACKLOG_RATIO * carried * multicasts > 0
    return is_large and metric in ("sent_bytes", "received_bytes")


def compute_backlog_per_host(row: Row) -> float:
    """Returns the bytes per live host that were still queued for sending when the runs ended."""
    return _get_mean(row, "backlog_bytes") / max(1, row["nodes"] - _get_mean(row, "hosts_dead"))


def _get_mean(row: Row, metric: str) -> float:
    return cell_row.get_entry(row, metric).get("mean") or 0


def depends_on_stopping(metric: str) -> bool:
    """Returns whether a metric includes what a protocol sends after the last delivery."""
    return display(metric).cost or traits(metric).kind in ("rate", "peak")


def mixes_total_and_partial_costs(metric: str, rows: Iterable[Row]) -> bool:
    """Returns whether some rows have a total, and others a partial cost."""
    return len({bool(describe_count_end(metric, row)) for row in rows if metric in row}) > 1


def mixes_averaging_periods(metric: str, rows: Iterable[Row]) -> bool:
    """Returns whether a rate or a peak was measured until the protocol stopped in only some
    rows. This matters because the load changes after the last delivery."""
    if traits(metric).kind not in ("rate", "peak"):
        return False
    unsaturated = (row for row in rows if row.get("sources") != "all" or cell_row.is_stream(row))
    return len({cell_row.has_partial_costs(row) for row in unsaturated if metric in row}) > 1


def mixes_run_lengths(metric: str, rows: Iterable[Row]) -> bool:
    """Returns whether a cost or a peak comes from saturated runs of different lengths. Both grow
    with the number of measured rounds."""
    if traits(metric).kind == "peak":
        return len({(*row["measured_rounds"],) for row in rows if "measured_rounds" in row}) > 1
    if not display(metric).cost:
        return False
    saturated = (
        row for row in rows if "measured_rounds" in row and describe_count_end(metric, row)
    )
    # In emulation, a run ends a little after its last round.
    lengths = {
        (*row["measured_rounds"], round(cell_row.get_entry(row, "run_rounds")["mean"] or 0))
        for row in saturated
    }
    return len(lengths) > 1


def list_host_percentages(metric: str, rows: Iterable[Row]) -> list[str]:
    """Returns the distinct values of X in the rows, for a metric such as `rounds_to_reach`, the
    time to reach X% of the hosts. A user's claim can set X, so it may differ between results."""
    if metric not in HOST_FRACTION_METRICS:
        return []
    fractions = {
        r.get("reach_shares", {}).get(metric, DEFAULT_HOST_FRACTION) for r in rows if metric in r
    }
    return [f"{100 * fraction:.10g}%" for fraction in sorted(fractions)]


def is_comparable_load(metric: str, rows: Sequence[Row]) -> bool:
    """Returns whether a load is comparable across the rows: it was counted until the protocol
    stopped in all of them, or in none."""
    return not (
        mixes_averaging_periods(metric, rows) or mixes_total_and_partial_costs(metric, rows)
    )


def describe_partial_costs(metric: str, rows: Iterable[Row]) -> str:
    """Returns one phrase that says until when all partial costs of the rows were counted; "" if
    there is none."""
    words = {describe_count_end(metric, row) for row in rows} - {""}
    return UNTIL_END if len(words) > 1 else "".join(words)


def describe_cost_period(metric: str, rows: Sequence[Row]) -> str:
    """Returns a phrase that says until when costs were counted, such as
    `until the runs ended`; "" for totals. If only some are totals:
    `(pull only until the runs ended)`."""
    words = describe_partial_costs(metric, rows)
    if not mixes_total_and_partial_costs(metric, rows):
        return words
    names = _name_partial_rows(metric, rows)
    return f"({join_or_count(names) if 0 < len(names) <= _MAX_AXIS_NAMES else 'some'} only {words})"


def make_partial_cost_footnote(metric: str, rows: Sequence[Row]) -> str:
    """Returns a footnote that names the protocols with partial costs, if they are too many for an
    axis label; otherwise ""."""
    names = _name_partial_rows(metric, rows) if mixes_total_and_partial_costs(metric, rows) else []
    text = f"Counted only {describe_partial_costs(metric, rows)}: {', '.join(names)}."
    return text if len(names) > _MAX_AXIS_NAMES else ""


def _name_partial_rows(metric: str, rows: Sequence[Row]) -> list[str]:
    """Returns the protocol names of the rows with partial costs. If a protocol also has a row with
    a total, returns the rows' full labels instead, or nothing if those are ambiguous too."""
    rows = [row for row in rows if metric in row]
    is_partial = [bool(describe_count_end(metric, row)) for row in rows]
    for names in ([row["protocol"] for row in rows], cell_summary.make_row_labels(rows)):
        if len(set(zip(names, is_partial, strict=True))) == len(set(names)):
            return [*dict.fromkeys(compress(names, is_partial))]
    return []


def is_unmeasurable(metric: str, row: Row) -> bool:
    """Returns whether the metric is the core load that a program's multicasts add, and that load
    cannot be distinguished from the program's idle traffic."""
    return metric == added_load.METRIC and bool(row.get("load_not_measurable"))


def is_in_bytes(metric: str) -> bool:
    """Returns whether a metric counts bytes or bits, and so may depend on the size of a payload."""
    return metrics.load(metric).UNIT.startswith(("bytes", "Mbit"))


def is_in_seconds(metric: str) -> bool:
    """Returns whether a metric is a time in seconds, or a rate per second."""
    return "second" in metrics.load(metric).UNIT


def has_round(row: Row) -> bool:
    """Returns whether the row's protocol or program gossips with a known period."""
    return "round_s" in row and row.get("has_period", True)


def select_rows_with_unequal_rounds(rows: Iterable[Row]) -> list[Row]:
    """Returns the rows whose times depend on the length of a round, if these lengths differ;
    otherwise none."""
    with_rounds = [
        row for row in rows if has_round(row) and not cell_summary.forwards_on_receipt(row)
    ]
    return with_rounds if len({f"{row['round_s']:.3g}" for row in with_rounds}) > 1 else []


def is_distorted_by_round_lengths(metric: str, rows: Iterable[Row]) -> bool:
    """Returns whether a metric in seconds is distorted by round lengths that differ, although the
    user did not ask for that. This happens if rounds are "auto", or if a protocol's round is
    compared with a program's period."""
    with_rounds = select_rows_with_unequal_rounds(rows) if is_in_seconds(metric) else []
    is_program = {cell_row.is_program(row) for row in with_rounds}
    detects = metric in _DETECTOR_TIMES or any(map(cell_row.is_detector, with_rounds))
    is_auto = (not cell_row.is_program(row) and not row.get("given_round_s") for row in with_rounds)
    return any(is_auto) or (len(is_program) > 1 and not detects)


def depends_on_chosen_round(metric: str, rows: Iterable[Row]) -> bool:
    """Returns whether a metric in seconds depends on an automatically chosen round length in some
    rows, and on no round length in others. A ratio of the two would reflect the machine's speed."""
    if not is_in_seconds(metric):
        return False
    chosen, without_rounds = [], []
    for row in rows:
        if not has_round(row) or cell_summary.forwards_on_receipt(row):
            without_rounds.append(row)
        elif not (cell_row.is_program(row) or row.get("given_round_s")):
            chosen.append(row["round_s"])
    # Simulated rounds always last `AUTO_ROUND_S`, on any machine. A row of an external program
    # means that the runs were emulated, even if their rounds have that length.
    is_arbitrary = any(map(cell_row.is_program, without_rounds)) or {*chosen} != {AUTO_ROUND_S}
    return bool(chosen and without_rounds and is_arbitrary)


def describe_round_lengths(rounds: Iterable[tuple[str, float]], subject: str = "a round") -> str:
    """Returns `a round lasts 0.2 s`, or a warning if the lengths differ. `rounds` has pairs of a
    protocol and its round length in seconds."""
    protocols: dict[float, dict[str, None]] = {}
    for protocol, round_s in rounds:
        protocols.setdefault(float(f"{round_s:.3g}"), {})[protocol] = None
    if len(protocols) < 2:
        return "".join(f"{subject} lasts {round_s:g} s" for round_s in protocols)
    names = [name for each in protocols.values() for name in each]
    lengths = f"{min(protocols):g} to {max(protocols):g} s"
    if len(names) == len(set(names)) <= MAX_NAMED:
        lengths = ", ".join(f"{s:g} s for {join_or_count([*own])}" for s, own in protocols.items())
    return f"round lengths differ ({lengths}), which affects times in seconds"


def describe_rounds_of_rows(rows: Iterable[Row]) -> str:
    """Describes the round lengths of some rows. If a program among them has no rounds, it names the
    protocols that do."""
    rows = [*rows]
    rounds = [(row["protocol"], row["round_s"]) for row in rows if has_round(row)]
    if rounds and not all(row.get("has_period", True) for row in rows):
        names = join_or_count([*dict(rounds)], "protocols")
        return describe_round_lengths(rounds, f"a round of {names}")
    return describe_round_lengths(rounds)
