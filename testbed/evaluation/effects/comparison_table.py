"""Compares the rows that measure the same kind of run: along each setting, and with a baseline.

A *line* is one comparison: of the cells along an axis (a varied setting), or of two protocols. A
*measure* is a metric that has a column in the table, and an *effect* is its change in one line. The
*headline* is the summary in sentences that accompanies the table.
"""

import math
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field, replace
from functools import cached_property

from testbed.evaluation.effects import (
    baseline_choice,
    cheapest_cell,
    chosen_metrics,
    compared_measures,
    contrasts,
    row_results,
)
from testbed.evaluation.effects.axes import BY_PROTOCOL, MAX_VALUES, Grid, TableCell, group_by
from testbed.evaluation.effects.compared_measures import SIGNIFICANT, Measure
from testbed.evaluation.effects.contrasts import CellComparison, MeasureEffect
from testbed.evaluation.rows import figures, row_settings
from testbed.evaluation.rows.cell_row import Row
from testbed.evaluation.rows.figures import SummaryFigures

_MAX_HEADLINE_LINES = 10
"""The maximum number of comparisons and headings that the headline states in full. If there are
more, it states only a selection."""


@dataclass(frozen=True, eq=False)
class Table:
    """The tested comparisons among cells that measure the same kind of run."""

    grid: Grid
    swept: Sequence[str]
    """The settings that a sweep has varied."""
    kind: str
    """A label that marks saturated runs (load measurements in which all hosts gossip), if a script
    has saved several kinds of run; else ""."""
    is_paired: bool
    """Whether the second half of the rows is compared with the first half, as in `compare`."""
    shown: SummaryFigures
    """The main metrics of these rows: their success rate, time and cost."""
    cells: Sequence[TableCell]
    """The cells that have a result to compare."""
    failed: Sequence[TableCell]
    """The cells that missed hosts, the worst first."""
    default_measures: Sequence[Measure]
    measures: Sequence[Measure]
    """The columns: the user's choice of metrics, or else the `default_measures`."""
    lines: Sequence[CellComparison] = ()
    """All comparisons. It is empty if none of them has a mean to show."""
    against_baseline: Mapping[TableCell, CellComparison] = field(default_factory=dict)
    """For each cell that has a baseline, its comparison with that baseline."""

    @property
    def rows(self) -> list[Row]:
        return [cell.row for cell in self.grid.cells]

    @cached_property
    def baseline(self) -> row_settings.Settings:
        """The settings that distinguish the baseline from the cells that are compared with it."""
        pairs = [line.cells for line in self.against_baseline.values()]
        return baseline_choice.find_settings(pairs)

    @property
    def paired_settings(self) -> list[str]:
        """The settings in which the two cells of a pair differ. Usually that is the protocol, but
        in `compare` it may be any setting."""
        return (
            [*self.baseline]
            if self.baseline and BY_PROTOCOL not in self.baseline
            else [BY_PROTOCOL]
        )

    @cached_property
    def default_lines(self) -> Sequence[CellComparison]:
        """The comparisons in the default measures. The JSON output lists them before those in the
        user's chosen metrics."""
        rows = self.rows
        if not chosen_metrics.list_available_metrics(rows):
            return self.lines
        rows = chosen_metrics.clear_chosen_metrics(rows)
        return make_comparison_table(rows, self.swept, self.kind, is_paired=self.is_paired).lines

    @cached_property
    def cheapest(self) -> cheapest_cell.Cheapest | None:
        """The cheapest cell that meets the user's thresholds, if one can be named."""
        if self.is_paired:
            return None
        return cheapest_cell.choose_cheapest_cell(self.grid, self.shown)

    @cached_property
    def main_lines(self) -> Sequence[CellComparison]:
        """The comparisons that the headline states: all of them if there are few, and otherwise a
        selection for each protocol and axis."""
        if len(self.lines) + len({line.heading for line in self.lines}) <= _MAX_HEADLINE_LINES:
            return self.lines
        chosen: set[CellComparison] = set()
        for lines in group_by(self.lines, lambda line: (line.axis, line.cells[-1].row["protocol"])):
            chosen |= _select_main_lines(lines)
        return [line for line in self.lines if line in chosen]

    def count_untestable_measures(self, cell: TableCell) -> int:
        """Counts the measures in which a cell cannot be tested: all of them if it missed hosts."""
        if row_results.has_failed(cell.row, self.shown):
            return len(self.measures)
        return sum(not measure.applies(cell.row) for measure in self.measures)


