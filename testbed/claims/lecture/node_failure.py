"""C6: half of the nodes failed is like half the group with half the fan-out.

Half of the nodes are dead from the start, and the survivors do not know that. So every second
datagram goes to a dead node, which is like half of the packets lost in a group of half the size.
About the number of rounds the lecture says "same as above": for the same reliability it takes twice
as many as without failures. Reliability is measured by the share of the survivors that lack the
multicast.

On hosts half of the agents are killed with SIGKILL before the start, in free timing. Samples of the
engines are in synchronous rounds.
"""

import math
from collections.abc import Mapping, Sequence

from testbed.analysis.stats import estimates
from testbed.analysis.stats.estimates import Interval
from testbed.claims.lecture.packet_loss import LEFT, rounds_until
from testbed.claims.rules import fault_tolerance, target_check
from testbed.claims.rules.model_samples import ModelSampler
from testbed.experiment.faults import Fault
from testbed.records.tables import RunTables
from testbed.verdicts import assumptions as assume
from testbed.verdicts import rules, size_series, size_tests
from testbed.verdicts.claim import Claim, Part
from testbed.verdicts.relation import ADDED_ASSUMPTION, Relation
from testbed.verdicts.selection import ComparableRuns
from testbed.verdicts.verdict import Finding

REACH, HALVED, RELIABILITY = "reach", "half the group", "same reliability"
PROTOCOL = "push"
HALF_DEAD = (
    (Fault("kill", at_round=0.0, nodes=0.5, source="excluded"),),
    (Fault("kill", at_s=0.0, nodes=0.5, source="excluded"),),
)
"""Half of the nodes are killed before the start, but not the source."""
SIZES = (64, 128, 256)
RUNS = 2000

_NO_OTHER_FAULT = assume.Assumption(
    "the only fault kills half of the nodes before the start",
    lambda cell: cell.faults in ((), *HALF_DEAD),
    lambda cell: ", ".join(map(str, cell.faults)),
)

CLAIM = Claim(
    id="C6",
    title="50% node failure is like halving the group and the fan-out",
    rests_on=(REACH, HALVED),
    statement=(
        "If half of the nodes have failed without the others knowing, push takes as long to reach "
        "all survivors as it would in a group of half the size with half the fan-out. The same "
        "reliability takes twice as many rounds as it does without failures."
    ),
    source='lecture, "Fault-tolerance": 50% of the nodes fail: n replaced with n/2, b with b/2, '
    "the rest as with packet loss",
    relation=Relation(ADDED_ASSUMPTION, "the nodes fail before the start, and the source survives"),
    assumptions=(
        "nodes other than the source crash before the start, and targets are still chosen from all "
        "N nodes",
        "nodes gossip forever (C7 covers failures during the spread)",
    ),
    requires=(assume.KEEP_GOSSIPING, _NO_OTHER_FAULT, *fault_tolerance.NETWORK),
    parts={
        REACH: Part(
            requires=(assume.LONG_HORIZON,),
            margin=Interval(rules.COMPLETE, math.inf),
            reason="fraction of runs that reach every survivor",
            plot="half_the_nodes_die",
        ),
        HALVED: Part(
            says="reaching all survivors took {:.2f} times as long as in a group of half the size "
            "with 50% loss",
            requires=(assume.LONG_HORIZON,),
            margin=Interval(0.9, 1.1),
            reason="mean time, divided by that of N/2 nodes with 50% loss. Rationale: theory says "
            "1.01 to 1.04. The whole group instead of half of it would give 1.16 to 1.2",
            plot="half_the_nodes_die",
        ),
        RELIABILITY: Part(
            requires=(assume.LONG_HORIZON,),
            summary="half the hosts dead: {value:.1f} times as many rounds (lecture: 2)",
            says="with half of the hosts dead, the same reliability took {} times as many rounds",
            margin=Interval(1.5, 2.5),
            reason="factor by which the failures increase the number of rounds until, on average, "
            "a fraction 1/N of the survivors is missing. Rationale: as for C5, the nearest whole "
            "number must be 2. Theory says 1.8 in synchronous rounds and 1.9 in free timing, and "
            "more if fewer nodes may be missing",
            plot="half_the_nodes_die",
        ),
        target_check.CHECK: target_check.make_check_part(push=target_check.UNIFORM),
    },
    refuted_if="reach: at some size, fewer than 95% of the runs reach all survivors; other "
    "parts: the interval lies outside the margin",
    evidence=("emulated", "simulated"),
    estimator="share of the runs that reach all survivors; mean time over that of N/2 nodes with "
    "50% loss; rounds until 1/N of the survivors is missing on average, over those without "
    "failures; geometric means over the sizes",
    expect=(
        "half the group: 1.00 for any b in synchronous rounds",
        "same reliability, in synchronous rounds with b = 1 and N = 64: 1.79 if 1/N of the nodes "
        "may be missing, 1.94 if n^-2 nodes may be missing; the limit is 2",
    ),
    family="fault tolerance",
    looks=(0.3, 0.6, 1.0),
    baseline="latency",
    experiments=("half_the_nodes_die", "half_the_packets_die"),
)


