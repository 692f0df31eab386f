"""Formats the results table, for the terminal and for pages.

Each cell is a row. Each measure (a metric with a column) has its mean, and its ratio to the
baseline. A series ends with a row for the change from its first cell to its last.
"""

from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, replace
from operator import methodcaller
from typing import Any

from testbed.evaluation.effects import comparability
from testbed.evaluation.effects.axes import BY_PROTOCOL, TableCell, group_by
from testbed.evaluation.effects.compared_measures import COVERAGE, MISSED, UNTESTED, Measure
from testbed.evaluation.effects.comparison_table import Table
from testbed.evaluation.effects.contrasts import NO_TEST, CellComparison, MeasureEffect
from testbed.evaluation.rows import cell_row, figures, measurement_checks, row_settings, run_kinds
from testbed.evaluation.rows.cell_row import Row
from testbed.experiment.expect.metric_traits import PERCENTILES
from testbed.experiment.faults.kinds import KINDS
from testbed.reports.terminal import (
    bound_columns,
    entry_marks,
    table_footnotes,
    table_layout,
    text_tables,
    verdict_blocks,
)
from testbed.reports.terminal.console import Terminal
from testbed.reports.terminal.table_layout import Heading, Texts
from testbed.reports.terminal.text_tables import Column
from testbed.summary.answer import metric_lines, sample_line
from testbed.summary.answer.answer import AnnotatedTable, Answer
from testbed.summary.answer.effect_words import format_factor, is_in_parentheses
from testbed.summary.answer.group_comparison import Comparison
from testbed.summary.notes import (
    INSIGNIFICANT_RATIOS,
    MISSING_VALUES,
    PARTIAL_COSTS,
    ROUND_LENGTH,
    Place,
    make_sentences,
    select_texts,
)

MAX_CELLS = 40
"""A terminal or a notebook shows no more cells."""
_LONGEST_BASELINE = 8
"""A longer name would widen each column of factors, so it stands below the table."""
INDENT = table_footnotes.INDENT


@dataclass(frozen=True)
class Change:
    """A table row that gives the change from the first cell of a series to its last."""

    label: str
    line: CellComparison


Rows = Sequence[TableCell | Change]


def show(
    console: Terminal, answer: Answer, *, details: bool = False, max_cells: int | None = MAX_CELLS
) -> None:
    """Prints the table with the sentences above and below it. `details` adds the caveats on
    figures that are not shown."""
    opening = list_opening_lines(answer)
    for at, text in enumerate(opening):
        console.say(text, style="" if at else "bold", indent=INDENT if at else 0)
    for table in answer.tables:
        lines, texts = _fit_to_width(table, max_cells, console.width, console.signs)
        console.unbroken("\n".join(["", *lines, ""] if opening or table.kind else [*lines, ""]))
        notes = [*texts.notes, *texts.details] if details else texts.notes
        console.say("\n".join(notes), indent=INDENT)
    if answer.tables:
        for line in make_sentences(select_texts(answer.footnotes, Place.LINE, Place.DETAILS)):
            console.say(line, indent=INDENT)


def show_bare(console: Terminal, answer: Answer) -> None:
    """Prints only the tables and their captions, or the whole answer if it has no table."""
    if not answer.tables:
        show(console, answer)
    for table in answer.tables:
        lines, texts = _fit_to_width(table, MAX_CELLS, console.width, console.signs)
        console.unbroken("\n".join([*lines, ""]))
        console.say("".join(texts.notes[:1]), indent=INDENT)


def list_opening_lines(answer: Answer) -> list[str]:
    """Returns the lines above the table, or the whole answer if it has no table."""
    if answer.given_headline is not None:
        return [answer.given_headline] if answer.given_headline else []
    if answer.tables:
        return [*make_sentences(select_texts(answer.statements, Place.LINE)), *answer.advice]
    lines = make_sentences(select_texts(answer.statements, Place.LINE, Place.DETAILS))
    if len(answer.single_cells) > 1:  # the caption covers all kinds of run, not only the last
        lines.append(answer.caption)
    else:
        lines[-1:] = filter(None, [" ".join([*lines[-1:], answer.caption]).strip()])
    lines += make_sentences(select_texts(answer.caveats, Place.LINE, Place.DETAILS))
    for row in (table.grid.cells[0].row for table in answer.single_cells):
        lines += bound_columns.describe_means(row)
    return lines


