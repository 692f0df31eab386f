"""Finds the plots by their files, draws those that fit the runs, and writes them."""

from __future__ import annotations

import importlib
import pkgutil
from collections.abc import Collection, Iterable, Iterator, Mapping, Sequence
from contextlib import nullcontext
from functools import partial
from pathlib import Path
from types import ModuleType
from typing import TYPE_CHECKING, NamedTuple

from testbed.analysis.queries import _host_clock
from testbed.errors import UsageError, suggest_names, warn_plugin_failed
from testbed.experiment.files import spreadsheet
from testbed.records.tables import RunTables
from testbed.reports.plots._view import FORMATS, OVERVIEW, View

if TYPE_CHECKING:
    import pandas as pd
    from matplotlib.figure import Figure

    from testbed.reports.plots._style import Begun


class PendingPlot(NamedTuple):
    """A plot that is drawn but not yet saved. `shown` are its runs, and the keys of `figures` are
    suffixes for its file names."""

    name: str
    module: ModuleType
    shown: Sequence[RunTables]
    figures: Mapping[str, Figure]


def names() -> list[str]:
    return sorted(
        m.name for m in pkgutil.iter_modules([str(Path(__file__).parent)]) if m.name[0] != "_"
    )


def load(name: str) -> ModuleType:
    """Imports the plot of that name; raises `UsageError` with the near matches."""
    if name not in names():
        raise UsageError(f"unknown plot {name!r}; {suggest_names(name, names())}")
    return importlib.import_module(f"{__package__}.{name}")


def every() -> dict[str, ModuleType]:
    """Imports all plots, and returns them by name, the overview first."""
    ordered = sorted(names(), key=OVERVIEW.__ne__)
    return {name: importlib.import_module(f"{__package__}.{name}") for name in ordered}


def _may_fit(plot: ModuleType, tables: Sequence[RunTables]) -> bool:
    kind = getattr(plot, "KIND", None)
    return any(kind is None or kind in each.runs["kind"].unique() for each in tables)


def draw(
    tables: Sequence[RunTables],
    folder: Path,
    chosen: Sequence[str] = (),
    *,
    of: Mapping[str, Collection[str]] | None = None,
    view: View | None = None,
    formats: Sequence[str] = FORMATS,
    begun: Begun = nullcontext,
) -> dict[str, Path]:
    """Draws plots of the runs into a folder. Returns the path of each plot in the first of the
    `formats`.

    `chosen` are names of plots; without any, all plots are drawn that the runs have data for.
    Raises `UsageError` if there is no data for a chosen plot.

    `of` maps each claim to the names of its experiments. With it, a plot shows only the experiments
    of its `CLAIMS`. If there are none, a chosen plot shows all runs, and any other plot shows the
    experiment that has the same name as the plot.
    """
    named = (
        plot._replace(name=view.file_name) if view and plot.name == OVERVIEW else plot
        for plot in sketches(tables, chosen, of, view)
    )
    return write(named, folder, begun, formats)


def sketches(
    tables: Sequence[RunTables],
    chosen: Sequence[str] = (),
    of: Mapping[str, Collection[str]] | None = None,
    view: View | None = None,
) -> Iterator[PendingPlot]:
    """Draws the figures of the plots in memory, and yields them for `write`. The arguments are as
    for `draw`."""
    from testbed.reports.plots import _style

    modules = {name: load(name) for name in chosen} or every()
    for name, module in modules.items():
        experiments = {name for claim in module.CLAIMS for name in (of or {}).get(claim, ())}
        if of is not None and not experiments and not chosen:
            experiments = {name}
        shown = (
            [t for t in tables if t.manifest["experiment"]["name"] in experiments]
            if experiments
            else tables
        )
        try:
            drawn = None
            if _may_fit(module, shown) and (
                chosen or experiments or getattr(module, "fits", bool)(shown)
            ):
                with _style.style_context():
                    drawn = module.draw(shown, view) if name == OVERVIEW else module.draw(shown)
        except Exception as error:
            if chosen:
                raise
            warn_plugin_failed(f"plot {name} is", error, module.__file__)
            continue
        if drawn is None and chosen:
            raise UsageError(
                f"plot {name!r}: there is no data for it in these runs; {module.NEEDS}"
            )
        if drawn is not None:
            yield PendingPlot(
                name, module, shown, drawn if isinstance(drawn, dict) else {"": drawn}
            )


def write(
    sketched: Iterable[PendingPlot],
    folder: Path,
    begun: Begun = nullcontext,
    formats: Sequence[str] = FORMATS,
) -> dict[str, Path]:
    """Saves the figures of plots, and their data as CSV. Returns the path of each figure. `begun`
    may start the saving of a file in the background."""
    from testbed.reports.plots import _numbers, _style

    drawn = {}
    size = f"_{_style.paper_size()}" if _style.paper_size() else ""
    for name, module, shown, figures in sketched:
        folder.mkdir(parents=True, exist_ok=True)
        for suffix, figure in figures.items():
            path = folder / f"{name}{suffix}{size}"
            drawn[name + suffix] = _style.save(figure, path, begun, formats)[0]
            if size and (caption := _style.captions.get(figure)):
                to_text = partial(Path.write_text, data=f"{caption}\n", encoding="utf-8")
                _style.write_whole(path.with_suffix(".txt"), to_text)
        if hasattr(module, "table"):
            numbers = {"": module.table(shown)}
        else:
            numbers = {suffix: _numbers.of(figure) for suffix, figure in figures.items()}
        numbers |= {key: table(shown) for key, table in getattr(module, "FURTHER", {}).items()}
        for suffix, table in numbers.items():
            to_csv = partial(spreadsheet.write, _add_clock(table, shown))
            _style.write_whole(folder / f"{name}{suffix}{size}.csv", to_csv)
    return drawn


def _add_clock(table: pd.DataFrame, shown: Sequence[RunTables]) -> pd.DataFrame:
    """Adds the column `clock` to a table without it, if all runs on hosts have the same clock."""
    clock = _host_clock.of_runs(shown)
    if "clock" in table or clock not in ("real", "skip"):
        return table
    table = table.assign(clock=clock)
    if "evidence" in table:
        table["clock"] = table["clock"].where(table["evidence"] == "emulated")
    return table
