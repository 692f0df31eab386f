"""C15: trees, SRM and RMTP cost O(N) acknowledgements, negative or positive.

- Tree: acknowledgements in the whole network. Either each node acknowledges to the source, or inner
  nodes collect the acknowledgements of their subtrees.
- SRM: requests for one packet that all receivers lost, in a star with a fixed C2, measured in runs
  and by a model. If receivers lose packets independently: the share of the multicasts that cause a
  request and a repair, and the number of members that receive these.
- RMTP: status messages in the whole network while the source multicasts. The source itself only
  gets those of its own subnet and of the designated receivers (DRs) of other subnets. A DR repairs
  the losses of its subnet.
"""

import math
from collections.abc import Mapping, Sequence
from dataclasses import asdict, replace
from functools import partial
from typing import Any

from agents.parts.srm_timers import SrmOptions
from testbed.analysis import metrics
from testbed.analysis.queries.protocols import rmtp_statuses, srm_losses
from testbed.analysis.stats import estimates
from testbed.analysis.stats.estimates import Estimate, Interval
from testbed.analysis.theory import srm_star
from testbed.claims.rules import srm_arms
from testbed.claims.rules.model_samples import ModelSampler
from testbed.records.tables import RunTables
from testbed.simulator.oracles.srm_recovery import Timers, mean_messages
from testbed.verdicts import assumptions as assume
from testbed.verdicts import rules, selection
from testbed.verdicts.claim import Claim, Part
from testbed.verdicts.curves import make_curve
from testbed.verdicts.relation import ADDED_ASSUMPTION, Relation
from testbed.verdicts.selection import ComparableRuns
from testbed.verdicts.size_series import list_size_problems
from testbed.verdicts.size_tests import report_deliveries
from testbed.verdicts.verdict import Finding

FORM, CONSTANT, PROVOKED = "requests: form", "requests: constant", "control"
SIZED, RMTP = "requests: each size", "RMTP"
SPOKEN = "requests and repairs"
TREE, HEARD, SOURCE, REPAIRS = "tree", "heard by all", "RMTP: source", "RMTP: repairs"
ARRIVES = "arrives"
LEAST = {TREE: 2, RMTP: 10, ARRIVES: 2}
"""The fewest runs for each size. Two are enough if all runs are equal: those of a tree without
loss, and the deliveries of a protocol that repairs every loss."""
C2 = 2.0
SIZES = (64, 128, 256, 512, 1024)
RUNS = 400

_CHANCE = (*srm_arms.BY_CHANCE, *srm_arms.STAR, assume.watched(seconds=5))
_STREAM = (
    *(assume.NO_FAULTS, assume.WIRED, assume.ONE_PACKET, assume.NO_DUPLICATES, assume.NO_QUEUES),
    assume.delay_up_to(60),  # beyond that, timers expire before the answer is there
)
_REPAIRED = (assume.LOSS_AFTER_CORE, assume.UNIFORM_LOSS, assume.loss_up_to(0.1), *_STREAM)
_STATUS = (
    *_REPAIRED,
    assume.setting("sources", "one"),
    assume.Assumption(
        "one status message is due per multicast",
        lambda cell: cell.options.get("t_ack_s", cell.run.interval_s) == cell.run.interval_s,
        lambda cell: f"t_ack_s = {cell.options['t_ack_s']:g}, interval_s = {cell.run.interval_s:g}",
    ),
)

