"""How many nodes mail and rumors miss, and how much anti-entropy costs as a backup."""

from collections.abc import Sequence

from matplotlib.figure import Figure

from testbed.analysis.queries.conditions import Conditions
from testbed.claims.studies.clearinghouse import PROTOCOL
from testbed.records.tables import RunTables
from testbed.reports.plots import general, selection

TITLE = "hosts that miss an update, and the cost of anti-entropy"
NEEDS = (
    "it needs single updates of clearinghouse with and without anti-entropy, such as the "
    "experiment missed_updates"
)
CLAIMS = ("clearinghouse",)


def draw(tables: Sequence[RunTables]) -> Figure | None:
    cells = selection.select_cells(tables, _is_single_update)
    if not selection.is_varied(cells, "anti_entropy"):
        return None
    x = "spread" if selection.is_varied(cells, "spread") else ""
    view = general.View(x=x, y=("residue", "updates", "traffic"), hue="anti_entropy")
    return general.draw(cells, view, title=TITLE, claim="clearinghouse")


def _is_single_update(cell: Conditions) -> bool:
    return cell.protocol == PROTOCOL and cell.run.kind == "dissemination"
