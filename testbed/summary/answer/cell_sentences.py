"""Writes the sentences on single cells of a table: their results, missed hosts and thresholds.

A *row* has the summary statistics of one cell. A *measure* is a metric that has a column. A table's
`lines` are its comparisons between cells, with one *effect* per measure. Its `failed` cells missed
hosts, its `grid` names the cells by their settings, and `swept` lists the settings that a sweep
varied. `shown` has the main metrics of the table. Its `topic` says what the runs measure, such as a
`SINGLE_MULTICAST`, a `STREAM` of multicasts, or the agreement of `REPLICATED_DATA`.
`shown.share(row)` is the fraction of success, such as the fraction of hosts reached.
"""

from collections.abc import Iterator, Sequence

from testbed.analysis.queries import missed_hosts
from testbed.evaluation.effects import (
    comparability,
    compared_measures,
)
from testbed.evaluation.effects.axes import TableCell, describe_axis_values
from testbed.evaluation.effects.comparison_table import Table
from testbed.evaluation.rows import cell_row, figures
from testbed.spelling import MAX_NAMED, join_or_count
from testbed.summary.answer import (
    metric_lines,
    remark_lines,
    result_words,
)
from testbed.summary.notes import Note
from testbed.verdicts.verdict import REFUTED, Verdict


def describe_results(
    table: Table, single_cells: Sequence[TableCell]
) -> tuple[list[Note], list[Note]]:
    """Returns two lists: sentences on the cells that missed hosts and on the cells in
    `single_cells`, and the sentences among them that must also appear below the table."""
    results = [*_describe_failures(table, with_costs=not table.lines)]
    results += (Note(_describe_cell(table, cell)) for cell in single_cells)
    # These sentences are repeated below the table, because no column says that a failure detector
    # did not report a paused host, or why nothing can be compared.
    below = [
        Note(_describe_cell(table, cell)) for cell in single_cells if cell_row.is_detector(cell.row)
    ]
    if not (results or table.lines):
        note = Note(_describe_protocols_and_sizes(table))
        results, below = [note], [note]
    if len(table.rows) == 1:
        results += map(Note, metric_lines.describe_means(table.rows[0], table.measures))
    return results, below


def choose_cells_to_describe(table: Table) -> list[TableCell]:
    """Returns the successful cells that get a sentence of their own. There are none if more than
    two succeeded, if a comparison covers the first measure, or if faults affected the cells
    unequally."""
    cells = [cell for cell in table.cells if cell not in table.failed]
    if len(cells) > 2 or any(line.effects[0].cells for line in table.lines):
        return []
    rows = [cell.row for cell in (*cells, *table.failed[:2])]
    if comparability.is_distorted_by_faults(rows, table.shown):
        return []
    # The headline states the comparisons in `main_lines`, with the means of their `shown` cells.
    headline_cells = {cell for line in table.main_lines for cell in line.effects[0].shown}
    # A failure detector always gets a sentence. Nothing else says that it did not report a paused
    # host as failed, which may be the correct behaviour.
    return [cell for cell in cells if cell not in headline_cells or cell_row.is_detector(cell.row)]


def _describe_cell(table: Table, cell: TableCell, *, with_costs: bool = True) -> str:
    """Returns a sentence on a cell's result. `with_costs` adds figures such as the messages per
    host and the core's load."""
    measures = table.default_measures if with_costs else []
    text = result_words.describe_result(cell.row, table.shown, measures, table.rows)
    states_size = result_words.states_size(cell.row, table.shown)
    return prefix_conditions(
        table, [cell], f"{table.grid.names([cell])[0]} {text}", not states_size
    )


def _describe_protocols_and_sizes(table: Table) -> str:
    protocols = join_or_count([*dict.fromkeys(r["protocol"] for r in table.rows)], "protocols")
    sizes = figures.format_span([row["nodes"] for row in table.rows])
    result = result_words.describe_uncompared(table.rows, table.shown)
    return f"{protocols} ran with {sizes} hosts{result}"


def prefix_conditions(
    table: Table, cells: Sequence[TableCell], text: str, needs_size: bool = True
) -> str:
    """Returns the text with the conditions of the cells before it."""
    # `table.kind` is a label for saturated runs if a script saved several kinds of run; else "".
    parts = [table.kind, _describe_conditions(table, cells, needs_size), text]
    return ", ".join(filter(None, parts))


