"""Reads the table `[expect]`, in which an experiment states the limits that its results should
meet.

    [expect]
    seconds_to_all = { most = 10 }                       # in at least 95% of the runs
    seconds_to_reach = { hosts = 0.999, most = 1 }       # 99.9% of the hosts within 1 s
    false_convictions = { most = 0, share = 0.99 }
    t_last = { most = 5, mean = true }                   # the mean of the runs
    busiest_link_packets_per_round = { most = 20 }       # a load is a mean by default
    residue = { most = "1/N^2" }                         # each cell has its own limit
    rounds_to_all = { grows = "O(log N)" }               # the mean, over the sizes
    traffic = { most = 0.7, baseline = "push" }          # the mean, against that of push

`testbed.verdicts.bounds.thresholds` tests them.
"""

import math
import re
from collections.abc import Iterator, Mapping
from dataclasses import replace
from decimal import Decimal
from typing import Any

from agents.options import suggest_names
from testbed.errors import UsageError
from testbed.experiment.expect import formulas, growth_laws, metric_names
from testbed.experiment.expect.bound import (
    HOST_FRACTION_METRICS,
    OF_MEAN,
    Bound,
    can_limit_single_runs,
    list_limits,
)
from testbed.experiment.expect.metric_traits import PERCENTILES

EXAMPLE = "{ most = 10 }"
_HOSTS_EXAMPLE = "{ hosts = 0.999, most = 1 }"
_TYPES: dict[str, tuple[tuple[type, ...], str]] = {
    **dict.fromkeys(("least", "most"), ((int, float, str), 'a number, or a formula such as "2*N"')),
    **dict.fromkeys(("share", "hosts"), ((int, float), "a number")),
    "grows": ((str, int), 'a growth rate, such as "O(log N)"'),
    **dict.fromkeys(("strict", "mean"), ((bool,), "true or false")),
    **dict.fromkeys(("cells", "baseline"), ((str,), 'cells, such as "push" or "loss_ratio=0"')),
}
"""The types that each key takes, and their description."""


def read(source: str, table: Mapping[str, Any], *, place: str = "") -> tuple[Bound, ...]:
    """Parses and checks the table [expect] of the file `source`. Raises `UsageError`, whose message
    begins with `place` instead of the file, if that is given."""
    bounds: list[Bound] = []
    for metric, value in table.items():
        own_place = place or f"{source}: [expect] {metric}"
        for fields in value if isinstance(value, list) and value else [value]:
            bounds += _read_entry(own_place, metric, fields)
        if len({bound.hosts for bound in bounds if bound.metric == metric}) > 1:
            raise UsageError(f"{own_place}: use the same fraction of hosts in all of its bounds")
    return tuple(bounds)


def _read_entry(place: str, metric: str, fields: Any) -> Iterator[Bound]:
    """Checks one table of [expect], and yields its bounds on `metric`. A growth law becomes a
    separate bound, as does each limit of a comparison or of a share of the runs."""
    _check_keys(place, metric, fields)
    if metric in PERCENTILES:
        _check_percentile(place, fields)
    fields = {**fields}
    for key in ("least", "most"):
        if isinstance(fields.get(key), str):
            yield _read_formula(place, metric, key, fields)
            del fields[key]
            if not fields.keys() & {"least", "most", "grows"}:
                return
    values: dict[str, Any] = {
        key: float(x) if float in _TYPES[key][0] else x for key, x in fields.items()
    }
    law = growth_laws.read(str(values.pop("grows")), place) if "grows" in values else ""
    bound = Bound(metric, **values, per_run="share" in values and can_limit_single_runs(metric))
    if replace(bound, mean=False).applies_to_mean:
        if values.get("mean") is False:
            raise UsageError(f"{place}: this claim is always about the mean; remove the key mean")
        bound = replace(bound, mean=False)
    has_number = bool(values.keys() & {"least", "most"})
    _check_limits(place, bound, has_number=has_number, has_share="share" in values)
    if law and bound.baseline:
        raise UsageError(
            f"{place}: a growth rate cannot have a baseline; give a list of two tables"
        )
    is_run_share = metric_names.read_traits(metric).kind == "run_share" and "share" not in values
    if bound.baseline or metric in PERCENTILES:
        yield from _split_limits(bound)
    elif (
        is_run_share
        and not bound.mean
        and (bound.strict or any(0 < (x or 0) < 1 for x in (bound.least, bound.most)))
    ):
        yield from (_limit_share_of_runs(place, each) for each in _split_limits(bound))
    elif has_number:
        yield bound
    if law:
        yield Bound(metric, hosts=bound.hosts, grows=law, cells=bound.cells)


