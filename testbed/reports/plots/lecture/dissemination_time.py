"""Dissemination time against N. With N on a logarithmic axis, O(log N) is a straight line.

The plot shows the mean of each size with its interval, and the mean that the independent reference
predicts under the same conditions. Single runs are dots where there is room.
"""

from collections.abc import Sequence

import numpy as np
from matplotlib.figure import Figure

from testbed.analysis.queries import program_runs
from testbed.analysis.stats import growth_classes, growth_fit
from testbed.evaluation.rows import row_settings
from testbed.experiment.expect import growth_laws
from testbed.records.tables import RunTables
from testbed.reports.plots import general, selection
from testbed.reports.plots.general import by_size, predictions
from testbed.reports.plots.style import captions, theme
from testbed.verdicts import assumptions as assume
from testbed.verdicts import rules, user_protocols
from testbed.verdicts.selection import ComparableRuns, select_dissemination_arms

TITLE = "rounds to reach every host"
NEEDS = (
    "it needs dissemination runs with retention = forever, at three sizes that differ only in "
    "nodes and not in a parameter such as hosts_per_subnet; for other runs, use the overview plot"
)
CLAIMS = ("C1", "C12")
METRIC = "rounds_to_all"
LEAST_SIZES = 3
MAX_LINES = 6
"""With more lines, the general plot distributes them over panels."""


def draw(tables: Sequence[RunTables]) -> Figure | None:
    protocols = selection.list_protocols(tables)
    arms = _select_arms(tables, protocols)
    if not arms:
        return None
    if len(arms) > MAX_LINES:
        drawn = {cell for arm in arms for cell in arm.cells}
        view = general.View(x="nodes", y=(METRIC,))
        return general.draw(selection.select_cells(tables, drawn.__contains__), view)
    all_series = by_size.make_growth_series(tables, arms, METRIC)
    notes = []
    if any(map(rules.has_reference, arms)):
        notes.append("The prediction comes from an independent reference simulation.")
    if fits := [*filter(None, map(_describe_fit, all_series, row_settings.name_arms(arms)))]:
        notes.append(f"Rounds, fitted: {'; '.join(fits)}.")
    if left_out := [p for p in protocols if all(arm.protocol != p for arm in arms)]:
        notes.append(f"Not drawn: {', '.join(left_out)}.")
    calm = [arm for arm in arms if arm.meets(assume.NO_FAULTS)]
    has_room = not theme.paper_size() and len({arm.conditions["evidence"] for arm in arms}) == 1
    chart = by_size.Chart(
        TITLE,
        (METRIC,),
        claim=captions.name_claims(calm, {"push": "C1", "topology_aware": "C12"}),
        note=" ".join(notes),
        predict=predictions.predict_mean,
        shows_runs=has_room,
    )
    return by_size.draw(all_series, chart)


def _select_arms(tables: Sequence[RunTables], protocols: Sequence[str]) -> list[ComparableRuns]:
    """Returns the arms with enough sizes and a finished run. A shipped protocol's arm counts only
    if it gossips forever."""
    brought = {name for t in tables for name in program_runs.get_programs(t)}
    brought.update(user_protocols.list_user_protocols(tables))
    return [
        arm
        for p in protocols
        for arm in select_dissemination_arms(tables, p)
        if (arm.conditions["retention"] == "forever" or p in brought)
        and len(arm.sizes) >= LEAST_SIZES
        and np.isfinite(arm.valid_runs[METRIC]).any()
    ]


def _describe_fit(series: by_size.Series, name: str) -> str:
    """Returns the logarithm that fits the means; "" if a run is unfinished, or the sizes show
    another growth rate or are too few to show one."""
    means = series.estimate_means(METRIC)
    growth = growth_classes.Growth(means)
    if len(means) < max(len(series.cells), LEAST_SIZES) or growth_laws.lacks_sizes(means):
        return ""
    if not growth.has_enough_sizes or growth.surely_exceeds_log:
        return ""
    if growth.law in (growth_classes.LINEAR, growth_classes.POWER):
        return ""
    law = growth_fit.fit_laws([*means], [*means.values()], with_power=False)["log N"]
    constant, factor = law.coefficients
    return f"{factor:.2f} ln N {'+' if constant >= 0 else '-'} {abs(constant):.2f} for {name}"
