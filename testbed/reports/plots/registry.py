"""Finds the plots, draws those for which the runs have
data, and saves them."""

import importlib
import shutil
from collections.abc import Collection, Iterable, Iterator, Mapping, Sequence
from contextlib import nullcontext
from dataclasses import replace
from functools import partial
from pathlib import Path
from types import ModuleType
from typing import NamedTuple

lazy import pandas as pd
lazy from matplotlib.figure import Figure

from agents.options import suggest_names
from testbed.analysis.queries import host_clock
from testbed.errors import UsageError, warn_plugin_failed
from testbed.experiment import plugin_modules
from testbed.experiment.files import spreadsheet
from testbed.records.tables import RunTables
from testbed.reports.plots.view import BOX, FORMATS, OVERVIEW, WITH_HUE, View, make_file_name, names
lazy from testbed.reports.plots import label_phrases, plotted_values, scope
lazy from testbed.reports.plots.style import image_files, renaming, theme
lazy from testbed.reports.plots.style.image_files import TaskStarter

type Figures = Mapping[str, Figure]
"""As an alias, it does not import matplotlib when a class is defined."""


class PendingPlot(NamedTuple):
    """A plot that is drawn but not yet saved."""

    name: str
    module: ModuleType
    shown: Sequence[RunTables]
    """The tables of the run directories that the plot shows."""
    figures: Figures
    """The plot's figures, by the suffix for each one's file name. The suffix of a single figure is
    ""."""


def load(name: str) -> ModuleType:
    """Imports the plot of that name. If there is none, raises a `UsageError` that suggests similar
    names."""
    if name not in names():
        raise UsageError(f"unknown plot {name!r}; {suggest_names(name, names())}")
    return importlib.import_module(plugin_modules.name_module("plots", name))


def every() -> dict[str, ModuleType]:
    """Imports all plots, and returns them by name, the overview first."""
    ordered_names = sorted(names(), key=OVERVIEW.__ne__)
    return {name: load(name) for name in ordered_names}


def _has_required_kind(plot: ModuleType, tables: Sequence[RunTables]) -> bool:
    """Returns whether any run is of the plot's `KIND`. A plot without `KIND` accepts all kinds."""
    kind = getattr(plot, "KIND", None)
    return any(kind is None or kind in run_tables.runs["kind"].unique() for run_tables in tables)


def draw(
    tables: Sequence[RunTables],
    folder: Path,
    chosen: Sequence[str] = (),
    *,
    of: Mapping[str, Collection[str]] | None = None,
    view: View | None = None,
    formats: Sequence[str] = FORMATS,
    start_task: TaskStarter = nullcontext,
) -> dict[str, Path]:
    """Draws plots of the runs into a folder. Returns the path of each plot in the first of the
    `formats`.

    `chosen` are the names of the plots to draw. If it is empty, every plot is drawn for which the
    runs have data. Raises `UsageError` if there is no data for a chosen plot.

    `of` is given for a validation, and maps each claim to the names of its experiments. A plot then
    shows only the experiments of the claims in its `CLAIMS`. If these claims have no experiments, a
    chosen plot shows all runs, and any other plot shows the experiment that has the plot's name.

    `view` selects the axes of the overview plot. `start_task` is passed to `write` as `begun`.
    """
    paths = {}
    for plot in sketches(tables, chosen, of, view):
        name = _name_plot(plot.name, view or View(), is_unique=True)
        short_name = _name_plot(plot.name, view or View(), is_unique=False)
        for key, path in write([plot._replace(name=name)], folder, start_task, formats).items():
            paths[short_name + key.removeprefix(name)] = path
            if short_name != name:
                _copy_plot(path, short_name + path.stem.removeprefix(name), formats)
    return paths


def _name_plot(name: str, view: View, *, is_unique: bool) -> str:
    """Returns a plot's file name. A plot of some cells must not overwrite the plot of all cells.
    Unless `is_unique`, it is the short name of the plot's copy, which scripts can predict."""
    beside = view.beside if is_unique else view._beside_experiments or view.beside
    if name == OVERVIEW:
        name = make_file_name(view._list_name_parts(beside), 200, checksum=is_unique)
    elif name == BOX:
        parts = replace(view, y=(name, *view.y))._list_name_parts(beside)
        name = make_file_name(parts, 200, checksum=is_unique)
    elif name in WITH_HUE and (view.hue or view.xscale or view.yscale):
        parts = replace(view, y=(name,), x="", col="")._list_name_parts(beside)
        name = make_file_name(parts, 200, checksum=is_unique)
    where = ["where", *(f"{key}_{value}" for key, value in view.where)] if view.where else []
    return make_file_name([name, *where], 220, checksum=is_unique)


