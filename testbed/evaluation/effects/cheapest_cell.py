"""Finds the cell that meets the user's thresholds at the lowest cost, and chooses the columns that
thresholds add to a table.

A threshold, or *bound*, is a numeric limit that the user claims for a metric. Each row has the
verdicts on them in its field `bounds`. A `Figure` is a metric with its heading and unit. The
argument `shown` holds the table's main figures, and its `topic` says what the runs measure: a
`SINGLE_MULTICAST`, `FAILURE_DETECTION`, and so on.

The load *between groups* is the traffic between the largest divisions of a network, such as its
regions. It takes the place of the core load in a network without a core.
"""

import math
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, replace

from testbed.analysis import metrics
from testbed.evaluation.effects.axes import Grid, TableCell, group_by
from testbed.evaluation.effects.compared_measures import (
    COST,
    SIGNIFICANT,
    Measure,
    make_load_measure,
)
from testbed.evaluation.rows import cell_row, figures, load_metric, measurement_checks
from testbed.evaluation.rows.cell_row import Row
from testbed.evaluation.rows.figures import Figure, SummaryFigures
from testbed.verdicts.verdict import REFUTED, SUPPORTED, VERIFIED

MBIT, PEAK_MBIT = "core_mbit_per_second", "core_peak_mbit_per_second"
_GROUPS_MBIT = "between_groups_mbit_per_second"


@dataclass(frozen=True)
class Cheapest:
    """The cheapest of several configurations that meets all thresholds."""

    name: str
    row: Row
    measures: Sequence[Measure] = ()
    """The cost that decided, and the load if it broke a tie. It is empty if no other configuration
    meets the thresholds."""
    ties: Sequence[str] = ()
    """The names of the configurations that are not significantly more expensive."""
    has_open_competitor: bool = False
    """Whether a configuration whose verdict is still open might take its place."""
    candidates: Sequence[TableCell] = ()
    """The cells among which it was chosen."""
    faults_vary: bool = False
    """Whether other cells of the result have different faults."""


def keeps_bounds(row: Row) -> bool:
    """Returns whether the row has thresholds, and all of them hold. `VERIFIED` is the verdict for a
    threshold that holds in simulation."""
    verdicts = {bound["verdict"] for bound in row.get("bounds", ())}
    return bool(verdicts) and verdicts <= {SUPPORTED, VERIFIED}


def _has_undecided_bounds(row: Row) -> bool:
    return not keeps_bounds(row) and all(bound["verdict"] != REFUTED for bound in row["bounds"])


def list_bound_figures(rows: Sequence[Row]) -> list[Figure]:
    """Returns the columns that the bounds add to a table: their metrics, and the load in Mbit/s if
    a bound is in seconds or Mbit/s."""
    # For a time such as `rounds_to_reach`, "hosts" is the fraction of the hosts to reach.
    host_fractions = {
        bound["metric"]: bound["hosts"] for row in rows for bound in row.get("bounds", ())
    }
    host_fractions = {
        metric: fraction for metric, fraction in host_fractions.items() if metric in metrics.names()
    }
    if any(
        metrics.load(metric).UNIT in ("seconds", "Mbit per second") for metric in host_fractions
    ):
        host_fractions |= dict.fromkeys((MBIT, PEAK_MBIT, _GROUPS_MBIT))
    columns = []
    for metric, fraction in host_fractions.items():
        figure = figures.make_figure(metric)
        heading = f"{figure.plural} to {100 * fraction:.10g}%" if fraction else figure.head
        if len(fractions := measurement_checks.list_host_percentages(metric, rows)) > 1:
            heading = f"{figure.plural} to {' or '.join(fractions)}"
        columns.append(replace(figure, head=heading))
    return [figure for figure in columns if any(figure.metric in row for row in rows)]


def choose_cheapest_cell(grid: Grid, shown: SummaryFigures) -> Cheapest | None:
    """Returns the cheapest cell that meets the thresholds; None if none can be named. Only cells
    with the same size, loss, faults and thresholds compete. Of the sets of such cells that have a
    winner, it takes the one with the largest size, and then with the highest loss."""
    tested = [cell for cell in grid.cells if cell.row.get("bounds")]
    competing_sets = group_by(tested, lambda cell: _make_group_key(cell.row))
    competing_sets.sort(key=lambda cells: (cells[0].row["nodes"], cells[0].row["loss_ratio"]))
    faults_vary = len({cell.row.get("faults") for cell in tested}) > 1
    for cells in reversed(competing_sets):
        rows_by_name = dict(zip(grid.names(cells), (cell.row for cell in cells), strict=True))
        if len(cells) == 1 or not any(map(keeps_bounds, rows_by_name.values())):
            continue
        if limits_differ([*rows_by_name.values()]):
            continue
        if cheapest := find_cheapest(rows_by_name, shown):
            return replace(cheapest, candidates=cells, faults_vary=faults_vary)
    return None