def _read_formula(place: str, metric: str, key: str, fields: Mapping[str, Any]) -> Bound:
    """Returns the bound whose only limit is the formula under `key`."""
    try:
        formula = formulas.normalize(fields[key])
    except formulas.FormulaError as error:
        raise UsageError(f"{place}: {error}") from None
    if "baseline" in fields:
        raise UsageError(f"{place}: the factor of a comparison must be a number, such as 0.7")
    own = {name: x for name, x in fields.items() if name not in ("least", "most", "grows")}
    if metric_names.read_traits(metric).kind == "run_share" and "share" not in own:
        own["mean"] = True  # the limit is a fraction of the runs
    [bound] = _read_entry(place, metric, own | {key: 0})
    return replace(bound, formula=formula)


def _check_keys(place: str, metric: str, fields: Any) -> None:
    if metric not in metric_names.read_declarations():
        problem = metric_names.describe_unknown(metric)
        if re.fullmatch(r"(seconds|rounds)_to_p?\d.*", metric):
            problem = (
                "no such metric; for an arbitrary fraction of hosts, write "
                f"{_suggest_hosts(metric)}"
            )
        raise UsageError(f"{place}: {problem}")
    if not isinstance(fields, dict) or not fields.keys() & {"least", "most", "grows"}:
        raise UsageError(f"{place} = {fields!r}: write {metric} = {EXAMPLE}")
    for key, value in fields.items():
        if key not in _TYPES:
            raise UsageError(f"{place}: unknown key {key}; {suggest_names(key, _TYPES)}")
        types, description = _TYPES[key]
        is_empty = not value.strip(" ,") if isinstance(value, str) else False
        if type(value) not in types or is_empty or (type(value) is float and math.isnan(value)):
            raise UsageError(f"{place}: {key} = {value!r}: write {description}")


def _check_percentile(place: str, fields: Mapping[str, Any]) -> None:
    if fields.keys() & {"mean", "share", "grows"}:
        raise UsageError(
            f"{place}: a percentile of all deliveries takes only a limit or a comparison, as in "
            '"p99 <= 1 s"; for each run\'s own percentile, use seconds_to_p50, seconds_to_p95 or '
            "seconds_to_p99"
        )


def _check_limits(place: str, bound: Bound, *, has_number: bool, has_share: bool) -> None:
    metric = bound.metric
    is_load = metric_names.read_declarations()[metric]["of"] != "run"
    if has_number and is_load and not (bound.applies_to_mean or bound.per_run):
        raise UsageError(
            f"{place}: this load cannot be bounded for individual runs; bound its mean, or choose "
            f"one of {', '.join(OF_MEAN)}"
        )
    if bound.least is not None and bound.most is not None and bound.least > bound.most:
        raise UsageError(f"{place}: `least` is greater than `most`; swap them")
    if bound.baseline and not all(0 < factor < math.inf for _, factor in list_limits(bound)):
        raise UsageError(f"{place}: the factor of a comparison must be above 0, such as 0.7")
    if bound.hosts is not None and metric not in HOST_FRACTION_METRICS:
        raise UsageError(
            f"{place}: this metric does not take a fraction of hosts; write "
            f"{_suggest_hosts(metric)}"
        )
    if bound.hosts is None and metric in HOST_FRACTION_METRICS:
        raise UsageError(
            f"{place}: the fraction of hosts is missing; write {_suggest_hosts(metric)}"
        )
    if bound.hosts is not None and not 0 < bound.hosts <= 1:
        raise UsageError(
            f"{place}: hosts = {bound.hosts:g}: choose a fraction above 0 and at most 1, such as "
            "0.999"
        )
    if (bound.applies_to_mean or not has_number) and has_share:
        raise UsageError(f"{place}: this bound is for the mean of all runs; remove the key share")
    if not 0 < bound.share < 1:
        raise UsageError(
            f"{place}: share = {bound.share:g}: choose a value between 0 and 1; no number of runs "
            "can show that all runs satisfy a bound"
        )


def _suggest_hosts(metric: str) -> str:
    """Returns an example of a bound on the time to a share of the hosts, in the metric's unit."""
    return f"{HOST_FRACTION_METRICS[metric.startswith('rounds')]} = {_HOSTS_EXAMPLE}"


def _split_limits(bound: Bound) -> Iterator[Bound]:
    if bound.least is not None:
        yield replace(bound, most=None)
    if bound.most is not None:
        yield replace(bound, least=None)


def _limit_share_of_runs(place: str, bound: Bound) -> Bound:
    """Returns a bound on a metric that is 0 or 1 in each run, with its limit as the share of the
    runs: `died_out <= 0.01` must be kept by 99% of them."""
    [(_, limit)] = list_limits(bound)
    if 0 < limit < 1:
        share = limit if bound.most is None else float(1 - Decimal(repr(limit)))
        return replace(bound, share=share)
    if bound.strict:
        raise UsageError(f"{place}: give a fraction of runs between 0 and 1, such as 0.9 or 90%")
    return bound