def _fit_to_width(
    table: AnnotatedTable, max_cells: int | None, width: int, signs: dict[int, str]
) -> tuple[list[str], Texts]:
    """Lays out a table for a terminal of this width, and returns its lines and its texts. If the
    usual form is too wide, the form with the fewest lines is chosen."""

    def lay_out(**form: bool) -> tuple[table_layout.Layout, Texts]:
        texts = tabulate(table, max_cells, **form)
        return table_layout.lay_out(texts, width, signs), texts

    forms = [lay_out()]
    usual = forms[0][0]
    if usual.breaks_names or usual.is_split:
        forms.append(lay_out(unnamed=True))
    if usual.is_split:
        forms.append(lay_out(narrow=True))
    layout, texts = min(forms, key=lambda form: (len(form[0].lines), form[0].breaks_names))
    return layout.lines, texts


def prepare_comparison(found: Comparison) -> tuple[Answer, list[Column], list[str]]:
    """Returns the answer, the columns and the notes that show a comparison. The columns replace the
    answer's table if the user chose metrics or that table compares nothing; otherwise they are
    empty."""
    answer = found.answer
    if found.has_chosen_metrics or not any(table.lines for table in answer.tables):
        columns = text_tables.make_comparison_columns(found)
        sample = "".join(sample_line.describe_sample(table.grid) for table in answer.tables)
        notes = text_tables.list_comparison_notes(found, sample)
        rows = [cell.row for table in answer.tables for cell in table.grid.cells]
        if (length := sample_line.describe_round(rows)) and length not in " ".join(notes):
            notes.append(length)
        unexplained = {row.label: row.figure.metric for row in found.rows if not row.note}
        for label, metric in unexplained.items():
            if period := run_kinds.describe_load_period(metric, rows):
                notes.append(f"{label}: averaged {period}")
        return replace(answer, tables=[]), columns, notes
    return (
        answer,
        [],
        text_tables.list_comparison_notes(replace(found, rows=[], infinite_metrics=())),
    )


def make_template_values(answer: Answer) -> dict[str, Any]:
    """Returns the values that the macro `answer` of a page needs."""
    return {
        "answer": answer,
        "laws": verdict_blocks.make_blocks(answer),
        "effects": [tabulate(table) for table in answer.tables],
        "all_effects": [_make_comparison_columns(table) for table in answer.tables if table.lines],
    }


def _make_comparison_columns(table: Table) -> list[Column]:
    """Returns the columns of a table that lists every comparison, including the comparisons along
    the outer settings. Each factor has its interval."""
    lines = [line.between_ends for line in table.lines]
    return [Column("comparison", [f"{line.name} {line.heading}" for line in lines])] + [
        Column(measure.head, [format_factor(line, at, interval=True) for line in lines])
        for at, measure in enumerate(table.measures)
    ]


def tabulate(
    table: AnnotatedTable,
    max_cells: int | None = None,
    *,
    narrow: bool = False,
    unnamed: bool = False,
) -> Texts:
    """Formats a table as texts: row labels, columns and notes. With `narrow`, non-numeric settings
    become part of the row names. With `unnamed`, a name that all rows share moves into the
    caption."""
    cells = _select_cells(table, max_cells or len(table.grid.cells))
    keys, inner = _choose_setting_columns(table, cells)
    if narrow:
        keys = [
            key for key in keys if key in (inner, *table.grid.numeric, *row_settings.IN_COLUMNS)
        ]
    names = dict(zip(cells, table.grid.names(cells, but=keys), strict=True))
    rows = [*_arrange_rows(table, names, keys, inner)]
    base = _name_baseline(table)
    versus = f"vs {base}" if len(base) <= _LONGEST_BASELINE else "ratio"
    headings = [*_make_headings(table, rows, versus)]
    labels = _make_label_columns(rows, names, keys)
    if narrow:  # lets a head wrap after an underscore
        labels = [replace(column, head=column.head.replace("_", "_ ")) for column in labels]
    name = ""
    if unnamed and keys and len({*names.values()}) == 1:
        name, labels[0] = names[cells[0]], Column("", [""] * len(rows))
    caption = " ".join(make_sentences(_write_caption(table, cells, headings, name, base)))
    columns = [column for heading in headings for column in heading.columns]
    legend = [
        *_explain_parentheses(table, rows),
        *entry_marks.explain_signs([entry for column in columns for entry in column.entries]),
        *(mark for column in columns for mark in column.marks),
    ]
    signs = _choose_caveat_signs(table, cells)
    headings, footnotes, unplaced = table_footnotes.add_footnotes(
        headings, legend, table.notes, signs
    )
    lines, details = (
        make_sentences(select_texts(unplaced, p)) for p in (Place.LINE, Place.DETAILS)
    )
    changes = [at for at, row in enumerate(rows) if isinstance(row, Change)]
    return Texts(labels, headings, [caption, *footnotes, *lines], details, changes)


