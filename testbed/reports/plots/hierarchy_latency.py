"""The plot `dissemination_time` for the lossy hierarchy of a validation."""

from __future__ import annotations

from collections.abc import Sequence

from matplotlib.figure import Figure

from testbed.analysis.verdicts import _three_levels
from testbed.records.tables import RunTables
from testbed.reports.plots import _on_hierarchy, dissemination_time

TITLE = "rounds to reach every host on a lossy hierarchy"
NEEDS = f"it needs the experiment {_three_levels.SCALING}"
CLAIMS = (_three_levels.CLAIM,)


def fits(tables: Sequence[RunTables]) -> bool:
    """Returns False: outside a validation, `dissemination_time` already shows these runs."""
    return False


def draw(tables: Sequence[RunTables]) -> Figure | None:
    return _on_hierarchy.draw_experiment(
        dissemination_time.draw, tables, _three_levels.SCALING, TITLE
    )
