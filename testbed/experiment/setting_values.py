"""Parses the values that a user types in `--set key=value`."""

import re
from collections.abc import Sequence
from typing import Any

from testbed.experiment.files import toml

_SHORT_NUMBER = re.compile(r"[-+]?(?:\.\d+|\d+\.)")
"""Numbers that begin or end with the decimal point, such as `.5`, which TOML rejects."""


def parse_value(text: str) -> Any:
    """Parses the value of `--set key=text`: as TOML if possible, `a,b` as a list, and anything else
    as a string.

    A value that contains `=` stays one string, because it lists the fields of an impairment, as in
    `delay_ms=20,jitter_ms=5`.
    """
    parts = text.split(",")
    if len(parts) > 1 and "=" not in text and not text.lstrip().startswith(("[", "{", '"', "'")):
        return [parse_value(part.strip()) for part in parts]
    if _SHORT_NUMBER.fullmatch(text):
        return float(text)
    try:
        return toml.loads(f"value = {text}")["value"] if "\n" not in text else text
    except ValueError:
        return text


def parse_chosen_names(settings: Sequence[str], kind: str) -> list[str]:
    """Returns the protocols or topologies that the last `protocol=` or `topology=` in `settings`
    names."""
    for key, _, value in (setting.partition("=") for setting in reversed(settings)):
        if key.strip() in (kind, f"grid.{kind}"):
            return [each for each in as_list(parse_value(value.strip())) if isinstance(each, str)]
    return []


def as_list(value: Any) -> list[Any]:
    return list(value) if isinstance(value, list | tuple) else [value]
