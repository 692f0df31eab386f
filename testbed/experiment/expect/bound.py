"""Defines `Bound`, which represents one of the user's claims from `[expect]` or `--expect`. It is
separate from `expectations`, so that the analysis can use it without the code that reads files."""

import math
from collections.abc import Mapping
from dataclasses import asdict, dataclass, replace
from typing import Any

from testbed.experiment.expect.formulas import divide_by_setting, is_formula
from testbed.experiment.expect.metric_traits import PERCENTILES

DEFAULT_RUN_FRACTION = 0.95
OF_MEAN = (
    *("busiest_router_packets_per_round", "busiest_link_packets_per_round"),
    *("core_packets_per_round", "core_packets_per_multicast", "added_core_packets"),
    *("core_mbit_per_second", "core_bytes_per_second"),
    *("between_groups_packets_per_round", "between_groups_packets_per_multicast"),
    *("between_groups_mbit_per_second", "between_groups_bytes_per_second"),
)
"""The routers' counts, whose bounds are for the mean of all runs unless they name a `share`."""
HOST_FRACTION_METRICS = ("seconds_to_reach", "rounds_to_reach")
"""Metrics whose bounds name a share of the hosts."""
DEFAULT_HOST_FRACTION = 0.999
"""Their share of the hosts in a result without such a bound."""
QUOTED_VALUE = r"""= ?(?:'[^']*'|"[^"]*")"""
"""The pattern of a quoted value in `Bound.cells`, which may contain commas and parentheses."""
_ALPHA = 0.05
"""The error rate of a verdict."""
LOOKS = 5
"""The number of tests of a claim whose runs are doubled while it is open."""
_LATER_FIELDS = ("grows", "strict", "cells", "baseline", "mean", "formula", "per_run")
"""They are stored only if they are set, so that a bound equals that of an older manifest."""
_RELATIONS = {"at least": ">=", "over": ">", "at most": "<=", "under": "<"}


@dataclass(frozen=True, slots=True)
class Bound:
    """The bounds of one metric. None is no bound."""

    metric: str
    least: float | None = None
    """The lowest acceptable value: a number, or a formula such as "1 - 1/N"."""
    most: float | None = None
    """The highest acceptable value: a number, or a formula such as "2*log2(N)"."""
    share: float = DEFAULT_RUN_FRACTION
    """The fraction of runs that must meet the limits, 0..1; the default is 0.95. For a metric that
    is 0 or 1 in each run, a limit between 0 and 1 is itself the fraction of runs."""
    hosts: float | None = None
    """For `seconds_to_reach` and `rounds_to_reach`: the fraction of hosts to reach, 0..1."""
    grows: str = ""
    """An upper bound on how the mean grows with the number of hosts: "O(1)", "O(log N)", "O(sqrt
    N)", "O(N)", "O(N log N)" or "O(N^2)"."""
    strict: bool = False
    """If true, a value that equals `least` or `most` breaks the bound."""
    cells: str = ""
    """The configurations to test, such as "mine" or "push, loss_ratio=0.5". The default is all
    configurations except the `baseline`."""
    baseline: str = ""
    """The configurations to compare with, such as "push" or "loss_ratio=0". `least` and `most` are
    then multiples of the baseline's mean."""
    mean: bool = False
    """If true, `least` and `most` limit the mean of the runs instead of single runs."""
    formula: str = ""
    """The formula that was given as the only limit. `least` or `most` is then its value for one
    cell, or 0 in a claim that is not yet applied to a cell; see `set_limit`."""
    per_run: bool = False
    """Whether a bound on a metric in `OF_MEAN` names a `share`, and so limits single runs."""

    @property
    def applies_to_mean(self) -> bool:
        """Whether the bound applies to the mean of all runs, and so has no `share`."""
        is_of_all_runs = (self.metric in OF_MEAN and not self.per_run) or self.metric in PERCENTILES
        return self.mean or is_of_all_runs or bool(self.grows or self.baseline)

    def is_met_by(self, value: float) -> bool:
        """Returns whether a run's value is within the bounds; False for NaN. A value that differs
        from a limit only by rounding, as 7 * 0.1 does from 0.7, counts as equal to it."""
        low, high = (math.nan if each is None else each for each in (self.least, self.most))
        if any(math.isclose(value, limit, rel_tol=1e-12) for limit in (low, high)):
            return not self.strict
        return not (math.isnan(value) or value < low or value > high)

    def __str__(self) -> str:
        limits = f"= {self.grows}" if self.grows else self.limits
        scope = " in single runs" if self.per_run else ""
        return f"{_format_subject(self)} {limits}{_format_baseline(self)}{scope}"

    @property
    def limits(self) -> str:
        """The bounds in words: "at most 1"."""
        limits = list_limits(self)
        return " and ".join(f"{word} {self.formula or _format_number(x)}" for word, x in limits)


