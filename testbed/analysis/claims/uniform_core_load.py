"""C11: uniform target choice loads the core router in proportion to N.

The core router's kernel counts the packets in both directions while every node spreads the
multicast. With two equal subnets, N/2 of the N-1 possible targets are across the core. So b N^2 /
(2 (N-1)) datagrams cross it in a round, slightly more than b N/2. For the same reason the log-log
slope is 0.979 over 16..256 nodes and not 1.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from statistics import fmean
from typing import Any

from testbed.analysis.stats import estimates
from testbed.analysis.stats.estimates import Estimate, Interval
from testbed.analysis.theory.uniform_crossings import uniform_crossings, uniform_exponent
from testbed.analysis.verdicts import assumptions as assume
from testbed.analysis.verdicts import rules, target_check
from testbed.analysis.verdicts.claim import Claim, Part
from testbed.analysis.verdicts.selection import Arm, saturated
from testbed.analysis.verdicts.verdict import Finding
from testbed.records.tables import RunTables

PROTOCOL = "push"
TOPOLOGY = "two_subnets"
FORM, CONSTANT = "form", "constant"

CLAIM = Claim(
    id="C11",
    title="uniform choice loads the core router O(N)",
    statement=(
        "If targets are chosen at random from the whole group, the number of packets through the "
        "core router in a round grows in proportion to N."
    ),
    source='lecture, "Topology-Aware Gossip": core routers face O(N) load',
    assumptions=(
        "two equal subnets joined by one core router",
        "every node spreads the multicast (saturated rounds)",
        "a message is one packet; loss before the core lowers the predicted load",
    ),
    requires=assume.KNOWN_CORE_LOAD,
    parts={
        FORM: Part(
            summary="uniform choice: O(N)",
            by_size=rules.CORE_BY_SIZE,
            says="the load of the core router grew like N^{}",
            margin=Interval(0.9, 1.1),
            reason="exponent of the packets a round in N. The nearest slower law, N / log N, has "
            "the exponent 0.75 over 16..256 nodes",
            plot="core_load",
        ),
        CONSTANT: Part(
            margin=Interval(0.97, 1.03),
            reason="packets a round over the formula, pooled over the sizes. If nodes also chose "
            "themselves, the rate would change by 1/N; a margin of 3% is narrow enough to notice "
            "that at the small sizes",
            plot="core_load",
        ),
        target_check.CHECK: target_check.part(push=target_check.UNIFORM),
    },
    refuted_if="form: the interval of the exponent lies outside 0.9..1.1; constant: the interval "
    "of the ratio to the formula, pooled over the sizes, lies outside 0.97..1.03",
    evidence=("emulated", "simulated"),
    estimator="the router's count for each round and multicast, with a Poisson error, or with "
    "its own scatter if that is larger; log-log slope over the sizes, unweighted",
    expect=(
        "for two equal subnets and any timing, b N^2 / (2 (N-1)) packets a round: 128.5 at N = "
        "256 and b = 1; for m subnets, slightly more than b N (1 - 1/m)",
        "an exponent of 0.979 over 16..256 nodes, because nodes do not contact themselves",
        "loss does not matter, because it happens after the core",
    ),
    family="scaling",
    experiments=("core_load",),
    protocols={"core_load": (PROTOCOL,)},
    looks=(0.3, 0.6, 1.0),
)


def predict(conditions: Mapping[str, Any]) -> dict[str, float]:
    """The exponent over `sizes` for finite N, and a ratio to the formula of 1."""
    return {FORM: uniform_exponent(conditions["sizes"]), CONSTANT: 1.0}


def judge(tables: Sequence[RunTables], stand_in: Mapping[str, str]) -> list[Finding]:
    findings = CLAIM.each(saturated(tables, stand_in.get(PROTOCOL, PROTOCOL)), assess)
    return findings or CLAIM.not_run(FORM, CONSTANT, because="no saturated run of push")


def assess(arm: Arm) -> list[Finding]:
    """The findings on one arm: form and constant."""
    blocks = list(arm.blocks(least=1))
    if len(arm.sizes) < rules.LEAST_SIZES:
        blocks.append(f"sizes {arm.sizes}: needs {rules.LEAST_SIZES} or more")
    if blocks:
        return [CLAIM.finding(part, arm, blocks=tuple(blocks)) for part in (FORM, CONSTANT)]
    loads = {n: load(arm, n) for n in arm.sizes}
    formula = {n: expected_load(arm, n) for n in arm.sizes}
    predicted = predict({"sizes": arm.sizes})
    exponent = estimates.exponent(
        arm.sizes, [loads[n].scaled(1 / reaching_core(arm, n)) for n in loads]
    )
    rows = arm.healthy
    pooled = estimates.rate(
        rows["core_packets"], rows["rounds"] * rows["runs"] * rows["nodes"].map(formula)
    )
    lost = (
        "" if all(reaching_core(arm, n) == 1 for n in loads) else ", less the loss before the core"
    )
    each = ", ".join(f"N={n}: {loads[n].value:.1f}, formula {formula[n]:.1f}" for n in loads)
    return [
        CLAIM.finding(
            part,
            arm,
            predicted=predicted[part],
            measured=measured,
            unit=unit,
            notes=(each,),
            details=rules.by_size(loads),
        )
        for part, measured, unit in (
            (FORM, exponent, "exponent of packets per round in N"),
            (CONSTANT, pooled, f"packets per round over b N^2 / (2 (N-1)){lost}"),
        )
    ]


def load(arm: Arm, nodes: int) -> Estimate:
    """Core packets per round and multicast of one size."""
    return arm.core_load(nodes)


def expected_load(arm: Arm, nodes: int) -> float:
    sent = uniform_crossings((nodes - nodes // 2, nodes // 2), int(arm.conditions["fan_out"]))
    return sent * reaching_core(arm, nodes)


def reaching_core(arm: Arm, nodes: int) -> float:
    """The share of the packets between the two subnets that is not lost before the core. Both
    subnets send equally many."""
    return fmean(arm.cell(nodes).reaching_core) if arm.cells else 1.0
