"""Explains an interval that allows for unseen events, and says how many runs would narrow it.

`summaries/_intervals.py` makes these intervals. Each is in the `entry` of a summary row.
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

from testbed.analysis import metrics
from testbed.analysis.metrics._registry import traits
from testbed.analysis.stats.estimates import Proportion
from testbed.analysis.verdicts._more_runs_advice import RESERVE, scale_settings


def describe_repair(metric: str, entry: Mapping[str, Any]) -> tuple[str, ...]:
    """Returns a note if the interval allows for a repair, or else nothing."""
    if "unseen_repair" not in entry or entry["unseen_repair"].get("is_cut"):
        return ()
    effect = "repeat the whole multicast"
    if traits(metric).waits_for:
        size = entry["unseen_repair"]["size"]
        rounds = "round" if size == 1 else "rounds"
        effect = f"take {size:,.4g} {'s' if metrics.load(metric).UNIT == 'seconds' else rounds}"
    return (f"the interval allows for an unobserved repair, which is assumed to {effect}",)


def estimate_runs(entry: Mapping[str, Any], gap: float, runs: int, level: float) -> dict[str, int]:
    """Returns the `repeats` at which the interval may exclude a limit `gap` above the mean. The
    allowance shrinks like 1/n, and Student's interval like 1/sqrt(n). An allowance for a repair
    may also end at a given number of runs."""
    repair = entry.get("unseen_repair") if gap > 0 else None
    width = entry["high" if gap > 0 else "low"] - entry["mean"]
    if repair:
        width = repair["size"] * Proportion(0, runs).interval(level).high
    factor = RESERVE * max(1, width / gap)
    if repair and repair["runs"] > entry["n"]:
        factor = min(factor, repair["runs"] / entry["n"])
    factor = max(factor, RESERVE * (entry["student_half_width"] / gap) ** 2)
    return scale_settings({"repeats": runs}, factor)
