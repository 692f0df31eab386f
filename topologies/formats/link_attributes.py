"""Reads the delay, loss, rate and length of a link from the columns or attributes of any format.

A quantity needs a unit, in its heading or its value. A bare delay means seconds to Shadow,
microseconds to Mininet and milliseconds to most people, and a bare loss may be a ratio or a
percentage. So a heading has a unit, in any position, and other words that name its subject.

A heading is read only if all its words are understood. If it has another qualifier, as
`queue_delay_ms` does, the file must give that quantity elsewhere. All functions raise GraphError.
"""

from __future__ import annotations

import math
import re
from collections.abc import Collection, Iterable, Mapping
from dataclasses import dataclass, replace
from functools import lru_cache
from typing import Any

from topologies.formats.attributes import parse_amount
from topologies.formats.column_headings import (
    drop_neutral_words,
    is_empty,
    is_remark,
    normalize_heading,
)
from topologies.formats.units import KM, MBIT, MS
from topologies.graph import GraphError
from topologies.links.impairments import FIELDS, parse_field_value

_FRACTIONS = dict.fromkeys(("percent", "percentage", "pct"), 0.01)
_FRACTIONS |= dict.fromkeys(("ratio", "fraction", "prob", "probability"), 1.0)
_UNITS: dict[str, Mapping[str, float]] = {
    "loss": _FRACTIONS,
    "delay": MS,
    "rate": MBIT,
    "length": KM,
    "reordering": _FRACTIONS,
    "duplication": _FRACTIONS,
    "corruption": _FRACTIONS,
}
_WORD = re.compile(r"[^_]*bits?(?:_per)?_s(?:ec|econd)?(?![^_])|[^_]+")
"""A unit such as Gbit/s is one word."""
_NO_UNIT = re.compile(r"Bps|B/s|^(US|[Ss]econd)(?![a-z])")
"""In lower case, these would be mistaken for units of bits or of time."""

_SUBJECTS = {
    "loss": r"(?P<qualifier>\w+_)?(packet)?loss(_rate)?",
    "delay": r"((one_way|prop|propagation|avg|mean)_)?(?P<kind>delay|latency|one_way|rtt|jitter)",
    "rate": r"(rate|bw|bandwidth|capacity|speed)(?P<qualifier>_\w+)?",
    "length": r"dist",  # TopoHub's length in km
}
"""The usual name of each quantity, without its unit."""
_SYNONYMS = {
    "loss": r"((packets?|pkts?)_)?(drop(s|ped)?|lost|losses|plr)(_rate|_packets)?",
    "delay": r"(?P<kind>round_trip|rtt)(_time|_delay|_latency)?",
    "rate": r"(data|bit|line)_?rate",
    "length": r"((fib(er|re)|cable|route|edge|geo|great_circle)_)?(length|distance)|",
    "reordering": r"(packets?_)?reorder(ed|ing)?(_rate)?",
    "duplication": r"(packets?_)?duplicat(es?|ed|ion)(_rate)?",
    "corruption": r"(packets?_)?corrupt(ed|ion)?(_rate)?",
}
"""These are read only with a unit in the heading, and if the usual name is absent."""
_UNDERSTOOD = {
    "loss": r"(?P<round_trip>round_?trip|rtt|two_?way|ping)|random|",
    "rate": r"limit|max|",
}
"""The qualifiers of a usual name that are read, apart from neutral words."""

