"""Coverage, latency and cost as sleeping wireless nodes stay awake for longer."""

from collections.abc import Sequence

from matplotlib.figure import Figure

from testbed.claims.studies.radio import SLEEPING
from testbed.records.tables import RunTables
from testbed.reports.plots import general, selection

TITLE = "coverage, latency and energy when wireless hosts sleep"
NEEDS = "it needs multicasts of pbbf with several values of q, such as the experiment radio_sleep"
CLAIMS = ("radio",)
_METRICS = ("reach", "seconds_to_half", "awake_ratio")
_NOTE = (
    "q: probability of staying awake. p: probability of forwarding a multicast immediately, even "
    "if neighbours are asleep."
)


def draw(tables: Sequence[RunTables]) -> Figure | None:
    cells = selection.select_cells(tables, lambda cell: cell.protocol == SLEEPING)
    if not selection.is_varied(cells, "q"):
        return None
    view = general.View(x="q", y=selection.select_measured(cells, _METRICS))
    return general.draw(cells, view, title=TITLE, claim="radio", note=_NOTE)
