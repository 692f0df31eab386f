"""Bounds that the author of an experiment expects its runs to keep.

    [expect]
    seconds_to_all = { most = 10 }                       # in at least 95% of the runs
    seconds_to_reach = { hosts = 0.999, most = 1 }       # 99.9% of the hosts within 1 s
    false_convictions = { most = 0, share = 0.99 }
    busiest_link_packets_per_round = { most = 20 }       # the mean of the runs

`testbed.analysis.verdicts.bounds` judges the runs by them.
"""

from __future__ import annotations

import math
import re
from collections.abc import Mapping
from typing import Any

from testbed.errors import UsageError, suggest_names
from testbed.experiment import plugin_index
from testbed.experiment._bound import OF_MEAN as OF_MEAN
from testbed.experiment._bound import SHARE as SHARE
from testbed.experiment._bound import Bound as Bound

EXAMPLE = "{ most = 10 }"
_WITH_HOSTS = ("seconds_to_reach", "rounds_to_reach")
"""Metrics whose bounds name a share of the hosts."""
_HOSTS_EXAMPLE = "{ hosts = 0.999, most = 1 }"
_KEYS = ("least", "most", "share", "hosts")


def read(source: str, table: Mapping[str, Any]) -> tuple[Bound, ...]:
    """The bounds of a table [expect]. Raises `UsageError`."""
    if not table:
        return ()
    levels = {entry["name"]: entry["of"] for entry in plugin_index.entries("metrics")}
    known = {name for name, level in levels.items() if level == "run"} | {*OF_MEAN}
    for metric in table:
        if metric in levels.keys() - known:
            raise UsageError(
                f"{source}: [expect] {metric}: this load takes no bound; "
                f"choose one of {', '.join(OF_MEAN)}"
            )
    return tuple(_bound(source, metric, fields, known) for metric, fields in table.items())


def _bound(source: str, metric: str, fields: Any, known: set[str]) -> Bound:
    place = f"{source}: [expect] {metric}"
    with_hosts = f"{_WITH_HOSTS[metric.startswith('rounds')]} = {_HOSTS_EXAMPLE}"
    if metric not in known and re.fullmatch(r"(seconds|rounds)_to_p?\d.*", metric):
        raise UsageError(f"{place}: no such metric; for any share of the hosts, write {with_hosts}")
    if metric not in known:
        raise UsageError(f"{place}: no such metric; {suggest_names(metric, known)}")
    if not isinstance(fields, dict) or not fields.keys() & {"least", "most"}:
        raise UsageError(f"{place} = {fields!r}: write {metric} = {EXAMPLE}")
    for key, value in fields.items():
        if key not in _KEYS:
            raise UsageError(f"{place}: unknown key {key}; {suggest_names(key, _KEYS)}")
        if type(value) not in (int, float) or math.isnan(value):
            raise UsageError(f"{place}: {key} = {value!r}: write a number")
    bound = Bound(metric, **{key: float(value) for key, value in fields.items()})
    if bound.least is not None and bound.most is not None and bound.least > bound.most:
        raise UsageError(f"{place}: least is above most; exchange them")
    if bound.hosts is not None and metric not in _WITH_HOSTS:
        raise UsageError(f"{place}: this metric takes no share of the hosts; write {with_hosts}")
    if bound.hosts is None and metric in _WITH_HOSTS:
        raise UsageError(f"{place}: the share of the hosts is missing; write {with_hosts}")
    if bound.hosts is not None and not 0 < bound.hosts <= 1:
        raise UsageError(
            f"{place}: hosts = {bound.hosts:g}: choose a share above 0 and up to 1, such as 0.999"
        )
    if bound.of_mean and "share" in fields:
        raise UsageError(f"{place}: this bound is for the mean of all runs; leave share out")
    if not 0 < bound.share < 1:
        raise UsageError(
            f"{place}: share = {bound.share:g}: choose it between 0 and 1; no number of runs can "
            "show that all runs keep a bound"
        )
    return bound
