"""Describes the runs behind a table's means: their number, how they were measured, and the
fan-out."""

from collections.abc import Sequence

from testbed.evaluation.effects import chosen_metrics
from testbed.evaluation.effects.axes import Grid, TableCell
from testbed.evaluation.rows import figures, measurement_checks, percentile_entries, row_settings
from testbed.evaluation.rows.cell_row import Row
from testbed.spelling import join_or_count, join_words
from testbed.summary.answer import remark_lines

_SIMULATED, _ON_HOSTS = "simulated", "on emulated hosts"


def describe_sample(
    grid: Grid, cells: Sequence[TableCell] = (), metrics: Sequence[str] = ()
) -> str:
    """Says which runs the means are of, as in
    `means of 10 simulated runs with 16 hosts and fan-out 2 at 5% loss`. Without `cells`, it is
    about the whole grid, and names no setting but the fan-out. `metrics` replace the chosen
    ones."""
    rows = [cell.row for cell in cells or grid.cells]
    count = figures.format_span([*filter(None, map(figures.count_valid_runs, rows))] or [0])
    metrics = metrics or chosen_metrics.list_available_metrics(rows)
    number, noun = f"{percentile_entries.name_statistics(metrics)} of {count}", "runs"
    if count == "1":
        number, noun = ("single", noun) if len(rows) > 1 else ("one", "run")
    runs = f"{noun}{remark_lines.describe_length(rows)}"
    size, *other_sizes = {row["nodes"] for row in rows}
    with_size = bool(cells) and not other_sizes
    methods = [*filter(None, dict.fromkeys(map(_name_method, rows)))]
    if methods == [_SIMULATED]:
        runs = f"{_SIMULATED} {runs}"
    elif methods == [_ON_HOSTS] and with_size:
        runs, with_size = f"{runs} on {size:,} emulated hosts", False
    elif methods:
        runs += f" ({join_words(methods)})" if methods[1:] else f" {methods[0]}"
    fan_out = _describe_fan_out(rows, is_named=bool(cells) and "fan_out" in grid.varied)
    conditions = f"with {fan_out}" if fan_out else ""
    if cells:
        conditions = grid.conditions(cells, with_size=with_size, more=fan_out)
    return f"{number} {runs} {conditions}".strip()


def describe_round(rows: Sequence[Row]) -> str:
    """Says how long a round lasts if links have a delay or rate, because even a time in rounds then
    depends on it. Otherwise returns ""."""
    is_needed = any(row.get("has_delay_or_rate") for row in rows)
    return measurement_checks.describe_rounds_of_rows(rows) if is_needed else ""


def _name_method(row: Row) -> str:
    """Says how a row was measured, such as "simulated"; "" if the row does not say."""
    settings = row.get("settings", {})
    if settings.get("engine"):
        return "in a round-based model"
    return {"simulated": _SIMULATED, "emulated": _ON_HOSTS}.get(settings.get("evidence", ""), "")


def _describe_fan_out(rows: Sequence[Row], *, is_named: bool) -> str:
    """Returns `fan-out 2`, or `fan-out 2 for push` if other protocols have none; "" if the fan-outs
    differ, or if the caption already names them (`is_named`)."""
    own = [row for row in rows if isinstance(row.get("fan_out"), int | float)]
    values = {row_settings.format_value(row["fan_out"]) for row in own}
    if len(values) != 1 or is_named:
        return ""
    protocols = join_or_count([*dict.fromkeys(row["protocol"] for row in own)], "protocols")
    return f"fan-out {values.pop()}{f' for {protocols}' if len(own) < len(rows) else ''}"
