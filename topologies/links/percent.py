"""A ratio may be written as a percentage: `loss_ratio=20%` is `loss_ratio=0.2`.

Only names that end in "ratio" take one, because a user's own `loss` may be in percent already.
"""

from __future__ import annotations

import re
from decimal import Decimal
from typing import Any

_PERCENTAGE = r"(?P<number>[0-9]+\.?[0-9]*|\.[0-9]+) *%"


def read_percentages(name: str, value: Any) -> Any:
    """Returns the value or list of values of a numeric setting, with 0.2 in place of "20%"."""
    if isinstance(value, list):
        return [read_percentages(name, each) for each in value]
    is_text_of_ratio = name.endswith("ratio") and isinstance(value, str)
    match = re.fullmatch(_PERCENTAGE, value) if is_text_of_ratio else None
    return float(_format_as_ratio(match)) if match else value


def replace_percentages(text: str) -> str:
    """Returns an impairment's text with percentages replaced by ratios, as results store it."""
    pattern = rf"(?P<key>_ratio *= *){_PERCENTAGE}(?![\w.])"
    return re.sub(pattern, lambda match: match["key"] + _format_as_ratio(match), text)


def _format_as_ratio(match: re.Match[str]) -> str:
    # With floats, 0.7 / 100 is not 0.007.
    return f"{(Decimal(match['number']) / 100).normalize():f}"
