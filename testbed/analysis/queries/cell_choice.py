"""Finds the cells that a claim names: `push`, `loss_ratio=0.5`, or several joined by commas.

A cell must have each named setting, with one of the values that are named for it. So
`push, pull, nodes=16,64` chooses four cells. Each cell is matched alone, so the trials of a sweep
need not know each other.
"""

import re
from collections.abc import Mapping
from decimal import Decimal
from itertools import product
from pathlib import PurePath
from typing import Any

from testbed.analysis.queries.conditions import Conditions
from testbed.experiment.expect import formulas
from testbed.experiment.expect.bound import QUOTED_VALUE, Bound, set_limit

PROTOCOL = "protocol"
Configuration = tuple[tuple[str, str], ...]
"""One value for each of some settings, as the user typed it."""
_PART = re.compile(rf"(?:{QUOTED_VALUE}|[^,])+")
_FIELD = re.compile(r"(\w+)=([^ ,;]+)")


def parse_choice(text: str) -> dict[str, list[str]]:
    """Returns the values that a text names for each setting. A number continues the list of the
    setting before it, and any other bare word is a protocol."""
    choice: dict[str, list[str]] = {}
    key = PROTOCOL
    for part in filter(None, map(str.strip, _PART.findall(text))):
        name, equals, value = (each.strip() for each in part.partition("="))
        if equals:
            key = name.removeprefix("grid.").removeprefix("run.")
        elif not re.fullmatch(r"[\d.]+%?", part):
            key = PROTOCOL
        value = value[1:-1] if re.fullmatch(QUOTED_VALUE, f"={value}") else value.strip("'\"")
        choice.setdefault(key, []).append(value if equals else part)
    return choice


def list_configurations(bound: Bound) -> list[Configuration]:
    """Returns each combination of the values that a claim names on either side: four for `push,
    pull, nodes=16,64`."""
    named = []
    for text in filter(None, [bound.cells, bound.baseline]):
        choice = parse_choice(text)
        for values in product(*choice.values()):
            named.append(tuple(zip(choice, values, strict=True)))
    return [*dict.fromkeys(named)]


def has_configuration(cell: Conditions, configuration: Configuration) -> bool:
    return all(has_value(cell, key, value) for key, value in configuration)


def format_configuration(configuration: Configuration) -> str:
    return ", ".join(x if key == PROTOCOL else f"{key}={x}" for key, x in configuration)


def list_unmet_settings(text: str, cell: Conditions) -> list[str]:
    """Returns the settings in a choice such as `push, nodes=16,64` that the cell does not match."""
    return [
        key
        for key, values in parse_choice(text).items()
        if not any(has_value(cell, key, value) for value in values)
    ]


def is_about(bound: Bound, cell: Conditions, extra_protocol: str = "") -> bool:
    """Returns whether a claim applies to a cell. It never applies to its own baseline. It applies
    to `extra_protocol`, which the testbed adds beside a program, only if the claim names it."""
    if cell.protocol == extra_protocol and PROTOCOL not in parse_choice(bound.cells):
        return False
    return not (list_unmet_settings(bound.cells, cell) or is_baseline(bound, cell))


def apply_formula(bound: Bound, cell: Conditions) -> Bound:
    """Returns the bound with the limit that its formula gives for a cell. Raises `FormulaError`."""
    if not bound.formula:
        return bound

    def get_value(name: str) -> Any:
        # If "auto" chose another length, `cell_obstacles` leaves the claim open.
        return cell.run.planned_round_s if name == "round_s" else get_setting(cell, name)

    return set_limit(bound, formulas.evaluate(bound.formula, get_value))


def is_baseline(bound: Bound, cell: Conditions) -> bool:
    return bool(bound.baseline) and not list_unmet_settings(bound.baseline, cell)


def has_protocol(text: str, protocol: str) -> bool:
    """Returns whether a text names a protocol, perhaps by the path of its file."""
    return any(_is_name_or_path(each, protocol) for each in parse_choice(text).get(PROTOCOL, ()))


def _is_name_or_path(text: str, name: str) -> bool:
    return name in (text, PurePath(text).stem)


def has_value(cell: Conditions, key: str, text: str) -> bool:
    """Returns whether a setting of the cell has the typed value. A file may be named by its
    path."""
    value = get_setting(cell, key)
    if key in (PROTOCOL, "topology"):
        return _is_name_or_path(text, value)
    return value is not None and text_matches_value(text, value)


def get_setting(cell: Conditions, key: str) -> Any:
    """Returns the value of a key of `--set`, or of a column of the table; None if there is none."""
    table, _, rest = key.partition(".")
    if fault := re.fullmatch(r"faults\.(\d+)\.([a-z]\w*)", key):
        index = int(fault[1])
        return getattr(cell.faults[index], fault[2], None) if index < len(cell.faults) else None
    if not rest or table not in (PROTOCOL, "topology"):
        return list_settings(cell.settings).get(key.replace(" ", "."))
    owner, values = (
        (cell.protocol, cell.options) if table == PROTOCOL else (cell.topology, cell.parameters)
    )
    return list_settings(values).get(rest.removeprefix(f"{owner}.").removeprefix("default."))


def list_settings(settings: Mapping[str, Any]) -> dict[str, Any]:
    """Returns the settings with dots in their names, and with each field of an impairment as a
    setting of its own: `access.delay_ms`."""
    flat = {name.replace(" ", "."): value for name, value in settings.items()}
    for name, text in settings.items():
        for part in text.split(";") if isinstance(text, str) else ():
            place = part.partition("=")[0].split()[:-1]
            flat |= {".".join([name, *place, key]): value for key, value in _FIELD.findall(part)}
    return flat


def text_matches_value(text: str, value: Any) -> bool:
    """Returns whether a user's text means a value: `0.20` and `20%` mean 0.2."""
    words = str(value).lower() if isinstance(value, bool) else str(value)
    try:
        return _read_number(text) == _read_number(words)
    except ArithmeticError, ValueError:
        return text.replace(" ", "") in (words.replace(" ", "") or '""', value)


def _read_number(text: str) -> float:
    return float(Decimal(text.removesuffix("%")) / (100 if text.endswith("%") else 1))
