"""Suggests changes to an experiment that would decide a user's open claim.

Numeric limits, growth rates and comparisons all use these. `remedy_text.py` turns them into advice.

A claim is *open* if its test is inconclusive. A `Bound` is a parsed claim, with the lower limit
`least` and the upper limit `most`. A *rate* is a load per round or second.
"""

import math
from collections.abc import Mapping
from dataclasses import replace
from typing import Any, NamedTuple

import pandas as pd

from testbed.analysis import metrics
from testbed.analysis.queries.conditions import Conditions
from testbed.experiment.expect.bound import Bound, format_expect_argument, has_numeric_limit
from testbed.experiment.plan import void_reasons
from testbed.verdicts.advice import more_runs

_SPREAD_ROUNDS = 10
"""Roughly the duration of a multicast. It converts a limit per round into a suggested limit per
multicast, and is not used in any test."""


class Change(NamedTuple):
    """A suggestion to run again with other settings, another experiment or another claim."""

    action: str
    """The advice in words, such as "Add runs"."""
    settings: Mapping[str, Any]
    """The settings to change, with their new values. Values of `nodes` are added to the existing
    network sizes."""
    experiment: str = ""
    claim: str = ""
    """The claim to test instead of the open one. If `experiment` is set, that experiment tests only
    this claim."""
    replaces: str = ""
    """The text of the open claim that `claim` replaces; "" if the experiment changes too."""
    adds_cells: bool = False
    """Whether the settings are additional values, so that the stored runs can be reused."""

    @property
    def only_adds_runs(self) -> bool:
        return self.settings.keys() == {"repeats"} and not self.claim


def exceed_recorded_runs(change: Change, recorded: int) -> Change:
    """Returns the change with `repeats` raised above the number of runs already `recorded`, if it
    only adds runs. A verdict that used only the first runs may ask for fewer than are stored, and
    then `--extend` would add none."""
    if not change.only_adds_runs or change.settings["repeats"] > recorded:
        return change
    more = more_runs.scale_settings({"repeats": recorded}, more_runs.RUN_SAFETY_FACTOR)
    return change._replace(settings=more)


def serialize_change(change: Change | None) -> dict[str, Any] | None:
    """Returns a change as the plain values that rows and verdicts store."""
    if change is None:
        return None
    return {key: value for key, value in change._asdict().items() if key != "adds_cells"}


def change_metric(action: str, bound: Bound, metric: str) -> Change:
    """Returns the change that tests the same claim on another metric."""
    claim = format_expect_argument(replace(bound, metric=metric, hosts=None))
    return Change(action, {}, claim=claim, replaces=str(bound))


def change_to_per_multicast(
    bound: Bound, per_multicast: str, packets: float = 1.0
) -> Change | None:
    """Returns the suggestion to limit the metric `per_multicast` instead of a rate; None if the
    limit cannot be converted. `packets` converts the rate's unit to packets per round."""
    action, new_bound = "Test the packets per multicast", replace(bound, metric=per_multicast)
    if metrics.load(bound.metric).UNIT.startswith(("bytes", "Mbit")):
        action = "Test a different claim, on packets per multicast instead of bytes"
    if has_numeric_limit(bound):
        if bound.formula or not (new_bound.applies_to_mean and 0 < packets < math.inf):
            return None
        factor = _SPREAD_ROUNDS * packets
        least, most = _scale_limit(bound.least, factor), _scale_limit(bound.most, factor)
        action += f", with a limit equal to {_SPREAD_ROUNDS} rounds at your rate"
        new_bound = replace(new_bound, least=least, most=most)
    return Change(action, {}, claim=format_expect_argument(new_bound), replaces=str(bound))


def _scale_limit(limit: float | None, factor: float) -> float | None:
    """Returns the product, rounded to three significant digits."""
    if not limit:
        return limit
    return float(f"{factor * limit:.3g}")


def change_to_latency_experiment(
    bound: Bound, per_multicast: str, packets: float = 1.0
) -> Change | None:
    """Like `change_to_per_multicast`, but also suggests the experiment `latency`, which measures a
    multicast from its start."""
    change = change_to_per_multicast(bound, per_multicast, packets)
    return change._replace(experiment="latency", replaces="") if change else None


def find_total_for_rate(metric: str) -> str:
    """Returns the metric that counts packets per multicast at the same routers or links as the rate
    `metric`; "" if none does."""
    if metric.startswith("core_"):
        return "added_core_packets"
    if metric.startswith("between_"):
        return "between_groups_packets_per_multicast"
    for place in ("busiest_link_", "busiest_router_", "router_"):
        if metric.startswith(place):
            return f"{place}packets_per_multicast"
    return ""


def suggest_virtual_time(cell: Conditions, runs: pd.DataFrame) -> Change | None:
    """Returns the change to virtual time if some of a cell's runs are void because the machine was
    too slow. Returns None for an external program, and for a cell that already uses virtual
    time."""
    were_late = "causes" in runs and runs["causes"].str.contains(void_reasons.LATE).any()
    if cell.is_program or cell.skips_idle_time or not were_late:
        return None
    return Change("Use virtual time", {"clock": "skip"})
