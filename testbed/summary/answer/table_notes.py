"""Writes the caveats and footnotes on the comparisons of a table.

A *row* has the summary statistics of one cell, and the `stated` rows are those that the text
mentions. A *measure* is a metric that has a column. `lines` are comparisons between cells, with one
*effect* (a change) per measure. An effect's `shape` describes its trend, such as a growth rate or a
peak, or says why nothing was tested. A cost (a count of messages or bytes) is *partial* if the
protocol was still sending when the count ended. `make_detail` makes a note that appears as a
footnote of the given columns, or else only with `--details`.

A table's `failed` cells missed hosts, and `swept` lists the settings that a sweep varied.
`table.shown` has its main metrics, and their `topic` says what the runs measure, such as the
delivery of one multicast. If the topic has no ideal (`best`) value, they measure only network load.

A `Mismatch` is a reason why means are not comparable. `UNEQUAL_AVERAGING_PERIODS` means that loads
were averaged over different periods, and `SLOW_TIMER_BIAS` that a protocol's slow timer makes a
measured load unreliable.
"""

from collections.abc import Iterator, Sequence
from dataclasses import replace

from testbed.evaluation.effects import comparability, compared_measures, contrasts, row_results
from testbed.evaluation.effects.comparability import Mismatch
from testbed.evaluation.effects.compared_measures import COVERAGE, NOT_SIGNIFICANT
from testbed.evaluation.effects.comparison_table import Table
from testbed.evaluation.effects.contrasts import CellComparison, MeasureEffect
from testbed.evaluation.rows import cell_row, cell_summary, figures
from testbed.evaluation.rows.cell_row import Row
from testbed.evaluation.rows.figures import count_valid_runs
from testbed.spelling import join_or_count
from testbed.summary.answer import (
    cell_sentences,
    metric_lines,
    remark_lines,
    result_words,
)
from testbed.summary.notes import (
    INSIGNIFICANT_RATIOS,
    MISSING_VALUES,
    PARTIAL_COSTS,
    Note,
    make_detail,
)

_FEW_RUNS = 5
"""With fewer runs, even a large difference is seldom significant."""


def describe_limits(table: Table, stated: Sequence[Row]) -> list[Note]:
    """Returns the prose summary's caveats on the values of the `stated` rows."""
    worst = [cell.row for cell in table.failed[:1]]
    explained = [row for row in worst if result_words.has_cause(row, table.shown, table.rows)]
    return [*remark_lines.describe_limits(table.rows, stated, explained, table.shown, table.swept)]


def list_footnotes(
    table: Table, lines: Sequence[CellComparison], stated: Sequence[Row]
) -> Iterator[Note]:
    """Yields the footnotes of a table: why hosts were missed, the caveats on the values of the
    `stated` rows, and why a column has no ratio."""
    rows, shown = table.rows, table.shown
    explained = [cell.row for cell in table.failed if result_words.has_cause(cell.row, shown, rows)]
    # With several failed cells, one footnote covers all rows. A failure detector needs none,
    # because `describe_limits` reports its unfinished runs.
    if explained and len(table.failed) > 1:
        explained = [] if shown.topic is figures.FAILURE_DETECTION else [*rows]
    cause = remark_lines.explain_misses(explained, shown, rows) if explained else ""
    if cause and len(table.failed) == 1 < len(rows):
        cause = f"for {cell_sentences.name_cells(table, table.failed, '')}, {cause}"
    if cause:
        # Attach the note to the missing values (`MISSING_VALUES`), or else to the column of reached
        # hosts.
        yield Note(cause, about=(MISSING_VALUES, COVERAGE))
    if table.failed:
        for note in cell_sentences.list_causes_of_misses(table):
            yield note if note.about else replace(note, about=(MISSING_VALUES, COVERAGE))
    yield from remark_lines.describe_limits(rows, stated, explained, shown, table.swept)
    yield from _explain_missing_ratios(lines)


