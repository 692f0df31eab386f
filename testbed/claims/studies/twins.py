"""twins: emulation and simulation of the same protocol code give the same distributions.

This is a check of the testbed, not of the lecture. An emulator needs an independent prediction to
show that it is right, and a simulator without a comparison may have the same errors as the theory
on which it is based. There are two questions for each protocol and statistic:

- *Do they differ?* There is a G-test for each size and loss, with Holm's procedure over all
  of them. If one of them finds a difference, the check fails: agents, network or simulator are
  wrong.
- *Do they agree?* A test that finds no difference is not enough evidence. So the ratio of the
  means, as a geometric mean over sizes and losses, must lie within a margin (two one-sided tests).

Each protocol also has runs *replayed* with their seeds and losses. That removes nearly all chance,
so one host that is infected at a wrong time fails the check. With `clock = "skip"` no chance is
left, so the runs of `twins_skip` must equal their simulation *record by record*.

Unlike the simulator, hosts are slightly late. On average a tick comes 0.1 to 2 ms after it is due,
and a datagram is read with the same delay (2 cores, periods of 250 and 500 ms). The rounds of a
node follow their schedule, so delays do not add up. But if a node is infected just after its own
tick instead of before, it loses a whole period. On average, a lateness of d therefore adds about d
to each hop. A hop takes about a period, and we measured d up to 1% of that. So differences of up to
three times as much (`STRETCH`) do not count. A run whose p99 of lateness is a tenth of a period is
voided.
"""

from collections.abc import Mapping, Sequence
from dataclasses import asdict, dataclass, replace
from typing import Any

import numpy as np
import pandas as pd
from numpy.typing import NDArray

from testbed.analysis.queries.same_records import (
    VIRTUAL_TIME_TWIN_EXPERIMENT,
    compare_records,
    is_twins_skip,
)
from testbed.analysis.stats import estimates
from testbed.analysis.stats.estimates import Estimate, Interval
from testbed.records.tables import RunTables
from testbed.verdicts import cut_short, rules
from testbed.verdicts.claim import Claim, Part
from testbed.verdicts.selection import MIN_RUNS_PER_CELL, ComparableRuns, select_dissemination_arms
from testbed.verdicts.verdict import ALPHA, Finding, Verdict

Floats = NDArray[np.float64]

SIMULATED = "simulated"
LEVEL = 0.95
PROTOCOLS = ("push", "pull", "push_pull", "topology_aware")
STRETCH = (0.0, 0.01, 0.02, 0.03)
"""Lateness that does not count as a difference, as a share of the time. C1 allows for the same."""


@dataclass(frozen=True)
class Statistic:
    """A statistic to compare: a metric, the margin for its mean, and the effect of lateness on
    it."""

    metric: str
    margin: Interval
    reason: str
    power: int
    """The power of the stretch of time by which the metric is multiplied at most."""


STATISTICS = {
    "time": Statistic(
        "rounds_to_all",
        Interval(0.94, 1.06),
        "emulated mean time, divided by the simulated mean. This and the next three checks also "
        "fail if a G-test finds that the distributions differ, after allowing for timers that are "
        "up to 3% late. Rationale: lateness adds up to 3%, and the sampling error is 0.9%",
        1,
    ),
    "sends": Statistic(
        "sends_to_last_infection",
        Interval(0.93, 1.07),
        "emulated mean number of messages, divided by the simulated mean. Rationale: with push, "
        "lateness does not change this count; if nodes poll for ever, they send more when the run "
        "takes longer. The sampling error is 1.3%",
        1,
    ),
    "crossings": Statistic(
        "core_crossings_per_round",
        Interval(0.92, 1.08),
        "emulated mean core crossings per round, divided by the simulated mean. Rationale: this is "
        "a count over a time, so lateness lowers it. The sampling error is 1.5%",
        -1,
    ),
}