def _describe_conditions(table: Table, cells: Sequence[TableCell], needs_size: bool = True) -> str:
    """Returns the conditions of the cells in words. A load cannot be interpreted without the number
    of hosts, so a table without a latency names that number even if all rows share it."""
    needs_size &= len({row["nodes"] for row in table.rows}) > 1 or not table.shown.time
    return table.grid.conditions(cells, with_size=needs_size)


def name_cells(table: Table, cells: Sequence[TableCell], otherwise: str) -> str:
    """Names the cells, as in `runs with fan_out = 2, 3, 4` or `push and tree`. Returns
    `otherwise` if they have no short name."""
    axes = table.grid.numeric
    is_series = table.grid.varied == axes and len({r["protocol"] for r in table.rows}) == 1
    if is_series and len(axes) == 1 and len(cells) <= 2 * MAX_NAMED:
        ordered = sorted(cells, key=lambda cell: cell.position(axes[0]))
        return f"runs {describe_axis_values(axes[0], ordered, ', ')}"
    if len(cells) > 2:
        return otherwise
    names = (
        f"{table.grid.names([c])[0]} {_describe_conditions(table, [c]) if axes else ''}".strip()
        for c in cells
    )
    return join_or_count([*names])


def _describe_failures(table: Table, *, with_costs: bool) -> Iterator[Note]:
    """Yields sentences on the cell that missed the most hosts, on the other failed cells, and
    on possible causes."""
    if not table.failed:
        return
    worst, *others = table.failed
    yield Note(_describe_cell(table, worst, with_costs=with_costs))
    if others:
        fractions = figures.format_span(
            [100 * table.shown.share(cell.row) for cell in others], 100, "%"
        )
        hosts = compared_measures.name_counted_hosts([cell.row for cell in others])
        if table.shown.topic is figures.REPLICATED_DATA:
            fractions += " of the replicas"
        elif table.shown.topic is figures.SINGLE_MULTICAST and hosts != compared_measures.ALL_HOSTS:
            fractions += f" of the {hosts}"
        subject = name_cells(table, others, f"{len(others)} more cells")
        yield Note(f"{subject} also had incomplete coverage ({fractions})")
    yield from list_causes_of_misses(table)


def list_causes_of_misses(table: Table) -> Iterator[Note]:
    """Yields sentences on possible causes of missed hosts, and on what these hosts have in
    common."""
    worst = table.failed[0]
    yield from remark_lines.describe_causes(table.rows, table.swept)
    if result_words.waits_for_first_round(worst.row):
        timing = f"with timing = {worst.row['timing']}, hosts gossip only after receiving one"
        yield Note(
            prefix_conditions(
                table, [worst], f"{table.grid.names([worst])[0]} sent no payload, and {timing}"
            )
        )
    with_pattern = [cell for cell in table.failed if cell.row.get("missed_pattern")]
    if with_pattern:
        yield Note(_describe_missed_pattern(table, with_pattern[0]))


def _describe_missed_pattern(table: Table, cell: TableCell) -> str:
    """Returns a sentence on what the missed hosts of a cell have in common."""
    name = f" of {table.grid.names([cell])[0]}" if len(table.rows) > 1 else ""
    return prefix_conditions(
        table, [cell], missed_hosts.describe_pattern(cell.row["missed_pattern"] or {}, name)
    )


def describe_broken_bounds(table: Table, bounds: Sequence[Verdict]) -> Iterator[str]:
    """Yields sentences that say which cells exceeded each threshold, or how the only cell did.
    `bounds` are the stored verdicts on the thresholds, whose `part` is the threshold's name. They
    take precedence over the verdicts in the rows."""
    refuted = {each.part: each.refutation for each in bounds if each.verdict == REFUTED}
    if bounds and len(table.grid.cells) == 1 and not table.swept:
        for part, refutation in (
            (part, refutation) for part, refutation in refuted.items() if refutation
        ):
            yield f"{part}: {refutation.partition(';')[0]}"
        return
    tested = [cell for cell in table.grid.cells if cell.row.get("bounds")]
    cells_by_bound: dict[str, list[TableCell]] = {}
    for cell in tested:
        for each in cell.row["bounds"]:
            if each["verdict"] == REFUTED and (each["bound"] in refuted or not bounds):
                cells_by_bound.setdefault(each["bound"], []).append(cell)
    for bound, cells in cells_by_bound.items():
        subject = name_cells(table, cells, f"{len(cells)} of {len(tested)} configurations")
        yield f"the limit {bound} is refuted for {subject}"