_MENTIONS = {
    "loss": r"loss(?!y|less)|(\b|packet)drop(s|ped|rate|pct|prob)?\b|\b(lost|plr|packet error)\b",
    "delay": r"delay|laten[cz]|\b(rtt|owd|round trip)|\b(lat|lag|ping|prop\w*) ms|^(time )?ms$",
    "rate": r"bandwidth|capacity|throughput|goodput|\bbw\b|bps\b|bit/s|\b[kmgt]bit\b"
    r"|\b(max|min|peak|avg|mean|nominal|(up|down)(link)?|tx|rx|data|bit|line) ?(rate|speed)$",
    "reordering": r"reorder|\bout of order\b",
    "duplication": r"duplicat|\bdups?\b",
    "corruption": r"corrupt|\b(ber|bit error)\b",
    "queue": r"^(?!avg|average|mean|peak|current).*\b(queue|buffer|qlen|txqueuelen)"
    r"( (size|len|length|limit|depth|capacity|packets|pkts|[km]?b|bytes))*$",
    "burst": r"^(mean |avg )?burst( (len|length|size|packets|pkts))*$",
}
_LENGTH = re.compile(r"\b(len|length|dist|distance|mileage)\b")
_LENGTH_UNITS = frozenset((*KM, "ft", "feet", "nm", "nmi", "yd", "yards"))
_BACKWARD = re.compile(r"\b(rev|reverse|return|back(?! off)|backward)\b")
"""The other direction's value is never a mere detail of the one that is read."""
_SUCCESS = re.compile(
    r"\b(pdr|prr|(delivery|reception|success) (ratio|rate|prob\w*|percent|pct))\b"
)
"""Names of the fraction of packets that arrive."""
_UNRELATED = re.compile(r"\b(cost|std\w*|sd(?! wan)|dev|var|variance|variation|db|[kmg]?hz)\b")
"""Words of costs, spreads and signals."""
_OTHER_UNIT = re.compile(r" (usd|eur|gbp|k?m|met(er|re)s|ft|miles|days|hours)$")
"""With a unit of money, length or calendar time, a number describes no packets."""
_COUNT_OR_LABEL = re.compile(r"\b(count|num|n|id|class|type)\b| of$")
_NO_RATE = re.compile(r"\b(traffic|load|demand|used|usage|util\w*|queue|buffer|storage|size)\b")
"""Words of traffic and of memory, which have the units of a link's rate."""
_COUNTED = re.compile(r"\b(drops|dropped|lost|losses|packets|pkts|events|dups|duplicates)\b")
_OF_PACKETS = frozenset((*_FRACTIONS, "rate"))
"""With these words, a loss is neither a count nor an attenuation."""
_ATTENUATION = re.compile(r"(path|signal|insertion|return|span|optical|fib(er|re))_?loss")
_NONZERO = re.compile(r"[0.]*[1-9]")
_ANY_NUMBER = "use a non-negative number"
_RENAMED = {
    "loss": ("loss_ratio", "loss_ratio or loss_percent"),
    "delay": ("delay_ms", "a name such as delay_ms, delay_us or rtt_ms"),
    "rate": ("rate_mbit", "a name such as rate_mbit or rate_gbit"),
    "length": ("length_km", "length_km or length_miles"),
    "jitter": ("jitter_ms", "jitter_ms"),
    "reordering": ("reorder_ratio", "reorder_ratio or reorder_percent"),
    "duplication": ("duplicate_ratio", "duplicate_ratio or duplicate_percent"),
    "corruption": ("corrupt_ratio", "corrupt_ratio or corrupt_percent"),
    "queue": ("queue_packets", "queue_packets"),
    "burst": ("burst_packets", "burst_packets"),
}
"""The field of each quantity, and the names to suggest for it."""
_REQUIRED = {"queue": "rate_mbit", "burst": "loss_ratio"}
"""Without that field, a real link would show no effect of the quantity."""
_UNREADABLE = 9
"""The rank of a column with a qualifier that is not understood."""


@dataclass(frozen=True, slots=True)
class Column:
    """The meaning of a column or an attribute."""

    field: str
    """A field of `Impairment`, or length_km."""
    units: Mapping[str, float] | None = None
    """With "" if the heading names the unit. None: the values have no units."""
    remedy: str = _ANY_NUMBER
    rank: int = 1
    """Of the columns that give the same field, the one with the lowest rank is read."""
    is_round_trip: bool = False
    """Whether a loss is that of both directions together. They are taken to be equal."""

    def parse(self, heading: str, value: str) -> Any:
        if self.units is None:
            return parse_field_value(self.field, value)
        if not value.strip("0."):  # the same in every unit
            return 0.0
        amount = parse_amount(heading, value, self.units, self.remedy)
        if self.is_round_trip and amount <= 1:  # `Impairment` rejects a larger one
            return 1 - math.sqrt(1 - amount)
        return amount