def _name_baseline(table: Table) -> str:
    baseline = dict(table.baseline)
    protocol, variant = baseline.pop("protocol", ""), row_settings.format_settings(baseline)
    return row_settings.format_label(protocol, variant) if protocol else variant or "first"


def _choose_caveat_signs(table: Table, cells: Sequence[TableCell]) -> dict[str, str]:
    """Returns the sign for each subject of caveats that is no column. Gaps get "-" only if the
    cells that lack a mean are exactly the failed ones."""
    signs = {INSIGNIFICANT_RATIOS: "( )", PARTIAL_COSTS: "*"}
    measures = [measure for _, measure in _order_measures(table, [cell.row for cell in cells])]
    with_gaps = {c for c in cells if any(_explain_missing_mean(m, c.row) for m in measures)}
    if with_gaps == {*table.failed}:
        signs[MISSING_VALUES] = "-"
    return signs


def _write_caption(
    table: AnnotatedTable,
    cells: Sequence[TableCell],
    headings: Sequence[Heading],
    name: str,
    base: str,
) -> Iterator[str]:
    """Yields the sentences of a table's caption, which say what was run. `name` is the name that
    all rows share, if no column shows it. `base` is the name of the baseline."""
    rows, total = [cell.row for cell in cells], len(table.grid.cells)
    columns = [column for heading in headings for column in heading.columns]
    if len(cells) < total:
        yield f"showing {len(cells)} of {total:,} cells; the HTML report lists them all"
    parts = [name, f"{sample_line.describe_sample(table.grid, cells)} {table.kind}".strip()]
    if any(entry.has_interval for column in columns for entry in column.entries):
        parts.append("with 95% CIs")
    yield ", ".join(filter(None, parts))
    if len(base) > _LONGEST_BASELINE and any(each.has_factors for each in headings):
        yield f"ratios are relative to {base}"
    yield from _describe_workload_and_loss(table, rows)
    subjects = {subject for note in table.notes for subject in note.about}
    needs_round = ROUND_LENGTH in subjects or any(column.needs_round for column in columns)
    if needs_round or sample_line.describe_round(rows):
        yield measurement_checks.describe_rounds_of_rows(rows)
    if hidden := [cell.row for cell in table.failed if cell not in cells]:
        coverage = table.measures[0].shown.share(hidden[0]) if table.measures else 0
        lowest = f"{figures.format_part_of_whole(100 * coverage, 100)}%"
        yield (
            f"{len(hidden):,} of the cells that are not shown had incomplete coverage, as low as "
            f"{lowest}"
        )


def _describe_workload_and_loss(table: Table, rows: Sequence[Row]) -> Iterator[str]:
    """Yields the notes on the length of streams, on settings that are paired with the size, and on
    further packet loss."""
    counts = [row.get("messages") or 0 for row in rows]
    if all(cell_row.is_stream(row) and not row.get("live") for row in rows) and min(counts) > 1:
        yield f"each source sends {figures.format_span(counts, max(counts))} multicasts per run"
    *paired, loss = text_tables.make_setting_columns(rows, excluded=table.grid.swept)
    yield from dict.fromkeys(each.note for each in paired)
    kinds = (KINDS[kind] for row in rows for kind in row.get("fault_kinds", ()))
    if not any(kind.acts_on_packets or "drop" in kind.steps for kind in kinds):  # see `faults:`
        yield loss.note


