"""C9: in pull gossip the fraction not infected goes from p to p^(k+1) in a round.

An uninfected node stays uninfected if all k nodes that it asks are uninfected too. This is tested
round by round. If the number of uninfected nodes is given, the next number is binomial, so the
rounds of all runs can be pooled, with the fraction as covariate. An uninfected node does not ask
itself, so of s uninfected nodes, only s - 1 count.
"""

import math
from collections.abc import Mapping, Sequence

import numpy as np
import pandas as pd
import scipy

from testbed.analysis.stats import estimates
from testbed.analysis.stats.estimates import Estimate, Interval
from testbed.claims.rules import target_check
from testbed.claims.rules.model_samples import ModelSampler
from testbed.records.tables import RunTables
from testbed.verdicts import assumptions as assume
from testbed.verdicts import infection_curves
from testbed.verdicts.claim import Claim, Part
from testbed.verdicts.curves import make_curve
from testbed.verdicts.predicted_load import HAS_FAN_OUT
from testbed.verdicts.relation import ADDED_ASSUMPTION, Relation
from testbed.verdicts.selection import MIN_RUNS_PER_CELL, ComparableRuns, select_dissemination_arms
from testbed.verdicts.verdict import Curve, Finding

RECURRENCE = "recurrence"
CALLS, RUNS = (2, 3), {1024: 100, 4096: 100}
"""The calls in a round that the model of rounds adds, and its runs for each size."""
PROTOCOL = "pull"
MOST = 20.0
"""The largest a that is looked for. Right runs have k, and one call more adds 1."""
LEAST = 8
"""The fewest uninfected nodes at the start of a round. With fewer, it is hard to distinguish
exponents."""
BETWEEN = np.arange(0.5, 80.0)
"""The times at which nodes are counted: in the middle of each round, because a host may be late by
a tenth of it."""

CLAIM = Claim(
    id="C9",
    title="a round of pull cuts the uninfected fraction p to p^(k+1)",
    rests_on=(RECURRENCE,),
    statement=(
        "If a fraction p of the nodes is missing the multicast and each of them asks k random "
        "peers, a fraction p^(k+1) is still missing it after the round."
    ),
    source='lecture, "Pull Gossip: Analysis": p_{i+1} = p_i^(k+1); Demers et al., PODC 1987',
    relation=Relation(ADDED_ASSUMPTION, "rounds are synchronous, and no packets are lost"),
    assumptions=(
        "rounds are synchronous, all nodes answer, and no packets are lost",
        f"only rounds that begin with at least {LEAST} uninfected nodes are counted",
    ),
    requires=(*assume.IN_STEP, HAS_FAN_OUT),
    parts={
        RECURRENCE: Part(
            summary="a round of pull shrinks the uninfected fraction from p to p^(k+1)",
            says="the measured exponent of p was {:.2f} times k + 1",
            margin=Interval(0.93, 1.07),
            reason="fitted exponent of p, divided by k + 1. Protocol runs use k = 1, and the model "
            "uses k = 2 and 3. Rationale: an exponent of 2k would be 1.33 and 1.5. Asking one node "
            "more would change it by at least a quarter, and missing answers by half",
        ),
        target_check.CHECK: target_check.make_check_part(pull=target_check.UNIFORM),
    },
    refuted_if="the interval of the exponent lies outside its margin",
    evidence=("emulated", "simulated"),
    estimator="the exponent is 1 + a, where a is chosen so that the sum of s ((s-1)/(N-1))^a "
    "over all rounds is the number of nodes that were left; s is the number of uninfected nodes "
    "before a round. The error comes from the scatter between runs",
    expect=(
        "k + 1 for any k",
        "if each datagram is lost with probability e: p (1 - r + r p)^k with r = (1-e)^2",
    ),
    family="pull",
    experiments=("in_step",),
    protocols={"in_step": (PROTOCOL,)},
)


