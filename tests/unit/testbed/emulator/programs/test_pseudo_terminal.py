"""The terminal that is a program's standard output."""

from __future__ import annotations

import os
import select
import threading

from testbed.emulator.programs import pseudo_terminal


def test_all_bytes_pass_unchanged_also_in_a_long_line() -> None:
    data, got = bytes(range(256)) + b"x" * 300_000 + b"\n", b""
    ours, theirs = pseudo_terminal.open_output(True)
    assert os.isatty(theirs)
    os.set_blocking(ours, False)
    threading.Thread(target=lambda: (os.write(theirs, data), os.close(theirs))).start()
    while select.select([ours], [], []) and (piece := pseudo_terminal.read(ours)):
        got += piece
    os.close(ours)
    assert got == data


def test_a_payload_or_a_few_lines_are_no_full_buffer() -> None:
    assert pseudo_terminal.is_block((b"all is well\n" * 100)[:1024])
    assert not any(map(pseudo_terminal.is_block, (b"", b"x" * 8191 + b"\n", b"all is well\n" * 30)))
    assert not pseudo_terminal.is_block((b"x" * 999 + b"\n") * 4, bytes_before=80)


def test_long_lines_are_a_full_buffer_at_the_start_and_after_another() -> None:
    lines = (b"x" * 999 + b"\n") * 4
    assert pseudo_terminal.is_block(lines) and pseudo_terminal.is_block(lines, len(lines))
