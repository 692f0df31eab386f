"""Which cell keeps the bounds of an experiment at the lowest cost, and the figures of bounds.

Each row of a summary has the verdicts on its `bounds`.
"""

import math
from collections.abc import Mapping, Sequence
from dataclasses import replace
from typing import NamedTuple

from testbed.analysis import metrics
from testbed.evaluation.effects.axes import Grid, TableCell, group_by
from testbed.evaluation.effects.compared_measures import CLEAR, COST, Measure, make_load_measure
from testbed.evaluation.rows import cell_row, equal_terms, figures, load_metric, run_kinds
from testbed.evaluation.rows.cell_row import Row
from testbed.evaluation.rows.figures import Figure, Figures
from testbed.verdicts.verdict import REFUTED, SUPPORTED, VERIFIED

MBIT, PEAK_MBIT = "core_mbit_per_second", "core_peak_mbit_per_second"
_GROUPS_MBIT = "between_groups_mbit_per_second"


class Choice(NamedTuple):
    """The cheapest of some rivals, and the sentence that names it."""

    rivals: Sequence[TableCell]
    row: Row
    text: str
    """The sentence of the headline, which programs may parse."""
    advice: str
    """The sentence on the screen, which follows the thresholds."""


class Cheapest(NamedTuple):
    row: Row
    text: str
    advice: str


def keeps_bounds(row: Row) -> bool:
    verdicts = {bound["verdict"] for bound in row.get("bounds", ())}
    return bool(verdicts) and verdicts <= {SUPPORTED, VERIFIED}


def _has_undecided_bounds(row: Row) -> bool:
    return not keeps_bounds(row) and all(bound["verdict"] != REFUTED for bound in row["bounds"])


def list_bound_figures(rows: Sequence[Row]) -> list[Figure]:
    """Returns the columns that the bounds add to a table: their metrics, and the load in Mbit/s if
    a bound is in seconds or Mbit/s."""
    hosts = {bound["metric"]: bound["hosts"] for row in rows for bound in row.get("bounds", ())}
    hosts = {metric: share for metric, share in hosts.items() if metric in metrics.names()}
    if any(metrics.load(metric).UNIT in ("seconds", "Mbit per second") for metric in hosts):
        hosts |= dict.fromkeys((MBIT, PEAK_MBIT, _GROUPS_MBIT))
    found = []
    for metric, share in hosts.items():
        figure = figures.figure(metric)
        head = f"{figure.plural} to {100 * share:.10g}%" if share else figure.head
        if len(shares := equal_terms.list_host_shares(metric, rows)) > 1:
            head = f"{figure.plural} to {' or '.join(shares)}"
        found.append(replace(figure, head=head))
    return [figure for figure in found if any(figure.metric in row for row in rows)]


def choose_cheapest_cell(grid: Grid, shown: Figures) -> Choice | None:
    """Returns the cheapest cell that keeps the bounds; None if no group of rivals has one that can
    be named. Rivals are two or more cells with the same size, loss, faults and bounds. Of the
    groups that have one, it takes the largest size, then the highest loss."""
    judged = [cell for cell in grid.cells if cell.row.get("bounds")]
    groups = group_by(judged, lambda cell: _make_rivalry_key(cell.row))
    groups.sort(key=lambda cells: (cells[0].row["nodes"], cells[0].row["loss_ratio"]))
    prefix = (
        "under the same faults, " if len({cell.row.get("faults") for cell in judged}) > 1 else ""
    )
    for cells in reversed(groups):
        rivals = dict(zip(grid.names(cells), (cell.row for cell in cells), strict=True))
        is_choice = len(cells) > 1 and any(map(keeps_bounds, rivals.values()))
        if found := is_choice and find_cheapest(rivals, shown):
            return Choice(cells, found.row, prefix + found.text, prefix + found.advice)
    return None


def _make_rivalry_key(row: Row) -> tuple[object, ...]:
    """Returns what rivals must share: the size, the loss, the faults and the bounds."""
    bounds = (each["bound"] for each in row["bounds"])
    return row["nodes"], row["loss_ratio"], row.get("faults"), *bounds