def judge(tables: Sequence[RunTables], replacements: Mapping[str, str]) -> list[Finding]:
    arms = fault_tolerance.select_arms(tables, replacements.get(PROTOCOL, PROTOCOL))
    no_further_loss = (assume.setting("loss_ratio", 0),)
    failed, outside = CLAIM.split([arm for arm in arms if arm.faults], also=no_further_loss)
    findings = [
        finding
        for arm in failed
        for finding in assess(
            arm,
            find_arm_without_failures(arm, arms, loss_ratio=0.5),
            find_arm_without_failures(arm, arms),
        )
    ]
    because = "no run of push with half of the nodes killed before the start"
    return findings + outside or CLAIM.not_run(HALVED, RELIABILITY, because=because)


def find_arm_without_failures(
    failed: ComparableRuns, arms: Sequence[ComparableRuns], loss_ratio: float = 0.0
) -> ComparableRuns | None:
    """Returns the arm with the same conditions in which no node fails, and this share of the
    packets is lost."""
    return fault_tolerance.find_counterpart(failed, arms, faults="", loss_ratio=loss_ratio)


def assess(
    failed: ComparableRuns, lossy: ComparableRuns | None, clean: ComparableRuns | None
) -> list[Finding]:
    """The findings on runs with half of the nodes dead.

    They are compared with runs in which half of the packets are lost instead, and with runs in
    which nothing fails.
    """
    reach = size_tests.Reach.from_arm(failed).report("fraction of runs that reach every survivor")
    findings = [CLAIM.finding(REACH, failed, no_verdict_reasons=failed.list_problems(), **reach)]
    if lossy is None or clean is None:
        because = "no failure-free runs with and without 50% loss"
        return findings + CLAIM.not_run(HALVED, RELIABILITY, because=because)
    factors = (
        _compare_with_half_size(failed, lossy),
        _assess_rounds_at_equal_reliability(failed, clean),
    )
    return findings + [fault_tolerance.skip_if_network_dominates(each, failed) for each in factors]


def _compare_with_half_size(failed: ComparableRuns, lossy: ComparableRuns) -> Finding:
    sizes = [n for n in failed.sizes if n // 2 in lossy.sizes]
    if not sizes:
        return _report_missing_half_size(failed)
    ratios = {
        f"N={n}": estimates.ratio(rules.mean_time(failed, n), rules.mean_time(lossy, n // 2))
        for n in sizes
    }
    expected = {
        f"N={n}": fault_tolerance.predict_time_to_all(failed, n, crashed=n // 2).value
        / fault_tolerance.predict_time_to_all(lossy, n // 2).value
        for n in sizes
    }
    unit = "mean time, divided by that of N/2 nodes at 50% loss"
    return CLAIM.compared(HALVED, [failed, lossy], ratios, unit=unit, expected=expected)


def _report_missing_half_size(failed: ComparableRuns) -> Finding:
    """Returns a skipped finding, for an arm that has no runs of half its size to be compared
    with."""
    if len(failed.sizes) == 1:
        why = "the comparison needs a second group of half the size"
        return CLAIM.finding(HALVED, failed, skipped=why, shown=why)
    assumed, here = (
        "one group size is half of another",
        f"{', '.join(map(str, failed.sizes))} hosts",
    )
    return size_series.report_unmet_assumption(CLAIM, HALVED, failed, assumed, here)


def _assess_rounds_at_equal_reliability(failed: ComparableRuns, clean: ComparableRuns) -> Finding:
    sizes = [n for n in failed.sizes if n in clean.sizes]
    ratios = {
        f"N={n}": estimates.ratio(rounds_until(LEFT / 2, failed, n), rounds_until(LEFT, clean, n))
        for n in sizes
    }
    expected = {
        f"N={n}": fault_tolerance.predict_rounds_until(LEFT / 2, failed, n, crashed=n // 2)
        / fault_tolerance.predict_rounds_until(LEFT, clean, n)
        for n in sizes
    }
    unit = "rounds until 1/N of the nodes is missing, divided by those without failures"
    return CLAIM.compared(RELIABILITY, [failed, clean], ratios, unit=unit, expected=expected)


def model(engines: ModelSampler) -> list[Finding]:
    sizes = dict.fromkeys(SIZES, RUNS)
    halves = dict.fromkeys([n // 2 for n in SIZES], RUNS)
    return assess(
        engines.arm(sizes, crashed=0.5), engines.arm(halves, loss_ratio=0.5), engines.arm(sizes)
    )
