"""Finds the side of a comparison whose mean is too low, and the change that corrects it.

The two *sides* are a cell and the baseline cell with which a user's claim (a `Bound`) compares it.
Each is given as an `Evidence`, which has the cell's summary `row` and a phrase that identifies it
(`where`). A `Change` suggests other settings or another claim.

A mean can be too low for two reasons. An *endless* protocol never stops sending, so its cost is
*partial*: it is counted only until the run ends. A protocol that stops early may miss the slowest
hosts, which then add nothing to its time or cost. A test can show that such a side is higher than
the other, but not that it is lower. The option `retention` is a protocol's stopping rule.

The metric `traffic` counts the messages sent per host, and `traffic_to_last` only those until the
last delivery. `SENDS_TO_ALL` counts the messages of all hosts until every host has been reached.
"""

import math
from collections.abc import Iterator, Mapping, Sequence
from typing import Any

from testbed.analysis.metrics.registry import traits
from testbed.evaluation.effects import comparability
from testbed.evaluation.expect import series_obstacles
from testbed.evaluation.expect.series_obstacles import Evidence
from testbed.evaluation.rows import figures, load_metric, measurement_checks, row_settings
from testbed.evaluation.rows.cell_row import Row, has_partial_costs, is_program, is_stream
from testbed.experiment.expect.bound import Bound
from testbed.verdicts.advice.remedies import Change, change_metric, find_total_for_rate
from testbed.verdicts.bounds.censoring import SENDS_TO_ALL
from testbed.verdicts.bounds.flaws import Bias, Flaw

_WEAKER_CLAIM = "Test a weaker claim, up to the last delivery"


def find_biased_side(cells: Sequence[Evidence], bound: Bound) -> tuple[Row, Flaw] | None:
    """Returns the row of the cell or baseline whose mean is biased, and its flaw; None if both were
    measured on equal terms. If the bias is `TOO_LOW`, the comparison can still show that this side
    is the higher one."""
    rows, metric = [cell.row for cell in cells], bound.metric
    endless = [cell for cell in cells if has_partial_costs(cell.row)]
    if measurement_checks.depends_on_stopping(metric) and len(endless) == 1:
        row, kind = endless[0].row, traits(metric).kind
        change = _suggest_equal_count(row, rows, bound)
        is_same_protocol = rows[0]["protocol"] == rows[1]["protocol"]
        name = f"{row['protocol']} {endless[0].where}" if is_same_protocol else row["protocol"]
        # A partial cost or peak is a lower bound on the true value. But if a stopping rule would
        # give the baseline's total cost, allow no verdict, so that the user is advised to set it.
        can_measure_total = row is rows[1] and bool(_find_rule_for_pair(rows))
        use_as_lower_bound = kind == "peak" or (kind == "cost" and not can_measure_total)
        bias = Bias.TOO_LOW if use_as_lower_bound else Bias.UNKNOWN
        return row, Flaw(_explain_endless(name, metric), bias, change)
    if lower_coverage_row := comparability.improves_by_missing_hosts(
        metric
    ) and comparability.find_lower_coverage(rows):
        change = series_obstacles.suggest_fewer_hosts(cells, bound)
        if metric in ("traffic_to_last", SENDS_TO_ALL):
            change = change_metric("Test a different claim, on the totals", bound, "traffic")
            change = change._replace(settings=_find_rule_for_pair(rows))
        side = "it" if lower_coverage_row is rows[0] else "the baseline"
        reason = f"{side} reached fewer hosts, which lowers this metric"
        return lower_coverage_row, Flaw(reason, Bias.TOO_LOW, change)
    return None


def _explain_endless(name: str, metric: str) -> str:
    """Says why a protocol that never stops is not comparable with one that does."""
    if traits(metric).kind == "rate":
        return f"{name} never stops, so the two loads are averaged over different periods"
    return f"{name} never stops, so only part of its traffic is counted"


def find_stopping_rule(protocol: str, options: Mapping[str, Any]) -> dict[str, str]:
    """Returns the setting that makes an endless protocol stop; empty if none is known. Push-pull,
    which has the option `exchange`, keeps polling after it has stopped pushing."""
    can_stop = row_settings.get_retention(options) == "forever" and "exchange" not in options
    return {f"protocol.{protocol}.retention": "rounds"} if can_stop else {}