CLAIM = Claim(
    id="C15",
    subject="ACK/NAK cost",
    title="trees, SRM and RMTP cost O(N) ACKs or NAKs",
    rests_on=(TREE, SIZED, RMTP),
    statement=(
        "Trees need O(N) acknowledgements per multicast, and SRM and RMTP do not avoid this "
        "growth. With fixed timers, the number of SRM requests per lost packet is proportional to "
        "the group size. In a large group, nearly every packet causes a request and a repair, "
        "which all members receive. RMTP's status traffic also grows like N, but not at the "
        "source. In return, the delivery ratio stays above 99% despite packet loss."
    ),
    source='lecture, "Tree-based Multicast Protocols": still cause an O(N) ACK/NAK overhead; Floyd '
    "et al., IEEE/ACM ToN 5(6), 1997; Paul et al., IEEE JSAC 15(3), 1997",
    relation=Relation(
        ADDED_ASSUMPTION, "SRM's timers are fixed, and the whole group's traffic is counted"
    ),
    assumptions=(
        'the "requests" parts use a star of G nodes with equal delays d, in which all receivers '
        "lose the packet. Timers are uniform in a window of C2 d, with C2 = 2 and no backoff",
        'in the "control" part, each receiver loses a packet independently with probability p = '
        "0.1",
    ),
    parts={
        TREE: Part(
            needs_sizes=True,
            requires=(assume.NO_LOSS, *_STREAM),
            margin=Interval(0.9, 1.2),
            reason="growth exponent of the total number of acknowledgements. Rationale: N-1 "
            "acknowledgements give 1.05 over 8 to 64 nodes, and inner nodes also confirm their own "
            "copies; sqrt N would give 0.5",
            plot="ack_implosion",
            experiments=("ack_implosion",),
        ),
        FORM: Part(
            summary="SRM's NAKs for one lost multicast grow like N^{value:.2f}: O(N)",
            says="SRM's requests for a lost multicast grew like N^{}",
            margin=Interval(0.9, 1.1),
            reason="growth exponent of the number of SRM requests in the model. Rationale: if C2 "
            "grew like sqrt G, it would be 0.5",
        ),
        CONSTANT: Part(
            margin=Interval(0.98, 1.02),
            reason="requests in the model, divided by the exact prediction 1 + (G-1)/C2 - "
            "C2^-(G-1). Rationale: the paper's approximation is smaller by 1/C2, which is 1.5% at "
            "64 nodes",
        ),
        SIZED: Part(
            requires=srm_arms.BY_ALL,
            margin=Interval(0.85, 1.15),
            reason="requests in protocol runs, divided by the same prediction, at each size. "
            "Rationale: if the requests grew like sqrt G and agreed at the middle one of 6, 12 and "
            "24 nodes, they would be 26% off at the smallest size and 29% at the largest",
            plot="nak_implosion",
            experiments=("nak_implosion",),
        ),
        PROVOKED: Part(
            requires=_CHANCE,
            margin=Interval(0.75, 1.25),
            reason="fraction of multicasts that at least one node requests, divided by 1 - "
            "(1-p)^(N-1), at each size. Rationale: that is 0.52, 0.79 and 0.96 at 8, 16 and 32 "
            "nodes; a constant share would be 36% off at the smallest size and 26% at the largest",
            experiments=("nak_provoked",),
        ),
        HEARD: Part(
            requires=_CHANCE,
            margin=Interval(0.9, 1.1),
            reason="members that receive each request or repair, divided by (1-p)(N-1), at each "
            "size. Rationale: a unicast would reach one",
            experiments=("nak_provoked",),
        ),
        SPOKEN: Part(
            requires=_CHANCE,
            margin=Interval(0.75, 1.25),
            reason="requests and repairs per multicast, divided by those of the reference model, "
            "at each size. Rationale: if every member that has the packet repaired it at once, "
            "this would be 2 to 4",
            experiments=("nak_provoked",),
        ),
        SOURCE: Part(
            requires=(*_STATUS, assume.EQUAL_SUBNETS),
            margin=Interval(0.9, 1.1),
            reason="status messages that the source receives, divided by the prediction of one per "
            "node in its own subnet and one per other subnet. Rationale: without designated "
            "receivers this would be 1.7 to 4",
            plot="rmtp_status",
            experiments=("rmtp_status",),
        ),
        REPAIRS: Part(
            requires=_REPAIRED,
            margin=Interval(0.95, math.inf),
            reason="fraction of repairs that come from the nearest designated receiver. Rationale: "
            "a few come from the source first, which multicasts what several subnets miss. Without "
            "designated receivers it would be 0.2 to 0.5",
            experiments=("rmtp_status",),
        ),
        ARRIVES: Part(
            requires=(
                *_REPAIRED,
                assume.setting("repair", "ack", "nak"),
                assume.watched(seconds=5),
            ),
            margin=Interval(0.99, math.inf),
            reason="delivery ratio of SRM and trees at 10% loss, and of RMTP at 5% loss. "
            "Rationale: without repairs it would be 0.9 or less, and 0.95",
        ),
        RMTP: Part(
            needs_sizes=True,
            requires=_STATUS,
            margin=Interval(0.9, 1.1),
            reason="growth exponent of the total number of status messages. Rationale: N-1 "
            "messages give 1.05 over 8 to 64 nodes; sqrt N would give 0.5",
            plot="rmtp_status",
            experiments=("rmtp_status",),
        ),
    },
    refuted_if="the interval of the exponent or of the ratio lies outside its margin",
    evidence=("emulated", "simulated"),
    estimator="requests at each size: mean over the losses, over the formula, at the size where "
    "they differ most. A loss is a replicate, because SRM draws new timers for it; for the share "
    "of requested multicasts, a multicast is a replicate. Form: log-log slope of the mean "
    "requests or status messages over the sizes, unweighted. Constant: ratio to the formula, "
    "geometric mean over the sizes",
    expect=(
        "with a fixed C2 there are O(G) requests, with slope 1/C2; if C2 grows like sqrt G, "
        "there are O(sqrt G)",
        "with independent losses, a share 1 - (1-p)^(N-1) of the packets causes requests, which "
        "go to all nodes",
        "RMTP: N-1 status messages in each period; the sender only gets those of its top level",
    ),
    family="tree-based multicast",
    shown_only=("centralized",),
    experiments=("nak_implosion", "nak_provoked", "rmtp_status", "ack_implosion", "tree_repairs"),
)


