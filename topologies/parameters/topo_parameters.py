"""The parameters of a user's Mininet `Topo`, and the one among them that sets its size."""

from __future__ import annotations

import inspect
import re
from collections.abc import Callable, Collection, Iterable, Sequence
from dataclasses import dataclass
from typing import Any

from topologies.model.errors import GraphError
from topologies.parameters.lists import convert_nested, count_list_levels
from topologies.parameters.signature import Parameter

PREFIX = "topo_"
"""Stands before the name of a parameter if every network has a setting of that name."""

_HOSTS = "(host|node|client|pc|peer|machine|server)s?"
_TOTAL = re.compile(rf"(n|nb|no|num|number|total)?(of)?{_HOSTS}(count|num|number)?")
_SIZES = (_TOTAL, re.compile(rf".*{_HOSTS}per.*|per(lan|subnet|switch|site|router)"), "n|size")
"""Names that tell of the number of hosts, in lower case without `_`. The clearest come first."""
_MOST_READINGS = 4
"""Two readings show how a network grows with its parameter. Two more allow for rounding."""


@dataclass(frozen=True, slots=True)
class UntypedParameter(Parameter):
    """A parameter whose default does not tell which values it takes."""

    list_levels: int = 0

    def check(self, value: Any) -> Any:
        return convert_nested(tuple, value)


@dataclass(frozen=True, slots=True)
class NumberParameter(Parameter):
    """A parameter with a whole number as its default. `loss=0` also takes 0.5."""

    def accepts(self, value: Any) -> bool:
        return type(value) is float or Parameter.accepts(self, value)


def describe_topo(
    declared: Iterable[inspect.Parameter], taken: Collection[str], has_defaults: bool
) -> list[Parameter]:
    """Returns the parameters of a Mininet Topo from its signature. Names in `taken` get the prefix
    `topo_`. Without `has_defaults`, the signature's defaults are ignored."""
    parameters: list[Parameter] = []
    for each in declared:
        if each.kind in (each.VAR_POSITIONAL, each.VAR_KEYWORD):
            continue
        name, kind = (PREFIX if each.name in taken else "") + each.name, type(each.default)
        if kind in (int, float, str, tuple):
            default = each.default if has_defaults and name == each.name else None
            make = {int: NumberParameter, tuple: UntypedParameter}.get(kind, Parameter)
            parameters.append(make(name, kind, convert_nested(tuple, default)))
        elif kind is list:
            levels = count_list_levels(each.default)
            parameters.append(UntypedParameter(name, tuple, None, list_levels=levels))
        else:
            parameters.append(UntypedParameter(name, float, None))
    return parameters


def find_size_parameter(parameters: Sequence[Parameter]) -> str:
    """Returns the name of the parameter that evidently sets the number of hosts; "" if there is
    none."""
    numbers = [
        each.name
        for each in parameters
        if each.kind is int or (isinstance(each, UntypedParameter) and each.kind is float)
    ]
    for pattern in _SIZES:
        if found := [name for name in numbers if re.fullmatch(pattern, _normalize_name(name))]:
            return found[0] if len(found) == 1 else ""
    return ""


def _normalize_name(name: str) -> str:
    return name.removeprefix(PREFIX).replace("_", "").lower()


def find_value_for_size(
    name: str, nodes: int, start: int, count_hosts: Callable[[int], int]
) -> int:
    """Returns the value of a Topo's size parameter that gives `nodes` hosts. Raises GraphError.

    The parameter may count the hosts of each subnet, or leave out a server. So the search begins
    at `start`, and assumes that the hosts grow linearly with the value.
    """
    value = nodes if _TOTAL.fullmatch(_normalize_name(name)) else start
    tried = [(0, 0)]
    while value > 0 and value not in dict(tried) and len(tried) <= _MOST_READINGS:
        if (hosts := count_hosts(value)) == nodes:
            return value
        last_value, last_hosts = tried[-1]
        tried.append((value, hosts))
        if hosts == last_hosts:
            break
        step = (nodes - hosts) * (value - last_value) / (hosts - last_hosts)
        value += round(step) or (1 if step > 0 else -1)
    own = name.removeprefix(PREFIX)
    nearest = sorted(sorted(tried[1:], key=lambda each: abs(each[1] - nodes))[:2])
    found = " and ".join(f"{own}={value} gives {hosts} hosts" for value, hosts in nearest)
    raise GraphError(
        f"{found}; choose a size that it can produce, or set topology.{own} instead of nodes"
    )
