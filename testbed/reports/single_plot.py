"""Draws one plot of stored results, for `plot --output` and for the method `plot` in Python."""

from collections.abc import Sequence
from dataclasses import replace
from functools import cache, partial
from pathlib import Path
from typing import Any

from matplotlib.figure import Figure

from testbed.errors import UsageError
from testbed.records import atomic_files
from testbed.records.tables import RunTables
from testbed.reports import redraw, shown_runs
from testbed.reports.plots import figures
from testbed.reports.plots.style import image_files, theme
from testbed.reports.plots.view import ALL_FORMATS, OVERVIEW, View
from testbed.spelling import spell_option
from testbed.verdicts.verdict import Verdict


def draw_plot(
    folders: Sequence[Path],
    results: Sequence[Sequence[RunTables]],
    verdicts: Sequence[Verdict],
    names: Sequence[str],
    view: View,
    size: str,
    ax: Any = None,
) -> Figure:
    """Draws the plot that `names` or `view` selects, or else the main plot. `results` has the
    tables in each of the `folders`. Raises `UsageError`."""
    if OVERVIEW in (names := view.plots(names)):
        redraw.refuse_validation(folders[0])
    # Only a validation has several experiments in one result.
    has_all = all(len({t.manifest["experiment"]["name"] for t in own}) == 1 for own in results)
    view = replace(view, random=redraw.find_random_settings(folders), has_every_experiment=has_all)
    tables, view = shown_runs.prepare_results(folders, results, view)
    plain_view = View(has_every_experiment=has_all)
    list_fitting = cache(partial(figures.list_figure_names, tables, verdicts, plain_view))
    candidates = names or list_fitting()
    figure = figures.draw_first_fitting(candidates, tables, ax, list_fitting, view, size)
    if size:  # a figure for a paper has no footnote
        vars(figure)["caption"] = theme.captions.get(figure, "")
    return figure


def check_output(file: Path) -> str:
    """Returns the format that a file's suffix selects. Raises `UsageError` if there is none."""
    option = spell_option("output", file)
    if (file_format := file.suffix[1:].lower()) not in ALL_FORMATS:
        raise UsageError(f"{option}: give a file name that ends in .png, .svg or .pdf")
    return file_format


def save_plot(figure: Figure, file: Path, size: str) -> None:
    """Writes a figure in the format of the file's suffix. Raises `ResultsError`."""
    engine, dpi = figure.get_layout_engine(), figure.dpi
    with theme.use_size(size):
        [content] = image_files.render(figure, [check_output(file)])
    figure.set(layout_engine=engine, dpi=dpi)  # the caller may go on to edit the figure
    try:
        with atomic_files.catch_write_errors(file):
            atomic_files.make_folder(file.parent)
        atomic_files.write_atomically_by(file, partial(Path.write_bytes, data=content))
    except atomic_files.ResultsError as error:
        raise error.with_hint(f"choose another file with {spell_option('output')}") from error
