"""Removes terminal escape sequences (ECMA-48) from a program's output."""

import re

_ESCAPES = re.compile(
    r"""\x1b (?: \[ [0-?]* [ -/]* [@-~]                 # colours, and moves of the cursor
               | \] [^\x07\x1b\n]* (?: \x07 | \x1b\\ )  # titles and links
               | [ -/]* [0-~] )                         # character sets, and the rest
    """,
    re.VERBOSE,
)


def strip_terminal_codes(text: str) -> str:
    """Returns the text without escape sequences. A carriage return within a line begins a new
    one."""
    return re.sub(r"\r+\n?", "\n", _ESCAPES.sub("", text).strip("\r"))


def list_text_variants(text: str) -> list[str]:
    """Returns the variants of a program's output to match a pattern against, with the cleaned one
    first. The last one is the text itself, for patterns that spell the codes out."""
    if "\x1b" not in text and "\r" not in text:
        return [text]
    return [
        *dict.fromkeys(
            [strip_terminal_codes(text), strip_terminal_codes(text.replace("\r", "")), text]
        )
    ]


def find_matches(pattern: str, text: str) -> list[re.Match[str]]:
    """Returns a pattern's matches in the first variant of the text that has any."""
    found = ([*re.finditer(pattern, each, re.MULTILINE)] for each in list_text_variants(text))
    return next(filter(None, found), [])