def set_limit(bound: Bound, value: float = 0.0) -> Bound:
    """Returns a bound with the `value` of its formula as the limit. The default restores the claim
    as it was stated, which all cells share. A bound without a formula stays as it is."""
    if not bound.formula:
        return bound
    return replace(bound, least=value) if bound.most is None else replace(bound, most=value)


def list_limits(bound: Bound) -> list[tuple[str, float]]:
    """Returns the bound's limits as pairs of a relation and a number, such as ("at most", 1)."""
    if bound.most is not None and bound.least == bound.most:
        return [("=", bound.most)]
    words = ("over", "under") if bound.strict else ("at least", "at most")
    limits = zip(words, (bound.least, bound.most), strict=True)
    return [(word, limit) for word, limit in limits if limit is not None]


def has_numeric_limit(bound: Bound) -> bool:
    """Returns whether the bound is a number or a formula, and not a growth law or a factor of a
    baseline."""
    return not (bound.grows or bound.baseline)


def get_limit_in_rounds(bound: Bound) -> str:
    """Returns "10" for `p99 <= 10 rounds`, whose formula is `10 * round_s`; "" for other bounds."""
    if bound.metric in PERCENTILES and bound.formula:
        return divide_by_setting(bound.formula, "round_s")
    return ""


def count_needed_runs(bound: Bound, looks: int = 1) -> int:
    """Returns the fewest runs that can show a bound to be kept: 59 for 95% of the runs, because
    0.95^59 = 0.049, and 90 if five `looks` share the error rate. It is 0 for a claim on a mean."""
    if bound.metric in PERCENTILES and (bound.most is not None or bound.baseline):
        return PERCENTILES[bound.metric].min_runs
    return (
        0 if bound.applies_to_mean else math.ceil(math.log(_ALPHA / looks) / math.log(bound.share))
    )


def can_limit_single_runs(metric: str) -> bool:
    """Returns whether a bound on this metric of `OF_MEAN` may name a `share`. The busiest router or
    link is chosen from all runs together."""
    return metric in OF_MEAN and not metric.startswith("busiest_")


def format_expect_argument(bound: Bound) -> str:
    """Returns the claim as `--expect` takes it. A file's bound with two limits becomes two claims,
    joined by "and"."""
    if bound.grows:
        return str(bound)
    return " and ".join(_format_inequality(bound, *each) for each in list_limits(bound))


def _format_inequality(bound: Bound, word: str, limit: float) -> str:
    text = f"{_format_subject(bound)} {_RELATIONS.get(word, word)} "
    if bound.formula and not is_formula(bound.formula):  # `2 * k` would name a protocol
        text += f"({bound.formula})"
    else:
        text += bound.formula or _format_number(limit)
    if bound.baseline:
        text = (text + _format_baseline(bound)).replace(" 1 * ", " ")
    if bound.per_run or not (bound.share == DEFAULT_RUN_FRACTION or bound.applies_to_mean):
        text += f" in {100 * bound.share:.10g}% of the runs"
    return text


def to_fields(bound: Bound) -> dict[str, Any]:
    """Returns the bound as manifests and verdicts store it."""
    return {key: value for key, value in asdict(bound).items() if value or key not in _LATER_FIELDS}


def read_bounds(manifest: Mapping[str, Any]) -> list[Bound]:
    """Returns the claims of a stored experiment."""
    return [Bound(**fields) for fields in manifest.get("experiment", {}).get("expect", ())]


def _format_subject(bound: Bound) -> str:
    cells = f"({bound.cells})" if bound.cells else ""
    name = f"mean {bound.metric}" if bound.mean else bound.metric
    return name + cells + (f" {100 * bound.hosts:.10g}%" if bound.hosts else "")


def _format_baseline(bound: Bound) -> str:
    if "=" in bound.baseline or "," in bound.baseline:
        return f" * {bound.metric}({bound.baseline})"
    return f" * {bound.baseline}" if bound.baseline else ""


def _format_number(value: float) -> str:
    return f"{value:g}" if float(f"{value:g}") == value else f"{value:.12g}"
