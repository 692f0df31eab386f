"""Prepares stored results for a plot: tells several results apart, and applies `--where`."""

import warnings
from collections.abc import Sequence
from dataclasses import replace
from datetime import UTC, datetime
from pathlib import Path

from testbed.analysis.queries import cell_choice
from testbed.errors import Notice, UsageError
from testbed.evaluation.effects.chosen_metrics import check_same_quantity, request_metrics
from testbed.evaluation.rows.row_settings import format_value
from testbed.records.code_changes import describe_code_changes
from testbed.records.derived_tables import label_cells, select_cells
from testbed.records.result_names import read_name
from testbed.records.tables import RunTables
from testbed.reports.plots.general import cells as plot_cells
from testbed.reports.plots.general import name_lookup
from testbed.reports.plots.general.cells import PlotCell
from testbed.reports.plots.view import View
from testbed.spelling import join_words, spell_entry


def prepare_results(
    folders: Sequence[Path], results: Sequence[Sequence[RunTables]], view: View
) -> tuple[list[RunTables], View]:
    """Returns the tables to draw, and the view with a note if the results' code differs.

    `results` has the tables in each of the `folders`. If their code differs or they have names,
    their cells get the setting `result`, so that no plot joins or pools them.
    """
    if note := describe_code_changes(results):
        warnings.warn(note, Notice, stacklevel=1)
    if len(folders) > 1 and (note or any(map(read_name, folders))):
        results = [
            [label_cells(each, label) for each in own]
            for label, own in zip(_label_results(folders), results, strict=True)
        ]
    tables = [request_metrics(each, [view.x, *view.y]) for own in results for each in own]
    tables = _filter_cells(tables, view.where) if view.where else tables
    check_same_quantity(tables, [view.x, *view.y])
    return tables, replace(view, note=note)


def _label_results(folders: Sequence[Path]) -> list[str]:
    """Returns a distinct label for each result: its name, or its time if the name is missing or
    shared."""
    names, labels = [*map(read_name, folders)], []
    for name, folder in zip(names, folders, strict=True):
        try:
            started = datetime.fromisoformat(folder.name.partition("-")[0]).astimezone(UTC)
            origin = f"{started:%Y-%m-%d %H:%M:%S}"
        except ValueError:  # a sweep, or a directory that was renamed
            origin = folder.name
        labels.append(name if name and names.count(name) == 1 else f"{name} {origin}".strip())
    return [f"{text} #{n}" if labels.count(text) > 1 else text for n, text in enumerate(labels, 1)]


def _filter_cells(tables: Sequence[RunTables], where: Sequence[tuple[str, str]]) -> list[RunTables]:
    """Returns the tables with only the cells that have one of the given values of each setting."""
    cells = plot_cells.cells_of(tables)
    comparable = plot_cells.make_comparable(cells)
    matches: dict[str, set[int]] = {}
    for name, text in where:
        # A field of an impairment is a setting of the plot only if it varies.
        is_field = "." in name and any(cell_choice.get_setting(c.conditions, name) for c in cells)
        setting = name if is_field else name_lookup.resolve_setting(comparable, "where", name)
        matches.setdefault(setting, set()).update(_match_cells(comparable, setting, text))
    if not (kept := set.intersection(*matches.values())):
        options = join_words(spell_entry("where", *pair) for pair in where)
        raise UsageError(f"{options}: no run matches all of these; remove one")
    selected, start = [], 0
    for each in tables:
        end = start + len(plot_cells.cells_of([each]))
        if own := [cells[index] for index in range(start, end) if index in kept]:
            selected.append(select_cells(each, {cell.row["cell"] for cell in own}))
            plot_cells.keep_cells(selected[-1], own)
        start = end
    return selected


def _match_cells(cells: Sequence[PlotCell], setting: str, text: str) -> set[int]:
    """Returns the indices of the cells with the value `text`, or with any value of a
    comma-separated list. Raises `UsageError` for a value that no cell has."""
    values = [
        c.settings.get(setting, cell_choice.get_setting(c.conditions, setting)) for c in cells
    ]
    if matches := {
        index
        for index, (cell, value) in enumerate(zip(cells, values, strict=True))
        if cell_choice.text_matches_value(text, value)
        or cell_choice.has_value(cell.conditions, setting, text)
    }:
        return matches
    if "," in text:
        return {n for part in text.split(",") for n in _match_cells(cells, setting, part.strip())}
    known = join_words(format_value(value) for value in values if value is not None)
    option = spell_entry("where", setting, text)
    raise UsageError(f"{option}: no run has this value; the runs have {known}")
