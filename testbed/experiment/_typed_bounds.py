"""Parses the claims of `--expect`, and checks that an experiment has the sizes for its laws."""

from __future__ import annotations

import re
from collections.abc import Sequence
from contextlib import suppress
from decimal import Decimal
from typing import Any

from testbed import _spelling
from testbed.errors import UsageError
from testbed.experiment import _growth_laws, expectations, plugin_index
from testbed.experiment._bound import WITH_HOSTS, Bound
from testbed.experiment.cells import Experiment

_CLAIM = re.compile(r"\s*(\w+)(?:\s+(\d+\.?\d*)%)?\s*(<=|>=|≤|≥|==?)\s*(.*\S)\s*")
"""A metric, perhaps a percentage of the hosts, a relation, and a law or a number."""
_KEYS = {"<=": "most", "≤": "most", ">=": "least", "≥": "least"}
_FORMS = 'write "rounds_to_all = O(log N)", or with <= or >= "seconds_to_all <= 5"'


def add(bounds: Sequence[Bound], texts: Sequence[str]) -> tuple[Bound, ...]:
    """Returns the bounds and those that the texts state, each once. Raises `UsageError`."""
    for text in texts:
        bounds = (*bounds, *_parse(text, bounds))
    return tuple(dict.fromkeys(bounds))


def is_law_on(text: str, metric: str) -> bool:
    """Whether a typed claim states a law of growth for this metric."""
    match = _CLAIM.fullmatch(text)
    return bool(match and match[1] == metric and match[3] not in _KEYS)


def _parse(text: str, earlier: Sequence[Bound]) -> tuple[Bound, ...]:
    place = _spelling.either(f"--expect {text!r}", f"expect={text!r}")
    if not (match := _CLAIM.fullmatch(text)):
        raise UsageError(f"{place}: this is no claim; {_FORMS}")
    metric, percent, relation, value = match.groups()
    fields: dict[str, Any] = {"grows": value}
    if relation in _KEYS:
        with suppress(ValueError):
            fields = {_KEYS[relation]: float(value)}
        if "grows" in fields:
            raise UsageError(f"{place}: {relation} takes a number without a unit; {_FORMS}")
    elif re.fullmatch(r"[\d.]+", value) and not (value == "1" and _may_grow(metric)):
        laws = ", ".join(_growth_laws.LAWS)
        raise UsageError(f"{place}: = takes one of {laws}; bound a number with <= or >=")
    known = next((each.hosts for each in earlier if each.metric == metric), None)
    if percent or known:
        fields["hosts"] = float(Decimal(percent) / 100) if percent else known
    elif metric in WITH_HOSTS:
        example = f"{metric} 99% {relation} {value}"
        raise UsageError(f'{place}: the share of the hosts is missing; write "{example}"')
    if known and fields["hosts"] != known:
        raise UsageError(f"{place}: another bound has hosts = {known:g}; give both the same share")
    return expectations.read("", {metric: fields}, place=place)


def _may_grow(metric: str) -> bool:
    """A share cannot, so `reach = 1` is meant as a number. As O(1), it would always hold."""
    units = (each["unit"] for each in plugin_index.entries("metrics") if each["name"] == metric)
    return not next(units, "").startswith(("ratio", "share", "1 or 0"))


def check_sizes(experiment: Experiment, *, sweeps_sizes: bool = False) -> None:
    """Raises `UsageError` if a protocol has too few sizes for a claimed law, or if a sweep puts
    them into different trials."""
    if not (laws := [bound for bound in experiment.expect if bound.grows]):
        return
    bound = max(laws, key=lambda each: each.grows == _growth_laws.LOG)  # it needs the most hosts
    for protocol in dict.fromkeys(cell.protocol for cell in experiment.cells):
        sizes = sorted({cell.nodes for cell in experiment.cells if cell.protocol == protocol})
        enough = _growth_laws.complete_sizes(sizes, bound.grows)
        remedy = _spelling.either(f"--set nodes={','.join(map(str, enough))}", f"nodes={enough}")
        if sweeps_sizes:
            raise UsageError(
                f"{bound}: a sweep over the size gives each trial only one; sweep another setting "
                f"with {remedy}, or use {_spelling.subcommand('run')} or "
                f"{_spelling.subcommand('simulate')}"
            )
        if protocol != experiment.baseline and (lack := _growth_laws.describe_lack(sizes)):
            raise UsageError(
                f"{bound}: {lack}, but {protocol} has only "
                f"{_spelling.join_words(map(str, sizes))} hosts; use {remedy}"
            )