def list_caveats(
    table: Table, lines: Sequence[CellComparison], stated: Sequence[Row]
) -> Iterator[Note]:
    """Yields the caveats on some comparisons, and on the `stated` rows. The prose summary and the
    terminal output both call it, each with the comparisons that it shows."""
    effects = [effect for line in lines for effect in line.effects]
    # This metric counts messages only until the last delivery, so state the totals as well.
    if any(each.measure.figure.metric == "traffic_to_last" for each in effects):
        yield from map(make_detail, _describe_totals(table))
    yield from map(Note, metric_lines.describe_missing(table.rows, table.measures))
    yield from map(
        Note, metric_lines.list_time_warnings(table.rows, [each.figure for each in table.measures])
    )
    yield from map(make_detail, _explain_missing_tests(lines))
    if any(measure.kind == compared_measures.LOAD for measure in table.measures):
        yield from (
            make_detail(text, compared_measures.LOAD)
            for text in metric_lines.explain_busiest_router(table.rows)
        )
    if not table.failed:
        yield from remark_lines.describe_causes(table.rows, table.swept)
    if not any(measure.kind == compared_measures.MISTAKES for measure in table.measures):
        # No column shows the false failure reports (`MISTAKES`), so a note does.
        yield from map(make_detail, remark_lines.describe_false_convictions(table.rows))
    if comparability.is_distorted_by_faults([cell.row for cell in table.cells], table.shown):
        which = "some" if any(effect.cells for effect in effects) else "the"
        yield Note(
            f"faults came too late or had unequal effects, so {which} cells are not comparable"
        )
    yield from remark_lines.describe_faults(table.rows, table.shown, table.swept)
    # A threshold on the fraction of hosts reached may also count hosts that a fault removed.
    yield from remark_lines.explain_bound_on_reach(table.rows)
    yield from _describe_cells_without_figures(table)
    if len(stated) > 1 == max(map(count_valid_runs, stated)) and not figures.is_saturated(
        table.rows
    ):
        yield make_detail("each figure is from one run")
    not_significant = [
        each for each in effects if each.result == NOT_SIGNIFICANT and not each.shape
    ]
    if not_significant and (warning := _warn_of_few_runs(not_significant)):
        # The table shows the ratios that are not significant in parentheses.
        yield make_detail(warning, INSIGNIFICANT_RATIOS)


def _describe_cells_without_figures(table: Table) -> Iterator[Note]:
    """Yields caveats on the cells that are in no comparison, for example because they have no
    load or no receiver."""
    topic, results = table.shown.topic, [*filter(figures.has_result, table.rows)]
    has_faults = any(row.get("faults") for row in results)
    if figures.is_saturated(results) and (has_faults or len(table.cells) < len(results)):
        yield Note("these runs measure load, not delivery: all hosts started with the message")
    if not (topic and table.cells):
        return
    if topic.best is None:
        loaded = {cell.row["protocol"] for cell in table.cells}
        idle = [*dict.fromkeys(r["protocol"] for r in results if r["protocol"] not in loaded)]
        if idle:
            rows = [row for row in results if row["protocol"] in idle]
            load = result_words.describe_no_load(topic, rows)
            yield Note(f"{join_or_count(idle, 'protocols')} {load}")
    elif rows := [row for row in results if not row_results.has_figures(row, table.shown)]:
        cells = [cell for cell in table.grid.cells if cell.row in rows]
        which = cell_sentences.name_cells(table, cells, f"{len(rows)} of {len(table.rows)} cells")
        reason = "too few runs have a result"
        if not any(map(figures.has_receiver, rows)):
            reason = result_words.describe_no_receiver(rows)
        elif all(
            table.shown.is_complete_success(row) and figures.count_stopped_runs(row) for row in rows
        ):
            reason = "no host had wrong data yet, but runs ended with deliveries missing"
        yield Note(
            f"the comparison excludes {which}: {reason}", short=f"no ratio for {which}: {reason}"
        )


def _describe_totals(table: Table) -> Iterator[str]:
    """Yields a sentence on the total traffic of each protocol that stopped by itself. A
    protocol that stops by itself may send most of its messages after the last delivery."""
    still_sending = {
        cell.row["protocol"] for cell in table.cells if cell_row.has_partial_costs(cell.row)
    }
    totals: dict[str, list[float]] = {}
    traffic = figures.make_figure("traffic")
    for cell in (cell for cell in table.cells if not cell_row.has_partial_costs(cell.row)):
        name = cell.row["protocol"]
        name = table.grid.names([cell])[0] if name in still_sending else name
        totals.setdefault(name, []).append(traffic.mean(cell.row).value)
    for name, means in totals.items():
        yield f"until it stopped, {name} sent {traffic.say(figures.format_span(means))}"


