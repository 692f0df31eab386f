"""Coverage, latency and cost as sleeping wireless nodes stay awake for longer."""

from __future__ import annotations

from collections.abc import Sequence

from matplotlib.figure import Figure

from testbed.analysis.claims.radio import SLEEPING
from testbed.records.tables import RunTables
from testbed.reports.plots import _general, _selection

TITLE = "reach, time and energy of radio hosts that sleep"
NEEDS = "it needs multicasts of pbbf with several q: the experiment radio_sleep"
CLAIMS = ("radio",)
_METRICS = ("reach", "seconds_to_half", "awake_ratio")
_NOTE = (
    "q: probability to stay awake. p: probability to pass a multicast on at once, also to "
    "neighbours that sleep."
)


def draw(tables: Sequence[RunTables]) -> Figure | None:
    cells = _selection.select_cells(tables, lambda cell: cell.protocol == SLEEPING)
    if not _selection.is_varied(cells, "q"):
        return None
    view = _general.View(x="q", y=_selection.select_measured(cells, _METRICS))
    return _general.draw(cells, view, title=TITLE, claim="radio", note=_NOTE)
