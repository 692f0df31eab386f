"""The plot `dissemination_time` for the lossy hierarchy of a validation."""

from collections.abc import Sequence

from matplotlib.figure import Figure

from testbed.claims.rules import three_levels
from testbed.records.tables import RunTables
from testbed.reports.plots import on_hierarchy
from testbed.reports.plots.lecture import dissemination_time

TITLE = "rounds to reach every host on a lossy hierarchy"
NEEDS = f"it needs the experiment {three_levels.SCALING}"
CLAIMS = (three_levels.CLAIM,)


def fits(tables: Sequence[RunTables]) -> bool:
    """Returns False: outside a validation, `dissemination_time` already shows these runs."""
    return False


def draw(tables: Sequence[RunTables]) -> Figure | None:
    return on_hierarchy.draw_experiment(
        dissemination_time.draw, tables, three_levels.SCALING, TITLE
    )