def limits_differ(rows: Sequence[Row]) -> bool:
    """Returns whether the formula of a threshold gives these rows different limits."""
    limits = {(each["bound"], each.get("limit")) for row in rows for each in row.get("bounds", ())}
    return len(limits) > len({name for name, _ in limits})


def _make_group_key(row: Row) -> tuple[object, ...]:
    """Returns what competing cells must share: the size, the loss, the faults and the
    thresholds."""
    bounds = (each["bound"] for each in row["bounds"])
    return row["nodes"], row["loss_ratio"], row.get("faults"), *bounds


def find_cheapest(rows_by_name: Mapping[str, Row], shown: SummaryFigures) -> Cheapest | None:
    """Returns the cheapest of these rows that meets all thresholds; None if the costs are not
    comparable. At least one row must meet them."""
    passing = {name: row for name, row in rows_by_name.items() if keeps_bounds(row)}
    undecided = [row for row in rows_by_name.values() if _has_undecided_bounds(row)]
    if len(passing) == 1:
        [(name, row)] = passing.items()
        return Cheapest(name, row, has_open_competitor=bool(undecided))
    if (cost := _choose_cost([*passing.values()], shown)) is None:
        return None
    name, ties = _find_lowest(cost, passing)
    measures = [cost]
    tied = {each: passing[each] for each in (name, *ties)}
    if cost.kind == COST and (load := _choose_load([*tied.values()], shown)):
        lightest, load_ties = _find_lowest(load, tied, tests=len(ties))
        if len(load_ties) < len(ties):
            name, ties, measures = lightest, load_ties, [cost, load]
    row = passing[name]
    has_open_competitor = any(cost.value(other) < cost.value(row) for other in undecided)
    return Cheapest(name, row, measures, ties, has_open_competitor)


def _find_lowest(
    measure: Measure, rows_by_name: Mapping[str, Row], tests: int = 1
) -> tuple[str, list[str]]:
    """Returns the name of the row with the lowest mean, and the names of the rows that are not
    significantly higher. The significance level is divided by the number of `tests`."""
    lowest, *higher = sorted(rows_by_name, key=lambda name: measure.value(rows_by_name[name]))
    ties = []
    for name in higher:
        if measure.test(rows_by_name[lowest], rows_by_name[name], tests) != SIGNIFICANT:
            ties.append(name)
    return lowest, ties


def _choose_load(rows: Sequence[Row], shown: SummaryFigures) -> Measure | None:
    """Returns the measure of the load at the core or between groups; None unless the rows are
    comparable in it."""
    if (
        figure := load_metric.choose_core_load(rows) or load_metric.choose_load_between_groups(rows)
    ) is None:
        return None
    load = make_load_measure(figure, shown)
    return load if all(map(load.applies, rows)) and load.is_comparable(rows) else None


def _choose_cost(rows: Sequence[Row], shown: SummaryFigures) -> Measure | None:
    """Returns the measure by which the rows are ranked, or None if they have no comparable cost. It
    is the total cost if the protocols stop. Protocols that never stop are compared by their load,
    because push needs about N ln N messages to reach all hosts with any fan-out."""
    candidates = []
    if shown.cost and shown.topic is not figures.FAILURE_DETECTION:
        candidates.append(Measure(COST, shown.cost, "the cost", shown))
    elif shown.topic is figures.FAILURE_DETECTION or any(map(cell_row.is_detector, rows)):
        candidates.append(
            Measure(COST, figures.make_figure("sent_bytes_per_second"), "the cost", shown)
        )
    # `describe_count_end` returns "" unless the protocol was still sending when counting ended.
    never_stop = all(measurement_checks.describe_count_end("traffic", row) for row in rows)
    core_load = load_metric.choose_core_load(rows)
    load = core_load or load_metric.choose_load_between_groups(rows)
    packets_metric, mbit_metric = (
        (figures.CORE_LOAD_METRIC, MBIT)
        if core_load
        else (load_metric.INTER_GROUP_LOAD_PER_ROUND, _GROUPS_MBIT)
    )
    is_rate = load and load.metric in (packets_metric, load_metric.INTER_SUBNET_SEND_RATE)
    is_single_multicast_rate = is_rate and shown.topic is figures.SINGLE_MULTICAST
    # In saturated runs, all hosts gossip from the start, and only the load is measured.
    if load and (figures.is_saturated(rows) or (is_single_multicast_rate and never_stop)):
        rate = replace(figures.make_figure(packets_metric), unit="packet{s} per round")
        has_mbit = any(figure.metric == mbit_metric for figure in list_bound_figures(rows))
        if has_mbit or len({row.get("given_round_s") for row in rows}) > 1:
            rate = figures.make_figure(mbit_metric)
        candidates.insert(0, replace(make_load_measure(load, shown), figure=rate))
    for cost in candidates:
        is_counted = all(0 < cost.value(row) < math.inf for row in rows)
        if cost.is_lower_bound(min(rows, key=cost.value)):  # its true cost may be higher
            continue
        if is_counted and cost.is_comparable(rows):
            return cost
    return None