def predict(conditions: Mapping[str, Any]) -> dict[str, float]:
    """Returns each part's predicted value: an exponent over `conditions["sizes"]`, or a ratio of
    1."""
    sizes = conditions["sizes"]
    exact = [Estimate(srm_star.expected_requests(n, C2), 1e-9) for n in sizes]
    others = estimates.exponent(sizes, [Estimate(n - 1.0, 1e-9) for n in sizes]).value
    ratios = dict.fromkeys(
        (CONSTANT, SIZED, PROVOKED, HEARD, SPOKEN, SOURCE, REPAIRS, ARRIVES), 1.0
    )
    return {FORM: estimates.exponent(sizes, exact).value, RMTP: others, TREE: others, **ratios}


def judge(tables: Sequence[RunTables], replacements: Mapping[str, str]) -> list[Finding]:
    srm, rmtp = (
        replacements.get(name, name) for name in (srm_losses.PROTOCOL, rmtp_statuses.PROTOCOL)
    )
    tree = replacements.get("tree", "tree")
    findings = [
        assess_requests(arm)
        for arm in srm_arms.select_shared_loss_arms(tables, srm)
        if srm_arms.has_standard_mechanisms(arm)
    ]
    if not findings:
        missing = "no run of srm with all mechanisms enabled in which all receivers lost a packet"
        findings += CLAIM.not_run(SIZED, because=missing)
    chance = [
        arm
        for arm in srm_arms.select_lossy_link_arms(tables, srm)
        if srm_arms.has_standard_mechanisms(arm)
    ]
    missing = "no run of srm in which receivers lose packets independently"
    for part, assess in (
        (PROVOKED, assess_requested_share),
        (HEARD, assess_listeners),
        (SPOKEN, assess_control_messages),
    ):
        findings += CLAIM.each(chance, assess, part) or CLAIM.not_run(part, because=missing)
    frames = [selection.arm_rows(metrics.per_run(t), t, i) for i, t in enumerate(tables)]
    reports = [f[f["status_per_message"].notna()] for f in frames]
    for arm in selection.group_into_arms(reports, rmtp):
        findings += CLAIM.each(
            [arm], partial(assess_growth, RMTP, column="status_per_message"), RMTP
        )
        findings += [*CLAIM.each([arm], assess_source, SOURCE), assess_repairs(arm)]
    if not any(f.part == RMTP for f in findings):
        findings += CLAIM.not_run(RMTP, SOURCE, REPAIRS, because="no stream of rmtp")
    streams = [f[f["kind"] == "stream"] for f in frames]
    trees = CLAIM.each(
        [
            arm
            for arm in selection.group_into_arms(streams, tree)
            if arm.options.get("repair") == "ack" and not arm.conditions["loss_ratio"]
        ],
        partial(assess_growth, TREE, column="control_per_message"),
        TREE,
    )
    because = "no stream of tree without loss and with acknowledgements"
    findings += trees or CLAIM.not_run(TREE, because=because)
    lossy = [f[f["loss_ratio"] > 0.0] for f in streams]
    repaired = [
        assess_deliveries(arm)
        for name in (srm, rmtp, tree)
        for arm in selection.group_into_arms(lossy, name)
    ]
    because = "no stream of srm, rmtp or tree with packet loss"
    return findings + (repaired or CLAIM.not_run(ARRIVES, because=because))


