"""Names the values of settings that are too long to print. Such a value is stored with a digest.

It is named by the fields in which it differs from the others: `r0-r1 loss_ratio=0.3`. If that is
too long as well, or the value is a whole file, it gets a number: `no. 2`.
"""

import re
import textwrap
from collections.abc import Mapping, Sequence
from typing import Any

from testbed.analysis.queries.conditions import Conditions

_NUMBERED = "no. "
_DIGEST = re.compile(r"(^|\.\.\. )(?P<digest>#[0-9a-f]{6}.*)")
_FIELD = re.compile(r"([^\s,=]+)=([^\s,]+)")
_MAX_CHARS = 40
"""A longer name would not fit below a tick, or above a panel."""
_MAX_EXPLAINED_CHARS = 300
"""About three lines. A large network may impair thousands of links."""


def list_settings(cells: Sequence[Conditions]) -> list[dict[str, Any]]:
    """Returns the settings of each cell, with readable names in place of the digests of long
    values."""
    return replace_digests([cell.settings for cell in cells], [cell.parameters for cell in cells])


def replace_digests(
    settings: Sequence[Mapping[str, Any]], parameters: Sequence[Mapping[str, Any]]
) -> list[dict[str, Any]]:
    """Returns copies of the settings of some cells, with readable names for their long values.
    Equal values get equal names. `parameters` has the whole texts of each cell's topology
    parameters."""
    copies = [{**own} for own in settings]
    for name in {name for own in settings for name in own if _has_digest(own[name])}:
        if name == "label" and not any("... #" in str(own.get(name)) for own in settings):
            continue  # a script's label, such as "#123456"
        texts = {
            own[name]: whole.get(name.removeprefix("topology."))
            for own, whole in zip(settings, parameters, strict=True)
            if own.get(name)
        }
        words = dict(zip(texts, _name_texts([*texts.values()]), strict=True))
        for own in copies:
            if _has_digest(own.get(name)):
                own[name] = words[own[name]]
    return copies


def explain_numbers(
    settings: Sequence[Mapping[str, Any]], parameters: Sequence[Mapping[str, Any]]
) -> dict[str, str]:
    """Returns what each number stands for, such as `r0-r1 loss_ratio=0.3` for `links no. 2`.
    `settings` are a result of `replace_digests`. Whole files have no explanation."""
    meanings = {}
    for own, whole in zip(settings, parameters, strict=True):
        for name, value in own.items():
            text = whole.get(name.removeprefix("topology."))
            if str(value).startswith(_NUMBERED) and isinstance(text, str) and _FIELD.search(text):
                meanings[f"{name} {value}"] = textwrap.shorten(text, _MAX_EXPLAINED_CHARS)
    return meanings


def find_varied_number(texts: Sequence[Any]) -> tuple[str, list[float]] | None:
    """Returns the name and the values of the one number in which the texts differ; None if they
    differ in more. A name is, for example, `r0-r1,r0-r2 loss_ratio`. The number may apply to
    several links."""
    fields = [each.partition("=") for each in _describe_differences(texts)]
    names, numbers = {name for name, _, _ in fields}, [number for *_, number in fields]
    if len(names) != 1 or not all(re.fullmatch(r"\d*\.?\d+", number) for number in numbers):
        return None
    values = [*map(float, numbers)]
    return (names.pop(), values) if len({*values}) == len({*texts}) else None


def find_stand_in(value: Any) -> str:
    """Returns the digest or number that stands for a long value; "" for any other value."""
    if not isinstance(value, str):
        return ""
    if match := _DIGEST.search(value):
        return match["digest"]
    return value if value.startswith(_NUMBERED) else ""


def _has_digest(value: Any) -> bool:
    return isinstance(value, str) and bool(_DIGEST.search(value))


def _name_texts(texts: Sequence[Any]) -> list[str]:
    names = _describe_differences(texts)
    if len({*names}) == len(names) and all(0 < len(name) <= _MAX_CHARS for name in names):
        return names
    return [f"{_NUMBERED}{number}" for number in range(1, len(texts) + 1)]


def _describe_differences(texts: Sequence[Any]) -> list[str]:
    """Returns, for each text, the fields that not all texts have, each after the links that it
    applies to: `r0-r1 loss_ratio=0.3`."""
    fields = [_split_fields(text) if isinstance(text, str) else [] for text in texts]
    shared = set.intersection(*map(set, fields or [[]]))
    descriptions = []
    for own in fields:
        places: dict[str, list[str]] = {}
        for place, field in own:
            if (place, field) not in shared:
                places.setdefault(field, []).append(place)
        descriptions.append("; ".join(f"{','.join(places[f])} {f}".strip() for f in places))
    return descriptions


def _split_fields(text: str) -> list[tuple[str, str]]:
    """Splits a text into pairs of link and field: `a-b x=1,y=2` gives ("a-b", "x=1") and ("a-b",
    "y=2")."""
    return [
        (_FIELD.sub("", part).strip(" ,"), field[0])
        for part in text.split(";")
        for field in _FIELD.finditer(part)
    ]
