"""C22: with topology-aware choice, the core carries b packets per round for each branch.

The lecture's picture has two subnets. With m subnets below the core, each of them sends b packets a
round to the others once all of its nodes spread the multicast, whatever its size. That makes m b
packets, which is O(1) in N and O(m) in m. With nested routers the rule holds for each group at its
own level, and only the groups directly below the core matter for its load.
"""

import math
from collections.abc import Mapping, Sequence
from dataclasses import replace

from testbed.analysis.queries.conditions import Conditions
from testbed.analysis.stats.estimates import Interval
from testbed.analysis.theory.target_laws import NESTED
from testbed.claims.rules import target_check, three_levels
from testbed.records.tables import RunTables
from testbed.verdicts import assumptions as assume
from testbed.verdicts import predicted_load, selection
from testbed.verdicts.claim import Claim, Part
from testbed.verdicts.curves import make_curve
from testbed.verdicts.relation import ADDED_ASSUMPTION, Relation
from testbed.verdicts.rules import CORE_BY_SIZE
from testbed.verdicts.selection import ComparableRuns
from testbed.verdicts.verdict import Finding

LOAD = "load"
PROTOCOL = "topology_aware"


def _has_branches(cell: Conditions) -> bool:
    graph = cell.graph
    tree = graph.cores == {graph.core.name} and graph.follows_tree
    return tree and not graph.subnets_of(graph.core.name) and _count_branches(cell) > 1


def _count_branches(cell: Conditions) -> int:
    """Returns the number of routers directly below the core that have hosts below them."""
    graph = cell.graph
    return sum(bool(graph.below(router.name)) for router in graph.children(graph.core.name))


_BRANCHES = assume.Assumption(
    "the network is a tree with all subnets in branches below its core",
    _has_branches,
    lambda cell: cell.topology,
)

CLAIM = Claim(
    id="C22",
    title="topology-aware choice: b packets per saturated round and core branch",
    rests_on=(LOAD,),
    statement=(
        "Suppose that a node in a group of g nodes chooses a target outside that group with "
        "probability 1/g. The core router then carries b packets per round for each group directly "
        "below it, regardless of the number of nodes and the depth of the hierarchy."
    ),
    source='lecture, "Topology-Aware Gossip": network topology is hierarchical, subnet i with n_i '
    "nodes, router load O(1)",
    relation=Relation(
        ADDED_ASSUMPTION, "the rule applies at every level, and load is counted per branch"
    ),
    assumptions=(
        "the prediction accounts for loss before the core",
        "every node spreads the multicast (saturated rounds)",
    ),
    requires=(
        _BRANCHES,
        *predicted_load.KNOWN_LOAD,
        predicted_load.USED_CORE,
        predicted_load.INDEPENDENT_TARGETS,
        predicted_load.HAS_FAN_OUT,
    ),
    parts={
        LOAD: Part(
            summary="nested subnets: about b packets per round for each branch of the core",
            says="each branch of the core router carried up to {} b packets per round",
            margin=Interval(0.9, 1.1),
            reason="core packets per round, divided by m b for a core with m branches, at every "
            "size. Rationale: one branch more or less of 8 would change it by 12%",
            experiments=("nested_subnets", three_levels.LOAD),
        ),
        target_check.CHECK: target_check.make_check_part(topology_aware=target_check.NESTED),
    },
    refuted_if="at some size the interval of packets per round lies outside 10% of m b",
    evidence=("emulated", "simulated"),
    estimator="as for C11, at the size where the load differs most",
    expect=(
        "with b = 2: 8 packets a round for 4 subnets, 16 for 8 subnets, and 4 for 4 subnets "
        "in 2 groups",
        "4 x 0.8 x 0.9 = 2.88 for 2 branches whose two upper levels lose 20% and 10%",
    ),
    family="hierarchies",
    experiments=("nested_subnets", three_levels.LOAD, three_levels.SPREAD),
    shown_only=("push",),
)


def judge(tables: Sequence[RunTables], replacements: Mapping[str, str]) -> list[Finding]:
    arms = selection.select_saturated_arms(tables, replacements.get(PROTOCOL, PROTOCOL))
    because = "no saturated run of topology_aware"
    return CLAIM.each(arms, _assess_with_branch_count) or CLAIM.not_run(LOAD, because=because)


def _assess_with_branch_count(arm: ComparableRuns) -> Finding:
    return assess(replace(arm, rows=arm.rows.assign(branches=_count_branches(arm.cells[0]))))


def assess(arm: ComparableRuns) -> Finding:
    """Returns the finding on whether the core carries b packets a round for each of its branches,
    at every size (intersection-union)."""
    branches, margin = int(arm.rows["branches"].iloc[0]), CLAIM.parts[LOAD].margin
    sent = dict.fromkeys(arm.sizes, branches * float(arm.conditions["fan_out"]))
    expected = predicted_load.predict_core_load_by_size(arm, NESTED) if arm.cells else sent
    if problems := predicted_load.list_problems(arm, expected):
        return CLAIM.finding(LOAD, arm, no_verdict_reasons=problems)
    lossy = not all(math.isclose(expected[n], sent[n]) for n in sent)
    formula = f"{branches} b{', adjusted for loss before the core' if lossy else ''}"
    counted = {n: arm.core_load(n) for n in arm.sizes}
    loads = {n: load.scaled(1 / expected[n]) for n, load in counted.items()}
    worst = max(loads, key=lambda n: abs(loads[n].value - 1))
    return CLAIM.finding(
        LOAD,
        arm,
        predicted=1.0,
        measured=loads[worst],
        unit=f"core packets per round, divided by {formula} (the worst size, N={worst})",
        p_support=max(load.p_within(*margin) for load in loads.values()),
        p_refute=min(1.0, len(loads) * min(load.p_outside(*margin) for load in loads.values())),
        notes=(", ".join(f"N={n}: {load.value:.2f}" for n, load in loads.items()),),
        curves=(make_curve(CORE_BY_SIZE, counted, f"predicted: {formula}", expected.__getitem__),),
        summary=CLAIM.parts[LOAD].summary * lossy,  # `says` would be without the loss
    )
