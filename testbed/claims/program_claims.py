"""The claims that apply to external programs: how time and load grow, and whether a multicast
reaches every host.

A claim about push predicts a form (T is O(log N), the load of the core is O(N)) and constants. Any
implementation can be tested for the form. The constants and checks come from a model of push, which
a program need not follow. So they are left out for programs, with a reason.
"""

import math
from collections.abc import Callable, Iterator, Mapping, Sequence
from dataclasses import replace

from testbed.analysis.queries import cell_conditions, fault_draws, polling, program_runs
from testbed.analysis.queries.load import added_load, cost_period
from testbed.analysis.stats import estimates
from testbed.analysis.stats.growth_classes import LINEAR, TOLERANCE, Growth
from testbed.claims.lecture import (
    atomicity,
    node_failure,
    packet_loss,
    push_latency,
    uniform_core_load,
)
from testbed.claims.rules import one_size
from testbed.records.tables import RunTables
from testbed.verdicts import assumptions as assume
from testbed.verdicts import predicted_load, rules, selection, size_tests
from testbed.verdicts.claim import Claim
from testbed.verdicts.selection import ComparableRuns
from testbed.verdicts.size_series import list_size_problems
from testbed.verdicts.verdict import ALPHA, Finding

NO_MODEL = "a program may send differently from push, so the push model does not apply"

HORIZON = 20
"""The rounds that a program has in `latency`. In a shorter run it may miss a host without blame."""

Judge = Callable[[Sequence[RunTables], str], list[Finding]]


def judge_program(tables: Sequence[RunTables], program: str, claim: str = "") -> list[Finding]:
    """Judges the runs of a program by one claim, or by all claims that apply to programs."""
    chosen = [JUDGES[claim]] if claim in JUDGES else [] if claim else JUDGES.values()
    return [finding for judge in chosen for finding in judge(tables, program)]


def _adapt_claim(claim: Claim, *requires: assume.Assumption) -> Claim:
    """Returns the claim with `requires` replacing the assumptions of its own protocol's model."""
    parts = {name: replace(part, requires=()) for name, part in claim.parts.items()}
    return replace(claim, parts=parts, requires=(*requires, assume.watched(rounds=HORIZON)))


def _judge_latency(tables: Sequence[RunTables], program: str) -> list[Finding]:
    calm = [arm for arm in _select_arms(tables, program) if not arm.faults]
    findings = []
    for arm in calm:
        half_lost = arm.meets(assume.setting("loss_ratio", packet_loss.LOSS), assume.UNIFORM_LOSS)
        claim = _adapt_claim(
            packet_loss.CLAIM if half_lost else push_latency.CLAIM,
            assume.CONNECTED,
            assume.NO_QUEUES,
        )
        growth = rules.assess_log_growth(arm)
        # The wait does not excuse missed hosts, so their refutation stands.
        is_incomplete = growth.refutation == size_tests.Reach.from_arm(arm).refutation
        if late := _describe_wait(tables, arm):
            growth = replace(
                growth, shown="", remedy="", no_support_reasons=(), notes=(), details=()
            )
            if not (is_incomplete and growth.p_refute <= ALPHA):
                growth = replace(
                    growth, exponent=None, no_verdict_reasons=(late, *growth.no_verdict_reasons)
                )
        grown = growth.report(math.nan)
        words = f"A multicast of {program} reaches all N hosts in a time that grows like log N."
        findings.append(replace(claim.finding("form", arm, **grown), statement=words))
        findings += [*one_size.judge_reach(claim, "form", [arm]), *_skip_checks(claim, arm)]
    return findings


def _describe_wait(tables: Sequence[RunTables], arm: ComparableRuns) -> str:
    """Returns a reason against a verdict if the wait for polling the program (`ask`) exceeds
    `TOLERANCE` of the measured time at some size; otherwise ""."""
    for (place, _), runs in arm.valid_runs.groupby(["directory", "nodes"]):
        finished = runs[runs["seconds_to_all"] < math.inf]
        waits = polling.find_waits(tables[int(str(place))], "seconds_to_all", finished["run"])
        if waits.sum() > TOLERANCE * finished["seconds_to_all"].sum():
            return (
                f"the times include a polling delay of up to {waits.max():.2g} s; {polling.REMEDY}"
            )
    return ""


def _judge_reliability(tables: Sequence[RunTables], program: str) -> list[Finding]:
    calm = [arm for arm in _select_arms(tables, program) if not arm.faults]
    words = f"A multicast of {program} reaches all hosts."
    return [_judge_reach(atomicity.CLAIM, atomicity.WHOLE, arm, words) for arm in calm]


