"""The table of an answer, for the terminal and for pages.

Each cell is a row. Each measure has its mean, and its factor against the baseline. A series ends
with a row for the change from its first cell to its last.
"""

from __future__ import annotations

import math
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, replace
from operator import methodcaller
from typing import Any

from testbed.analysis.summaries import _cheapest, _remarks, _settings, figures
from testbed.analysis.summaries._answer import Answer, sentences
from testbed.analysis.summaries._axes import TableCell, group
from testbed.analysis.summaries._effects import CellComparison, Table
from testbed.analysis.summaries._measures import COVERAGE, UNTESTED, Measure
from testbed.analysis.summaries._row import Row
from testbed.analysis.summaries.differences import Comparison
from testbed.analysis.verdicts.verdict import REFUTED, SUPPORTED, VERIFIED
from testbed.reports import _law_verdicts, _marks, _table_layout, text_tables
from testbed.reports._table_layout import Heading, Texts
from testbed.reports.terminal import Terminal
from testbed.reports.text_tables import Column

MAX_CELLS = 40
"""A terminal or a notebook shows no more cells."""
_LONGEST_BASELINE = 8
"""A longer name would widen each column of factors, so it stands below the table."""
INDENT = len("( ) ")
"""The width of the marks below a table, and the indent of each wrapped line there."""
_BOUND_WORDS = {SUPPORTED: "kept", VERIFIED: "kept", REFUTED: "broken"}


@dataclass(frozen=True)
class Change:
    """A row below a series."""

    label: str
    line: CellComparison


Rows = Sequence[TableCell | Change]


def show(console: Terminal, answer: Answer) -> None:
    """Prints the sentences, the table, and the notes on it. A single cell has no table, so a line
    has the means that its bounds are about, and another one the figures that decided."""
    signs = str.maketrans({"×": "x", "±": "+-"}) if console.options.ascii_only else {}
    if answer.opening:
        console.say(answer.opening, style="bold")
    if (
        not answer.tables
        and len(answer.rows) == 1
        and (of_bounds := _cheapest.bound_figures(answer.rows))
    ):
        columns = (text_tables.of_figure(each, answer.rows) for each in of_bounds)
        means = ", ".join(f"{each.head} {each.cells[0]}" for each in columns if each.cells[0])
        console.say(f"means: {means}".translate(signs), indent=2)
    if not answer.tables and len(answer.rows) == 1:
        for each in answer.rows[0].get("bounds", ()):
            if each.get("share") and (share := _format_measured(each)):
                needed = f"{_percent(each['share'])} must"
                console.say(f"{each['bound']}: {share} of the runs kept it; {needed}", indent=2)
    for table in answer.tables:
        texts = tabulate(table, answer.closing, MAX_CELLS)
        lines = _table_layout.lay_out(texts, console.width, signs)
        if "" in lines:  # it took several blocks
            narrow = tabulate(table, answer.closing, MAX_CELLS, narrow=True)
            lines = min(lines, _table_layout.lay_out(narrow, console.width, signs), key=len)
        console.unbroken(
            "\n".join(["", *lines, ""] if answer.opening or table.kind else [*lines, ""])
        )
        console.say("\n".join(texts.notes), indent=INDENT)
    for line in dict.fromkeys(answer.footnotes) if answer.tables else ():
        console.say(line, indent=INDENT)


def for_comparison(found: Comparison) -> tuple[Answer, list[Column], list[str]]:
    """The answer of `compare` with its table, or else the columns of the metrics that were asked
    for; and the notes."""
    answer = found._answer
    if found.has_chosen_metrics or not any(table.lines for table in answer.tables):
        columns = text_tables.of_differences(found)
        return replace(answer, tables=[]), columns, text_tables.not_compared(found)
    return answer, [], text_tables.not_compared(replace(found, rows=[], never=()))


