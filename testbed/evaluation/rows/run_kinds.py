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
    "" for other metrics, for streams, and if no host sent anything."""
    if not cost_period.NETWORK_LOAD_METRICS.fullmatch(metric):
        return ""
    senders = [r for r in rows if metric in r and cell_row.get_entry(r, "traffic").get("mean") != 0]
    periods = sorted({_name_load_period(metric, row) for row in senders}, reverse=True)
    if "" in periods:
        return ""
    return cost_period.UNTIL_END if len(periods) > 2 else " or ".join(periods)


def _name_load_period(metric: str, row: Row) -> str:
    # `cost_until` says when the packet count ended, and is empty if the costs are totals.
    if cell_row.is_stream(row) or cell_row.is_detector(row) or "cost_until" not in row:
        return ""
    if metric == load_metric.INTER_SUBNET_SEND_RATE:
        return SPREADING
    if figures.is_saturated([row]):
        return SATURATED
    until = cell_row.get_count_end(row)
    ends_at_last = row.get("ends_at_last_delivery", row["cost_until"] == cost_period.LAST_DELIVERY)
    if ends_at_last and not row.get("runs_cut_short"):
        return SPREADING
    # An external program's rate omits the packets sent after a run, which its totals include.
    return until or (
        cost_period.UNTIL_END if cell_row.is_program(row) else cost_period.UNTIL_STOPPED
    )


def split_by_kind(rows: Sequence[Row]) -> dict[str, Sequence[Row]]:
    """Groups the rows by the phrase for their kind of run. All are under "" unless live gossip has
    mixed several kinds."""
    kinds = {
        kind: [row for row in rows if classify_row(row) == kind]
        for kind in (SPREADING, SATURATED, IDLE)
    }
    if sum(map(bool, kinds.values())) < 2 or not any(row.get("live") for row in rows):
        return {"": rows}
    return {kind: own for kind, own in kinds.items() if own}


def split_for_table(rows: Sequence[Row]) -> dict[str, Sequence[Row]]:
    """Groups the rows by their kind of run. If there are more than two saturated cells and equally
    many runs that spread a rumor, a script has spread those rumors only to prepare its load
    measurements. Their rows are dropped."""
    kinds = split_by_kind(rows)
    rumors = sum(row["runs"] for row in kinds.get(SPREADING, ()))
    if 2 < rumors == len(kinds.get(SATURATED, ())):
        del kinds[SPREADING]
    return kinds


def select_kinds_with_metric(rows: Sequence[Row], metric: str) -> dict[str, Sequence[Row]]:
    """Returns the rows by kind of run, for the kinds that have the metric; all kinds if none has
    it."""
    kinds = split_for_table(rows)
    return {kind: own for kind, own in kinds.items() if any(metric in row for row in own)} or kinds
