"""hierarchy: the latency and core load claims also hold on a hierarchy with lossy links.

The four parts apply the rules of C1, C11 and C12 to another network. They are a family of their
own, so that they do not reduce the power of those claims' tests.
"""

from collections.abc import Mapping, Sequence
from dataclasses import replace

from testbed.analysis.queries.level_losses import describe_levels
from testbed.claims.lecture import push_latency, topology_aware, uniform_core_load
from testbed.claims.rules import constant_load, three_levels
from testbed.records.tables import RunTables
from testbed.verdicts import assumptions as assume
from testbed.verdicts import size_series
from testbed.verdicts.claim import Claim, Part
from testbed.verdicts.selection import (
    ComparableRuns,
    select_dissemination_arms,
    select_saturated_arms,
)
from testbed.verdicts.verdict import Finding
from topologies.model.link_levels import group_links_by_level

_PUSH_TIME, _AWARE_TIME = "latency: push", "latency: topology-aware"
_PUSH_LOAD, _AWARE_LOAD = "core load: push", "core load: topology-aware"
_LATENCY = "hierarchy_latency", three_levels.SCALING
_LOAD = "hierarchy_core_load", three_levels.SCALING_LOAD

_LOSSY_LEVELS = assume.Assumption(
    "the network has at least two levels of routers below its core, and loses packets",
    lambda cell: len(group_links_by_level(cell.graph)) > 1 and cell.path_loss[1] > 0,
    lambda cell: cell.topology if cell.path_loss[1] else "no loss",
)


def _copy_part(claim: Claim, name: str, summary: str, plot: str, experiment: str) -> Part:
    """Returns a part with the margin and the assumptions of another claim's part."""
    part = claim.parts[name]
    protocol = "topology-aware gossip" if claim is topology_aware.CLAIM else "push"
    return replace(
        part,
        summary=summary,
        says=f"with {protocol}, {part.says}",
        reason=f"growth exponent, by the rule of `{name}` in {claim.id}",
        requires=(*claim.requires, *part.requires),
        plot=plot,
        experiments=(experiment,),
    )


CLAIM = Claim(
    id=three_levels.CLAIM,
    title="the latency and core load claims also hold on a lossy hierarchy",
    rests_on=(_PUSH_TIME, _AWARE_TIME, _PUSH_LOAD, _AWARE_LOAD),
    statement=(
        "On a hierarchy whose links lose packets, push and topology-aware gossip reach all N hosts "
        "in O(log N) rounds. The core load is O(N) with push, and O(1) with topology-aware gossip."
    ),
    source='lecture, "Analysis (contd.)" and "Topology-Aware Gossip", applied to several levels',
    assumptions=(
        "the routers, the subnets and the loss of each link stay fixed as N grows",
        "each part also has the assumptions of the same part in C1, C11 or C12",
    ),
    requires=(_LOSSY_LEVELS,),
    parts={
        _PUSH_TIME: _copy_part(push_latency.CLAIM, "form", "push needs O(log N)", *_LATENCY),
        _AWARE_TIME: _copy_part(
            topology_aware.CLAIM, "time: form", "topology-aware gossip needs O(log N)", *_LATENCY
        ),
        _PUSH_LOAD: _copy_part(uniform_core_load.CLAIM, "form", "uniform choice: O(N)", *_LOAD),
        _AWARE_LOAD: _copy_part(
            topology_aware.CLAIM, "load: form", "topology-aware choice: O(1)", *_LOAD
        ),
    },
    refuted_if="the rule of C1, C11 or C12 refutes one of the four growth rates",
    evidence=("emulated", "simulated"),
    estimator="latency: as for C1; core load: as for C11",
    expect=(
        "with 2x2x2 subnets, 20% loss at level 1, 10% at level 2 and b = 2: 0.72 N^2 / (N - 1) "
        "core packets per round with push, and 2.88 with topology-aware gossip",
    ),
    family="lossy hierarchy",
    experiments=(three_levels.SCALING, three_levels.SCALING_LOAD),
)


def _assess_push_load(arm: ComparableRuns) -> Finding:
    form, _ = uniform_core_load.assess(arm)
    return form


def _assess_aware_load(arm: ComparableRuns) -> Finding:
    return constant_load.assess_constant_load(CLAIM, _AWARE_LOAD, arm)


_RULES = (
    (_PUSH_TIME, "push", select_dissemination_arms, push_latency.assess_time_growth),
    (_AWARE_TIME, "topology_aware", select_dissemination_arms, topology_aware.assess_time),
    (_PUSH_LOAD, "push", select_saturated_arms, _assess_push_load),
    (_AWARE_LOAD, "topology_aware", select_saturated_arms, _assess_aware_load),
)


def judge(tables: Sequence[RunTables], replacements: Mapping[str, str]) -> list[Finding]:
    findings = []
    for part, protocol, select_arms, assess in _RULES:
        all_arms = select_arms(tables, replacements.get(protocol, protocol))
        arms, outside = CLAIM.split(size_series.join_size_series(all_arms), part)
        findings += outside
        for arm in arms:
            findings.append(_adopt_finding(assess(arm), part, arm))
        if not all_arms:
            because = f"no run of {protocol} as in {CLAIM.experiments_of(part)[0]}"
            findings += CLAIM.not_run(part, because=because)
    return findings


def _adopt_finding(finding: Finding, part: str, arm: ComparableRuns) -> Finding:
    """Returns another claim's finding as one on this part. Its first note describes the network,
    for the heading of the main results."""
    return replace(
        finding,
        claim=CLAIM.id,
        part=part,
        statement=CLAIM.statement,
        source=CLAIM.source,
        plot=CLAIM.parts[part].plot,
        shown=f"with {arm.protocol}, {finding.shown}" if finding.shown else "",
        notes=(describe_levels(arm.cells[0]), *finding.notes),
    )