def for_template(answer: Answer) -> dict[str, Any]:
    """The values that the macro `answer` of a page needs."""
    return {
        "answer": answer,
        "laws": _law_verdicts.make_blocks(answer.laws),
        "effects": [tabulate(table, answer.closing) for table in answer.tables],
        "all_effects": [_list_comparisons(table) for table in answer.tables if table.lines],
    }


def _list_comparisons(table: Table) -> list[Column]:
    """All lines, also those along the outer settings. Each factor has its interval."""
    lines = [line.between_ends for line in table.lines]
    return [Column("comparison", [f"{line.name} {line.heading}" for line in lines])] + [
        Column(measure.head, [line.factor(at, interval=True) for line in lines])
        for at, measure in enumerate(table.measures)
    ]


def tabulate(
    table: Table, closing: str, max_cells: int | None = None, *, narrow: bool = False
) -> Texts:
    """The texts of a table. Its notes leave out what the `closing` below them says. In a
    `narrow` one, settings that are no numbers join the names, which may stand above their rows."""
    cells = _select(table, max_cells or len(table.grid.cells))
    keys, inner = _choose_keys(table, cells)
    if narrow:
        keys = [key for key in keys if key in (inner, *table.grid.numeric, *_settings.IN_COLUMNS)]
    names = dict(zip(cells, table.grid.names(cells, but=keys), strict=True))
    rows = [*_arrange(table, names, keys, inner)]
    summaries = [cell.row for cell in cells]
    baseline = dict(table.baseline)
    protocol, variant = baseline.pop("protocol", ""), _settings.phrases(baseline)
    base = _settings.label(protocol, variant) if protocol else variant or "first"
    versus = f"vs {base}" if len(base) <= _LONGEST_BASELINE else "factor"
    headings = [*_make_headings(table, rows, versus)]
    columns = [
        replace(column, terms="") if column.terms[1:] in closing else column
        for heading in headings
        for column in heading.columns
    ]
    runs = figures.span([*filter(None, map(figures.healthy, summaries))] or [0])
    sample = "single runs" if runs == "1" else f"means of {runs} runs"
    conditions = f"{table.grid.conditions(cells, with_size=True)} {table.kind}".strip()
    entries = [entry for column in columns for entry in column.entries]
    total = len(table.grid.cells)
    settings = text_tables.of_settings(summaries, excluded=table.grid.swept)
    remarks = dict.fromkeys(each.note for each in settings)
    opening = [
        f"these are {len(cells)} of {total:,} cells; the report page has all"
        if len(cells) < total
        else "",
        f"{sample}{_remarks.describe_length(summaries)} {conditions}".strip()
        + (", with 95% intervals" if any(each.has_interval for each in entries) else ""),
        f"factors are against {base}"
        if len(base) > _LONGEST_BASELINE and any(each.has_factors for each in headings)
        else "",
        *remarks,
        *dict.fromkeys(column.terms for column in columns if "*" not in dict(column.marks)),
    ]
    marks = _explain_parentheses(table, rows)
    marks += _marks.explain(entries)
    marks += dict.fromkeys(mark for column in columns for mark in column.marks)
    notes = [
        " ".join(sentences(opening)),
        *(f"{sign} ".ljust(INDENT) + meaning for sign, meaning in marks),
        *sentences(dict.fromkeys(column.note for column in columns)),
    ]
    labels = _name_rows(rows, names, keys)
    if narrow:  # lets a head wrap after an underscore
        labels = [replace(column, head=column.head.replace("_", "_ ")) for column in labels]
    return Texts(labels, headings, notes)


def _explain_parentheses(table: Table, rows: Rows) -> list[tuple[str, str]]:
    """Only a factor that was tested can be said to lie within chance."""
    lines = (row.line if isinstance(row, Change) else table.rivals.get(row) for row in rows)
    reasons = {
        "has no test" if effect.result == UNTESTED else "may be chance"
        for line in filter(None, lines)
        for at, effect in enumerate(line.effects)
        if line.is_unproven(at)
    }
    return [("( )", " or ".join(sorted(reasons)))] if reasons else []