def _judge_survival(tables: Sequence[RunTables], program: str) -> list[Finding]:
    hit = [arm for arm in _select_arms(tables, program) if arm.faults in node_failure.HALF_DEAD]
    words = f"A multicast of {program} reaches all survivors when half of the hosts are dead."
    return [_judge_reach(node_failure.CLAIM, node_failure.REACH, arm, words) for arm in hit]


def _judge_reach(claim: Claim, part: str, arm: ComparableRuns, words: str) -> Finding:
    """Returns the finding on the share of the runs in which a multicast reaches every correct node.
    `words` replaces the claim's statement."""
    reach = size_tests.Reach.from_arm(arm).report("fraction of runs that reach every live node")
    finding = _adapt_claim(claim, assume.CONNECTED).finding(
        part, arm, no_verdict_reasons=arm.list_problems(), **reach
    )
    return replace(finding, statement=words)


def _judge_core_load(tables: Sequence[RunTables], program: str) -> list[Finding]:
    claim, findings = _adapt_claim(uniform_core_load.CLAIM, assume.NO_FAULTS, assume.NO_QUEUES), []
    # Without a period, a rate would only say how fast the multicasts followed one another.
    has_period = any(program_runs.get_programs(t).get(program, {}).get("period_s") for t in tables)
    by_rate = has_period or not any(
        program_runs.is_tail_batch(t).any() for t in tables
    )  # older runs
    metric = "core_packets_per_round" if by_rate else added_load.METRIC
    unit = "period" if by_rate else "multicast"
    for whole in selection.select_spreading_arms(tables, program):
        arm = replace(whole, rows=whole.rows[whole.rows[metric].notna()])
        problems = list(arm.list_problems(least=2))
        if not by_rate:
            problems = [*dict.fromkeys(_explain_missing_totals(tables, whole)), *problems]
        loads = {} if problems else {n: estimates.mean(arm.values(metric, n)) for n in arm.sizes}
        growth = Growth(loads)
        shown = growth.describe("the core load") if growth.has_enough_sizes else ""
        problems += list_size_problems(arm)
        if problems:
            findings.append(
                claim.finding("form", arm, no_verdict_reasons=tuple(problems), shown=shown)
            )
            continue
        finding = claim.finding(
            "form",
            arm,
            predicted=1.0,
            measured=growth.exponent,
            shown=shown,
            no_support_reasons=() if growth.law == LINEAR else (predicted_load.NOT_LINEAR,),
            unit=f"growth exponent of packets per {unit}",
            notes=(", ".join(f"N={n}: {load.value:.1f}" for n, load in loads.items()),),
        )
        words = (
            f"The number of packets per {unit} that {program} sends through the core grows in "
            "proportion to N."
        )
        findings.append(replace(finding, statement=words, plot="core_traffic"))
    return findings


def _explain_missing_totals(tables: Sequence[RunTables], arm: ComparableRuns) -> Iterator[str]:
    """Yields a reason for each cell whose total packets a multicast could not be measured."""
    for place, cell, nodes in arm.rows[["directory", "cell", "nodes"]].drop_duplicates().to_numpy():
        runs = tables[place].valid_runs()
        if reason := added_load.get_unmeasurable_reason(tables[place], cell):
            has_period = bool(cell_conditions.read_conditions(tables[place])[cell].rounds_s)
            why = added_load.explain_reason(reason, has_period)
            yield f"N={nodes}: the load is not measurable: {why}"
        elif not cost_period.is_total(runs[runs["cell"] == cell]).all():
            yield (
                f"N={nodes}: the runs ended before all packets were counted; raise horizon_rounds"
            )


JUDGES: Mapping[str, Judge] = {
    "C1": _judge_latency,
    "C6": _judge_survival,
    "C11": _judge_core_load,
    "C20": _judge_reliability,
}
"""By claim. `_judge_latency` judges C5 instead of C1 if half of the packets are lost."""


def _select_arms(tables: Sequence[RunTables], program: str) -> list[ComparableRuns]:
    """Returns a program's arms of disseminations. Times are in seconds, because not every program
    has a period."""
    arms = []
    for arm in selection.select_dissemination_arms(tables, program):
        rows = arm.rows.assign(rounds_to_all=arm.rows["seconds_to_all"])
        if not arm.faults:  # otherwise `widen_for_shared_faults` counts the draws
            rows["draw"] = [
                f"{place} {fault_draws.label_runs(tables[place], [run])}"
                for place, run in zip(rows["directory"], rows["run"], strict=True)
            ]
        arms.append(replace(arm, rows=rows))
    return arms


def _skip_checks(claim: Claim, arm: ComparableRuns) -> list[Finding]:
    """Returns a skipped finding for each check of a claim, because checks do not apply to
    programs."""
    checks = [part for part, registered in claim.parts.items() if registered.check]
    return [claim.finding(part, arm, skipped=NO_MODEL) for part in checks]
