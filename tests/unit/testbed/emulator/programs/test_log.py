"""The log of a host's program."""

from __future__ import annotations

from testbed.emulator.programs.log import LOG_BYTES, TAIL_BYTES, HostLog


def test_no_line_has_text_from_two_sources(tmp_path):
    log = HostLog(tmp_path / "h1.log")
    for source, data in [
        ("output", b"one "),
        ("syslog", b""),
        ("output", b"line"),
        ("syslog", b"another\n"),
        ("output", b"a third\n"),
        ("syslog", b"the last\n"),
    ]:
        log.keep(source, data)
    assert (tmp_path / "h1.log").read_text() == "one line\nanother\na third\nthe last\n"


def test_a_long_output_keeps_its_beginning_and_its_end(tmp_path):
    log = HostLog(tmp_path / "h1.log")
    log.keep("output", b"a" * LOG_BYTES + b"b" * 100 + b"c" * TAIL_BYTES)
    log.end()
    lines = (tmp_path / "h1.log").read_text().splitlines()
    assert lines == ["a" * LOG_BYTES, "(what it said here is not kept)", "c" * TAIL_BYTES]


def test_a_full_log_keeps_the_marks_between_starts(tmp_path):
    log = HostLog(tmp_path / "h1.log")
    log.keep("output", b"a" * LOG_BYTES + b"first")
    log.mark("new start\n")
    log.keep("output", b"b" * TAIL_BYTES + b"second")
    log.end()
    before, after = (tmp_path / "h1.log").read_text().split("\nnew start\n")
    assert before.endswith("first") and after.endswith("second")
