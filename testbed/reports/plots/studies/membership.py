"""Detection time for departures and failures, false positives, and membership traffic."""

from collections.abc import Sequence

from matplotlib.figure import Figure

from testbed.analysis import metrics
from testbed.claims.studies.membership import LOAD
from testbed.evaluation.rows import figures
from testbed.records.tables import RunTables
from testbed.reports.plots import general, selection

TITLE = "failure detection: time, false convictions and load"
NEEDS = "it needs runs with a failure detector, such as the experiment failure_detection"
CLAIMS = ("membership",)
_OF_DETECTORS = (
    *("seconds_to_first_notice", "seconds_to_last_notice", "noticed", "pause_noticed"),
    *(figures.FALSE_RATE, figures.BANDWIDTH, "core_bytes_per_second"),
)
"""The speed, completeness, accuracy and cost of a failure detector."""
_METRICS = (
    "seconds_to_goodbye",
    "seconds_to_conviction",
    "false_convictions",
    figures.FALSE_RATE,
    LOAD,
)


def draw(tables: Sequence[RunTables]) -> Figure | dict[str, Figure] | None:
    """Draws the metrics of failure detection. Runs that only detect failures get a second figure
    against N, if both loss and N vary."""
    having = [each for each in tables if metrics.per_run(each)["false_convictions"].notna().any()]
    cells = [cell for cell in general.cells_of(having) if "false_convictions" in cell.row]
    if not cells:
        return None
    if not figures.has_detection_only([cell.row for cell in cells]):
        return general.draw(cells, general.View(y=selection.select_measured(cells, _METRICS)))
    y = selection.select_measured(cells, _OF_DETECTORS)

    def draw_against(x: str) -> Figure:
        return general.draw(cells, general.View(x=x, y=y), title="failure detection")

    if selection.is_varied(cells, "loss_ratio") and selection.is_varied(cells, "nodes"):
        return {"": draw_against("loss_ratio"), "_by_size": draw_against("nodes")}
    return draw_against("")
