"""Keeps figures that measure different quantities off a shared axis.

The cost or load of a protocol that stops covers its whole run. That of a protocol that keeps
sending ends with the measurement. The results table does not compare the two, so neither may a
plot. The same applies to the times to reach different percentages of the hosts.
"""

from collections.abc import Sequence

from testbed.evaluation.rows import cell_row, measurement_checks
from testbed.reports.plots.general.cells import PlotCell

STOPPED, SENDING = "total: stopped sending", "partial: still sending"
"""The titles of the panels."""
FOOTNOTE = "Totals and partial counts are not comparable, so they have separate panels and scales."
JOINED_FOOTNOTE = "Totals and partial counts share an axis here, but are not comparable."


def split_cells(
    metric: str, cells: Sequence[PlotCell], *, shares_cost_panel: bool = False
) -> dict[str, list[PlotCell]]:
    """Returns the groups of cells whose values of a metric may share an axis, by their title. The
    title is "" if all cells may. With `shares_cost_panel`, totals and partial costs stay
    together."""
    by_share: dict[str, list[PlotCell]] = {}
    for cell in cells:
        for share in measurement_checks.list_host_percentages(metric, [cell.row]):
            by_share.setdefault(f"{share} of the hosts", []).append(cell)
    if len(by_share) > 1:
        return by_share
    if shares_cost_panel or measurement_checks.is_comparable_load(
        metric, [cell.row for cell in cells]
    ):
        return {"": [*cells]}
    stopping = [_identify_protocol(c) for c in cells if not cell_row.has_partial_costs(c.row)]
    parts: dict[str, list[PlotCell]] = {STOPPED: [], SENDING: []}
    for cell in cells:
        # If the time limit cut a protocol short that stops in other cells, its line stays whole.
        is_cut_short = cell.row.get("runs_cut_short") and _identify_protocol(cell) in stopping
        is_sending = cell_row.has_partial_costs(cell.row) and not is_cut_short
        parts[SENDING if is_sending else STOPPED].append(cell)
    return parts if all(parts.values()) else {"": [*cells]}


def _identify_protocol(cell: PlotCell) -> tuple[object, ...]:
    return cell.conditions.protocol, cell.conditions.options
