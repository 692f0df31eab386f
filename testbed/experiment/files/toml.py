"""Reads TOML with whole numbers of at most 64 bits, as its standard says (toml.io, v1.0.0).

tomllib accepts longer ones, in base 16 of any length. But Python refuses to print more than 4,300
digits, so an error message with the value would raise another error.
"""

from __future__ import annotations

import re
import tomllib
import unicodedata
from typing import Any

_LOW, _HIGH = -(2**63), 2**63 - 1
_TOO_LONG = "an integer exceeds 64 bits"


def loads(text: str) -> dict[str, Any]:
    """Parses a TOML document. Raises `ValueError` if it is not TOML."""
    text = re.sub(r"\r\n?", "\n", text)  # old programs for the Mac end lines by a lone \r
    try:
        tables = tomllib.loads(text)
    except tomllib.TOMLDecodeError as error:
        raise ValueError(f"{error}{_explain_pasted_text(text, str(error))}") from error
    except ValueError:  # int() refuses more than 4,300 digits
        raise ValueError(_TOO_LONG) from None
    except RecursionError:
        raise ValueError("nested too deeply") from None
    inner: list[Any] = [tables]
    while inner:
        value = inner.pop()
        if isinstance(value, dict):
            inner += value.values()
        elif isinstance(value, list):
            inner += value
        elif isinstance(value, int) and not _LOW <= value <= _HIGH:
            raise ValueError(_TOO_LONG)
    return tables


def _explain_pasted_text(text: str, error: str) -> str:
    """Returns a hint if the error's line has a code fence or a typographic character; otherwise
    ""."""
    place = re.search(r"at line (\d+)", error)
    lines = text.splitlines()
    number = int(place[1]) if place else len(lines)
    line = lines[number - 1] if number <= len(lines) else ""
    if line.lstrip().startswith(("```", "~~~")):
        return f"; line {number} is a Markdown code fence, so remove it"
    for letter in line:
        # Spaces, invisible characters, dashes and quotation marks beyond those of a keyboard.
        if not letter.isascii() and unicodedata.category(letter) in ("Zs", "Cf", "Pd", "Pi", "Pf"):
            name = unicodedata.name(letter, "unknown character").lower()
            return f"; line {number} has a {name}, so replace it with its ASCII equivalent"
    return ""