def _select(table: Table, count: int) -> list[TableCell]:
    """At most `count` cells. A larger grid is cut to its largest size, and the headline's cells
    are kept first."""
    cells = table.grid.cells
    if len(cells) <= count:
        return cells
    largest = max(group(cells, lambda cell: cell.row["nodes"]), key=lambda own: own[0].row["nodes"])
    cells = largest if len(largest) > 1 else cells
    stated = {cell for line in table.main_lines for each in line.effects for cell in each.shown}
    chosen = {*sorted(cells, key=lambda cell: cell not in stated)[:count]}
    return [cell for cell in cells if cell in chosen]


def _choose_keys(table: Table, cells: Sequence[TableCell]) -> tuple[list[str], str]:
    """The settings that have a column, and the one along which the series run, if any. That is the
    number with the most values. An option of only some protocols is in their names."""
    grid, differing = table.grid, _settings.differing([cell.settings for cell in cells])
    keys = [n for n in differing if n != "protocol" and all(n in c.settings for c in cells)]
    has_rivals = "protocol" in table.baseline
    axes = [
        axis
        for axis in grid.axes
        if axis in differing and any(line.axis == axis for line in table.lines)
        if axis not in table.baseline or (has_rivals and axis in grid.numeric)
        if axis in keys or axis in grid.numeric
    ]
    axes.sort(key=lambda axis: (axis in grid.numeric, len({c.settings.get(axis) for c in cells})))
    inner = axes[-1:]
    return [*(key for key in keys if key not in inner), *inner], "".join(inner)


def _arrange(
    table: Table, names: Mapping[TableCell, str], keys: Sequence[str], inner: str
) -> Iterator[TableCell | Change]:
    """The cells by name and outer settings. Each series is followed by its change."""
    grid, groups = table.grid, group(names, names.__getitem__)
    for key in (key for key in keys if key in grid.axes):
        if key in grid.numeric:
            for cells in groups:
                cells.sort(key=lambda cell: cell.position(key) if key in cell.settings else 0)
        if key != inner:
            groups = [own for cells in groups for own in group(cells, methodcaller("label", key))]
    for cells in groups:
        yield from cells
        lines = [
            n for n in table.lines if n.axis == inner and {n.cells[0], n.cells[-1]} <= {*cells}
        ]
        for line in (line for line in lines if line.cells[0] is lines[0].cells[0]):
            span = " vs ".join(line.cells[at].label(inner) for at in (-1, 0))
            is_whole = len(lines) == 1 and {cells[0], cells[-1]} <= {*line.cells}
            yield Change("change" if is_whole else span, line.between_ends)


def _name_rows(rows: Rows, names: Mapping[TableCell, str], keys: Sequence[str]) -> list[Column]:
    """The columns that tell the rows apart. A name or an outer value stands only once."""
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
    heads = {"nodes": "hosts", "loss_ratio": _settings.loss_noun([cell.row for cell in names])}
    columns = zip(["protocol", *keys], *labels, strict=True)
    return [Column(heads.get(key, key), texts) for key, *texts in columns]


