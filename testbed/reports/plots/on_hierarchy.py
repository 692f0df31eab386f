"""Draws another plot for the lossy hierarchy of a validation."""

from collections.abc import Callable, Sequence

from matplotlib.figure import Figure

from testbed.analysis.queries import cell_conditions
from testbed.analysis.queries.level_losses import describe_levels
from testbed.records.tables import RunTables
from testbed.reports.plots.style import theme


def draw_experiment(
    draw: Callable[[Sequence[RunTables]], Figure | None],
    tables: Sequence[RunTables],
    experiment: str,
    title: str,
) -> Figure | None:
    """Draws the runs of one experiment under this title, and names their network in the
    footnote."""
    own = [each for each in tables if each.manifest["experiment"]["name"] == experiment]
    cells = [cell for each in own for cell in cell_conditions.read_conditions(each).values()]
    networks = dict.fromkeys(map(describe_levels, cells))
    with theme.extend_note(f"Topology {'; '.join(networks)}."):
        figure = draw(own)
    if figure:
        theme.set_title(figure, "", title)
    return figure
