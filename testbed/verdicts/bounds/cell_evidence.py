"""Describes a cell's contribution to the claims that span several cells.

These claims are growth rates and comparisons. The records become the fields `laws` (growth rates)
and `comparisons` of the cell's row in the results table, where `user_claims` reads them.

A `Bound` is a parsed claim. A `Flaw` is a reason why a measurement is unreliable, and an *obstacle*
is a flaw that no runs of this cell could avoid. A `ComparableRuns` has the runs of one protocol
under one set of conditions. The *horizon* is the time limit of a run.
"""

from collections.abc import Iterator, Sequence
from dataclasses import replace
from typing import Any

import pandas as pd

from testbed.analysis import metrics
from testbed.analysis.metrics.registry import traits
from testbed.analysis.queries import cell_choice, cell_conditions, host_clock, outcomes
from testbed.analysis.queries.conditions import Conditions
from testbed.experiment.expect.bound import has_numeric_limit, read_bounds
from testbed.records.tables import RunTables
from testbed.verdicts.advice import remedies
from testbed.verdicts.bounds import cell_obstacles, claim_scope, reliability
from testbed.verdicts.bounds.flaws import Bias, Flaw
from testbed.verdicts.selection import ComparableRuns, arm_rows

_INSTANT_HOPS = (
    "it forwards immediately, so it takes no time on links without delay; set access_delay_ms"
)
_DELAY_ROUNDS = 0.1
"""The delay to suggest for a host's link, in rounds. A much shorter one is negligible within a
round."""
_STUCK_ROUNDS = 20
"""A multicast is stuck if it reached no new host for this many rounds, and for half of its run."""


def list_entries(
    tables: RunTables, cell: int, *, forwards_at_once: bool
) -> Iterator[dict[str, Any]]:
    """Yields a record for each growth rate or comparison that involves the cell, even as a
    baseline. The record says why the cell's figure may be unreliable, and what would help.
    `forwards_at_once` means that the protocol forwards without waiting for a round."""
    conditions = cell_conditions.read_conditions(tables)[cell]
    # The protocol that the testbed added for comparison with a user's program. A claim applies to
    # it only if the claim names it.
    baseline = cell_obstacles.get_program_baseline(tables)
    protocol, kind = conditions.protocol, conditions.run.kind
    bounds = [
        bound
        for bound in read_bounds(tables.manifest)
        if not has_numeric_limit(bound)
        if cell_choice.is_about(bound, conditions, baseline)
        or cell_choice.is_baseline(bound, conditions)
    ]
    if not bounds:
        return
    runs = metrics.per_run(tables)
    # Add the columns with each run's conditions, which `ComparableRuns` needs.
    runs = arm_rows(runs[runs["cell"] == cell], tables, 0)
    timer_rounds = reliability.count_timer_rounds(conditions, runs)
    round_s = float(runs["round_s"].max())
    for bound in bounds:
        is_known = bound.metric in metrics.names()
        metric_kind = traits(bound.metric).kind if is_known else ""
        is_rate = claim_scope.is_rate(bound.metric)
        if obstacle := cell_obstacles.find_obstacle(bound, tables, cell):
            flaws = [replace(obstacle, remedy=None)]  # its remedy is stored below, unchanged
        else:
            flaws = [*reliability.find_flaws(bound, ComparableRuns(protocol, {}, runs), tables)]
        entry: dict[str, Any] = {
            "bound": str(bound),
            "metric": bound.metric,
            "law": bound.grows,
            # For a metric such as `rounds_to_reach`, the fraction of the hosts to reach.
            "hosts": bound.hosts,
            # The source of the data, such as emulation or simulation.
            "evidence": tables.evidence,
            "clock": host_clock.name_cell_clocks([conditions]),
            # Whether this is a rate measured while a single multicast was spreading.
            "during_spread": is_rate and kind == "dissemination",
            # A protocol's timer whose period is so long that it never fired in these runs.
            "unfired_timer": next((flaw.timer for flaw in flaws if flaw.timer), ""),
            "timer_rounds": timer_rounds,
            "is_stuck": _is_stuck(tables, runs, timer_rounds),
            **_serialize_flaws([flaw for flaw in flaws if not flaw.timer]),
            **claim_scope.describe_scope(bound, tables, cell),
        }
        if obstacle:
            entry["change"] = remedies.serialize_change(obstacle.remedy)
        if bound.baseline:
            # The settings in which this cell differs from the baseline of the comparison.
            entry["differs_in"] = cell_choice.list_unmet_settings(bound.baseline, conditions)
        if metric_kind == "time" and forwards_at_once and _has_instant_hops(conditions):
            entry["blocks"].append(_INSTANT_HOPS)
            entry["remedies"]["access_delay_ms"] = round(1000 * _DELAY_ROUNDS * round_s, 3)
        yield entry


def _serialize_flaws(flaws: Sequence[Flaw]) -> dict[str, Any]:
    """Returns the flaws as plain values. `blocks` are the reasons against any verdict, and `doubts`
    are the reasons why the claim can be refuted but not confirmed. `remedies` has the suggested
    numeric settings, which can be combined across cells by taking the largest values. The first
    remedy of any other kind is the `change`."""
    numeric_settings: dict[str, Any] = {}
    other_change = None
    for change in filter(None, (flaw.remedy for flaw in flaws)):
        if change.claim or any(isinstance(value, str) for value in change.settings.values()):
            other_change = other_change or change
        else:
            numeric_settings.update(change.settings)
    return {
        "blocks": [flaw.reason for flaw in flaws if flaw.bias is Bias.UNKNOWN],
        "change": remedies.serialize_change(other_change),
        "doubts": [flaw.reason for flaw in flaws if flaw.bias is not Bias.UNKNOWN],
        "remedies": numeric_settings,
    }


def _is_stuck(tables: RunTables, runs: pd.DataFrame, timer_rounds: float) -> bool:
    """Whether some runs lasted to the horizon, and all these runs had their last delivery long
    before it. `timer_rounds` is the period of the protocol's slowest timer."""
    valid_runs = runs["run"][~runs["voided"].astype(bool)]
    ended = outcomes.tabulate_outcomes(tables).loc[valid_runs, "ended"]
    observed = outcomes.count_watched_rounds(tables)[ended.index[ended == outcomes.HORIZON]]
    # `t_last` is the round of the last delivery.
    idle = observed - metrics.per_run(tables).set_index("run")["t_last"][observed.index]
    min_idle_rounds = max(_STUCK_ROUNDS, 2 * timer_rounds)
    return len(idle) > 0 and bool(((idle >= min_idle_rounds) & (idle >= observed / 2)).all())


def _has_instant_hops(cell: Conditions) -> bool:
    """Whether a hop can have no link delay, no time for validating the payload (`check_ms`), and no
    queue. Even a chain of all hosts then takes no time, apart from CPU time."""
    return not (cell.delay_ms[0] or cell.run.check_ms or cell.has_queues)