_COMPARED = {
    **{(protocol, name): each for protocol in PROTOCOLS for name, each in STATISTICS.items()},
    ("gossipsub", "time"): Statistic(
        "seconds_to_arrival",
        Interval(0.94, 1.06),
        "emulated mean arrival time, divided by the simulated mean. Rationale: the margin is that "
        "of the other times",
        1,
    ),
}
"""The statistic of each part, by protocol and name."""

SAME_ROUNDS = 0.05
"""Two infections within so many rounds count as equal: half the lateness that voids a run."""
SAME, LATE, DIFFERENT = "same", "late", "different"
"""The column `replay` of a run: all infections are equal to those of its replay, or equal only with
the recorded lateness, or not even then."""
_REPLAY_PARTS = {protocol: f"replay of {protocol}" for protocol in PROTOCOLS}
_REPLAY = Part(
    margin=Interval(0.97, 1.03),
    reason="emulated mean time, divided by that of the replays. When the recorded lateness is "
    f"replayed too, each host's delivery time must match within {SAME_ROUNDS} rounds. Rationale: "
    "lateness adds up to 3%",
    check=True,
    experiments=("twins",),
)


_RECORDS = "records with clock = skip"
_SAME_RECORDS = Part(
    margin=Interval(0.9999, 1.0),
    reason="fraction of runs that match their simulation in every event, to the nanosecond, and in "
    "every router and link counter. Rationale: with this clock the seed decides everything, so one "
    "run that differs fails",
    check=True,
    experiments=(VIRTUAL_TIME_TWIN_EXPERIMENT,),
)


def _name_part(protocol: str, statistic: str) -> str:
    return f"{protocol}: {statistic}"


CLAIM = Claim(
    id="twins",
    title="emulation and simulation give the same distributions",
    statement=(
        "Emulation and simulation run the same protocol code over the same paths. They give the "
        "same distributions for the time to reach all nodes, the messages sent until then, and the "
        "core crossings per round. They also agree on gossipsub's mean arrival time when large "
        "messages wait in queues."
    ),
    source=f"{estimates.G_TEST}; {estimates.TWO_ONE_SIDED_TESTS}",
    assumptions=(
        "nodes push or poll forever with free timing and a fan-out of 1, at 0% and 30% end-to-end "
        "loss",
        "gossipsub uses 10 kB messages, 1 Mbit/s uplinks, 20 ms of validation time and no loss",
        "emulation and simulation use different seeds, except that a replay reuses the seed and "
        "losses of an emulated run",
    ),
    parts={
        _name_part(protocol, name): Part(
            margin=statistic.margin, reason=statistic.reason, plot="twins", check=True
        )
        for (protocol, name), statistic in _COMPARED.items()
    }
    | dict.fromkeys(_REPLAY_PARTS.values(), _REPLAY)
    | {_RECORDS: _SAME_RECORDS},
    rests_on=(*(_name_part(*each) for each in _COMPARED), *_REPLAY_PARTS.values()),
    refuted_if="this is a check. It fails if the G-test finds a difference at some size and loss "
    "that a lateness of up to 3% does not explain, at 5% over all tests together, or if a run "
    "differs from its replay with the recorded lateness, or with clock = skip in any record",
    evidence=("emulated", "simulated"),
    estimator="G-test on up to eight quantile bins for each size and loss, with the largest p "
    "over the allowed lateness; ratio of the means, geometric mean over sizes and losses, delta "
    "method",
    expect=("equal, except that times are 1% longer on hosts",),
    family="twins",
    experiments=("twins", "twins_queues", VIRTUAL_TIME_TWIN_EXPERIMENT),
    simulated={"twins": 2, "twins_queues": 2, VIRTUAL_TIME_TWIN_EXPERIMENT: 1},
)


@dataclass(frozen=True)
class Cell:
    """One statistic at one size and loss, on hosts and simulated."""

    nodes: int
    loss_ratio: float
    runs: int
    twins: int
    emulated: float
    """The mean on hosts; `simulated` is the mean of the twin."""
    simulated: float
    ratio: Estimate
    p: float
    """The p-value of the hypothesis that both have the same distribution, after Holm's procedure
    over all cells."""

    def row(self) -> dict[str, Any]:
        low, high = self.ratio.interval(LEVEL)
        return asdict(self) | {"ratio": self.ratio.value, "low": low, "high": high}


