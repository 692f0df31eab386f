"""Reads TOML documents, and writes TOML values (toml.io, v1.0.0).

Whole numbers have at most 64 bits, as the standard says. tomllib accepts longer ones, but Python
refuses to print more than 4,300 digits, so an error message with the value would raise another
error.
"""

import json
import re
import tomllib
import unicodedata
from collections.abc import Mapping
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


def format_value(value: Any) -> str:
    """Returns the TOML of a string, Boolean or number, or of a list or table of these."""
    if isinstance(value, list):
        return f"[{', '.join(map(format_value, value))}]"
    if isinstance(value, Mapping):
        pairs = (f"{format_value(key)} = {format_value(each)}" for key, each in value.items())
        return f"{{{', '.join(pairs)}}}"
    if isinstance(value, float):
        return str(value)  # JSON spells inf and nan differently
    return json.dumps(value, ensure_ascii=False)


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
