"""C20: everybody gets a multicast that each node gossips for c ln n rounds and then forgets.

The lecture demands atomicity, which means that all nodes get a multicast, and it ends the gossip
after c ln n rounds. So no node may be missing when the last one has stopped. Nodes that are
infected late gossip for as long as the others. So fewer nodes are missing in the end than c ln n
rounds after the start (C2).
"""

import math
from collections.abc import Mapping, Sequence

import numpy as np

from agents.parts.retention import round_limit
from testbed.analysis.stats.estimates import Interval, Proportion
from testbed.claims.rules import target_check
from testbed.claims.rules.model_samples import ModelSampler, make_conditions
from testbed.records.tables import RunTables
from testbed.verdicts import assumptions as assume
from testbed.verdicts import rules, size_tests
from testbed.verdicts.claim import Claim, Part
from testbed.verdicts.curves import make_curve
from testbed.verdicts.relation import ADDED_ASSUMPTION, Relation
from testbed.verdicts.selection import ComparableRuns, select_dissemination_arms
from testbed.verdicts.verdict import Finding

WHOLE, ALL = "whole", "100% receipt"
C, FAN_OUT = 2.0, 2
RUNS = {64: 10_000}
"""Runs of the model of rounds, for each size."""
PROTOCOL = "push"

CLAIM = Claim(
    id="C20",
    title="gossip for c ln n rounds reaches every node",
    rests_on=(WHOLE,),
    statement=(
        "If each node gossips a multicast for c ln n of its own rounds and then stops, the "
        "multicast reaches all nodes. Both c and b are small constants that do not depend on n."
    ),
    source='lecture, "Multicast": atomicity, 100% receipt; "Analysis (contd.)": c and b small and '
    "independent of n",
    relation=Relation(
        ADDED_ASSUMPTION, "c and b are at least 2, nothing fails, and 95% of the runs suffice"
    ),
    assumptions=("c = b = 2, and there is no loss or failure",),
    requires=(
        assume.at_least("c", C),
        assume.at_least("fan_out", FAN_OUT),
        *assume.UNDISTURBED,
        assume.LONG_HORIZON,
    ),
    parts={
        WHOLE: Part(
            summary="c ln n rounds of gossip reached every host in {value:.1%} of the runs",
            says="{:.0%} of the runs reached every host",
            margin=Interval(rules.COMPLETE, math.inf),
            reason="fraction of runs that reach every node. Rationale: the reference leaves out a "
            "node in less than one run of 10,000; with c = 1/2 it does so in most runs",
        ),
        ALL: Part(
            margin=Interval(0.999, math.inf),
            reason="the same fraction in 10,000 runs of 64 nodes with synchronous rounds. No "
            "number of runs can demonstrate 100%. Rationale: with a third of the rounds it would "
            "be 0.87",
        ),
        target_check.CHECK: target_check.make_check_part(push=target_check.UNIFORM),
    },
    refuted_if="at some size, fewer than 95% of the runs reach every node; 100% receipt: fewer "
    "than 99.9%",
    evidence=("emulated", "simulated"),
    estimator="share of the runs that reach every node, over all sizes and at each size "
    "[Clopper-Pearson]",
    expect=("each node sends b ceil(c ln n) messages: 18 at 64 nodes (C3)",),
    family="push analysis",
    experiments=("atomicity",),
)


def judge(tables: Sequence[RunTables], replacements: Mapping[str, str]) -> list[Finding]:
    arms = select_dissemination_arms(tables, replacements.get(PROTOCOL, PROTOCOL))
    findings = CLAIM.each([arm for arm in arms if arm.conditions["retention"] == "rounds"], assess)
    because = "no runs of push with a limited number of gossip rounds"
    return findings or CLAIM.not_run(WHOLE, because=because)


def model(engines: ModelSampler) -> list[Finding]:
    findings = []
    for nodes, runs in RUNS.items():
        rounds = round_limit(C, nodes)
        drawn = engines.rounds(runs, nodes=nodes, fan_out=FAN_OUT, own_rounds=rounds)
        whole = Proportion(int(np.isfinite(drawn.rounds_to_all).sum()), drawn.runs)
        findings.append(
            CLAIM.modelled(
                ALL,
                make_conditions(fan_out=FAN_OUT, retention="rounds", c=C, sizes=[nodes]),
                whole,
                predicted=1.0,
                unit="fraction of runs that reach every node",
                runs=drawn.runs,
            )
        )
    return findings


def assess(arm: ComparableRuns) -> Finding:
    """Returns the finding on the share of an arm's runs that reach every node."""
    reach = size_tests.Reach.from_arm(arm)
    y = "fraction of runs that reach all hosts"
    curves = (make_curve(y, reach.shares, "predicted", lambda _: 1),)
    return CLAIM.finding(
        WHOLE, arm, no_verdict_reasons=arm.list_problems(), curves=curves, **reach.report()
    )