def find_cheapest(rivals: Mapping[str, Row], shown: Figures) -> Cheapest | None:
    """Returns the cheapest of these rows that keeps all bounds, and a sentence that names it; None
    if costs are not comparable."""
    keepers = {name: row for name, row in rivals.items() if keeps_bounds(row)}
    undecided = [row for row in rivals.values() if _has_undecided_bounds(row)]
    first, *others = next(iter(keepers.values()))["bounds"]
    bound = "all bounds" if others else first["bound"]
    threshold = "all thresholds" if others else "the threshold"
    if len(keepers) == 1:
        [(name, row)] = keepers.items()
        only = f"only {name} {'is shown to meet' if undecided else 'meets'}"
        return Cheapest(row, f"{only} {bound}", f"{only} {threshold}")
    if (cost := _choose_cost([*keepers.values()], shown)) is None:
        return None
    name, *dearer = sorted(keepers, key=lambda name: cost.value(keepers[name]))
    ties = [other for other in dearer if cost.test(keepers[name], keepers[other]) != CLEAR]
    measures = [cost]
    if cost.kind == COST and (load := _choose_load([keepers[n] for n in (name, *ties)], shown)):
        lightest, *heavier = sorted([name, *ties], key=lambda name: load.value(keepers[name]))
        alike = [n for n in heavier if load.test(keepers[lightest], keepers[n], len(ties)) != CLEAR]
        if alike != heavier:
            name, ties, measures = lightest, alike, [cost, load]
    row = keepers[name]
    amount = " and ".join(_describe_cost(each, row) for each in measures)
    advice = f"the cheapest configuration that meets {threshold} is {name}"
    advice += f", with {amount}"
    if cost.figure.metric == MBIT and PEAK_MBIT in row:
        peak = figures.number(figures.figure(PEAK_MBIT).mean(row).value)
        amount += f" ({peak} sent at the peak)"
    doubt = (
        "; load breaks the tie where costs do not differ significantly" if len(measures) > 1 else ""
    )
    reservations = []
    if ties:
        reservations.append(
            f"{ties[0] if len(ties) == 1 else f'{len(ties)} others'} may be as cheap"
        )
    if any(cost.value(other) < cost.value(row) for other in undecided):
        reservations.append("the verdict on a cheaper one is still open")
    if reservations:
        doubt += f"; {'; '.join(reservations)}"
        advice += f", although {' and '.join(reservations)}"
    return Cheapest(row, f"the cheapest that meets {bound} is {name}, with {amount}{doubt}", advice)


def _describe_cost(measure: Measure, row: Row) -> str:
    """Returns a row's cost, and for a load the period that it is averaged over. The load while the
    message spreads is about half of the load while all hosts gossip."""
    period = run_kinds.describe_load_period(measure.figure.metric, [row])
    return f"{measure.describe_amount(row)} {period}" if period else measure.describe(row)


def _choose_load(rows: Sequence[Row], shown: Figures) -> Measure | None:
    """Returns the measure of the load at the core or between groups; None unless the rows are
    comparable in it."""
    if (
        figure := load_metric.choose_core_load(rows) or load_metric.choose_load_between_groups(rows)
    ) is None:
        return None
    load = make_load_measure(figure, shown)
    return load if all(map(load.applies, rows)) and load.is_fair(rows) else None


def _choose_cost(rows: Sequence[Row], shown: Figures) -> Measure | None:
    """Returns the measure by which the rows are ranked, or None if they have no comparable cost. It
    is the total cost if the protocols stop. Endless protocols are compared by their load, because
    push needs about N ln N messages to reach all hosts with any fan-out."""
    candidates = []
    if shown.cost and shown.topic is not figures.MEMBERS:
        candidates.append(Measure(COST, shown.cost, "the cost", shown))
    elif shown.topic is figures.MEMBERS or any(map(cell_row.is_detector, rows)):
        candidates.append(Measure(COST, figures.figure("sent_bytes_per_second"), "the cost", shown))
    never_stop = all(equal_terms.describe_count_end("traffic", row) for row in rows)
    core = load_metric.choose_core_load(rows)
    load = core or load_metric.choose_load_between_groups(rows)
    packets, mbit = (figures.LOAD, MBIT) if core else (load_metric.GROUPS_PER_ROUND, _GROUPS_MBIT)
    is_rate = load and load.metric in (packets, load_metric.CROSSINGS)
    is_single = is_rate and shown.topic is figures.SINGLE
    if load and (figures.is_saturated(rows) or (is_single and never_stop)):
        rate = replace(figures.figure(packets), unit="packet{s} per round")
        has_mbit = any(figure.metric == mbit for figure in list_bound_figures(rows))
        if has_mbit or len({row.get("given_round_s") for row in rows}) > 1:
            rate = figures.figure(mbit)
        candidates.insert(0, replace(make_load_measure(load, shown), figure=rate))
    for cost in candidates:
        is_counted = all(0 < cost.value(row) < math.inf for row in rows)
        if cost.is_lower_bound(min(rows, key=cost.value)):  # its whole cost may be the highest
            continue
        if is_counted and cost.is_fair(rows):
            return cost
    return None
