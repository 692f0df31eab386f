"""The plot `core_load` for the lossy hierarchy of a validation."""

from collections.abc import Sequence

from matplotlib.figure import Figure

from testbed.claims.rules import three_levels
from testbed.records.tables import RunTables
from testbed.reports.plots import on_hierarchy
from testbed.reports.plots.lecture import core_load

TITLE = "core packets per round on a lossy hierarchy"
NEEDS = f"it needs the experiment {three_levels.SCALING_LOAD}"
CLAIMS = (three_levels.CLAIM,)


def fits(tables: Sequence[RunTables]) -> bool:
    """Returns False: outside a validation, `core_load` already shows these runs."""
    return False


def draw(tables: Sequence[RunTables]) -> Figure | None:
    return on_hierarchy.draw_experiment(core_load.draw, tables, three_levels.SCALING_LOAD, TITLE)