def judge(tables: Sequence[RunTables], replacements: Mapping[str, str]) -> list[Finding]:
    skipping = [each for each in tables if is_twins_skip(each)]
    others = [each for each in tables if not is_twins_skip(each)]
    findings = _judge_distributions(others, replacements)
    if records := _assess_records(skipping):
        return [*findings, records]
    # The other parts may decide without it, as on a network whose hosts cannot skip.
    leave_out = CLAIM.skipped if any(each.runs for each in findings) else CLAIM.not_run
    because = (
        "`testbed validate twins` runs this comparison on machines that support clock = skip and "
        "nft_hash"
    )
    return [*findings, *leave_out(_RECORDS, because=because)]


def _judge_distributions(
    tables: Sequence[RunTables], replacements: Mapping[str, str]
) -> list[Finding]:
    pairs = {
        protocol: pair_with_twins(
            select_dissemination_arms(tables, replacements.get(protocol, protocol))
        )
        for protocol, _ in _COMPARED
    }
    cells = {
        _name_part(protocol, name): _compare_cells(statistic, pairs[protocol])
        for (protocol, name), statistic in _COMPARED.items()
    }
    cells = _adjust_p_values(cells)
    findings = [
        _assess_statistic(
            _name_part(protocol, name),
            statistic,
            pairs[protocol],
            cells[_name_part(protocol, name)],
        )
        for (protocol, name), statistic in _COMPARED.items()
    ]
    return findings + [
        _assess_replays(
            part, select_dissemination_arms(tables, replacements.get(protocol, protocol))
        )
        for protocol, part in _REPLAY_PARTS.items()
    ]


def pair_with_twins(arms: Sequence[ComparableRuns]) -> list[tuple[ComparableRuns, ComparableRuns]]:
    """Each arm on hosts, with its simulated twin."""
    twins = [arm for arm in arms if arm.conditions["evidence"] == SIMULATED]
    return [
        (arm, twin)
        for arm in arms
        if arm.conditions["evidence"] != SIMULATED
        for twin in twins
        if replace(twin, conditions={**twin.conditions, "evidence": "emulated"}).matches(arm)
    ]


def _compare_cells(
    statistic: Statistic, pairs: Sequence[tuple[ComparableRuns, ComparableRuns]]
) -> list[Cell]:
    """Compares a statistic between hosts and simulation, for each size and loss in which enough
    runs finished."""
    found = []
    for arm, twin in pairs:
        for nodes in arm.sizes:
            mine, other = (
                _keep_finite(each.values(statistic.metric, nodes)) for each in (arm, twin)
            )
            if min(len(mine), len(other)) >= MIN_RUNS_PER_CELL:
                found.append(
                    Cell(
                        nodes=nodes,
                        loss_ratio=float(arm.conditions["loss_ratio"]),
                        runs=len(mine),
                        twins=len(other),
                        emulated=float(mine.mean()),
                        simulated=float(other.mean()),
                        ratio=estimates.ratio(estimates.mean(mine), estimates.mean(other)),
                        p=compare_stretched_distributions(mine, other, statistic.power),
                    )
                )
    return found


def compare_stretched_distributions(mine: Floats, other: Floats, power: int = 1) -> float:
    """Returns the p-value of the hypothesis that two samples have one distribution, allowing for
    late hosts. It is the largest p with `other` scaled by (1 + s)^power, for s from 0 to 3%."""
    return max(estimates.compare_distributions(mine, other * (1 + s) ** power) for s in STRETCH)


def _keep_finite(values: Floats) -> Floats:
    return values[np.isfinite(values)]