def judge(tables: Sequence[RunTables], replacements: Mapping[str, str]) -> list[Finding]:
    findings = CLAIM.each(
        select_dissemination_arms(tables, replacements.get(PROTOCOL, PROTOCOL)), assess
    )
    because = "no runs of pull in synchronous rounds"
    return findings or CLAIM.not_run(RECURRENCE, because=because)


def model(engines: ModelSampler) -> list[Finding]:
    """Judges samples with 2 and 3 calls in a round, which tell p^(k+1) from p^(2k)."""
    return [assess(engines.arm(RUNS, PROTOCOL, fan_out=k)) for k in CALLS]


def assess(arm: ComparableRuns) -> Finding:
    """Returns the finding on the exponent of the recurrence, for all sizes of an arm together."""
    k = int(arm.conditions["fan_out"])
    problems = arm.list_problems()
    steps = pd.concat([_tabulate_rounds(arm, n) for n in arm.sizes])
    if not problems and steps["run"].nunique() < 2:
        problems = (f"no rounds that begin with {LEAST} uninfected nodes or more",)
    if problems:
        return CLAIM.finding(RECURRENCE, arm, no_verdict_reasons=problems)
    return CLAIM.finding(
        RECURRENCE,
        arm,
        predicted=1.0,
        measured=_estimate_exponent(steps).scaled(1 / (k + 1)),
        each_size={
            f"N={nodes}": _estimate_exponent(rounds).scaled(1 / (k + 1))
            for nodes, rounds in steps.groupby("nodes")
            if rounds["run"].nunique() >= MIN_RUNS_PER_CELL
        },
        unit="exponent of p, divided by k + 1",
        notes=(f"{len(steps)} rounds",),
        curves=(_make_recurrence_curve(steps, k),),
    )


def _make_recurrence_curve(steps: pd.DataFrame, k: int) -> Curve:
    """Returns the curve of the uninfected share after a round over that before it. It has the
    rounds of the largest size, grouped in steps of 0.1."""
    nodes = int(steps["nodes"].max())
    shares = steps.loc[steps["nodes"] == nodes, ["before", "after"]] / nodes
    groups = [rows for _, rows in shares.groupby(shares["before"].round(1)) if len(rows) > 2]
    return make_curve(
        f"uninfected fraction of {nodes:,} hosts after a round",
        {rows["before"].mean(): estimates.mean(rows["after"]) for rows in groups},
        f"predicted: p^{k + 1}",
        lambda share: share ** (k + 1),
        name=f"k = {k}",
        x="uninfected fraction p before the round",
        log="",
    )


def _tabulate_rounds(arm: ComparableRuns, nodes: int) -> pd.DataFrame:
    """Returns a row for each round: its run, the number of uninfected nodes `before` and `after`
    it, and the `chance` that an uninfected node asks another uninfected one."""
    left = infection_curves.count_missing(arm.curves(nodes), BETWEEN)
    run, at = np.nonzero(left[:, :-1] >= LEAST)
    before, after = left[run, at], left[run, at + 1]
    chance = (before - 1) / (nodes - 1)
    columns = {"run": run, "before": before, "after": after, "chance": chance}
    return pd.DataFrame(columns).assign(nodes=nodes)


def _estimate_exponent(steps: pd.DataFrame) -> Estimate:
    """Returns the exponent 1 + a of the recurrence, where a solves sum(after) = sum(before *
    chance^a). Its error comes from the scatter between runs."""
    before, after, chance = (steps[name] for name in ("before", "after", "chance"))

    def sum_residuals(a: float) -> float:
        return float((after - before * chance**a).sum())

    if sum_residuals(MOST) < 0:  # nearly all nodes at once, so the exponent is larger still
        return Estimate(1 + MOST, 0.0)
    a = float(scipy.optimize.brentq(sum_residuals, -1.0, MOST))
    left = before * chance**a
    scores = (after - left).groupby([steps["nodes"], steps["run"]]).sum()
    slope = float((left * np.log(chance)).sum())
    return Estimate(1 + a, math.sqrt(float((scores**2).sum())) / abs(slope), len(scores) - 1)
