"""The settings that no signature lists: any level, as in `level7`, and one field of an impairment,
as in `access.delay_ms`."""

from __future__ import annotations

import re
from collections.abc import Iterable, Mapping
from dataclasses import dataclass, field, replace
from decimal import Decimal
from typing import Any, TypeVar

from agents.options import OptionInfo
from topologies.links.impairment_field import collect_declarations
from topologies.links.impairments import Impairment, parse_field_value
from topologies.model.errors import GraphError

_LEVEL = re.compile(r"level(0|[1-9][0-9]{0,8})")
_FIELDS = {name: each.domain for name, each in collect_declarations(Impairment).items()}


class WithFields:
    """Marks the `Domain` of an impairment, whose fields can also be set one by one."""


class OfAnyLevel(WithFields):
    """Marks the `Domain` of the parameter that stands for all levels."""


@dataclass(frozen=True, slots=True)
class NamedSetting(OptionInfo):
    """The part of a `Parameter` that says which other names it stands for or replaces."""

    replaces: tuple[str, ...] = field(default=(), kw_only=True, repr=False)
    """See `Domain.replaces`."""
    is_optional: bool = field(default=False, kw_only=True, repr=False)
    """See `OptionalDomain`."""
    has_fields: bool = field(default=False, kw_only=True, repr=False)
    """Whether it is an impairment, whose fields can be set one by one: `access.delay_ms`."""
    is_level: bool = field(default=False, kw_only=True, repr=False)
    """Whether it impairs a level. A topology lists one such parameter, and takes every level."""


_Setting = TypeVar("_Setting", bound=NamedSetting)


def parse_level_number(name: str) -> int | None:
    """Returns 2 for "level2", and None for a name that is not a level's."""
    return int(match[1]) if (match := _LEVEL.fullmatch(name)) else None


def impairs_level(name: str, value: object) -> bool:
    """Returns whether a stored parameter impairs a level, as `level1="delay_ms=5"` does. A user's
    own parameter of that name does not, unless its value has that form."""
    return parse_level_number(name) is not None and isinstance(value, str) and "=" in value


def find_first_free_level(taken: Iterable[str]) -> str:
    """Returns the first of "level1", "level2", ... that is not among a topology's own parameters.
    Its own parameters keep their names."""
    numbers = {*map(parse_level_number, taken)}
    return f"level{min({*range(1, len(numbers) + 2)} - numbers)}"


def add_named_parameters(
    parameters: Iterable[_Setting], names: Iterable[str]
) -> dict[str, _Setting]:
    """Returns the parameters by name, plus the levels that `names` mention. If a name has an
    impairment before a dot, all fields of that impairment are added too."""
    known = {each.name: each for each in parameters}
    listed_level = next((each for each in known.values() if each.is_level), None)
    for name in sorted(names):
        head, dot, _ = name.partition(".")
        if listed_level and head not in known and parse_level_number(head) is not None:
            known[head] = replace(listed_level, name=head)
        if dot and head in known and known[head].has_fields:
            for about in _FIELDS.values():
                key = f"{head}.{about.name}"
                known[key] = type(known[head])(key, about.kind)
    return known


def set_impairment_fields(name: str, text: str, fields: Mapping[str, Any]) -> str:
    """Returns the `text` of the impairment `name`, with `fields` added or replaced. Raises
    GraphError for a value that the field does not take."""
    parts = {part.partition("=")[0].strip(): part for part in text.split(",") if part.strip()}
    for key, value in fields.items():
        written = "none" if value is None else str(value)
        try:
            checked = parse_field_value(key, written)
        except GraphError as error:
            raise GraphError(f"{name}{'.' if key in _FIELDS else ': '}{error}") from None
        if checked is not None and not _FIELDS[key].accepts(checked):
            raise GraphError(f"{name}.{_FIELDS[key].refusal(value)}")
        if isinstance(checked, float):  # tables and plots read 0.00001 as a number, but not 1e-05
            written = f"{Decimal(repr(checked)):f}".removesuffix(".0")
        parts[key] = f"{key}={written}"
    return ",".join(parts.values())


def sets_field(text: object, key: str) -> bool:
    """Whether the text of an impairment has this field."""
    return key in (part.partition("=")[0].strip() for part in str(text).split(","))
