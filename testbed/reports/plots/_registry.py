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

from testbed.errors import UsageError, suggest_names, warn_plugin_failed
from testbed.experiment.files import spreadsheet
from testbed.records.tables import RunTables

if TYPE_CHECKING:
    from matplotlib.figure import Figure

    from testbed.reports.plots._style import Begun


class PendingPlot(NamedTuple):
    """A plot that is not written yet. `figures` are by what is added to the plot's name."""

    name: str
    module: ModuleType
    shown: Sequence[RunTables]
    figures: Mapping[str, Figure]


def names() -> list[str]:
    return sorted(
        m.name for m in pkgutil.iter_modules([str(Path(__file__).parent)]) if m.name[0] != "_"
    )


def load(name: str) -> ModuleType:
    """The plot of that name; raises `UsageError` with the near matches."""
    if name not in names():
        raise UsageError(f"unknown plot {name!r}; {suggest_names(name, names())}")
    return importlib.import_module(f"{__package__}.{name}")


def every() -> dict[str, ModuleType]:
    """All plots by their names."""
    return {name: importlib.import_module(f"{__package__}.{name}") for name in names()}


def _may_fit(plot: ModuleType, tables: Sequence[RunTables]) -> bool:
    kind = getattr(plot, "KIND", None)
    return any(kind is None or kind in each.runs["kind"].unique() for each in tables)


def draw(
    tables: Sequence[RunTables],
    folder: Path,
    chosen: Sequence[str] = (),
    *,
    of: Mapping[str, Collection[str]] | None = None,
) -> dict[str, Path]:
    """Draws plots of the runs into a folder, each as PNG and SVG; returns the PNG of each name.

    Without names, it draws all plots that the runs have data for. `of` names the experiments of
    each claim. If many were run, a plot shows those of its own claims, or the one of its own name.
    Raises `UsageError` if a plot is named and there is no data for it.
    """
    return write(sketches(tables, chosen, of), folder)


def sketches(
    tables: Sequence[RunTables],
    chosen: Sequence[str] = (),
    of: Mapping[str, Collection[str]] | None = None,
) -> Iterator[PendingPlot]:
    """The first half of `draw`, which writes no file."""
    from testbed.reports.plots import _style

    modules = {name: load(name) for name in chosen} or every()
    for name, module in modules.items():
        own = {name for claim in module.CLAIMS for name in (of or {}).get(claim, ())}
        if of is not None and not own and not chosen:
            own = {name}
        shown = [t for t in tables if t.manifest["experiment"]["name"] in own] if own else tables
        try:
            found = None
            if _may_fit(module, shown):
                with _style.style_context():
                    found = module.draw(shown)
        except Exception as error:
            if chosen:
                raise
            warn_plugin_failed(f"plot {name} is", error, module.__file__)
            continue
        if found is None and chosen:
            raise UsageError(
                f"plot {name!r}: there is no data for it in these runs; {module.NEEDS}"
            )
        if found is not None:
            yield PendingPlot(
                name, module, shown, found if isinstance(found, dict) else {"": found}
            )


def write(
    sketched: Iterable[PendingPlot], folder: Path, begun: Begun = nullcontext
) -> dict[str, Path]:
    """The second half of `draw`."""
    from testbed.reports.plots import _style

    drawn = {}
    for name, module, shown, figures in sketched:
        folder.mkdir(parents=True, exist_ok=True)
        for ending, figure in figures.items():
            drawn[name + ending] = _style.save(figure, folder / f"{name}{ending}", begun)[0]
        written = {"": module.table} if hasattr(module, "table") else {}
        for ending, table in (written | getattr(module, "FURTHER", {})).items():
            to_csv = partial(spreadsheet.write, table(shown))
            _style.write_whole(folder / f"{name}{ending}.csv", to_csv)
    return drawn
