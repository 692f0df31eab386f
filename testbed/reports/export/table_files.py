"""Writes the screen of a stored result to a file: verdicts, table, footnotes, faults and network.

A file has all cells, also if the terminal shows only some.
"""

import io
from collections.abc import Iterator, Sequence
from pathlib import Path

from testbed.evaluation.entry import SweepTrial, evaluate
from testbed.evaluation.rows import row_settings
from testbed.evaluation.stored import stored_claims
from testbed.records.tables import RunTables
from testbed.reports import stored_rows
from testbed.reports.export import table_formats
from testbed.reports.stored_rows import StoredRows
from testbed.reports.terminal import (
    clock_lines,
    effects_table,
    text_tables,
    verdict_blocks,
    verdict_lines,
)
from testbed.reports.terminal.console import Terminal
from testbed.reports.terminal.table_layout import Texts
from testbed.summary.answer import assembly
from testbed.summary.answer.answer import Answer
from testbed.summary.conditions import changed_settings, network_line
from testbed.summary.notes import list_screen_texts

MARKUPS = {".md": table_formats.format_markdown, ".tex": table_formats.format_latex}
_WIDTH = 80
"""Of a text file, which must not depend on the terminal in which it was made."""


def format_stored(
    folder: Path, suffix: str, chosen: Sequence[str] = (), loaded: Sequence[RunTables] = ()
) -> str:
    """Formats a stored result as Markdown, LaTeX or text, for the `suffix` .md, .tex or .txt. The
    `chosen` metrics replace the stored choice."""
    texts = []
    for stored in stored_rows.load(folder, chosen, loaded):
        if stored.points:
            verdicts = evaluate(map(SweepTrial, stored.tables, stored.points)).verdicts
        elif stored.origin:  # an experiment of a validation
            verdicts = ()
        else:
            verdicts = evaluate(stored.tables[0], folder, is_stored=True).verdicts
        answer = assembly.make_answer(stored.rows, verdicts, stored.swept)
        warnings = [
            *stored_claims.describe_later_claims(stored.tables[0]),
            *answer.remarks,
            *list_warnings(stored),
        ]
        if suffix in MARKUPS:
            parts = [part for part in _list_document_parts(answer, stored, warnings) if part]
            texts.append(MARKUPS[suffix](parts))
        else:
            texts.append(_render_screen(answer, stored, warnings))
    return "\n".join(texts)


def _list_document_parts(
    answer: Answer, stored: StoredRows, warnings: Sequence[str]
) -> Iterator[Texts | str]:
    """Yields the paragraphs and tables of a Markdown or LaTeX document. A single cell becomes a
    table with one row."""
    yield ", ".join(stored.origin.values())
    for block in verdict_blocks.make_blocks(answer):
        yield block.title
        yield from (f"{line.label}: {line.word}, {line.text}".rstrip(", ") for line in block.lines)
        yield from block.notes
    if answer.tables or not answer.single_cells:
        yield from effects_table.list_opening_lines(answer)
    yield from map(effects_table.tabulate, [*answer.tables, *answer.single_cells])
    yield row_settings.format_fixed_settings(stored.rows, stored.swept)
    yield from (*warnings, *list_conditions(stored))


def make_recording_console() -> Terminal:
    """Returns a console for a text file, which `export_text` returns."""
    console = Terminal()
    console.file, console.size = io.StringIO(), (_WIDTH, console.height)
    console.is_jupyter = False  # or a notebook would show the text
    console.record = True  # its export has no colours
    return console


def _render_screen(answer: Answer, stored: StoredRows, warnings: Sequence[str]) -> str:
    console = make_recording_console()
    if stored.origin:
        console.say(", ".join(stored.origin.values()))
    verdict_blocks.show(console, answer, details=True)
    effects_table.show(console, answer, max_cells=None)
    if line := row_settings.format_fixed_settings(stored.rows, stored.swept):
        console.say(line, indent=2)
    for line in warnings:
        console.say(line, indent=effects_table.INDENT)
    console.line()
    for line in list_conditions(stored):
        console.say(line, indent=verdict_lines.INDENT)
    return console.export_text()


def list_warnings(stored: StoredRows) -> list[str]:
    healths = [tables.health for tables in stored.tables]
    reasons = (f"not healthy: {reason}" for health in healths for reason in health["reasons"])
    remarks = (text for health in healths for text in text_tables.list_health_remarks(health))
    return [*dict.fromkeys([*reasons, *remarks])]


def list_conditions(stored: StoredRows) -> list[str]:
    tables = stored.tables
    manifests = [each.manifest for each in tables]
    changed = changed_settings.format_changed_line(manifests, stored.rows, stored.swept)
    return [
        *([changed] if changed else []),
        *list_screen_texts(network_line.describe_run_networks(tables)),
        *clock_lines.describe_runs(tables),
    ]