@lru_cache(maxsize=4096)  # every edge repeats the names
def parse_heading(heading: str) -> Column | None:
    """Returns the meaning of a heading or an attribute's name; None if it is unknown."""
    name = _normalize(heading)
    if name in FIELDS - {"delay_ms", "jitter_ms", "rate_mbit"}:  # their values may have units
        return Column(name, rank=0)
    words = _split_words(name)
    for quantity, known in _UNITS.items():
        if _is_unrelated(words, quantity):
            continue
        units = [word for word in words if word in known]
        if units[1:] and known is not _FRACTIONS:  # but `loss_ratio (%)` is a percentage
            continue
        subject = "_".join(word for word in words if word not in known)
        unit = min(units, key=known.__getitem__, default=None)
        match = re.fullmatch(_SUBJECTS[quantity], subject) if quantity in _SUBJECTS else None
        rank = 1
        if not match and unit and words != ["m"]:
            match, rank = re.fullmatch(_SYNONYMS[quantity], subject), 2
        if not match:
            continue
        if quantity == "length" and unit:  # of several lengths, that in km is read
            rank += KM[unit] != 1
        column = _make_column(quantity, match, None if _NO_UNIT.search(heading) else unit)
        column = replace(column, rank=0 if name == column.field else rank)
        if qualifier := match.groupdict().get("qualifier"):
            return _apply_qualifier(column, quantity, qualifier.strip("_"))
        return column
    return None


def _apply_qualifier(column: Column, quantity: str, qualifier: str) -> Column:
    """Returns the column of a quantity whose name has further words. Unless these are understood,
    it rejects every value but 0."""
    words = "_".join(drop_neutral_words(qualifier.replace("two_way", "twoway").split("_")))
    understood = re.fullmatch(_UNDERSTOOD[quantity], words)
    if understood is None:
        return Column(column.field, {}, format_doubt(quantity), _UNREADABLE)
    if understood.groupdict().get("round_trip"):
        return replace(column, rank=3, is_round_trip=True)
    return column


def format_doubt(quantity: str) -> str:
    """Returns the remedy for a heading that mentions a quantity, but is not understood."""
    return (
        f"cannot tell whether this is the link's {quantity}; if it is, rename it to "
        f"{_RENAMED[quantity][1]}, and otherwise remove it"
    )


def _normalize(heading: str) -> str:
    return normalize_heading(heading.replace("%", " percent "))


def _split_words(name: str) -> list[str]:
    """Returns the words of a normalized heading that have a meaning: `link_rate_in_gbit_s` has
    "rate" and "gbit/s"."""
    name = re.sub("(^|_)per_(link|hop)", "", name.replace("_in_", "_"))
    words = [re.sub(r"s?_.*", "/s", word) for word in _WORD.findall(name)]
    return [word for word in words if word != "link"]


def _is_unrelated(words: list[str], quantity: str) -> bool:
    """Returns whether a heading's words show that it holds something other than a quantity."""
    text = " ".join(words)
    if quantity == "rate" and _NO_RATE.search(text):
        return True
    if quantity != "length" and _OTHER_UNIT.search(text) and " per " not in text:
        return True
    if _COUNT_OR_LABEL.search(text) and _FRACTIONS.keys().isdisjoint(words):
        return True
    return is_remark(text) or bool(_UNRELATED.search(text))


