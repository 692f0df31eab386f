"""Reads the delay, loss, rate and length of a link from the columns or attributes of any format.

A quantity needs a unit, in its heading or its value. A bare delay means seconds to Shadow,
microseconds to Mininet and milliseconds to most people, and a bare loss may be a ratio or a
percentage. So a heading has a unit, in any position, and other words that name its subject.

A heading is read if its subject is the link's own quantity. If it only mentions a quantity, as
`queue_delay_ms` does, the file must give that quantity elsewhere. All functions raise GraphError.
"""

from __future__ import annotations

import re
from collections.abc import Collection, Iterable, Mapping
from dataclasses import dataclass, replace
from functools import lru_cache
from typing import Any

from topologies.formats.attributes import parse_amount
from topologies.formats.column_headings import is_empty, is_remark, normalize_heading
from topologies.formats.units import MBIT, MS
from topologies.graph import GraphError
from topologies.links.impairments import FIELDS, parse_field_value

_FRACTIONS = dict.fromkeys(("percent", "percentage", "pct"), 0.01)
_FRACTIONS |= dict.fromkeys(("ratio", "fraction", "prob", "probability"), 1.0)
_UNITS: dict[str, Mapping[str, float]] = {
    "loss": _FRACTIONS,
    "delay": MS,
    "rate": MBIT,
    "length": {"km": 1.0},
}
_WORD = re.compile(r"[^_]*bits?(?:_per)?_s(?:ec|econd)?(?![^_])|[^_]+")
"""A unit such as Gbit/s is one word."""
_NO_UNIT = re.compile(r"Bps|B/s|^(US|[Ss]econd)(?![a-z])")
"""In lower case, these would be mistaken for units of bits or of time."""

_SUBJECTS = {
    "loss": r"(\w+_|packet)?loss(_rate)?",
    "delay": r"((one_way|prop|propagation|avg|mean)_)?(?P<kind>delay|latency|one_way|rtt|jitter)",
    "rate": r"(rate|bw|bandwidth|capacity|speed)(?P<detail>_\w+)?",
    "length": r"dist",  # TopoHub's length in km
}
"""The usual name of each quantity, without its unit."""
_SYNONYMS = {
    "loss": r"((packets?|pkts?)_)?(drop(s|ped)?|lost|losses|plr)(_rate|_packets)?",
    "delay": r"(?P<kind>round_trip|rtt)(_time|_delay|_latency)?",
    "rate": r"(data|bit|line)_?rate",
    "length": r"(length|distance)?",
}
"""These are read only with a unit in the heading, and if the usual name is absent."""

_MENTIONS = {
    "loss": r"loss(?!y|less)|(\b|packet)drop(s|ped|rate|pct|prob)?\b|\b(lost|plr|packet error)\b",
    "delay": r"delay|laten[cz]|\b(rtt|owd|round trip)|\b(lat|lag|ping|prop\w*) ms|^(time )?ms$",
    "rate": r"bandwidth|capacity|throughput|goodput|\bbw\b|bps\b|bit/s|\b[kmgt]bit\b"
    r"|\b(max|min|peak|avg|mean|nominal|(up|down)(link)?|tx|rx|data|bit|line) ?(rate|speed)$",
}
_SUCCESS = re.compile(
    r"\b(pdr|prr|(delivery|reception|success) (ratio|rate|prob\w*|percent|pct))\b"
)
"""Names of the fraction of packets that arrive."""
_UNRELATED = re.compile(r"\b(cost|std\w*|sd(?! wan)|dev|var|variance|variation|db|[kmg]?hz)\b")
"""Words of costs, spreads and signals."""
_OTHER_UNIT = re.compile(r" (usd|eur|gbp|k?m|met(er|re)s|ft|miles|days|hours)$")
"""With a unit of money, length or calendar time, a number describes no packets."""
_COUNT_OR_LABEL = re.compile(r"\b(count|num|n|id|class|type)\b")
_NO_RATE = re.compile(r"\b(traffic|load|demand|used|usage|util\w*|queue|buffer|storage|size)\b")
"""Words of traffic and of memory, which have the units of a link's rate."""
_COUNTED = re.compile(r"\b(drops|dropped|lost|losses|packets|pkts|events)\b")
_OF_PACKETS = frozenset((*_FRACTIONS, "rate"))
"""With these words, a loss is neither a count nor an attenuation."""
_ATTENUATION = re.compile(r"(path|signal|insertion|return|span|optical|fib(er|re))_?loss")
_NONZERO = re.compile(r"[0.]*[1-9]")
_ANY_NUMBER = "use a non-negative number"
_RENAMED = {
    "loss": ("loss_ratio", "loss_ratio or loss_percent"),
    "delay": ("delay_ms", "a name such as delay_ms, delay_us or rtt_ms"),
    "rate": ("rate_mbit", "a name such as rate_mbit or rate_gbit"),
}
"""The field of each quantity, and the names to suggest for it."""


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

    def parse(self, heading: str, value: str) -> Any:
        if self.units is None:
            return parse_field_value(self.field, value)
        if not value.strip("0."):  # the same in every unit
            return 0.0
        return parse_amount(heading, value, self.units, self.remedy)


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
        if units[1:] and quantity != "loss":  # but `loss_ratio (%)` is a percentage
            continue
        subject = "_".join(word for word in words if word not in known)
        unit = min(units, key=known.__getitem__, default=None)
        if match := re.fullmatch(_SUBJECTS[quantity], subject):
            rank = 1
        elif unit and (match := re.fullmatch(_SYNONYMS[quantity], subject)):
            rank = 2
        else:
            continue
        # `bandwidth_up_mbps` is the rate of only one direction.
        if _NO_UNIT.search(heading) or match.groupdict().get("detail"):
            unit = None
        column = _make_column(quantity, match, unit)
        return replace(column, rank=0 if name == column.field else rank)
    return None


