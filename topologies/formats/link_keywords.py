"""Reads the keywords of Mininet's `addLink` and `config`, which ignore every name that they do not
know. The fields of `Impairment` work there too. All functions raise GraphError.
"""

from __future__ import annotations

from collections.abc import Collection, Mapping
from dataclasses import replace
from typing import Any

from topologies.formats.link_attributes import find_mentioned_quantity, parse_heading
from topologies.graph import GraphError, Impairment
from topologies.links.impairments import FIELDS, parse_field_value
from topologies.links.netem_options import convert_tclink_options

_SYNONYMS = {
    "rate_mbit": ("bw", 1, ""),
    "delay_ms": ("delay", 1, "ms"),
    "jitter_ms": ("jitter", 1, "ms"),
    "loss_ratio": ("loss", 100, "%"),
    "queue_packets": ("max_queue_size", 1, ""),
}
"""Mininet's option for a field, with the factor and the unit of its value."""

OPTIONS = FIELDS | {option for option, _, _ in _SYNONYMS.values()}
"""The keywords that impair a link."""

_OF_MININET = ("latency_ms", "speedup")
"""These configure the limiter of the bandwidth."""


def is_misspelled(keyword: str, value: Any) -> bool:
    """Returns whether a keyword seems to impair a link, but is no option."""
    if keyword in OPTIONS or keyword in _OF_MININET:
        return False
    column = parse_heading(keyword)
    is_named = find_mentioned_quantity(keyword) or (column and column.field != "length_km")
    return bool(is_named) and value is not None and str(value) not in ("0", "0.0", "False")


def check_keywords(options: Mapping[str, Any], taken: Collection[str] = ()) -> None:
    """Rejects a keyword that seems to impair a link, but would be ignored. `taken` are the names
    that a user's class reads."""
    for keyword, value in options.items():
        if keyword not in taken and is_misspelled(keyword, value):
            raise GraphError(
                f"{keyword}={value!r}: links have no such option; use loss_ratio, delay_ms, "
                "jitter_ms, rate_mbit, queue_packets or another impairment, or remove it"
            )


def translate_fields(options: Mapping[str, Any]) -> dict[str, Any]:
    """Returns the options with Mininet's own in addition to each field that has one."""
    translated = dict(options)
    for field, value in _parse_fields(options).items():
        if field not in _SYNONYMS:
            continue
        option, factor, unit = _SYNONYMS[field]
        Impairment(**{field: value})  # an error names the user's keyword
        translated[option] = f"{value * factor:.12g}{unit}" if unit else value
        if options.get(option) is None:
            continue
        given, meant = (
            getattr(convert_tclink_options({option: each[option]}), field)
            for each in (options, translated)
        )
        if given != meant:
            raise GraphError(f"{option}={options[option]!r} contradicts {field}={value}; keep one")
    return translated


def convert_keywords(options: Mapping[str, Any]) -> Impairment:
    """Returns the impairment that the keywords of a link stand for."""
    return replace(convert_tclink_options(translate_fields(options)), **_parse_fields(options))


def _parse_fields(options: Mapping[str, Any]) -> dict[str, Any]:
    fields = {}
    for name, value in options.items():
        if name in FIELDS and value is not None:
            fields[name] = parse_field_value(name, str(value))
    return {name: value for name, value in fields.items() if value is not None}
