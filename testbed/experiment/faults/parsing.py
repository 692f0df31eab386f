"""Reads and checks the `[[faults]]` tables of an experiment file.

A mistake in a table is a `UsageError` of one line, before a network is built.
"""

import itertools
import math
from collections.abc import Mapping, Sequence
from pathlib import Path
from typing import Any

from agents.options import OptionInfo, suggest_names
from testbed.errors import UsageError
from testbed.experiment.faults import weather
from testbed.experiment.faults.kinds import (
    DOMAINS,
    KINDS,
    WHEN,
    Fault,
    Kind,
    Selector,
    after_source,
)
from testbed.experiment.files import text

SOURCE = ("excluded", "included", "any")


def describe(faults: Sequence[Fault]) -> str:
    """All faults of a cell in one line, for tables; "" if there are none."""
    return "; ".join(map(str, faults))


def alternatives(tables: Sequence[Mapping[str, Any]]) -> list[list[dict[str, Any]]]:
    """Returns the `[[faults]]` tables for each combination of the values in their lists. A list in
    a numeric field is an axis of the grid."""
    axes = _collect_axes(tables)
    fault_sets = []
    for values in itertools.product(*axes.values()):
        chosen = [dict(table) for table in tables]
        for (place, name), value in zip(axes, values, strict=True):
            chosen[place][name] = value
        fault_sets.append(chosen)
    return fault_sets


def number_of(tables: Sequence[Mapping[str, Any]]) -> int:
    """Returns the number of combinations of the values in the lists of `[[faults]]`."""
    return math.prod(map(len, _collect_axes(tables).values()))


def _collect_axes(tables: Sequence[Mapping[str, Any]]) -> dict[tuple[int, str], list[Any]]:
    """Returns the values of each list-valued field, by its fault's index and the field's name."""
    return {
        (place, name): value
        for place, table in enumerate(tables)
        for name, value in table.items()
        if isinstance(value, list)
        and value
        and (name in DOMAINS or _is_list_of_shares(name, value))
    }


def _is_list_of_shares(name: str, value: list[Any]) -> bool:
    """Returns whether a list of `nodes` has fractions of all nodes. Otherwise it names one set of
    nodes."""
    shares = [each for each in value if type(each) is not int or each != 0]
    return name == "nodes" and bool(shares) and all(isinstance(each, float) for each in shares)


def number(name: str) -> bool:
    """Returns whether the fault field with this name holds a number."""
    return name in DOMAINS


def parse(source: str, tables: object, folder: Path = Path()) -> tuple[Fault, ...]:
    """Returns the faults of the `[[faults]]` tables in a file in `folder`, checked as far as is
    possible without a network.

    Raises `UsageError`.
    """
    return tuple(
        _parse_fault(f"{source}: [[faults]] number {place}", table, folder)
        for place, table in enumerate(check(source, tables), 1)
    )


def check(source: str, tables: object) -> list[dict[str, Any]]:
    """Returns the `[[faults]]` of a file as a list of tables. Raises `UsageError` if it is not
    one."""
    if not isinstance(tables, list) or not all(isinstance(table, dict) for table in tables):
        raise UsageError(f"{source}: faults: write each as a table, [[faults]]")
    return [dict(table) for table in tables]


def _parse_fault(where: str, table: Mapping[str, Any], folder: Path) -> Fault:
    kind = table.get("kind")
    if not isinstance(kind, str) or kind not in KINDS:
        raise UsageError(f"{where}: kind = {kind!r}; {suggest_names(str(kind), KINDS)}")
    where = f"{where}, {kind}"
    record = KINDS[kind]
    for name in table:
        if name not in ("kind", *record.fields):
            raise UsageError(f"{where}: no field {name}; {suggest_names(name, record.fields)}")
    for name in record.needs:
        if name not in table:
            raise UsageError(f"{where}: {name} is missing; add it")
    values = {name: _parse_field(where, name, value) for name, value in table.items()}
    if "profile" in values:
        values["profile"] = weather.load(where, folder / text.user_path(values["profile"]))
    _check_times(where, record, values)
    _check_targets(where, record, values)
    return Fault(**values)


def _parse_field(where: str, name: str, value: Any) -> Any:
    if name in DOMAINS:
        return _parse_number(where, name, value, DOMAINS[name])
    if name == "between_rounds":
        if not isinstance(value, list) or len(value) != 2:
            raise UsageError(f"{where}: {name} = {value!r}: write two rounds, [1, 5]")
        low, high = (_parse_number(where, name, each, DOMAINS["at_round"]) for each in value)
        if low >= high:
            raise UsageError(
                f"{where}: {name} = {value}: the second round must come after the first"
            )
        return low, high
    if name == "nodes":
        is_nobody = type(value) in (int, float) and value == 0
        return 0.0 if is_nobody else _parse_selector(where, name, value)
    if name == "sets":
        if not isinstance(value, list) or not value:
            raise UsageError(f'{where}: sets = {value!r}: write a list of nodes, ["s1"] or [0.5]')
        sides = tuple(_parse_selector(where, name, each) for each in value)
        if len(sides) > 1 and any(after_source(side) is not None for side in sides):
            raise UsageError(
                f'{where}: sets = {value!r}: a set naming "source" cannot be combined with others; '
                "give it alone"
            )
        return sides
    return _check_value(
        where, OptionInfo(name, str, choices=SOURCE if name == "source" else ()), value
    )


def _parse_number(where: str, name: str, value: Any, domain: tuple[float, float]) -> float:
    low, high = domain
    return float(_check_value(where, OptionInfo(name, float, low=low, high=high), value))


def _check_value(where: str, info: OptionInfo, value: Any) -> Any:
    if not info.accepts(value):
        raise UsageError(f"{where}: {info.refusal(value)}")
    return value


def _parse_selector(where: str, name: str, value: Any) -> Selector:
    if isinstance(value, str):
        return value
    if isinstance(value, list) and all(type(each) is int and each >= 0 for each in value):
        if len(set(value)) == len(value) > 0:
            return tuple(value)
    elif (type(value) is int and value > 0) or (isinstance(value, float) and 0 < value <= 1):
        return value
    raise UsageError(
        f"{where}: {name} = {value!r}: give a fraction (0.5), a count (3), distinct node numbers "
        '([0, 7]), a subnet or router, "all", "source" or "source+1"'
    )


def _check_times(where: str, kind: Kind, values: Mapping[str, Any]) -> None:
    given = [name for name in WHEN if name in values]
    choices = [name for name in WHEN if name in kind.fields]
    if len(given) > 1 or (kind.needs_time and not given):
        times = " and ".join(given) or "no time"
        raise UsageError(f"{where}: has {times}; give one of {', '.join(choices)}")
    if "for_s" in values and "for_rounds" in values:
        raise UsageError(f"{where}: has both for_s and for_rounds; remove one")


def _check_targets(where: str, kind: Kind, values: Mapping[str, Any]) -> None:
    if "reroute_s" in values and "link" not in values:
        raise UsageError(f'{where}: reroute_s needs a link between routers, such as link = "r1-r2"')
    if place := next((name for name in ("link", "router") if name in values), None):
        for name in ("router", "nodes", "within", "source", "each_round"):
            if name in values and name != place:
                raise UsageError(f"{where}: has both {place} and {name}; remove {name}")
        return
    for_all = kind.ends_other_faults and "each_round" not in values
    if "nodes" in kind.fields and "nodes" not in values and not for_all:
        raise UsageError(f"{where}: nodes is missing; add it, for example nodes = 0.5")
