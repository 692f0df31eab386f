"""Lines of a program's output, however they are cut, and what they mean."""

from __future__ import annotations

import pytest

from testbed.emulator.programs.output_parser import (
    LONGEST,
    Lines,
    OutputParser,
    ProgramEvent,
    find_error_line,
    find_uncaught_error,
    make_printable,
)

DELIVERED = [ProgramEvent("delivered", "m1")]


@pytest.mark.parametrize(
    ("pieces", "lines"),
    [
        ([b"one\ntwo\n"], ["one", "two"]),
        ([b"on", b"e\ntw", b"o\n"], ["one", "two"]),
        ([b'{"deliver": "m1"}'], ['{"deliver": "m1"}']),
        ([b'{"deliver": ', b'"m1"}', b"\nmore\n"], ['{"deliver": "m1"}', "", "more"]),
        ([b"{half}", b"\n"], ["{half}"]),
        ([b"\xff\x00\n"], ["\ufffd\x00"]),
    ],
)
def test_pieces_become_lines(pieces: list[bytes], lines: list[str]) -> None:
    taken = Lines()
    assert [line for piece in pieces for line in taken.take(piece)] == lines


def test_a_line_without_an_end_takes_no_endless_memory() -> None:
    taken = Lines()
    assert taken.take(b"x" * LONGEST) == []
    assert [len(line) for line in taken.take(b"x")] == [LONGEST + 1]


def test_the_last_line_needs_no_newline() -> None:
    taken = Lines()
    assert taken.take(b"killed") == [] and taken.end() == ["killed"] and taken.end() == []


@pytest.mark.parametrize(
    ("line", "said"),
    [
        ('{"joined": "h3"}', [ProgramEvent("joined", "h3")]),
        ('{"ready": true}', [ProgramEvent("ready", "True")]),
        ('{"deliver"', []),
        ("[1]", []),
        ("got m1 of h2", DELIVERED),
        ("{got m1", DELIVERED),
        ('{"deliver": "got m1 "}', DELIVERED),
        ("nothing", []),
    ],
)
def test_a_line_is_parsed_as_json_or_by_a_pattern(line: str, said: list[ProgramEvent]) -> None:
    assert list(OutputParser({"delivered": r"got (?P<id>\S+)"}).parse_line(line)) == said


def test_without_patterns_json_is_understood() -> None:
    assert list(OutputParser({}).parse_line('{"deliver": "m1"}')) == DELIVERED


@pytest.mark.parametrize(
    ("error", "trace"),
    [
        ("TypeError: f is not a function", ["    at new Error (a.js:2:1)", "Node.js v18.19.0"]),
        ('Exception in thread "main" java.net.BindException', ["\tat Node.main(Node.java:3)"]),
        ("panic: connection refused", ["goroutine 1 [running]:", "\t/main.go:9 +0x1d"]),
        ("a.rb:1:in `bind': in use (Errno::EADDRINUSE)", ["\tfrom a.rb:1:in `<main>'"]),
        ("", ["Errors: 0", "usage: node PORT"]),
    ],
)
def test_the_error_above_a_stack_trace_is_found(error: str, trace: list[str]) -> None:
    assert find_uncaught_error(["listening", error, *trace]) == error


@pytest.mark.parametrize(
    ("lines", "found"),
    [
        (["Invalid data, dropped", "table sent"], 0),
        (["cannot parse", "\x1b[31mERROR\x1b[0m bad packet", "tick"], 1),
        (["Exception in thread Thread-1:", "KeyError: 'ttl'", "could not reach h3"], 1),
        (["errors: 0", "Sent: 4, Failed: 0"], None),
    ],
)
def test_an_error_is_found_among_other_lines(lines: list[str], found: int | None) -> None:
    assert find_error_line(lines) == ("" if found is None else lines[found])


def test_last_words_are_printable_and_short() -> None:
    assert make_printable("a\x1b[31mb\x00") == "ab?"
    assert len(make_printable("x" * 1000)) == 200


@pytest.mark.parametrize(
    ("pattern", "line"),
    [
        (r"^got (?P<id>\S+)$", "\x1b[38;5;2mgot\x1b(B \x1b]0;title\x07a1\x1b[m\r"),
        (r"^got (?P<id>\S+)$", "waiting\r\x1b[2Kgot a1\r> "),
        (r"got (?P<id>\S+) from", "got a1\r from h2"),
        (r"\x1b\[32m(?P<id>\w+)", "\x1b[32ma1\x1b[0m"),
        ("", '\x1b[32m{"deliver": "a1"}\x1b[0m'),
    ],
)
def test_codes_for_a_terminal_hide_no_delivery(pattern: str, line: str) -> None:
    parser = OutputParser({"delivered": pattern} if pattern else {})
    assert [*parser.parse_line(line)] == [("delivered", "a1")]