def _adjust_p_values(cells: Mapping[str, Sequence[Cell]]) -> dict[str, list[Cell]]:
    """Returns the cells, with their p-values adjusted by Holm's procedure over all parts."""
    every = [cell for part in cells.values() for cell in part]
    steps = iter(estimates.holm([cell.p for cell in every], len(every), ALPHA))
    return {part: [replace(c, p=next(steps).p) for c in mine] for part, mine in cells.items()}


def _assess_statistic(
    part: str,
    statistic: Statistic,
    pairs: Sequence[tuple[ComparableRuns, ComparableRuns]],
    cells: Sequence[Cell],
) -> Finding:
    if not pairs:
        protocol = part.partition(":")[0]
        because = (
            f"no emulated runs of {protocol} with matching simulations; use `testbed validate "
            "twins`"
        )
        return CLAIM.not_run(part, because=because)[0]
    first, _ = pairs[0]
    frame = CLAIM.finding(part, first, runs=sum(arm.runs for arm, _ in pairs))
    frame = replace(
        frame,
        conditions=_pool_conditions(frame, [arm for arm, _ in pairs]),
        voided=sum(arm.voided for arm, _ in pairs),
        details=tuple(cell.row() for cell in cells),
    )
    problems = list(dict.fromkeys(text for arm, _ in pairs for text in arm.list_problems()))
    for pair in pairs:
        problems += [text for arm in pair for text in cut_short.list_reasons(arm, statistic.metric)]
    if wanting := sum(len(arm.sizes) for arm, _ in pairs) - len(cells):
        problems.append(
            f"{wanting} cells have fewer than {MIN_RUNS_PER_CELL} runs that reached every node"
        )
    if problems:
        return replace(frame, no_verdict_reasons=tuple(problems))
    missed = [sum(len(pair[side].unfinished) for pair in pairs) for side in (0, 1)]
    left_out = (
        f"excluded because they missed a node: {missed[0]} emulated and {missed[1]} simulated runs"
    )
    pooled = rules.pooled_ratio([cell.ratio for cell in cells])
    worst = min(cells, key=lambda cell: cell.p)
    at = f"N={worst.nodes}, loss {worst.loss_ratio:.0%}"
    return replace(
        frame,
        predicted=1.0,
        measured=pooled,
        unit=f"mean {statistic.metric}, divided by the simulated mean, all sizes and losses",
        p_support=pooled.p_within(*statistic.margin),
        p_refute=worst.p,
        refutation=f"the emulated and simulated distributions differ at {at}",
        notes=(
            f"worst agreement between the distributions: {at}, p = {worst.p:.2g} (Holm)",
            *([left_out] if any(missed) else []),
        ),
    )


def _assess_replays(part: str, every_arm: Sequence[ComparableRuns]) -> Finding:
    arms = [arm for arm in every_arm if "replay" in arm.rows and arm.rows["replay_rounds"].count()]
    if not arms:
        because = (
            "no replays; `testbed validate twins` replays emulated runs of built-in protocols "
            "with free timing, small payloads and no impairment other than loss"
        )
        return CLAIM.not_run(part, because=because)[0]
    runs = pd.concat([arm.valid_runs for arm in arms]).dropna(subset="replay_rounds")
    problems = tuple(dict.fromkeys(text for arm in arms for text in arm.list_problems()))
    timed = runs[np.isfinite(runs["rounds_to_all"])]
    differing = runs.loc[runs["replay"] == DIFFERENT, "run"].tolist()
    if differing and not problems and len(timed) < MIN_RUNS_PER_CELL:
        return _fail_for_differing_runs(CLAIM.finding(part, arms[0], runs=len(runs)), differing)
    if not differing:
        problems += tuple(text for arm in arms for text in cut_short.list_reasons(arm))
    if problems or len(timed) < MIN_RUNS_PER_CELL:
        return CLAIM.finding(
            part, arms[0], no_verdict_reasons=problems or (f"only {len(timed)} finished runs",)
        )
    longer = estimates.mean(timed["rounds_to_all"] - timed["replay_rounds"])
    longer = longer.scaled(1 / timed["replay_rounds"].mean())
    same, late = (int((runs["replay"] == word).sum()) for word in (SAME, LATE))
    finding = CLAIM.finding(
        part,
        arms[0],
        runs=len(runs),
        predicted=1.0,
        measured=replace(longer, value=1 + longer.value),
        unit="mean rounds_to_all, divided by that of the replays, all sizes and losses",
        notes=(
            f"{same} of {len(runs)} runs agree with their replay at every host, and {late} more "
            "agree when the recorded timer delays are replayed too",
        ),
    )
    finding = replace(finding, conditions=_pool_conditions(finding, arms))
    return _fail_for_differing_runs(finding, differing) if differing else finding