def _make_column(quantity: str, subject: re.Match[str], unit: str | None) -> Column:
    """Returns the column of a quantity. With `unit` None, each value must name its own."""
    if quantity == "delay":
        return make_time_column(subject["kind"].replace("round_trip", "rtt"), unit)
    if quantity == "length":
        return Column("length_km", KM | {"": KM[unit or "km"]}, "give a length in km or miles")
    named = {"": _UNITS[quantity][unit]} if unit else {}
    if _UNITS[quantity] is _FRACTIONS:
        field, names = _RENAMED[quantity]
        remedy = f"could be a ratio or a percentage; rename it to {names}"
        return Column(field, {"%": 0.01} | named, _ANY_NUMBER if unit else remedy)
    remedy = 'give a rate with its unit, such as "50 Mbit", or rename it to rate_mbit'
    return Column("rate_mbit", MBIT | named, _ANY_NUMBER if unit else remedy)


@lru_cache(maxsize=4096)
def find_mentioned_quantity(heading: str) -> str | None:
    """Returns the impairment that a heading mentions, such as "loss" or "queue"; None if there is
    none."""
    words = _split_words(_normalize(heading))
    if "jitter" in words:
        return None if _is_unrelated(words, "jitter") else "jitter"
    for quantity, mention in _MENTIONS.items():
        if re.search(mention, " ".join(words)) and not _is_unrelated(words, quantity):
            return quantity
    return None


def _is_length(heading: str, value: str) -> bool:
    """Returns whether a value seems to be a length. Without a unit, a distance may be a cost."""
    words = _split_words(_normalize(heading))
    if not _LENGTH.search(" ".join(words)) or "per" in words or _is_unrelated(words, "length"):
        return False
    return not _LENGTH_UNITS.isdisjoint([*words, *re.findall(r"[a-z]+", value.lower())])


def is_nonzero(value: str) -> bool:
    """Returns whether a value begins with a number above 0."""
    return bool(_NONZERO.match(value))


def check_unread(values: Iterable[tuple[str, str]], given: Collection[str]) -> None:
    """Rejects a number whose heading mentions an impairment or length that the file lacks.
    `values` are the (heading, value) that are not read, and `given` are the fields that are."""
    for heading, value in values:
        if "loss_ratio" not in given and _is_partial_delivery(heading, value):
            raise GraphError(
                f"{heading} = {value!r}: if this is the fraction of packets that arrive, replace "
                "it with loss_ratio, the fraction that is lost; otherwise remove it"
            )
        quantity = find_mentioned_quantity(heading)
        if quantity is None and "delay_ms" not in given and _is_length(heading, value):
            quantity = "length"
        if quantity is None or not is_nonzero(value) or is_attenuation(heading, value):
            continue
        words = _split_words(_normalize(heading))
        is_count = _COUNTED.search(" ".join(words)) and re.fullmatch(r"\d+(\.0+)?", value)
        if _UNITS.get(quantity) is _FRACTIONS and is_count and _OF_PACKETS.isdisjoint(words):
            continue
        if quantity in _REQUIRED and _REQUIRED[quantity] not in given:
            continue
        if _BACKWARD.search(" ".join(words)):
            raise GraphError(
                f"{heading} = {value!r}: give each direction its own row or directed edge, or "
                "remove this attribute"
            )
        if _RENAMED[quantity][0] not in given:
            raise GraphError(f"{heading} = {value!r}: {format_doubt(quantity)}")


def _is_partial_delivery(heading: str, value: str) -> bool:
    """Returns whether a value says that only some packets arrive."""
    is_named = _SUCCESS.search(" ".join(_split_words(_normalize(heading))))
    return bool(is_named) and is_nonzero(value) and not re.fullmatch(r"(1|100)(\.0*)? ?%?", value)


def is_attenuation(heading: str, value: str) -> bool:
    """Returns whether a loss is that of a signal, in dB. A `path_loss` of 2% or 0.02 may be one of
    packets."""
    name = _normalize(heading)
    is_named = _ATTENUATION.search(name) and _OF_PACKETS.isdisjoint(name.split("_"))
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
    takes precedence over a usual name such as capacity, and that over a synonym."""
    known = {heading: column for heading in headings if (column := parse_heading(heading))}
    chosen: dict[str, str] = {}
    for heading, column in known.items():
        if any(each.field == column.field and each.rank < column.rank for each in known.values()):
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
