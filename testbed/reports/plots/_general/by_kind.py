"""For live gossip with several kinds of run: each panel is drawn from the cells of one kind."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace

from testbed.analysis.summaries import _kinds
from testbed.reports.plots._general import layout
from testbed.reports.plots._general.cells import Cell
from testbed.reports.plots._view import View

_OF_KIND = frozenset({"kind", "sources", "messages"})


def assigned(cells: Sequence[Cell], view: View) -> tuple[Sequence[Cell], View]:
    """Assigns each metric to one kind of run, and returns the cells and the view to draw.

    A load per round is taken from saturated runs. A view that names `kind` shows all cells.
    """
    kinds = _kinds.divided([cell.row for cell in cells])
    if len(kinds) < 2 or _OF_KIND & {view.x, view.hue, view.col}:
        return cells, view
    by_kind = {kind: [cell for cell in cells if _kinds.of(cell.row) == kind] for kind in kinds}
    usual = {kind: layout.default_metrics(own)[0] for kind, own in by_kind.items()}
    if usual.get(_kinds.SATURATED):
        usual[_kinds.SATURATED] = usual[_kinds.SATURATED][:1]
    owners = {}
    for name in view.y or [name for names in usual.values() for name in names]:
        having = [kind for kind, rows in kinds.items() if any(name in row for row in rows)]
        if not having:  # the plot says which metrics there are
            return cells, view
        is_load = name.endswith("_per_round") and _kinds.SATURATED in having
        owners[name] = _kinds.SATURATED if is_load else having[0]
    drawn = [
        replace(
            cell,
            settings={name: value for name, value in cell.settings.items() if name not in _OF_KIND},
            metrics=frozenset(name for name in owners if owners[name] == kind),
        )
        for kind in dict.fromkeys(owners.values())
        for cell in by_kind[kind]
    ]
    return (drawn, replace(view, y=tuple(owners))) if owners else (cells, view)
