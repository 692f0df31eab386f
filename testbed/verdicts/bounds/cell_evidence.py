"""Lists the laws and comparisons that a cell has a part in, with the doubts about its runs.

These are the `laws` and `comparisons` of a summary row. `user_claims` judges them.
"""

from collections.abc import Iterator, Sequence
from dataclasses import replace
from typing import Any

import pandas as pd

from testbed.analysis import metrics
from testbed.analysis.metrics.registry import traits
from testbed.analysis.queries import cell_choice, cell_conditions, host_clock, outcomes
from testbed.experiment.expect.bound import has_numeric_limit, read_bounds
from testbed.records.tables import RunTables
from testbed.verdicts.bounds import cell_obstacles, claim_scope, reliability, remedies
from testbed.verdicts.bounds.flaws import Bias, Flaw
from testbed.verdicts.selection import Arm, arm_rows

_INSTANT_HOPS = (
    "it forwards immediately, so it takes no time on links without delay; set access_delay_ms"
)
_DELAY_ROUNDS = 0.1
"""The delay to suggest for a host's link. A much shorter one vanishes beside a wait for a round."""
_STUCK_ROUNDS = 20
"""A spread that has reached nobody for so many rounds, and for half of its run, is stuck."""


def list_laws(tables: RunTables, cell: int, *, forwards_at_once: bool) -> Iterator[dict[str, Any]]:
    """Yields a record for each claimed law or comparison in which the cell takes part, also as a
    baseline. The record says why the cell's runs may be unfit to judge, and what would help.
    `forwards_at_once` means that the protocol forwards without waiting for a round."""
    conditions, extra = (
        cell_conditions.read_conditions(tables)[cell],
        cell_obstacles.get_extra_protocol(tables),
    )
    protocol, kind = conditions.protocol, conditions.run.kind
    laws = [
        bound
        for bound in read_bounds(tables.manifest)
        if not has_numeric_limit(bound)
        if cell_choice.is_about(bound, conditions, extra)
        or cell_choice.is_baseline(bound, conditions)
    ]
    if not laws:
        return
    runs = metrics.per_run(tables)
    runs = arm_rows(runs[runs["cell"] == cell], tables, 0)
    timer_rounds = reliability.count_timer_rounds(conditions, runs)
    round_s = float(runs["round_s"].max())
    for bound in laws:
        is_known = bound.metric in metrics.names()
        metric_kind = traits(bound.metric).kind if is_known else ""
        is_rate = claim_scope.is_rate(bound.metric)
        if obstacle := cell_obstacles.find_obstacle(bound, tables, cell):
            flaws = [replace(obstacle, remedy=None)]
        else:
            flaws = [*reliability.find_flaws(bound, Arm(protocol, {}, runs), tables)]
        entry: dict[str, Any] = {
            "bound": str(bound),
            "metric": bound.metric,
            "law": bound.grows,
            "hosts": bound.hosts,
            "evidence": tables.evidence,
            "clock": host_clock.name_cell_clocks([conditions]),
            "during_spread": is_rate and kind == "dissemination",
            "unfired_timer": next((flaw.timer for flaw in flaws if flaw.timer), ""),
            "timer_rounds": timer_rounds,
            "is_stuck": _is_stuck(tables, runs, timer_rounds),
            **_serialize_flaws([flaw for flaw in flaws if not flaw.timer]),
            **claim_scope.describe_scope(bound, tables, cell),
        }
        if obstacle:
            entry["change"] = remedies.serialize_change(obstacle.remedy)
        if bound.baseline:
            entry["differs_in"] = cell_choice.list_unmet_settings(bound.baseline, conditions)
        if metric_kind == "time" and forwards_at_once and _has_instant_hops(conditions):
            entry["blocks"].append(_INSTANT_HOPS)
            entry["remedies"]["access_delay_ms"] = round(1000 * _DELAY_ROUNDS * round_s, 3)
        yield entry


def _serialize_flaws(flaws: Sequence[Flaw]) -> dict[str, Any]:
    """Returns the flaws as plain values. `remedies` are numeric settings, of which the largest
    values serve all cells. Any other remedy is the `change`."""
    changes = [flaw.remedy for flaw in flaws if flaw.remedy]
    others = [c for c in changes if c.claim or any(isinstance(x, str) for x in c.settings.values())]
    return {
        "blocks": [flaw.reason for flaw in flaws if flaw.bias is Bias.UNKNOWN],
        "change": remedies.serialize_change(next(iter(others), None)),
        "doubts": [flaw.reason for flaw in flaws if flaw.bias is not Bias.UNKNOWN],
        "remedies": {key: x for c in changes if c not in others for key, x in c.settings.items()},
    }


def _is_stuck(tables: RunTables, runs: pd.DataFrame, timer_rounds: float) -> bool:
    """Whether some runs lasted to the horizon, and all these runs had their last delivery long
    before it. `timer_rounds` is the period of the protocol's slowest timer."""
    ended = outcomes.tabulate_outcomes(tables).loc[
        runs["run"][~runs["voided"].astype(bool)], "ended"
    ]
    watched = outcomes.count_watched_rounds(tables)[ended.index[ended == outcomes.HORIZON]]
    idle = watched - metrics.per_run(tables).set_index("run")["t_last"][watched.index]
    least = max(_STUCK_ROUNDS, 2 * timer_rounds)
    return len(idle) > 0 and bool(((idle >= least) & (idle >= watched / 2)).all())


def _has_instant_hops(cell: cell_conditions.Conditions) -> bool:
    """Whether a hop can have no delay, check time or queue. Even a chain of all hosts then takes no
    time, or only that of the machine's processors."""
    return not (cell.delay_ms[0] or cell.run.check_ms or cell.has_queues)