def assess_requests(arm: ComparableRuns) -> Finding:
    """Returns the finding on the requests for a packet that all receivers lost, divided by the
    formula's, at each size."""
    c2 = float(arm.options["c2"])
    formula = {n: srm_star.expected_requests(n, c2) for n in arm.sizes}
    unit = "first requests, divided by 1 + (G-1)/C2 - C2^-(G-1)"
    return _assess_ratio_at_each_size(SIZED, arm, "requests", formula, unit)


def assess_requested_share(arm: ComparableRuns) -> Finding:
    """Returns the finding on the share of the multicasts that some node requests, divided by the
    probability that some node lost a multicast."""
    formula = {
        n: srm_star.request_probability(n, float(arm.conditions["loss_ratio"])) for n in arm.sizes
    }
    heard = {n: arm.values("heard", n) for n in arm.sizes}
    words = ", ".join(f"N={n}: {each.mean():.1f}" for n, each in heard.items() if len(each))
    return _assess_ratio_at_each_size(
        PROVOKED,
        arm,
        "asked",
        formula,
        "fraction of multicasts asked for, divided by 1 - (1-p)^(N-1)",
        f"requests and repairs received per multicast, summed over all members: {words}",
    )


def assess_listeners(arm: ComparableRuns) -> Finding:
    """Returns the finding on how many members receive a request or a repair, divided by the number
    that a multicast reaches."""
    sent = replace(arm, rows=arm.rows.dropna(subset="listeners"))
    reached = 1 - float(arm.conditions["loss_ratio"])
    formula = {n: reached * (n - 1) for n in arm.sizes}
    return _assess_ratio_at_each_size(
        HEARD,
        sent,
        "listeners",
        formula,
        "members that receive each request or repair, divided by (1-p)(N-1)",
    )


def assess_control_messages(arm: ComparableRuns) -> Finding:
    """Returns the finding on the requests and repairs that arrive for a multicast, divided by their
    number in the independent reference."""
    loss_ratio = float(arm.conditions["loss_ratio"])
    if loss_ratio == 1:
        return CLAIM.finding(
            SPOKEN, arm, no_verdict_reasons=("every packet is lost; lower loss_ratio",)
        )
    formula = {
        n: (1 - loss_ratio) * (n - 1) * mean_messages(n, loss_ratio, _make_timers(arm.options, n))
        for n in arm.sizes
    }
    unit = "requests and repairs that arrive, divided by the reference"
    return _assess_ratio_at_each_size(SPOKEN, arm, "heard", formula, unit)


def _make_timers(options: Mapping[str, Any], nodes: int) -> Timers:
    options = {**asdict(SrmOptions()), **options}  # a replacement may have fewer
    timers = Timers(*(float(options[name]) for name in Timers._fields))
    if options["log_repair"]:
        return timers._replace(d1=math.log10(nodes), d2=math.log10(nodes))
    return timers


def assess_source(arm: ComparableRuns) -> Finding:
    """Returns the finding on the status messages that RMTP's source receives, divided by the
    expected number: from its own subnet, and from one designated receiver of each other subnet."""
    subnets, kept = int(arm.conditions["subnets"]), 1 - float(arm.conditions["loss_ratio"])
    formula = {n: kept * (n / subnets - 1 + subnets - 1) for n in arm.sizes}
    unit = (
        "status messages at the source, divided by those of its subnet and of the other "
        "subnets' heads"
    )
    return _assess_ratio_at_each_size(SOURCE, arm, "source_status_per_message", formula, unit)


def assess_repairs(arm: ComparableRuns) -> Finding:
    """Returns the finding on the share of the repairs that come from the nearest designated
    receiver."""
    shares = arm.valid_runs["designated_repairs"].dropna()
    problems = arm.list_problems() or (
        () if len(shares) > 1 else ("no packets were lost, so there were no repairs",)
    )
    if problems:
        return CLAIM.finding(REPAIRS, arm, no_verdict_reasons=problems)
    unit = "fraction of the repairs that come from the nearest designated receiver"
    return CLAIM.finding(REPAIRS, arm, predicted=1.0, measured=estimates.mean(shares), unit=unit)


