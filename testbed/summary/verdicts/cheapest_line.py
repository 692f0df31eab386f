"""Writes the sentence that names the cheapest configuration that meets the user's thresholds.

`cheapest.measures` has the metric by which configurations were ranked, such as messages per host,
followed by the network load if that broke a tie. It is empty if only one configuration meets the
thresholds. `ties` names the configurations that are not significantly more expensive.
`has_open_competitor` says that one whose verdict is still open (inconclusive) might be better.
"""

from testbed.evaluation.effects.cheapest_cell import MBIT, PEAK_MBIT, Cheapest
from testbed.evaluation.effects.compared_measures import Measure
from testbed.evaluation.rows import figures, run_kinds
from testbed.evaluation.rows.cell_row import Row


def describe_cheapest(cheapest: Cheapest) -> str:
    """Returns the sentence for the prose summary and for plots, which names the threshold."""
    first, *others = cheapest.row["bounds"]
    threshold = "all bounds" if others else first["bound"]
    if not cheapest.measures:
        return _describe_only_passing(cheapest, threshold)
    costs = _describe_costs(cheapest)
    # A mean load in Mbit/s is followed by its peak.
    if cheapest.measures[0].figure.metric == MBIT and PEAK_MBIT in cheapest.row:
        peak = figures.format_number(figures.make_figure(PEAK_MBIT).mean(cheapest.row).value)
        costs += f" ({peak} sent at the peak)"
    clauses = [f"the cheapest that meets {threshold} is {cheapest.name}, with {costs}"]
    if len(cheapest.measures) > 1:
        clauses.append("load breaks the tie where costs do not differ significantly")
    return _mention_faults(cheapest, "; ".join([*clauses, *_list_caveats(cheapest)]))


def describe_cheapest_briefly(cheapest: Cheapest) -> str:
    """Returns the sentence for the screen, where it follows the verdicts on the thresholds."""
    threshold = "all thresholds" if len(cheapest.row["bounds"]) > 1 else "the threshold"
    if not cheapest.measures:
        return _describe_only_passing(cheapest, threshold)
    text = f"the cheapest configuration that meets {threshold} is {cheapest.name}"
    text += f", with {_describe_costs(cheapest)}"
    if reservations := _list_caveats(cheapest):
        text += f", although {' and '.join(reservations)}"
    return _mention_faults(cheapest, text)


def _describe_only_passing(cheapest: Cheapest, threshold: str) -> str:
    verb = "is shown to meet" if cheapest.has_open_competitor else "meets"
    return _mention_faults(cheapest, f"only {cheapest.name} {verb} {threshold}")


def _mention_faults(cheapest: Cheapest, text: str) -> str:
    return f"under the same faults, {text}" if cheapest.faults_vary else text


def _list_caveats(cheapest: Cheapest) -> list[str]:
    reservations = []
    if ties := cheapest.ties:
        subject = ties[0] if len(ties) == 1 else f"{len(ties)} others"
        reservations.append(f"{subject} may be as cheap")
    if cheapest.has_open_competitor:
        reservations.append("the verdict on a cheaper one is still open")
    return reservations


def _describe_costs(cheapest: Cheapest) -> str:
    return " and ".join(_describe_cost(measure, cheapest.row) for measure in cheapest.measures)


def _describe_cost(measure: Measure, row: Row) -> str:
    """Returns a row's cost, and for a load the period that it is averaged over. The load while the
    message spreads is about half of the load while all hosts gossip."""
    period = run_kinds.describe_load_period(measure.figure.metric, [row])
    return f"{measure.describe_amount(row)} {period}" if period else measure.describe(row)
