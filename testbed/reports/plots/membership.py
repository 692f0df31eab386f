"""How soon a group knows who has left or died, how often it errs, and its traffic."""

from __future__ import annotations

from collections.abc import Sequence

from matplotlib.figure import Figure

from testbed.analysis import metrics
from testbed.analysis.claims.membership import LOAD
from testbed.records.tables import RunTables
from testbed.reports.plots import _general, _selection

TITLE = "failure detection: time, false convictions and load"
NEEDS = "it needs runs whose hosts say whom they take for dead: the experiment membership"
CLAIMS = ("membership",)
_METRICS = ("seconds_to_goodbye", "seconds_to_conviction", "false_convictions", LOAD)


def draw(tables: Sequence[RunTables]) -> Figure | None:
    having = [each for each in tables if metrics.per_run(each)["false_convictions"].notna().any()]
    cells = [cell for cell in _general.cells_of(having) if "false_convictions" in cell.row]
    if not cells:
        return None
    return _general.draw(cells, _general.View(y=_selection.measured(cells, _METRICS)))