def make_comparison_table(
    rows: Sequence[Row], swept: Sequence[str] = (), kind: str = "", *, is_paired: bool = False
) -> Table:
    """Chooses the measures for some rows, and tests all comparisons. At least one row must have a
    result. `Table` explains the other arguments."""
    grid, shown = Grid(rows, swept), row_results.choose_figures(rows)
    with_result = [cell for cell in grid.cells if figures.has_result(cell.row)]
    cells = [cell for cell in with_result if row_results.has_figures(cell.row, shown)]
    failed = [cell for cell in cells if row_results.has_failed(cell.row, shown)]
    failed.sort(key=lambda cell: shown.share(cell.row))
    results = [cell.row for cell in with_result]
    default_measures = compared_measures.choose_measures(results, shown, has_misses=bool(failed))
    measures = chosen_metrics.choose_columns(results, shown, default_measures)
    table = Table(grid, swept, kind, is_paired, shown, cells, failed, default_measures, measures)
    if not measures:
        return table
    if is_paired:
        lines = against_baseline = _compare_halves(table)
    else:
        lines = _compare_along_settings(table)
        against_baseline = _compare_with_baseline(table, lines)
    # `effect.shown` lists the cells whose means the comparison displays.
    has_means = any(effect.shown for line in lines for effect in line.effects)
    return replace(
        table,
        lines=lines if has_means else [],
        against_baseline={line.cells[-1]: line for line in against_baseline},
    )


def _compare_halves(table: Table) -> list[CellComparison]:
    cells, half = table.grid.cells, len(table.grid.cells) // 2
    pairs = zip(cells[:half], cells[half:], strict=True)
    return _compare_cells(table, BY_PROTOCOL, [pair for pair in pairs if {*pair} <= {*table.cells}])


def _compare_along_settings(table: Table) -> list[CellComparison]:
    """Returns the comparisons along each varied setting, and then those between protocols."""
    grid = table.grid
    compared = {axis: [*grid.series(axis, table.cells)] for axis in grid.axes}
    compared[BY_PROTOCOL] = [*grid.pair_protocols(table.cells, table.count_untestable_measures)]
    return [line for axis in compared for line in _compare_cells(table, axis, compared[axis])]


def _compare_with_baseline(table: Table, lines: Sequence[CellComparison]) -> list[CellComparison]:
    """Returns the comparison of each cell with its baseline, if it has one. A pair that `lines`
    already compares keeps the result of that test."""
    pairs = baseline_choice.find_pairs(table.grid, table.cells, table.count_untestable_measures)
    by_pair = {tuple(line.cells): replace(line, axis=BY_PROTOCOL) for line in lines}
    if any(tuple(pair) not in by_pair for pair in pairs):
        for line in _compare_cells(table, BY_PROTOCOL, pairs):
            by_pair.setdefault(tuple(line.cells), line)
    return [by_pair[tuple(pair)] for pair in pairs]


def _compare_cells(
    table: Table, axis: str, compared: Sequence[Sequence[TableCell]]
) -> list[CellComparison]:
    if not compared:
        return []
    return contrasts.compare_cells(table.grid, table.measures, axis, compared, table.kind)


def _select_main_lines(lines: Sequence[CellComparison]) -> set[CellComparison]:
    """Selects among the comparisons of one protocol along one setting. It takes those in which the
    other settings are typical: the largest size, and the middle value of other numeric settings.
    For each significant rise or fall of a measure that these do not show, it adds the comparison
    with the largest change."""
    typical = [line for line in lines if line.is_typical]
    has_too_many = len(typical) > MAX_VALUES
    chosen = set() if has_too_many else {*typical}
    sizes_by_change: dict[tuple[int, str], dict[CellComparison, float]] = {}
    for line in lines:
        for column, effect in enumerate(line.effects):
            if effect.result == SIGNIFICANT:
                sizes = sizes_by_change.setdefault((column, effect.verdict), {})
                sizes[line] = _compute_effect_size(effect)
    for sizes in sizes_by_change.values():
        if has_too_many or chosen.isdisjoint(sizes):
            chosen.add(max(sizes, key=sizes.__getitem__))
    return chosen or {lines[-1]}


def _compute_effect_size(effect: MeasureEffect) -> float:
    low, *_, high = sorted(effect.values)
    return high / low if low else math.inf