def _explain_missing_tests(lines: Sequence[CellComparison]) -> Iterator[str]:
    """Says why some effects have means but no test. Unequal faults have a caveat of their own."""
    # `untestable` has the cells whose means are shown, but may not be tested. `measure.applies`
    # says whether a mean may be tested, and `measure.obstacle` why it is missing.
    effects = [(each, line) for line in lines for each in line.effects if each.untestable]
    rows = [(each.measure, [cell.row for cell in line.cells]) for each, line in effects]
    if any(each.shape == contrasts.NO_TEST for each, _ in effects):
        has_time = any(
            measure.kind == compared_measures.TIME
            and not (measure.applies(row) or measure.obstacle(row))
            for measure, compared_rows in rows
            for row in compared_rows
        )
        times = "; times exclude missing deliveries" if has_time else ""
        yield f"no significance test where runs missed hosts or were cut short{times}"
    if mixed := [
        row
        for measure, compared_rows in rows
        if measure.mixes_counting_periods(compared_rows)
        for row in compared_rows
    ]:
        stopped, sending = _name_total_and_partial_counts(mixed)
        ends = f"{stopped} had stopped sending when counting ended, but {sending} had not"
        yield f"{contrasts.NOT_COMPARABLE}: {ends}"
    mismatches = {
        each for measure, compared_rows in rows for each in measure.find_mismatches(compared_rows)
    }
    if Mismatch.UNEQUAL_ROUND_LENGTHS in mismatches:
        yield f"{contrasts.NOT_COMPARABLE}: the figures depend on round lengths, which differ"
    mismatches -= {
        Mismatch.UNEQUAL_AVERAGING_PERIODS,
        Mismatch.TOTAL_AND_PARTIAL_COST,
        Mismatch.UNEQUAL_ROUND_LENGTHS,
    }
    # Other notes explain these two mismatches.
    mismatches -= {Mismatch.UNEQUAL_FAULT_EFFECTS, Mismatch.SLOW_TIMER_BIAS}
    yield from (f"{contrasts.NOT_COMPARABLE}: {each}" for each in Mismatch if each in mismatches)


def _explain_missing_ratios(lines: Sequence[CellComparison]) -> Iterator[Note]:
    """Yields a footnote for each column whose means are not comparable. Unequal faults concern all
    columns, so `list_caveats` reports them separately."""
    for line in lines:
        for measure in (
            each.measure for each in line.effects if each.shape == contrasts.NOT_COMPARABLE
        ):
            known = [cell.row for cell in line.cells if not measure.obstacle(cell.row)]
            metric = measure.figure.metric
            for mismatch in measure.find_mismatches(known):
                if mismatch is Mismatch.TOTAL_AND_PARTIAL_COST:
                    text = "not comparable with the unmarked costs, which are totals"
                    yield make_detail(text, PARTIAL_COSTS, metric)
                elif mismatch is Mismatch.UNEQUAL_AVERAGING_PERIODS:
                    text = "no ratio, because only some of the protocols stop sending by themselves"
                    yield make_detail(text, metric)
                elif mismatch is not Mismatch.UNEQUAL_FAULT_EFFECTS:
                    yield make_detail(f"no ratio where {mismatch}", metric)


def _name_total_and_partial_counts(rows: Sequence[Row]) -> tuple[str, str]:
    """Returns two phrases: the protocols or variants whose costs are totals, and the protocols or
    variants whose costs are partial."""
    protocols = [row["protocol"] for row in rows]
    for noun, names in (("protocols", protocols), ("variants", cell_summary.make_row_labels(rows))):
        name_and_is_partial = dict.fromkeys(
            zip(names, (cell_row.has_partial_costs(r) for r in rows), strict=True)
        )
        if len(name_and_is_partial) == len({*names}):
            total = [name for name, is_partial in name_and_is_partial if not is_partial]
            partial = [name for name, is_partial in name_and_is_partial if is_partial]
            return join_or_count(total, noun), join_or_count(partial, noun)
    return "some cells", "others"


def _warn_of_few_runs(not_significant: Sequence[MeasureEffect]) -> str:
    """Returns a warning if differences that are not significant are based on very few runs, or else
    ""."""
    measure, rows = (
        not_significant[0].measure,
        [cell.row for effect in not_significant for cell in effect.cells],
    )
    # Saturated runs divide a fixed number of rounds among them, so raising `repeats` would not
    # help.
    if figures.is_saturated(rows):
        samples = max(measure.figure.mean(row).runs for row in rows)
        caveat = "with so few runs, even a large difference may not be significant"
        return caveat if samples < _FEW_RUNS else ""
    if (runs := max(map(count_valid_runs, rows))) < _FEW_RUNS:
        return (
            f"with {runs} runs per cell, even a large difference may not be significant; increase "
            "repeats"
        )
    return ""
