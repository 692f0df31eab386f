"""Bounds that the author of an experiment expects its runs to keep.

    [expect]
    seconds_to_all = { most = 10 }                       # in at least 95% of the runs
    seconds_to_reach = { hosts = 0.999, most = 1 }       # 99.9% of the hosts within 1 s
    false_convictions = { most = 0, share = 0.99 }
    busiest_link_packets_per_round = { most = 20 }       # the mean of the runs
    rounds_to_all = { grows = "O(log N)" }               # the mean, over the sizes

`testbed.analysis.verdicts.bounds` judges the runs by them.
"""

from __future__ import annotations

import math
import re
from collections.abc import Mapping
from typing import Any

from testbed.errors import UsageError, suggest_names
from testbed.experiment import _growth_laws, plugin_index
from testbed.experiment._bound import OF_MEAN as OF_MEAN
from testbed.experiment._bound import SHARE as SHARE
from testbed.experiment._bound import WITH_HOSTS
from testbed.experiment._bound import Bound as Bound

EXAMPLE = "{ most = 10 }"
_HOSTS_EXAMPLE = "{ hosts = 0.999, most = 1 }"
_KEYS = ("least", "most", "share", "hosts", "grows")


def read(source: str, table: Mapping[str, Any], *, place: str = "") -> tuple[Bound, ...]:
    """The bounds of a table [expect]. Raises `UsageError`, which names the `place` of the bounds
    if they are not from a file."""
    entries = (
        _read_entry(place or f"{source}: [expect] {name}", name, table[name]) for name in table
    )
    return tuple(bound for entry in entries for bound in entry)


def _read_entry(place: str, metric: str, fields: Any) -> tuple[Bound, ...]:
    """The bounds on one metric. A law is a bound of its own, because it has its own verdict."""
    known = {entry["name"]: entry["of"] for entry in plugin_index.entries("metrics")}
    with_hosts = f"{WITH_HOSTS[metric.startswith('rounds')]} = {_HOSTS_EXAMPLE}"
    if metric not in known and re.fullmatch(r"(seconds|rounds)_to_p?\d.*", metric):
        raise UsageError(f"{place}: no such metric; for any share of the hosts, write {with_hosts}")
    if metric not in known:
        raise UsageError(
            f"{place}: no such metric; {suggest_names(metric, known, most=3)}, such as "
            "rounds_to_all and core_packets_per_round; `testbed list metrics` describes them"
        )
    if not isinstance(fields, dict) or not fields.keys() & {"least", "most", "grows"}:
        raise UsageError(f"{place} = {fields!r}: write {metric} = {EXAMPLE}")
    fields, law = {**fields}, ""
    if "grows" in fields and not (law := _growth_laws.parse(text := str(fields.pop("grows")))):
        laws = ", ".join(_growth_laws.LAWS)
        raise UsageError(f"{place}: {text!r} is no known law; choose one of {laws}")
    has_number = bool(fields.keys() & {"least", "most"})
    if has_number and known[metric] != "run" and metric not in OF_MEAN:
        raise UsageError(f"{place}: this load takes no bound; choose one of {', '.join(OF_MEAN)}")
    for key, value in fields.items():
        if key not in _KEYS:
            raise UsageError(f"{place}: unknown key {key}; {suggest_names(key, _KEYS)}")
        if type(value) not in (int, float) or math.isnan(value):
            raise UsageError(f"{place}: {key} = {value!r}: write a number")
    numbers: dict[str, Any] = {key: float(value) for key, value in fields.items()}
    bound = Bound(metric, **numbers)
    if bound.least is not None and bound.most is not None and bound.least > bound.most:
        raise UsageError(f"{place}: least is above most; exchange them")
    if bound.hosts is not None and metric not in WITH_HOSTS:
        raise UsageError(f"{place}: this metric takes no share of the hosts; write {with_hosts}")
    if bound.hosts is None and metric in WITH_HOSTS:
        raise UsageError(f"{place}: the share of the hosts is missing; write {with_hosts}")
    if bound.hosts is not None and not 0 < bound.hosts <= 1:
        raise UsageError(
            f"{place}: hosts = {bound.hosts:g}: choose a share above 0 and up to 1, such as 0.999"
        )
    if (bound.of_mean or not has_number) and "share" in fields:
        raise UsageError(f"{place}: this bound is for the mean of all runs; leave share out")
    if not 0 < bound.share < 1:
        raise UsageError(
            f"{place}: share = {bound.share:g}: choose it between 0 and 1; no number of runs can "
            "show that all runs keep a bound"
        )
    of_growth = (Bound(metric, hosts=bound.hosts, grows=law),) if law else ()
    return (bound, *of_growth) if has_number else of_growth