def _assess_records(tables: Sequence[RunTables]) -> Finding | None:
    """Compares the emulated runs of `VIRTUAL_TIME_TWIN_EXPERIMENT` with the simulated runs of the
    same seeds."""
    simulated = [each for each in tables if each.manifest["evidence"] == SIMULATED]
    hosts = [each for each in tables if each.manifest["evidence"] != SIMULATED]
    if any(network.get("random_loss") for each in hosts for network in each.manifest["boots"]):
        return None
    comparisons = [compare_records(one, other) for one in hosts for other in simulated]
    runs, records = (sum(getattr(c, name) for c in comparisons) for name in ("runs", "records"))
    if not runs:
        return None
    differences = [each for comparison in comparisons for each in comparison.differences.items()]
    finding = CLAIM.finding(
        _RECORDS,
        conditions={"evidence": "emulated and simulated"},
        runs=runs,
        clock="skip",
        predicted=1.0,
        measured=Estimate(1 - len(differences) / runs, 0.0),
        unit="fraction of the runs that equal their simulation",
        p_support=0.0,
        no_verdict_reasons=tuple(reason for each in hosts for reason in each.health["reasons"]),
        notes=(
            f"{runs - len(differences)} of {runs} runs are identical to their simulation "
            f"({records:,} records compared)",
        ),
    )
    if not differences:
        return finding
    run, record = differences[0]
    why = f"{len(differences)} runs differ from their simulation, such as run {run}: {record}"
    return replace(finding, p_support=1.0, p_refute=0.0, refutation=why)


def _fail_for_differing_runs(finding: Finding, runs: Sequence[int]) -> Finding:
    why = f"late timers do not explain {len(runs)} of the runs, such as run {runs[0]}"
    return replace(finding, p_support=1.0, p_refute=0.0, refutation=why)


def _pool_conditions(finding: Finding, arms: Sequence[ComparableRuns]) -> dict[str, Any]:
    losses = sorted({float(arm.conditions["loss_ratio"]) for arm in arms})
    return {**finding.conditions, "evidence": "emulated and simulated", "loss_ratio": losses}


def table(verdicts: Sequence[Verdict]) -> list[list[str]]:
    """Returns a header, and a row for each protocol, size and loss: the means on hosts and in the
    simulator, and the p-value for equal distributions.

    The p-values are adjusted by Holm's procedure. Below 0.05 the two distributions differ.
    """
    rows: dict[tuple[str, int, float], dict[str, str]] = {}
    for verdict in verdicts:
        protocol, _, name = verdict.part.partition(": ")
        for cell in verdict.details:
            key = protocol, cell["nodes"], cell["loss_ratio"]
            means = f"{cell['emulated']:.4g} / {cell['simulated']:.4g}"
            rows.setdefault(key, {"runs": f"{cell['runs']} / {cell['twins']}"})[name] = (
                f"{means}, p {cell['p']:.2g}"
            )
    names = ("runs", *STATISTICS)
    return [
        ["protocol", "nodes", "loss", *names],
        *(
            [protocol, str(nodes), f"{loss:.0%}", *(row.get(name, "") for name in names)]
            for (protocol, nodes, loss), row in rows.items()
        ),
    ]