def _make_headings(table: Table, rows: Rows, versus: str) -> Iterator[Heading]:
    """The columns of each measure that some cell has, and of each bound."""
    summaries = [row.row for row in rows if isinstance(row, TableCell)]

    def spread(column: Column, head: str, at: int | None = None) -> Column:
        """From a text for each cell to one for each row, with the changes of a measure."""
        own = iter(column.cells)
        texts = [
            next(own) if isinstance(row, TableCell) else "" if at is None else row.line.factor(at)
            for row in rows
        ]
        return replace(column, head=head, cells=texts)

    if any(row["voided"] for row in summaries):
        yield Heading("", [spread(Column("", [*map(text_tables.runs, summaries)]), "runs")])
    stated = set()
    for at, measure in enumerate(table.measures):
        if all(_explain_gap(measure, row) for row in summaries):
            continue
        stated.add(measure.figure.metric)
        means = _format_means(measure, summaries)
        lines = (table.rivals.get(row) if isinstance(row, TableCell) else None for row in rows)
        factors = Column(versus, [line.factor(at) if line else "" for line in lines])
        has_factors = any(factors.cells) and measure.kind != COVERAGE
        columns = [spread(means, "mean", at), *([factors] if has_factors else [])]
        yield Heading(means.head, columns, has_factors)
    for column in () if stated else text_tables.measured(summaries)[1:]:
        yield Heading(column.head, [spread(column, "mean")])
    of_bounds = {each.metric: each for each in _cheapest.bound_figures(summaries)}
    bounds = [{each["metric"]: each for each in row.get("bounds", ())} for row in summaries]
    for metric, bound in {k: each for own in bounds for k, each in own.items()}.items():
        has_means = metric in of_bounds and metric not in stated
        share = bound.get("share")
        texts = _format_verdicts([own.get(metric) for own in bounds], bool(share) or not has_means)
        verdicts = spread(Column("", texts), "runs in bound" if share else "bound")
        needs = f"{_percent(share)} of the runs must keep" if share else ""
        if has_means:
            means = text_tables.of_figure(of_bounds[metric], summaries, narrow=True)
            note = f'"{means.head}" has the bound {bound["bound"]}{needs and f", which {needs}"}'
            yield Heading(means.head, [spread(means, "mean"), replace(verdicts, note=note)])
            continue
        note = needs and f"{needs} the bound {bound['bound']}"
        if {*texts} == {"open"} and not any(metric in row for row in summaries):
            note = f"these runs have no {metric}"
        yield Heading(bound["bound"], [replace(verdicts, note=note)])


def name_verdict(bound: Mapping[str, Any]) -> str:
    """Whether a cell's bound is "kept", "broken" or "open"."""
    return _BOUND_WORDS.get(bound["verdict"], "open")


def _format_verdicts(bounds: Sequence[Mapping[str, Any] | None], with_figures: bool) -> list[str]:
    """For each cell, the figure that decided its bound, and the verdict: "72% broken"."""
    words = [name_verdict(each) if each else "" for each in bounds]
    measured = [_format_measured(each) if each and with_figures else "" for each in bounds]
    width = max(map(len, words)) if any(measured) else 0  # aligns the figures
    return [f"{text} {word:<{width}}".lstrip() for text, word in zip(measured, words, strict=True)]


def _format_measured(bound: Mapping[str, Any]) -> str:
    """The share of the runs that kept a bound, or the mean of a load; "" if it decided nothing.
    A share is not rounded to none, to all, or to the share that is needed."""
    if (value := bound.get("measured")) is None:
        return ""
    if not bound["share"]:
        return figures.number(value, 3)
    limits = [limit for limit in (0, bound["share"], 1) if not math.isclose(limit, value)]
    digits = next(
        (n for n in range(2, 9) if all(round(value, n) != round(limit, n) for limit in limits)), 9
    )
    return _percent(round(value, digits))


def _percent(share: float) -> str:
    return f"{100 * share:.10g}%"


def _explain_gap(measure: Measure, row: Row) -> str:
    """Why a row has no mean; "" if it has one."""
    return measure.obstacle(row) if figures.has_result(row) else "no result"


def _format_means(measure: Measure, rows: Sequence[Row]) -> Column:
    gaps = [_explain_gap(measure, row) for row in rows]
    known = [row for row, gap in zip(rows, gaps, strict=True) if not gap]
    if measure.kind == COVERAGE:
        column = Column("", [measure.amounts([row]) for row in known])
    else:
        column = text_tables.of_figure(measure.figure, known, narrow=True)
    means = iter(column.cells)
    reasons = " or ".join(dict.fromkeys(filter(None, gaps)))
    return replace(
        column,
        head=measure.head + column.head_mark,
        cells=["-" if gap else next(means) for gap in gaps],
        marks=(("-", reasons), *column.marks) if reasons else column.marks,
    )
