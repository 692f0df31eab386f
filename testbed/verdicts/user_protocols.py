"""Handles protocols that a user wrote. A verdict on their runs says nothing about the lecture's
claims."""

import math
from collections.abc import Callable, Iterator, Sequence
from dataclasses import replace

import numpy as np

from testbed.analysis.queries import program_runs
from testbed.analysis.stats import estimates
from testbed.experiment.plan.void_reasons import FAILED
from testbed.records.fidelity.health import MAX_VOIDED_SHARE
from testbed.records.tables import RunTables
from testbed.verdicts import assumptions as assume
from testbed.verdicts import rules
from testbed.verdicts.selection import ComparableRuns, select_dissemination_arms

USUAL = {"fan_out": 2, "replacement": True, "retention": "forever"}
"""The options with which the lecture's push runs. A protocol of one's own need not have them."""
ALIKE = 1.1
"""Times that differ by less are called equal."""
LEVEL = 0.99
"""Of the interval around the ratio of two times. If it includes 1, chance may explain the ratio."""
VAGUE = 0.5
"""If the interval is wider, the times are not called equal."""


def list_user_protocols(tables: Sequence[RunTables]) -> list[str]:
    """Returns the names of the user-written protocols in these runs. A program in Python is no
    protocol."""
    cells = [
        cell for each in tables for cell in each.manifest.get("experiment", {}).get("cells", ())
    ]
    files = {cell["protocol"] for cell in cells if str(cell.get("protocol_source")).endswith(".py")}
    return sorted(files.difference(*map(program_runs.get_programs, tables)))


def list_payload_problems(tables: Sequence[RunTables], protocol: str) -> tuple[str, ...]:
    """Returns a reason against any verdict if the protocol delivers without sending the source's
    payload; otherwise ()."""
    cells = (c for each in tables for c in each.manifest.get("experiment", {}).get("cells", ()))
    if all(cell.get("checked", True) for cell in cells if cell["protocol"] == protocol):
        return ()
    return (f"{protocol} never sends the source's bytes; set ENCODES = True if it encodes them",)


def list_failure_warnings(tables: Sequence[RunTables], protocol: str) -> tuple[str, ...]:
    """Returns a reason against support if errors in the protocol's code voided too many runs of one
    of these experiments; otherwise (). Other experiments may hide its error: in a saturated run, no
    node has to deliver."""
    for each in tables:
        runs = each.runs[each.runs["protocol"] == protocol]
        has_failed = [FAILED in cause for cause in runs.get("causes", ())]
        if sum(has_failed) > MAX_VOIDED_SHARE * len(runs):
            first = runs[has_failed].iloc[0]
            where = (
                f"{sum(has_failed)} of {len(runs)} runs of {each.manifest['experiment']['name']}"
            )
            where += f", first on {first['topology']} with {first['nodes']:,} hosts"
            return (f"{protocol} fails in {where}; use `testbed check` to find the error",)
    return ()


def fill_push_defaults(arm: ComparableRuns) -> ComparableRuns:
    """Returns the arm, with the value of the lecture's push for each option that its protocol
    lacks."""
    stated = {name: value for name, value in arm.conditions.items() if value is not None}
    return replace(arm, conditions={**arm.conditions, **USUAL, **stated})


def describe_against_push(
    tables: Sequence[RunTables],
    name_arms: Callable[[Sequence[ComparableRuns]], Sequence[str]] | None = None,
    max_variants: float = math.inf,
) -> Iterator[str]:
    """Yields a sentence on each variant of the user's protocols, in the order of the cells: whether
    it reaches every host, and how fast it is compared with push. `name_arms` gives the names of a
    protocol's variants. A variant needs healthy runs, unsynchronised timers, datagrams, no faults
    and no path that loses everything. A protocol gets no sentence if it has more than
    `max_variants`, or never sends the payload."""
    for protocol in list_user_protocols(tables):
        arms = select_dissemination_arms(tables, protocol)
        arms.sort(key=lambda arm: (arm.rows["directory"].min(), arm.rows["cell"].min()))
        if len(arms) > max_variants or list_payload_problems(tables, protocol):
            continue
        names = name_arms(arms) if name_arms else [protocol] * len(arms)
        for arm, name in zip(map(fill_push_defaults, arms), names, strict=True):
            usual = arm.meets(assume.FREE_TIMING, assume.NO_FAULTS, assume.CONNECTED)
            if usual and len(arm.valid_runs):
                is_added = arm.conditions["evidence"] != arms[0].conditions["evidence"]
                where = f"in simulation, up to {max(arm.sizes):,} hosts, " if is_added else ""
                yield where + _describe_arm_against_push(arm, name)


def _describe_arm_against_push(arm: ComparableRuns, name: str) -> str:
    times = [time for nodes in arm.sizes for time in arm.values("rounds_to_all", nodes)]
    missed = int(np.isinf(times).sum())
    if missed and not assume.hold([assume.LONG_HORIZON], arm.unfinished_cells):
        return f"{missed} of {len(times)} runs of your protocol {name} were stopped at the horizon"
    if missed:
        return f"your protocol {name} misses a host in {missed} of {len(times)} runs"

    def estimate_push_time(nodes: int) -> estimates.Estimate:
        sample = rules.reference_sample(nodes, arm.conditions, topology_aware=False)
        return estimates.mean(sample.rounds_to_all)

    reaches = f"your protocol {name} reaches every host"
    if why := assume.unmet(assume.LOSS_RATIO_ONLY, arm.cells):
        return f"{reaches}; the comparison with the lecture's push {why}"
    comparison = rules.compute_oracle_ratios(arm, "rounds_to_all", estimate_push_time)
    if not comparison:
        return reaches
    ratio = rules.pooled_ratio([*comparison.values()])
    low, high = ratio.interval(LEVEL)
    if low > 1 and ratio.value > ALIKE:
        return f"{reaches}, {ratio.value:.1f} times slower than the lecture's push"
    if high < 1 and ratio.value < 1 / ALIKE:
        return f"{reaches}, {1 / ratio.value:.1f} times faster than the lecture's push"
    largest = max(comparison)
    if (last := comparison[largest]).value > ALIKE and last.interval(LEVEL).low > 1:
        slower = f"{last.value:.1f} times slower than the lecture's push"
        return f"{reaches}, but with {largest:,} hosts it is {slower}"
    if high - low > VAGUE:
        return f"{reaches}; more runs are needed to compare its speed with the lecture's push"
    return f"{reaches}, as fast as the lecture's push"
