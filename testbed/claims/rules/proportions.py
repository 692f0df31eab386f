"""Helpers for claims about the fraction of runs in which an event occurs.

Such a claim is about every variant that meets its assumptions. So their runs are counted together,
and a note has the count of each. Runs on hosts are counted separately from simulated ones.
"""

from collections.abc import Callable, Mapping, Sequence
from dataclasses import fields
from typing import Any

import pandas as pd

from testbed.analysis import metrics
from testbed.analysis.queries import networks
from testbed.analysis.stats.estimates import Proportion
from testbed.experiment.settings import RunSettings
from testbed.records.tables import RunTables
from testbed.verdicts import selection
from testbed.verdicts.claim import Claim
from testbed.verdicts.selection import ComparableRuns
from testbed.verdicts.verdict import Finding
from topologies.parameters.setting_names import impairs_level


@selection.cached_arms
def select_arms(tables: Sequence[RunTables], protocol: str) -> list[ComparableRuns]:
    """Returns the arms of a protocol, for single multicasts and streams, with a row for each
    run."""
    frames = [
        selection.arm_rows(metrics.per_run(t), t, i)
        for i, t in selection.tables_with_protocol(tables, protocol)
    ]
    return selection.group_into_arms(frames, protocol)


def select_arms_with_fault(
    tables: Sequence[RunTables], protocol: str, kind: str
) -> list[ComparableRuns]:
    """Returns the arms of a protocol that have a fault of this kind, and healthy runs."""
    return [
        arm for arm in select_arms(tables, protocol) if arm.has_fault(kind) and len(arm.valid_runs)
    ]


def find_manifest_cell(tables: Sequence[RunTables], arm: ComparableRuns) -> Mapping[str, Any]:
    """Returns the manifest's entry for the first cell of an arm."""
    first = arm.rows.iloc[0]
    cells = tables[first["directory"]].manifest["experiment"]["cells"]
    match: Mapping[str, Any] = next(cell for cell in cells if cell["index"] == first["cell"])
    return match


def group_by_conditions(arms: Sequence[ComparableRuns]) -> list[list[ComparableRuns]]:
    """Groups the arms that have the same evidence, timing, links and settings of `[run]`, apart
    from how long runs were observed. Within a group are the variants that a claim names together:
    protocols, options, topologies, faults, losses."""
    shared = {"timing", "network", *networks.UNIMPAIRED, *(f.name for f in fields(RunSettings))}
    settings = [pair for arm in arms for cell in arm.cells for pair in cell.settings.items()]
    shared |= {name for name, value in settings if impairs_level(name, value)}
    return selection.group_comparable_arms(arms, but={name for name, _ in settings} - shared)


def assess_share(
    claim: Claim,
    part: str,
    arms: Sequence[ComparableRuns],
    happened: Callable[[pd.DataFrame], pd.Series[bool]],
    *,
    predicted: float,
    unit: str,
) -> list[Finding]:
    """Returns findings on the share of the runs for which `happened` is true: one for each group of
    comparable arms, and a skipped one for each arm outside the part's assumptions."""
    arms, outside = claim.split(arms, part)
    results = []
    for group in group_by_conditions(arms):
        each = {_label_arm(arm, group): happened(arm.valid_runs) for arm in group}
        total = Proportion(
            sum(int(values.sum()) for values in each.values()), sum(map(len, each.values()))
        )
        words = [f"{name}: {values.sum()} of {len(values)}" for name, values in each.items()]
        results.append(
            claim.finding(
                part,
                group[0],
                predicted=predicted,
                measured=total,
                unit=unit,
                notes=(", ".join(words),),
                **pool_arm_fields(group),
            )
        )
    return results + outside


def pool_arm_fields(arms: Sequence[ComparableRuns]) -> dict[str, Any]:
    """Returns the `runs`, `voided` and `no_verdict_reasons` of a finding about several arms
    together."""
    return {
        "runs": sum(arm.runs for arm in arms),
        "voided": sum(arm.voided for arm in arms),
        "no_verdict_reasons": tuple(
            dict.fromkeys(text for arm in arms for text in arm.list_problems())
        ),
    }


def _label_arm(arm: ComparableRuns, arms: Sequence[ComparableRuns]) -> str:
    """Returns the conditions in which an arm differs from the others, or else its protocol."""
    every = [{**each.conditions, "options": each.options} for each in arms]
    return (
        selection.distinguishing_conditions({**arm.conditions, "options": arm.options}, every)
        or arm.protocol
    )
