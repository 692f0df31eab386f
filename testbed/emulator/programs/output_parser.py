"""Interprets the output of a program, line by line.

A program written for the testbed prints JSON: {"deliver": ID}, {"joined": HOST}, {"left": HOST},
{"failed": HOST} or {"ready": true}. For any other program, patterns find the same facts in its log.
All other lines are just log.
"""

import json
import re
from collections.abc import Iterable, Iterator, Mapping, Sequence
from typing import NamedTuple

from testbed.experiment.programs.plain_text import list_text_variants, strip_terminal_codes

LONGEST = 1 << 16
"""The most bytes of a line. Longer lines are split."""

JSON_KINDS = {
    "ready": "ready",
    "joined": "joined",
    "left": "left",
    "failed": "failed",
    "deliver": "delivered",
}
"""For each key of a JSON line, the pattern that means the same."""

_ERROR = re.compile(
    r"[\w.]*(Error|Exception)\b|panic: |fatal error: |thread .* panicked|\S+:\d+:in .*\)$"
)
_ERROR_WORD = re.compile(
    r"\b(error|exception|invalid|malformed|cannot|could not|failed to|unable to)\b", re.IGNORECASE
)


class ProgramEvent(NamedTuple):
    """One fact that a program reported, such as `ready`, or `delivered` with an id."""

    kind: str
    what: str


class ResponseFilter:
    """Filters the responses of one program to polls, so that a repeated event counts only once."""

    def __init__(self) -> None:
        self._previous_events: frozenset[ProgramEvent] = frozenset()
        self.has_responded = False

    def find_new_events(self, events: Iterable[ProgramEvent]) -> list[ProgramEvent]:
        """Returns the events of a response that the previous response lacked, in their order."""
        distinct_events = dict.fromkeys(events)
        new_events = [event for event in distinct_events if event not in self._previous_events]
        self._previous_events = frozenset(distinct_events)
        self.has_responded = True
        return new_events


class Lines:
    """Joins pieces of output into lines."""

    def __init__(self, longest: int = LONGEST) -> None:
        self._longest = longest
        self._rest = bytearray()

    def take(self, data: bytes) -> list[str]:
        """Adds a piece of output, and returns the lines that it completes. A JSON object needs no
        newline: a program may forget the newline, or print it only with its next line."""
        self._rest += data
        *lines, rest = self._rest.split(b"\n") if b"\n" in data else [self._rest]
        whole = rest.startswith(b"{") and data.rstrip().endswith(b"}") and _is_json(rest)
        if whole or len(rest) > self._longest:
            lines.append(rest)
            rest = bytearray()
        self._rest = rest
        return [line.decode(errors="replace") for line in lines]

    def unfinished(self, most: int) -> str:
        """Returns the first `most` bytes of the line that has no newline yet."""
        return self._rest[:most].decode(errors="replace")

    def end(self) -> list[str]:
        """Returns the last line, if it had no newline."""
        rest, self._rest = self._rest, bytearray()
        return [rest.decode(errors="replace")] if rest else []


class OutputParser:
    """Interprets the lines of one program."""

    def __init__(self, patterns: Mapping[str, str]) -> None:
        self._patterns = {kind: re.compile(pattern) for kind, pattern in patterns.items()}

    def parse_line(self, line: str) -> Iterator[ProgramEvent]:
        """Yields the facts that a line reports, if any. A pattern takes precedence over the JSON
        key that means the same."""
        for reading in list_text_variants(line):
            if events := [
                event for part in reading.split("\n") for event in self._match_events(part)
            ]:
                yield from events
                return

    def _match_events(self, line: str) -> Iterator[ProgramEvent]:
        if line.startswith("{"):
            yield from (
                event for event in _parse_json_events(line) if event.kind not in self._patterns
            )
        for kind, pattern in self._patterns.items():
            for match in pattern.finditer(line):
                groups = match.groupdict()
                yield ProgramEvent(kind, groups.get("id") or groups.get("node") or "")


def make_printable(line: str, most: int = 200) -> str:
    """Returns a line for an error message, without control characters and shortened to `most`
    letters."""
    start = strip_terminal_codes(line[:LONGEST]).strip()[: most + 1].replace("\n", " ")
    shown = "".join(each if each.isprintable() else "?" for each in start)
    return shown if len(shown) <= most else f"{shown[: most - 3]}..."


def find_nearest_line(lines: Sequence[str], pattern: str) -> str:
    """Returns the line that most resembles the regular expression `pattern`, by shared trigrams.
    The latest line wins a tie; "" if there are no lines."""
    words = re.sub(r"\(\?P<\w+>|\\\w", " ", pattern).lower()
    groups = set(re.findall(r"(?=(\w{3}))", words))
    return max(
        reversed(lines), key=lambda line: sum(map(line.lower().__contains__, groups)), default=""
    )


def find_uncaught_error(lines: Sequence[str]) -> str:
    """Returns the latest line that reports an uncaught error, or "". In JavaScript, Java, Go, Ruby
    and Rust, a stack trace or a note follows that line."""
    return next((line for line in reversed(lines) if _ERROR.match(strip_terminal_codes(line))), "")


def find_error_line(lines: Sequence[str]) -> str:
    """Returns the latest uncaught error, or else the latest line that reads like an error, or
    ""."""
    errors = (line for line in reversed(lines) if _ERROR_WORD.search(strip_terminal_codes(line)))
    return find_uncaught_error(lines) or next(errors, "")


def _parse_json_events(line: str) -> Iterator[ProgramEvent]:
    try:
        document = json.loads(line)
    except ValueError, RecursionError:
        return
    if isinstance(document, dict):
        for key, kind in JSON_KINDS.items():
            if key in document:
                yield ProgramEvent(kind, str(document[key]))


def _is_json(data: bytearray) -> bool:
    try:
        json.loads(data)
    except ValueError, RecursionError:
        return False
    return True