def _normalize(heading: str) -> str:
    return normalize_heading(heading.replace("%", " percent "))


def _split_words(name: str) -> list[str]:
    """Returns the words of a normalized heading that have a meaning: `link_rate_in_gbit_s` has
    "rate" and "gbit/s"."""
    words = [re.sub(r"s?_.*", "/s", word) for word in _WORD.findall(name.replace("_in_", "_"))]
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
        return Column("length_km", {"": 1, "km": 1})
    named = {"": _UNITS[quantity][unit]} if unit else {}
    if quantity == "loss":
        remedy = "could be a ratio or a percentage; rename it to loss_ratio or loss_percent"
        return Column("loss_ratio", {"%": 0.01} | named, _ANY_NUMBER if unit else remedy)
    remedy = 'give a rate with its unit, such as "50 Mbit", or rename it to rate_mbit'
    return Column("rate_mbit", MBIT | named, _ANY_NUMBER if unit else remedy)


@lru_cache(maxsize=4096)
def find_mentioned_quantity(heading: str) -> str | None:
    """Returns "loss", "delay" or "rate" if a heading mentions that quantity; otherwise None."""
    words = _split_words(_normalize(heading))
    for quantity, mention in _MENTIONS.items():
        if re.search(mention, " ".join(words)) and "jitter" not in words:
            return None if _is_unrelated(words, quantity) else quantity
    return None


def is_nonzero(value: str) -> bool:
    """Returns whether a value begins with a number above 0."""
    return bool(_NONZERO.match(value))


def check_unread(values: Iterable[tuple[str, str]], given: Collection[str]) -> None:
    """Rejects a number whose heading mentions a loss, delay or rate that the file lacks otherwise.
    `values` are the (heading, value) that are not read, and `given` are the fields that are."""
    for heading, value in values:
        if "loss_ratio" not in given and _is_partial_delivery(heading, value):
            raise GraphError(
                f"{heading} = {value!r}: if this is the fraction of packets that arrive, replace "
                "it with loss_ratio, the fraction that is lost; otherwise remove it"
            )
        quantity = find_mentioned_quantity(heading)
        if quantity is None or not is_nonzero(value) or is_attenuation(heading, value):
            continue
        words = _split_words(_normalize(heading))
        is_count = _COUNTED.search(" ".join(words)) and re.fullmatch(r"\d+(\.0+)?", value)
        if quantity == "loss" and is_count and _OF_PACKETS.isdisjoint(words):
            continue
        field, names = _RENAMED[quantity]
        if field not in given:
            raise GraphError(
                f"{heading} = {value!r}: cannot tell whether this is the link's {quantity}; if it "
                f"is, rename it to {names}, and otherwise remove it"
            )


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