def _copy_plot(path: Path, stem: str, formats: Sequence[str]) -> None:
    """Copies a saved plot's images, data and caption to another name."""
    for ending in (*formats, "csv", "txt"):
        if (file := path.with_suffix(f".{ending}")).exists():
            image_files.write_atomically(file.with_stem(stem), partial(shutil.copyfile, file))


def sketches(
    tables: Sequence[RunTables],
    chosen: Sequence[str] = (),
    of: Mapping[str, Collection[str]] | None = None,
    view: View | None = None,
) -> Iterator[PendingPlot]:
    """Draws the figures of the plots in memory, and yields them for `write`. The arguments are as
    for `draw`. Raises `UsageError` before the first plot if a label of `view` renames nothing."""
    plots: Iterable[PendingPlot] = _draw_in_memory(tables, chosen, of, view)
    if view and view.labels:
        with renaming.apply_labels(label_phrases.find_label_phrases(view.labels, tables)):
            plots = [*plots]
    yield from plots


def _draw_in_memory(
    tables: Sequence[RunTables],
    chosen: Sequence[str],
    of: Mapping[str, Collection[str]] | None,
    view: View | None,
) -> Iterator[PendingPlot]:
    modules = {name: load(name) for name in chosen} or every()
    for name, module in modules.items():
        experiments = {name for claim in module.CLAIMS for name in (of or {}).get(claim, ())}
        if of is not None and not experiments and not chosen:
            experiments = {name}
        shown_tables = (
            [
                run_tables
                for run_tables in tables
                if run_tables.manifest["experiment"]["name"] in experiments
            ]
            if experiments
            else tables
        )
        try:
            figures = None
            if _has_required_kind(module, shown_tables) and (
                chosen or experiments or getattr(module, "fits", bool)(shown_tables)
            ):
                noted_view = scope.add_note(view or View(), shown_tables)
                with theme.style_context(), theme.use_texts(noted_view):
                    figures = (
                        module.draw(shown_tables, view)
                        if name in (OVERVIEW, BOX, *WITH_HUE)
                        else module.draw(shown_tables)
                    )
        except Exception as error:
            if chosen:
                raise
            warn_plugin_failed(f"plot {name} is", error, module.__file__)
            continue
        if figures is None and chosen:
            raise UsageError(
                f"plot {name!r}: there is no data for it in these runs; {module.NEEDS}"
            )
        if figures is not None:
            yield PendingPlot(
                name, module, shown_tables, figures if isinstance(figures, dict) else {"": figures}
            )


def write(
    sketched: Iterable[PendingPlot],
    folder: Path,
    begun: TaskStarter = nullcontext,
    formats: Sequence[str] = FORMATS,
) -> dict[str, Path]:
    """Saves plots into `folder`: each figure in all `formats`, and its data as CSV. Returns the
    path of each figure in the first format.

    `sketched` are plots that are drawn in memory, as the function `sketches` yields them. `begun`
    starts the task that renders a figure's last format. With `background.in_background`, a second
    processor does that task; by default, the formats are rendered one after another.
    """
    paths = {}
    size_suffix = f"_{theme.paper_size()}" if theme.paper_size() else ""
    for name, module, shown_tables, figures in sketched:
        folder.mkdir(parents=True, exist_ok=True)
        for suffix, figure in figures.items():
            path = folder / f"{name}{suffix}{size_suffix}"
            paths[name + suffix] = image_files.save(figure, path, begun, formats)[0]
            if size_suffix and (caption := theme.captions.get(figure)):
                write_caption = partial(Path.write_text, data=f"{caption}\n", encoding="utf-8")
                image_files.write_atomically(path.with_suffix(".txt"), write_caption)
        if hasattr(module, "table"):
            csv_tables = {"": module.table(shown_tables)}
        else:
            csv_tables = {
                suffix: plotted_values.read_table(figure) for suffix, figure in figures.items()
            }
        for figure in figures.values():
            csv_tables |= plotted_values.further_tables.get(figure, {})
        csv_tables |= {
            key: table(shown_tables) for key, table in getattr(module, "FURTHER", {}).items()
        }
        for suffix, table in csv_tables.items():
            write_csv = partial(spreadsheet.write, _add_clock(table, shown_tables))
            image_files.write_atomically(folder / f"{name}{suffix}{size_suffix}.csv", write_csv)
    return paths


def _add_clock(table: pd.DataFrame, shown_tables: Sequence[RunTables]) -> pd.DataFrame:
    """Adds the column `clock`, which says whether the runs on hosts ran in real time or skipped
    idle time. Returns the table unchanged if it has that column, or if these runs have no common
    clock."""
    clock = host_clock.name_run_clocks(shown_tables)
    if "clock" in table or clock not in ("real", "skip"):
        return table
    table = table.assign(clock=clock)
    if "evidence" in table:
        table["clock"] = table["clock"].where(table["evidence"] == "emulated")
    return table