def _find_rule_for_pair(rows: Sequence[Row]) -> dict[str, str]:
    """Returns a stopping rule if exactly one of two protocols needs one."""
    endless = [*filter(has_partial_costs, rows)]
    if len(endless) != 1 or rows[0]["protocol"] == rows[1]["protocol"]:
        return {}
    return find_stopping_rule(endless[0]["protocol"], endless[0].get("settings", {}))


def complete_change(
    change: Change | None, cells: Sequence[Evidence], bound: Bound
) -> Change | None:
    """Returns `change`, which was suggested for another problem, extended with a stopping rule or a
    weaker claim if the comparison would otherwise remain inconclusive. The user then needs to run
    the experiment again only once."""
    rows = [cell.row for cell in cells]
    if (
        not change
        and bound.metric == SENDS_TO_ALL
        and any(figures.count_hosts("missed", r) for r in rows)
    ):
        if biased_side := find_biased_side(cells, bound):
            _, flaw = biased_side
            return flaw.remedy
        return change_metric(_WEAKER_CLAIM, bound, "traffic_to_last")
    if not change or change.experiment:
        return change
    if measurement_checks.depends_on_stopping(bound.metric):
        return change._replace(settings={**change.settings, **_find_rule_for_pair(rows)})
    means = (
        figures.make_figure(bound.metric).mean(r).value
        for r in rows
        if not figures.count_stopped_runs(r)
    )
    # An infinite mean shows that a run missed hosts, so suggest the time to reach most of them.
    weaker = math.inf in means and series_obstacles.suggest_fewer_hosts(cells, bound)
    if weaker and not change.claim:
        action = f"{change.action}, with a weaker claim"
        return weaker._replace(action=action, settings=change.settings)
    return change


def _suggest_equal_count(endless: Row, rows: Sequence[Row], bound: Bound) -> Change | None:
    """Returns a change after which both sides' packets are counted until the same event, such as
    the last delivery, and at the same place in the network."""
    (own, baseline), metric = rows, bound.metric
    has_rule = row_settings.get_retention(baseline.get("settings", {})) not in ("", "forever")
    if endless is own and has_rule and own["protocol"] != baseline["protocol"]:
        settings = {f"protocol.{baseline['protocol']}.retention": "forever"}
        return Change("Count both only until the last delivery", settings)
    if rule := _find_rule_for_pair(rows):
        return Change(f"Give {endless['protocol']} a stopping rule", rule)
    # `INTER_SUBNET_SEND_RATE` is the core load as counted in the senders' traces, up to the last
    # delivery.
    if metric == figures.CORE_LOAD_METRIC and load_metric.has_inter_subnet_send_rate(rows):
        return change_metric(_WEAKER_CLAIM, bound, load_metric.INTER_SUBNET_SEND_RATE)
    if metric == "traffic" and not comparability.find_lower_coverage(rows):
        return change_metric(_WEAKER_CLAIM, bound, "traffic_to_last")
    total = find_total_for_rate(metric)
    if traits(metric).kind == "rate" and all(total in row for row in rows):
        return change_metric("Test a different claim, on the packets per multicast", bound, total)
    if traits(metric).kind in ("cost", "peak") and endless.get("ends_at_last_delivery"):
        # `linger_rounds` is how long a run continues after the last delivery.
        rounds = max(figures.make_figure("run_rounds").mean(row).value for row in rows)
        return Change(
            f"Count {endless['protocol']} for longer", {"linger_rounds": math.ceil(rounds)}
        )
    return None


def describe_stopping_rules(rows: Sequence[Row], metric: str) -> Iterator[str]:
    """Yields a note on what ended the count of each side, if the metric depends on that."""
    for row in rows if measurement_checks.depends_on_stopping(metric) else ():
        if (rule := row_settings.get_retention(row.get("settings", {}))) and not has_partial_costs(
            row
        ):
            yield f"{row['protocol']} stops by the rule retention={rule}"
        elif is_program(row) and not is_stream(row) and traits(metric).kind == "rate":
            yield f"{row['protocol']} is measured until its runs end, including idle traffic"
