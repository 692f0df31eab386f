"""Groups the rows (cell summaries) of a result by their kind of run.

There are three kinds: a rumor spreads, all hosts gossip continuously (a saturated run), or a
failure detector runs without a rumor. Only scripts and the prompt ("live gossip") save several
kinds together, and their figures must not be compared. The kind also determines the period over
which a load was measured.
"""

from collections.abc import Sequence

from testbed.analysis.queries.load import cost_period
from testbed.evaluation.rows import cell_row, figures, load_metric
from testbed.evaluation.rows.cell_row import Row

SPREADING, SATURATED, IDLE = cost_period.SPREADING, cost_period.SATURATED, "without a rumor"
CSV_VALUES = {SPREADING: "a rumor spreads", SATURATED: "all hosts gossip", IDLE: "without a rumor"}
"""The value of the column `while` in table.csv for each kind. Users' programs read these values."""


def classify_row(row: Row) -> str:
    return (
        IDLE
        if cell_row.is_detector(row)
        else SATURATED
        if figures.is_saturated([row])
        else SPREADING
    )


def describe_load_period(metric: str, rows: Sequence[Row]) -> str:
    """Returns the period over which a load was averaged, such as "while all hosts gossip". Returns
    "" if the metric is not a load, if the runs sent a stream of multicasts, or if no host sent
    anything."""
    if not cost_period.NETWORK_LOAD_METRICS.fullmatch(metric):
        return ""
    rows_with_traffic = [
        r for r in rows if metric in r and cell_row.get_entry(r, "traffic").get("mean") != 0
    ]
    periods = sorted({_name_load_period(metric, row) for row in rows_with_traffic}, reverse=True)
    if "" in periods:
        return ""
    return cost_period.UNTIL_END if len(periods) > 2 else " or ".join(periods)


def _name_load_period(metric: str, row: Row) -> str:
    # `cost_until` says when the counting of packets ended. It is empty if they were counted until
    # the protocol stopped sending. `runs_cut_short` counts runs in which the time limit ended it.
    if cell_row.is_stream(row) or cell_row.is_detector(row) or "cost_until" not in row:
        return ""
    if metric == load_metric.INTER_SUBNET_SEND_RATE:
        return SPREADING
    if figures.is_saturated([row]):
        return SATURATED
    count_end = cell_row.get_count_end(row)
    ends_at_last_delivery = row.get(
        "ends_at_last_delivery", row["cost_until"] == cost_period.LAST_DELIVERY
    )
    if ends_at_last_delivery and not row.get("runs_cut_short"):
        return SPREADING
    # An external program's rate omits the packets sent after a run, which its totals include.
    return count_end or (
        cost_period.UNTIL_END if cell_row.is_program(row) else cost_period.UNTIL_STOPPED
    )


def split_by_kind(rows: Sequence[Row]) -> dict[str, Sequence[Row]]:
    """Groups the rows under the keys `SPREADING`, `SATURATED` and `IDLE` if live gossip has saved
    several kinds of run. Otherwise all rows are under the key ""."""
    kinds = {
        kind: [row for row in rows if classify_row(row) == kind]
        for kind in (SPREADING, SATURATED, IDLE)
    }
    if sum(map(bool, kinds.values())) < 2 or not any(row.get("live") for row in rows):
        return {"": rows}
    return {kind: kind_rows for kind, kind_rows in kinds.items() if kind_rows}


def split_for_table(rows: Sequence[Row]) -> dict[str, Sequence[Row]]:
    """Groups the rows by their kind of run, and drops runs that only prepared a load measurement.

    A script may spread a rumor before each load measurement, so that all hosts gossip. We assume
    that it did so if there are at least three saturated cells, and exactly one rumor run per cell.
    """
    kinds = split_by_kind(rows)
    rumor_runs = sum(row["runs"] for row in kinds.get(SPREADING, ()))
    if 2 < rumor_runs == len(kinds.get(SATURATED, ())):
        del kinds[SPREADING]
    return kinds


def select_kinds_with_metric(rows: Sequence[Row], metric: str) -> dict[str, Sequence[Row]]:
    """Returns the rows by kind of run, for the kinds that have the metric; all kinds if none has
    it."""
    kinds = split_for_table(rows)
    return {
        kind: kind_rows
        for kind, kind_rows in kinds.items()
        if any(metric in row for row in kind_rows)
    } or kinds
