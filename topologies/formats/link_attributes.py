"""The delay, loss, rate and length of a link, from the columns or attributes of any format.

A quantity needs a unit, in its heading or its value. A bare delay means seconds to Shadow,
microseconds to Mininet and milliseconds to most people, and a bare loss may be a ratio or a
percentage. All functions raise GraphError.
"""

from __future__ import annotations

import re
from collections.abc import Iterable, Mapping
from dataclasses import dataclass
from functools import lru_cache
from typing import Any

from topologies.formats.attributes import parse_amount
from topologies.formats.column_headings import is_empty, is_remark, normalize_heading
from topologies.formats.units import MBIT, MS
from topologies.graph import GraphError
from topologies.links.impairments import FIELDS, parse_field_value

_LOSS = re.compile(
    r"(?:\w+_|packet)?loss(?:_rate)?(?:(?P<ratio>_ratio|_fraction|_prob|_probability)"
    r"|(?P<percent>_percent|_percentage|_pct))*"
)
_ATTENUATION = re.compile(r"(path|signal|insertion|return|span|optical|fib(er|re))_?loss")
_RATE = re.compile(r"(?:link_)?(?:rate|bw|bandwidth|capacity|speed)(?:_(?P<unit>\w+))?")
_TIME = re.compile(
    r"(?:(?:link|one_way|prop|propagation|avg|mean)_)?(?P<kind>delay|latency|one_way|rtt|jitter)"
    rf"(?:_(?P<unit>{'|'.join(MS)}))?"
)
_ANY_NUMBER = "use a non-negative number"
_LENGTHS = ("length_km", "dist", "km", "distance_km", "dist_km")
"""TopoHub calls the length in km `dist`."""


@dataclass(frozen=True, slots=True)
class Column:
    """The meaning of a column or an attribute."""

    field: str
    """A field of `Impairment`, or length_km."""
    units: Mapping[str, float] | None = None
    """With "" if the heading names the unit. None: the values have no units."""
    remedy: str = _ANY_NUMBER

    def parse(self, heading: str, value: str) -> Any:
        if self.units is None:
            return parse_field_value(self.field, value)
        if not value.strip("0."):  # the same in every unit
            return 0.0
        return parse_amount(heading, value, self.units, self.remedy)


@lru_cache(maxsize=4096)  # every edge repeats the names
def parse_heading(heading: str) -> Column | None:
    """Returns the meaning of a heading or an attribute's name; None if it is unknown."""
    name = normalize_heading(heading.replace("%", " percent "))
    if time := _TIME.fullmatch(name):
        return make_time_column(time["kind"], time["unit"])
    if (rate := _RATE.fullmatch(name)) and not is_remark(name):
        unit = (rate["unit"] or "").replace("_", "/")
        is_of_bytes = re.search("Bps|B/s", heading)
        named = {"": MBIT[unit]} if unit in MBIT and not is_of_bytes else {}
        remedy = 'give a rate with its unit, such as "50 Mbit", or rename it to rate_mbit'
        return Column("rate_mbit", MBIT | named, _ANY_NUMBER if named else remedy)
    if name in FIELDS:
        return Column(name)
    if loss := _LOSS.fullmatch(name):
        if loss["percent"] or loss["ratio"]:
            return Column("loss_ratio", {"%": 0.01, "": 0.01 if loss["percent"] else 1})
        remedy = "could be a ratio or a percentage; rename it to loss_ratio or loss_percent"
        return Column("loss_ratio", {"%": 0.01}, remedy)
    return Column("length_km", {"": 1, "km": 1}) if name in _LENGTHS else None


def is_attenuation(heading: str, value: str) -> bool:
    """Returns whether a loss is that of a signal, in dB. A `path_loss` of 2% or 0.02 may be one of
    packets."""
    is_named = _ATTENUATION.fullmatch(normalize_heading(heading.replace("%", " percent ")))
    return bool(is_named) and not re.fullmatch(r".*%|0?\.\d*[1-9]\d*", value.strip())


def make_time_column(kind: str, unit: str | None) -> Column:
    """Returns a column of the `kind` "jitter" or "rtt", or else of one-way delays. With `unit`
    None, each value must name its own."""
    field = "jitter_ms" if kind == "jitter" else "delay_ms"
    factors = MS | ({"": MS[unit]} if unit else {})
    if kind == "rtt":
        factors = {name: ms / 2 for name, ms in factors.items()}
    remedy = f'give a time with its unit, such as "10 ms", or rename it to {kind}_ms'
    return Column(field, factors, _ANY_NUMBER if unit else remedy)


def find_columns(headings: Iterable[str]) -> dict[str, Column]:
    """Returns the meaning of each heading that is read. A field's own name, such as rate_mbit,
    takes precedence over other names for it, such as capacity."""
    known = {heading: column for heading in headings if (column := parse_heading(heading))}
    chosen: dict[str, str] = {}
    for heading, column in known.items():
        if heading != column.field and column.field in known:
            continue
        if (other := chosen.setdefault(column.field, heading)) != heading:
            raise GraphError(f"{other} and {heading} both give {column.field}; keep one")
    return {heading: known[heading] for heading in chosen.values()}


def parse_link(values: Mapping[str, str], columns: Mapping[str, Column]) -> dict[str, Any]:
    """Returns the fields that a link's `values` set, in the units of their names."""
    fields = {}
    for heading, column in columns.items():
        if not is_empty(values[heading]):
            fields[column.field] = column.parse(heading, values[heading])
    if fields.get("rate_mbit") == 0:  # no limit, as in Mininet
        del fields["rate_mbit"]
    return fields
