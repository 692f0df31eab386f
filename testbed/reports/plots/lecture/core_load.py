"""Core packets per round against N: O(N) under uniform choice, O(1) under topology-aware choice.

Both axes are logarithmic, so a power law is a straight line whose slope is the exponent. If the
size does not vary or there would be too many lines, the general plot chooses the axes. The packets
of external programs are counted per multicast.
"""

import math
from collections.abc import Mapping, Sequence
from statistics import fmean

from matplotlib.figure import Figure

from testbed.analysis.queries import program_runs
from testbed.analysis.queries.load import added_load
from testbed.analysis.stats import estimates
from testbed.evaluation.rows import row_settings
from testbed.evaluation.rows.figures import CORE_LOAD_METRIC
from testbed.records.tables import RunTables
from testbed.reports.plots import general, selection
from testbed.reports.plots.general import by_size
from testbed.reports.plots.general.predictions import predict_mean
from testbed.reports.plots.style import captions, mean_intervals, theme
from testbed.verdicts import assumptions as assume
from testbed.verdicts import predicted_load
from testbed.verdicts.selection import ComparableRuns, select_saturated_arms

TITLE = "packets through the core router per round"
NEEDS = (
    "it needs saturated runs on a network with a core, such as those of the experiment core_load"
)
CLAIMS = ("C11", "C12")
NAMED = 4
"""The maximum number of arms in this plot."""


def fits(tables: Sequence[RunTables]) -> bool:
    """Returns whether this plot adds anything to the overview's panel of the load."""
    if not _select_arms(tables):
        return any(map(added_load.is_load_experiment, tables))
    return _has_curves(_select_arms(tables)) or len(general.cells_of(tables)) == 1


def _select_arms(tables: Sequence[RunTables]) -> list[ComparableRuns]:
    arms = [
        arm for p in selection.list_protocols(tables) for arm in select_saturated_arms(tables, p)
    ]
    return [arm for arm in arms if arm.rows["core_packets"].notna().all() and len(arm.valid_runs)]


def _has_curves(arms: Sequence[ComparableRuns]) -> bool:
    """Returns whether each arm can be drawn as a line against N: the arms are few, each has
    several sizes, and no load is 0, which a logarithmic axis cannot show."""
    return len(arms) <= NAMED and all(
        len(arm.sizes) > 1 and arm.valid_runs.groupby("nodes")["core_packets"].sum().all()
        for arm in arms
    )


def draw(tables: Sequence[RunTables]) -> Figure | None:
    if not (arms := _select_arms(tables)):
        return _draw_multicasts(tables)
    if not _has_curves(arms):
        cells = selection.select_cells(tables, lambda cell: cell.run.kind == "saturated")
        view = general.View(y=selection.select_measured(cells, [CORE_LOAD_METRIC]))
        return general.draw(cells, view) if view.y else None
    all_series = by_size.make_growth_series(tables, arms, CORE_LOAD_METRIC)
    notes = ["Both directions are counted."]
    notes += map(_describe_growth, all_series, row_settings.name_arms(arms))
    if unmet := next(filter(None, map(_find_unmet_assumption, arms)), ""):
        notes.append(f"Theory {unmet}.")
    drawn = [cell for arm in arms for cell in arm.cells]
    single = all(c.has_central_core or c.engine or len(c.graph.cores) == 1 for c in drawn)
    fitting = [arm for arm in arms if not _find_unmet_assumption(arm)]
    chart = by_size.Chart(
        TITLE if single else "packets through the core per round",
        (CORE_LOAD_METRIC,),
        claim=captions.name_claims(fitting, {"push": "C11", "topology_aware": "C12"}),
        note=" ".join(filter(None, notes)),
        yscale="log",
        predict=predict_mean,
    )
    return by_size.draw(all_series, chart)


def _draw_multicasts(tables: Sequence[RunTables]) -> Figure | None:
    """Draws the core's packets per multicast, for external programs and the protocols that ran
    beside them."""
    with_programs = [each for each in tables if program_runs.get_programs(each)]
    cells = selection.select_cells(with_programs, lambda cell: cell.run.kind == "dissemination")
    if not (load := selection.select_measured(cells, [added_load.METRIC])):
        return None
    title = "packets through the core per multicast"
    note = "A program's idle traffic is subtracted."
    return general.draw(cells, general.View(y=load), title=title, note=note)


def _find_unmet_assumption(arm: ComparableRuns) -> str:
    """Returns an assumption of the predicted load that the arm breaks; "" if it breaks none."""
    if arm.protocol not in predicted_load.LAWS:  # it has no prediction in any case
        return assume.unmet(predicted_load.KNOWN_LOAD, arm.cells)
    return next(filter(None, map(predicted_load.explain_missing_prediction, arm.cells)), "")


def _describe_growth(series: by_size.Series, name: str) -> str:
    """Returns a sentence with the fitted and the predicted exponent; "" if there is neither."""
    loads, parts = series.estimate_means(CORE_LOAD_METRIC), []
    if len(loads) >= 3 and all(math.isfinite(load.se) for load in loads.values()):
        exponent = estimates.exponent([*loads], [*loads.values()])
        numbers = exponent.value, *exponent.interval(mean_intervals.LEVEL)
        a, low, high = (round(x, 3) + 0.0 for x in numbers)  # adding 0.0 turns -0.0 into 0.0
        parts.append(f"fitted Nᵃ with a = {a:.3f} [{low:.3f}, {high:.3f}]")
    predicted = {n: predict_mean(cell, CORE_LOAD_METRIC) for n, cell in series.cells.items()}
    if all(load > 0 for load in predicted.values()):
        parts.append(_describe_prediction(series.arm, predicted))
    return f"{name}: {'; '.join(parts)}." if parts else ""


def _describe_prediction(arm: ComparableRuns, predicted: Mapping[int, float]) -> str:
    """Returns the caption's text for the predicted load. Only two equal subnets have a short
    formula."""
    growth = f"a = {round(predicted_load.fit_predicted_exponent(predicted), 3) + 0.0:.3f}"
    arrives = set()
    if assume.hold(assume.KNOWN_CORE_LOAD, arm.cells):
        arrives = {round(fmean(cell.compute_core_fractions), 9) for cell in arm.cells}
    if len(arrives) != 1:
        return f"predicted from the routes and losses: {growth}"
    fan_out, share = int(arm.conditions["fan_out"]), arrives.pop()
    lost = f", minus {theme.format_percent(1 - share)} lost before the core" if share < 1 else ""
    if arm.protocol == "push":
        return f"predicted: b N² / 2(N-1) with b = {fan_out}, {growth}{lost}"
    return f"predicted: 2b = {2 * fan_out}, a = 0{lost}"