def _explain_parentheses(table: Table, rows: Rows) -> list[tuple[str, str]]:
    """Returns the legend entry for factors in parentheses, if there are any. It says "may be
    chance" only if such a factor was tested."""
    lines = (
        row.line if isinstance(row, Change) else table.against_baseline.get(row) for row in rows
    )
    effects = [
        (line, effect)
        for line in filter(None, lines)
        for at, effect in enumerate(line.effects)
        if is_in_parentheses(line, at)
    ]
    untested = [
        _explain_missing_test(line, each) for line, each in effects if each.result == UNTESTED
    ]
    reasons = ["not statistically significant"] if len(untested) < len(effects) else []
    if any(effect.is_significant_alone for _, effect in effects):
        reasons[0] += ", after correction for multiple comparisons"
    if untested:
        reasons.append(
            f"not tested for significance, because {' or '.join(dict.fromkeys(untested))}"
        )
    return [("( )", ", or ".join(reasons))] if reasons else []


def _explain_missing_test(line: CellComparison, effect: MeasureEffect) -> str:
    if effect.shape == NO_TEST:
        return "runs missed hosts or were cut short"
    rows = [cell.row for cell in line.cells]
    if line.axis == BY_PROTOCOL and not comparability.faults_struck_equally(
        rows, effect.measure.shown
    ):
        return "faults affected the rows unequally"
    return "there are too few independent runs"


def _select_cells(table: Table, count: int) -> list[TableCell]:
    """Returns at most `count` cells to show. A larger grid is cut to its largest size, and the
    headline's cells are kept first."""
    cells = table.grid.cells
    if len(cells) <= count:
        return cells
    largest = max(
        group_by(cells, lambda cell: cell.row["nodes"]), key=lambda own: own[0].row["nodes"]
    )
    cells = largest if len(largest) > 1 else cells
    stated = {cell for line in table.main_lines for each in line.effects for cell in each.shown}
    chosen = {*sorted(cells, key=lambda cell: cell not in stated)[:count]}
    return [cell for cell in cells if cell in chosen]


def _choose_setting_columns(table: Table, cells: Sequence[TableCell]) -> tuple[list[str], str]:
    """Returns the settings that get a column, and the setting along which the series run ("" if
    none does). For the series, the numeric setting with the most values is preferred."""
    grid, differing = table.grid, row_settings.list_differing([cell.settings for cell in cells])
    keys = [n for n in differing if n != "protocol" and all(n in c.settings for c in cells)]
    has_several_protocols = "protocol" in table.baseline
    axes = [
        axis
        for axis in grid.axes
        if axis in differing and any(line.axis == axis for line in table.lines)
        if axis not in table.baseline or (has_several_protocols and axis in grid.numeric)
        if axis in keys or axis in grid.numeric
    ]
    axes.sort(key=lambda axis: (axis in grid.numeric, len({c.settings.get(axis) for c in cells})))
    inner = axes[-1:]
    return [*(key for key in keys if key not in inner), *inner], "".join(inner)


def _arrange_rows(
    table: Table, names: Mapping[TableCell, str], keys: Sequence[str], inner: str
) -> Iterator[TableCell | Change]:
    """Yields the table's rows: the cells, grouped by name and outer settings, with a row for the
    change after each series."""
    grid, groups = table.grid, group_by(names, names.__getitem__)
    for key in (key for key in keys if key in grid.axes):
        if key in grid.numeric:
            for cells in groups:
                cells.sort(key=lambda cell: cell.position(key) if key in cell.settings else 0)
        if key != inner:
            groups = [
                own for cells in groups for own in group_by(cells, methodcaller("label", key))
            ]
    for cells in groups:
        yield from cells
        lines = [
            n for n in table.lines if n.axis == inner and {n.cells[0], n.cells[-1]} <= {*cells}
        ]
        for line in (line for line in lines if line.cells[0] is lines[0].cells[0]):
            span = " vs ".join(line.cells[at].label(inner) for at in (-1, 0))
            is_whole = len(lines) == 1 and {cells[0], cells[-1]} <= {*line.cells}
            yield Change("change" if is_whole else span, line.between_ends)


def _make_label_columns(
    rows: Rows, names: Mapping[TableCell, str], keys: Sequence[str]
) -> list[Column]:
    """Returns the columns that identify the rows. A name or an outer value is left blank if it
    repeats the row above."""
    labels: list[list[str]] = []
    above: list[str] = []
    for row in rows:
        if isinstance(row, Change):
            labels.append([""] * len(keys) + [row.label])
            continue
        own = [names[row], *map(row.label, keys)]
        same = max(count for count in range(len(own)) if own[:count] == above[:count])
        labels.append([""] * same + own[same:])
        above = own
    heads = {"nodes": "hosts", "loss_ratio": row_settings.name_loss([cell.row for cell in names])}
    columns = zip(["protocol", *keys], *labels, strict=True)
    return [Column(heads.get(key, key), texts) for key, *texts in columns]


