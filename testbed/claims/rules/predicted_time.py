"""Predicts the dissemination time on an arm's network by a reference simulation, and tests how the
measured time grows."""

import math
from collections import Counter
from functools import partial
from typing import Any

import numpy as np

from testbed.analysis.stats import estimates
from testbed.analysis.stats.estimates import Estimate, Interval
from testbed.analysis.stats.growth_classes import FOURTH_ROOT, SQRT
from testbed.analysis.theory.network_time import find_longest_wait, sample_rounds_to_all
from testbed.analysis.theory.target_laws import NESTED, UNIFORM
from testbed.verdicts import assumptions as assume
from testbed.verdicts import larger_sizes, rules, user_protocols
from testbed.verdicts.predicted_load import LAWS, LECTURES_NETWORK
from testbed.verdicts.selection import ComparableRuns
from testbed.verdicts.size_series import list_size_problems

MODELLED = (
    *(assume.FREE_TIMING, assume.WHOLE_MESSAGES, assume.NO_DUPLICATES),
    assume.Assumption(
        f"jitter, reordering, rates and check_ms change a delay by at most {assume.NEGLIGIBLE:.0%} "
        "of a round",
        lambda cell: (
            cell.run.check_ms
            + cell.queueing_ms
            + max(way.jitter_ms + way.reorder_ratio * way.delay_ms for way in cell.impairments)
            <= 1000 * assume.NEGLIGIBLE * cell.run.planned_round_s
        ),
        broken_by=("jitter_ms", "reorder_ratio", "rate_mbit"),
    ),
)
"""What `reference_time` assumes besides `SPREADS_TO_ALL`."""

RANDOM_SOURCES_REMEDY = 'give measure_spread source="random"'