def assess_deliveries(arm: ComparableRuns) -> Finding:
    """Returns the finding on whether repairs bring every multicast to every member."""
    if problems := arm.list_problems(LEAST[ARRIVES]):
        return CLAIM.finding(ARRIVES, arm, no_verdict_reasons=problems)
    return CLAIM.finding(ARRIVES, arm, **report_deliveries(arm))


def _assess_ratio_at_each_size(
    part: str,
    arm: ComparableRuns,
    column: str,
    formula: Mapping[int, float],
    unit: str,
    *notes: str,
) -> Finding:
    """Returns the finding on a column's mean divided by the formula. That ratio must lie within the
    margin at every size (intersection-union test)."""
    problems = (*arm.list_problems(), *list_size_problems(arm, sizes=3, span=4))
    if problems:
        return CLAIM.finding(part, arm, no_verdict_reasons=problems)
    margin = CLAIM.parts[part].margin
    ratios = {n: estimates.mean(arm.values(column, n)).scaled(1 / formula[n]) for n in arm.sizes}
    worst = max(ratios, key=lambda n: abs(ratios[n].value - 1))
    outside = min(ratio.p_outside(*margin) for ratio in ratios.values())
    return CLAIM.finding(
        part,
        arm,
        predicted=1.0,
        measured=ratios[worst],
        unit=f"{unit} (the worst size, {worst} nodes)",
        p_support=max(ratio.p_within(*margin) for ratio in ratios.values()),
        p_refute=min(1.0, len(ratios) * outside),
        notes=(", ".join(f"N={n}: {ratio.value:.2f}" for n, ratio in ratios.items()), *notes),
    )


def assess_growth(part: str, arm: ComparableRuns, column: str) -> Finding:
    """Returns the finding on the exponent in N of the control messages that the whole network sends
    for a multicast."""
    problems = (*arm.list_problems(LEAST[part]), *list_size_problems(arm, sizes=3, span=8))
    if problems:
        return CLAIM.finding(part, arm, no_verdict_reasons=problems)
    predicted = predict({**arm.conditions, "sizes": arm.sizes})[part]
    if predicted >= CLAIM.parts[part].margin.high:
        small = f"sizes {arm.sizes}: N-1 itself has the exponent {predicted:.2f}; use larger groups"
        return CLAIM.finding(part, arm, no_verdict_reasons=(small,))
    means = {n: estimates.mean(arm.values(column, n)) for n in arm.sizes}
    return CLAIM.finding(
        part,
        arm,
        predicted=predicted,
        measured=estimates.exponent(list(means), list(means.values())),
        unit="growth exponent of the messages per multicast",
        notes=(", ".join(f"N={n}: {mean.value:.1f}" for n, mean in means.items()),),
    )


def model(engines: ModelSampler) -> list[Finding]:
    sent = {n: estimates.mean(engines.star(RUNS, group=n, c2=C2).sent) for n in SIZES}
    runs = engines.runs(RUNS)
    stated = {"protocol": "srm", "topology": "star", "c2": C2, "sizes": list(SIZES)}
    predicted = predict(stated)
    ratios = [mean.scaled(1 / srm_star.expected_requests(n, C2)) for n, mean in sent.items()]
    requests = make_curve(
        "SRM requests per packet lost by all receivers",
        sent,
        "predicted: about 1 + (N-1)/C2",
        lambda n: srm_star.expected_requests(n, C2),
        log="xy",
    )
    return [
        CLAIM.modelled(
            FORM,
            stated,
            estimates.exponent(SIZES, list(sent.values())),
            predicted=predicted[FORM],
            unit="growth exponent of requests",
            runs=runs * len(SIZES),
            curves=(requests,),
        ),
        CLAIM.modelled(
            CONSTANT,
            stated,
            rules.pooled_ratio(ratios),
            predicted=1.0,
            unit="requests, divided by 1 + (G-1)/C2 - C2^-(G-1)",
            runs=runs * len(SIZES),
            notes=(", ".join(f"G={n}: {mean.value:.1f}" for n, mean in sent.items()),),
        ),
    ]