def _make_headings(table: Table, rows: Rows, versus: str) -> Iterator[Heading]:
    """Yields the columns of each measure that some cell has, and of each bound's metric."""
    summaries = [row.row for row in rows if isinstance(row, TableCell)]

    def add_change_rows(column: Column, head: str, at: int | None = None) -> Column:
        """Extends a column that has a text for each cell to the rows of change. These show the
        factor of the measure with the index `at`, or else stay empty."""
        own = iter(column.cells)
        texts = [
            next(own)
            if isinstance(row, TableCell)
            else ""
            if at is None
            else format_factor(row.line, at)
            for row in rows
        ]
        return replace(column, head=head, cells=texts)

    if any(row["voided"] for row in summaries):
        yield Heading(
            "",
            [add_change_rows(Column("", [*map(text_tables.format_run_count, summaries)]), "runs")],
        )
    measures = _order_measures(table, summaries)
    for at, measure in measures:
        means = _format_means(measure, summaries)
        lines = (
            table.against_baseline.get(row) if isinstance(row, TableCell) else None for row in rows
        )
        factors = Column(versus, [format_factor(line, at) if line else "" for line in lines])
        has_factors = any(factors.cells) and measure.kind != COVERAGE
        head = "all runs" if measure.figure.metric in PERCENTILES else "mean"
        columns = [add_change_rows(means, head, at), *([factors] if has_factors else [])]
        topic = measure.shown.topic
        is_coverage = topic and topic.best == 1 and topic.metric == measure.figure.metric
        subjects = measure.figure.metric, COVERAGE if is_coverage else measure.kind
        yield Heading(means.head, columns, has_factors, subjects)
    stated = {measure.figure.metric for _, measure in measures}
    for column in () if stated else text_tables.make_result_columns(summaries)[1:]:
        yield Heading(column.head, [add_change_rows(column, "mean")])
    for heading in bound_columns.make_headings(summaries, stated):
        yield replace(
            heading, columns=[add_change_rows(each, each.head) for each in heading.columns]
        )


def _order_measures(table: Table, rows: Sequence[Row]) -> list[tuple[int, Measure]]:
    """Returns the measures that some row has, each with its index. The coverage comes first,
    because missed hosts change the meaning of all others."""
    indexed = sorted(enumerate(table.measures), key=lambda pair: pair[1].kind != COVERAGE)
    return [
        (at, each) for at, each in indexed if not all(_explain_missing_mean(each, r) for r in rows)
    ]


def _explain_missing_mean(measure: Measure, row: Row) -> str:
    """Returns why a row has no mean of a measure; "" if it has one."""
    return measure.obstacle(row) if figures.has_result(row) else "no result"


def _format_means(measure: Measure, rows: Sequence[Row]) -> Column:
    gaps = [_explain_missing_mean(measure, row) for row in rows]
    known = [row for row, gap in zip(rows, gaps, strict=True) if not gap]
    if measure.kind == COVERAGE:
        column = Column("", [measure.amounts([row]) for row in known])
    else:
        column = text_tables.make_metric_column(measure.figure, known, narrow=True)
    if omission := max(metric_lines.describe_omission(measure, row) for row in known):
        column = replace(column, note=column.note or omission)
    signs = ["?" if measure.is_biased(row) else "" for row in known]
    if any(signs):
        column = replace(
            column, marks=(*column.marks, ("?", "unreliable measurement, so no ratio is shown"))
        )
    means = map(str.__add__, column.cells, signs)
    is_half = measure.figure.metric.endswith("_to_half")
    missed = "some runs did not reach half of the hosts" if is_half else "some runs missed hosts"
    reasons = " or ".join(dict.fromkeys(missed if gap == MISSED else gap for gap in gaps if gap))
    subject = f"{measure.figure.metric} is" if measure.figure.metric in PERCENTILES else "no mean:"
    return replace(
        column,
        head=measure.head + column.head_mark,
        cells=["-" if gap else next(means) for gap in gaps],
        marks=(("-", f"{subject} {reasons}"), *column.marks) if reasons else column.marks,
    )
