"""What C5 and C6 share: their assumptions, and the reference for push on the runs' own network.

Links may have losses and delays of their own. Both claims compare runs on the same network, with
and without a further loss of 50%, or with half of the hosts dead.
"""

import math
from collections.abc import Sequence
from dataclasses import replace
from typing import Any

import numpy as np

from testbed.analysis.queries.conditions import Conditions
from testbed.analysis.queries.loss_text import describe_loss
from testbed.analysis.stats import estimates
from testbed.analysis.stats.estimates import Estimate
from testbed.analysis.theory.network_time import sample_infection_times
from testbed.analysis.theory.target_laws import UNIFORM, Floats
from testbed.claims.rules import predicted_time
from testbed.records.tables import RunTables
from testbed.verdicts import assumptions as assume
from testbed.verdicts import infection_curves, rules, size_series
from testbed.verdicts.selection import ComparableRuns, select_dissemination_arms
from testbed.verdicts.user_protocols import fill_push_defaults
from testbed.verdicts.verdict import Finding


def _loses_on_every_path(cell: Conditions) -> bool:
    if not cell.loss_ratio or cell.uniform_loss == cell.loss_ratio:
        return True
    least = min(host.receive.loss_ratio for host in cell.graph.hosts)  # `links` can exempt a host
    return cell.settings["loss"] == "end_to_end" and least >= cell.loss_ratio - 1e-9


ADDED_LOSS = assume.Assumption(
    "every path loses a fraction loss_ratio of its packets, in addition to the loss on its links",
    _loses_on_every_path,
    lambda cell: (
        "loss = per_link" if cell.settings["loss"] == "per_link" else describe_loss([cell])
    ),
)
NETWORK = (
    *(assume.CONNECTED, assume.NO_BURSTS, assume.NO_CORRUPTION, ADDED_LOSS),
    *(assume.SPARE_CAPACITY, *predicted_time.MODELLED),
)
"""The networks that the reference models."""
PERIODS = np.arange(0.0, 80.0)
"""The rounds at which the missing nodes of a run are counted."""


def select_arms(tables: Sequence[RunTables], protocol: str) -> list[ComparableRuns]:
    """Returns a protocol's arms of single multicasts, with the sizes of one network joined in one
    arm. An option that the protocol lacks, such as `fan_out`, gets the lecture's value."""
    return [
        *map(
            fill_push_defaults,
            size_series.join_size_series(select_dissemination_arms(tables, protocol)),
        )
    ]


def find_counterpart(
    arm: ComparableRuns, arms: Sequence[ComparableRuns], **changed: Any
) -> ComparableRuns | None:
    """The arm on the same network that differs only in the `changed` conditions."""
    for other in arms:
        wanted = {**arm.conditions, **changed, "subnets": other.conditions["subnets"]}
        is_alike = other.matches(replace(arm, conditions=wanted), but=("network",))
        if is_alike and have_same_network(arm, other):
            return other
    return None


def make_reference_conditions(arm: ComparableRuns) -> dict[str, Any]:
    """Returns an arm's conditions with `subnets` set to 2, for the reference simulation without a
    network. The number of subnets does not matter to push."""
    return {**arm.conditions, "subnets": 2}


def predict_time_to_all(arm: ComparableRuns, nodes: int, crashed: int = 0) -> Estimate:
    """Returns the predicted mean rounds until all living hosts have the multicast, on the arm's
    network; nan if some never get it."""
    if arm.meets(*assume.LOSS_RATIO_ONLY):
        return rules.expected_time(nodes, make_reference_conditions(arm), crashed)
    times = _sample_on_network(arm, nodes, crashed)[:, -1]
    return estimates.mean(times) if np.isfinite(times).all() else Estimate(math.nan, math.nan)


def predict_rounds_until(left: float, arm: ComparableRuns, nodes: int, crashed: int = 0) -> float:
    """Returns the predicted rounds until `left` living hosts lack the multicast on average."""
    if arm.meets(*assume.LOSS_RATIO_ONLY):
        missing = rules.expected_missing(nodes, make_reference_conditions(arm), PERIODS, crashed)
    else:
        missing = infection_curves.count_missing(
            _sample_on_network(arm, nodes, crashed), PERIODS
        ).mean(0)
    return interpolate_rounds(left, missing)


def interpolate_rounds(left: float, missing: Floats) -> float:
    """Returns the round at which `left` nodes lack the multicast on average; nan if never, or if
    the mean falls from above `left` straight to 0. `missing` has the mean number of such nodes
    after round 0, 1, 2, ..."""
    some = missing > 0
    if not some.any():
        return math.nan
    return float(np.interp(-math.log(left), -np.log(missing[some]), PERIODS[some], right=math.nan))


def _sample_on_network(arm: ComparableRuns, nodes: int, crashed: int) -> Floats:
    """Returns the infection times of reference epidemics on the arm's network, a row for each."""
    round_s = predicted_time.median_round_s(arm, nodes)
    choice = UNIFORM, int(arm.conditions["fan_out"]), bool(arm.conditions["replacement"])
    runs, sources = rules.reference_runs(nodes), predicted_time.list_sources(arm, nodes)
    return sample_infection_times(arm.cell(nodes).graph, *choice, round_s, runs, crashed, sources)


def have_same_network(one: ComparableRuns, other: ComparableRuns) -> bool:
    """Whether two arms ran on the same network, apart from `loss_ratio`. Their `network` texts may
    differ in just that loss, so subnets, delays and path losses are compared."""
    pairs = [(a, b) for a in one.cells for b in other.cells if a.nodes == b.nodes]
    return all(
        (a.subnet_sizes, a.delay_ms) == (b.subnet_sizes, b.delay_ms)
        and np.allclose(
            np.subtract(1, a.path_loss) * (1 - b.loss_ratio),
            np.subtract(1, b.path_loss) * (1 - a.loss_ratio),
        )
        for a, b in pairs
        if a.network != b.network
    )


def skip_if_network_dominates(finding: Finding, arm: ComparableRuns) -> Finding:
    """Returns the finding, marked as skipped if the network's delay or unequal loss puts the
    predicted factor outside the margin.

    Loss and dead hosts lengthen the wait for a message, but not its travel time. So with long
    delays, the factor is smaller than the lecture's although the protocol is right. Very unequal
    losses move it, too: the last host is then always the same, unless it is dead.
    """
    predicted, margin = finding.predicted, finding.margin
    if margin is None or not isinstance(predicted, float) or math.isnan(predicted):
        return finding
    if margin.low < predicted < margin.high:
        return finding
    measured = (
        f", and the measured factor is {finding.measured.value:.2f}" if finding.measured else ""
    )
    factors = f"On this network, theory predicts a factor of {predicted:.2f}{measured}"
    if predicted_time.has_fixed_source(arm):
        factors += f", from one source; {predicted_time.RANDOM_SOURCES_REMEDY}"
    for assumption in (assume.NEGLIGIBLE_DELAY, assume.UNIFORM_LOSS):
        for cell in arm.cells:
            if not assumption.holds(cell):
                ending = f". {factors}; {assumption.remedy(cell)}".rstrip("; ")
                return replace(
                    finding,
                    skipped=f"it {assumption.failure(cell)}{ending}",
                    assumption=assumption.text,
                    assumption_details=assumption.describe_instead(cell) + ending,
                )
    return finding