def reference_time(arm: ComparableRuns, nodes: int, law: str) -> Estimate:
    """Returns the mean rounds until all hosts have the multicast in the reference simulation of the
    arm's network; nan if an epidemic does not finish."""
    if _can_use_two_subnet_reference(arm, law):
        return _estimate_time_on_two_subnets(arm, nodes, law)
    stated, cell = user_protocols.fill_push_defaults(arm).conditions, arm.cell(nodes)
    runs = int(np.clip(100_000 // nodes, 50, 2000))  # the times of large groups scatter less
    choice = law, int(stated["fan_out"]), bool(stated["replacement"])
    times = sample_rounds_to_all(
        cell.graph, *choice, median_round_s(arm, nodes), runs, list_sources(arm, nodes)
    )
    return estimates.mean(times) if np.isfinite(times).all() else Estimate(math.nan, math.nan)


def list_sources(arm: ComparableRuns, nodes: int) -> tuple[int, ...]:
    """Returns the source host of each valid run of one size, sorted; () if no script chose the
    sources. Randomly drawn sources among them are replaced by evenly spaced hosts."""
    if "chosen_source" not in arm.rows:
        return ()
    sources = arm.values("chosen_source", nodes)
    if (is_drawn := np.isnan(sources)).all():
        return ()
    drawn = int(is_drawn.sum())
    spaced = (np.arange(drawn) + 0.5) * nodes / max(1, drawn)
    return tuple(sorted(map(int, [*sources[~is_drawn], *spaced])))


def has_fixed_source(arm: ComparableRuns) -> bool:
    """Returns whether most runs of some size began at one host."""
    by_size = filter(None, (list_sources(arm, nodes) for nodes in arm.sizes))
    return any(2 * max(Counter(sources).values()) > len(sources) for sources in by_size)


def median_round_s(arm: ComparableRuns, nodes: int) -> float:
    """Returns the median round length of an arm's runs with this number of nodes."""
    return float(arm.rows.loc[arm.rows["nodes"] == nodes, "round_s"].median())


def reference_exponent(arm: ComparableRuns, law: str) -> float:
    """The log-log slope of `reference_time` over two sizes or more."""
    return estimates.exponent(arm.sizes, [reference_time(arm, n, law) for n in arm.sizes]).value


def _can_use_two_subnet_reference(arm: ComparableRuns, law: str) -> bool:
    """Whether the arm's times should match the times of two equal subnets without delay."""
    shape = law == UNIFORM or arm.meets(*LECTURES_NETWORK)
    return shape and arm.meets(*assume.LOSS_RATIO_ONLY)


def _estimate_time_on_two_subnets(arm: ComparableRuns, nodes: int, law: str) -> Estimate:
    stated = {**user_protocols.fill_push_defaults(arm).conditions, "subnets": 2}
    drawn = rules.reference_sample(nodes, stated, topology_aware=law == NESTED)
    return estimates.mean(drawn.rounds_to_all)


def report_time_growth(arm: ComparableRuns, law: str) -> dict[str, Any]:
    """Returns the fields of a finding on whether the time is O(log N), by
    `rules.assess_log_growth`.

    The bounds of that rule are for two equal subnets. With more subnets, the smallest groups have
    few hosts in each, and the exponent is higher although T = a + c ln N: over 8..256 hosts it is
    0.33 for two subnets, 0.37 for four and 0.42 for eight. So the bounds rise by as much as the
    reference does. There is no verdict if sqrt N would then pass.
    """
    alternative = FOURTH_ROOT if larger_sizes.must_rule_out_fourth_root(arm) else SQRT
    log_growth = partial(rules.assess_log_growth, arm, rule_out=alternative)
    sizes, plain = arm.sizes, _can_use_two_subnet_reference(arm, law)
    modelled, registered = arm.meets(*MODELLED), plain or arm.meets(*LECTURES_NETWORK)
    # A model of rounds has no network, and its groups may be too large for a reference.
    unfit = list_size_problems(arm, rules.LEAST_SPAN) or any(cell.engine for cell in arm.cells)
    if len(sizes) < 2 or (unfit and not plain) or (registered and not modelled):
        return log_growth().report(math.nan)
    expected = reference_exponent(arm, law)
    predicted = expected if modelled else math.nan
    if registered:
        return log_growth().report(predicted)
    usual = estimates.exponent(
        sizes, [_estimate_time_on_two_subnets(arm, n, law) for n in sizes]
    ).value
    higher = max(0.0, round(expected - usual, 2))
    if law == NESTED and (cause := _find_starved_group(arm)):
        if _begins_in_starved_group(arm):
            assumed = "rumors begin at random hosts"
            instead = f"here most began in the group that is hardest to reach ({cause})"
            details = f"; {instead}; {RANDOM_SOURCES_REMEDY}"
            skipped = f"it assumes that {assumed}{details}"
            return {"skipped": skipped, "assumption": assumed, "assumption_details": details}
        return _report_growth_with_starved_group(arm, log_growth(), predicted, usual, cause)
    fields = log_growth(higher_by=higher).report(predicted)
    fields = {"margin": Interval(-math.inf, rules.EXPONENT_SUPPORTS + higher)} | fields
    misses_hosts = fields["margin"].low == rules.COMPLETE
    if rules.EXPONENT_SUPPORTS + higher >= rules.EXPONENT_REFUTES and not misses_hosts:
        steep = (
            f"sizes {sizes}: on this network, even the reference model has a growth exponent of "
            f"{expected:.2f}, so log N cannot be distinguished from sqrt N; start with more hosts "
            "per subnet"
        )
        if has_fixed_source(arm):
            steep += f", or {RANDOM_SOURCES_REMEDY}"
        return fields | {"no_verdict_reasons": (*fields["no_verdict_reasons"], steep)}
    return fields


def _find_starved_group(arm: ComparableRuns) -> str:
    """Describes the group whose wait for the multicast grows faster than sqrt N under
    topology-aware choice of targets; "" if there is none.

    Each group sends b datagrams a round outside, whatever its size. A group that stays small while
    others grow gets an ever smaller share of them.
    """
    smallest, largest = arm.sizes[0], arm.sizes[-1]
    fan_out = int(user_protocols.fill_push_defaults(arm).conditions["fan_out"])
    (first, _), (last, hosts) = (
        find_longest_wait(map(arm.cell(nodes).graph.groups, range(nodes)), fan_out)
        for nodes in (smallest, largest)
    )
    if last <= first * (largest / smallest) ** rules.EXPONENT_REFUTES:
        return ""
    return (
        f"a group of {hosts:,} among {largest:,} hosts gets so few datagrams from outside that it "
        f"waits {last:.3g} rounds for one, about N/{largest / last:.0f}"
    )


def _begins_in_starved_group(arm: ComparableRuns) -> bool:
    """Returns whether most runs of the largest size began in a group as large as the one that waits
    longest for a datagram from outside."""
    nodes = arm.sizes[-1]
    graph, sources = arm.cell(nodes).graph, list_sources(arm, nodes)
    _, hosts = find_longest_wait(map(graph.groups, range(nodes)), fan_out=1)
    return 2 * sum(hosts in map(len, graph.groups(source)) for source in sources) > len(sources)


def _report_growth_with_starved_group(
    arm: ComparableRuns, grown: rules.LogGrowth, predicted: float, usual: float, cause: str
) -> dict[str, Any]:
    """Returns the fields of a finding on the time, for a network with a group that rarely gets a
    datagram from outside. The lecture's protocol is not O(log N) there, and is refuted if its
    exponent is above `usual`, the exponent on two equal subnets. Another protocol may serve the
    small group better, so this rule judges it only if log N surely does not fit."""
    fields = grown.report(predicted)
    is_starved = arm.protocol in LAWS or grown.exceeds_log
    if not is_starved or grown.exponent is None or fields["measured"] is not grown.exponent:
        return fields
    return fields | {
        "margin": Interval(-math.inf, round(usual, 2)),
        "p_support": 1.0,
        "p_refute": min(1.0, 2 * grown.exponent.p_above(round(usual, 2))),
        "no_support_reasons": (cause,),
        "refutation": f"the time is not O(log N): {cause}",
        "remedy": "",
        "further_test": "",
    }
