"""Lines that stay above the progress bar, and lines with the time left in a log."""

from __future__ import annotations

import os
import re
from io import StringIO
from types import SimpleNamespace
from typing import Any

import pytest
from rich.console import Console

from testbed import progress


def test_a_long_line_breaks_between_words():
    shown = StringIO()
    bar = progress.BarProgress(progress.make_bar(Console(file=shown, width=20)))
    bar.say("twice the rounds (the kernel dropped 50%)")
    assert shown.getvalue().splitlines() == ["twice the rounds", "(the kernel dropped", "50%)"]


@pytest.mark.parametrize(
    ("done", "at_s", "line"),
    [
        (0, 60, "still working (push, 32 nodes)"),
        (10, 60, "10% done, about 9 min left (push, 32 nodes)"),
        (75, 60, "75% done, about 20 s left (push, 32 nodes)"),
        (100, 60, "still working (push, 32 nodes)"),
        (0.3, 2, "still working (push, 32 nodes)"),  # the network is up, and one long run goes on
        (50, 35, "50% done, about 10 s left (push, 32 nodes)"),
        (50, 20, "50% done (push, 32 nodes)"),
    ],
)
def test_a_line_after_a_minute_has_the_step_and_the_time_left(monkeypatch, capfd, done, at_s, line):
    times = iter([1000, 1000 + at_s, 1060])
    monkeypatch.setattr(progress, "time", SimpleNamespace(monotonic=times.__next__))
    log, is_finished = progress.Plain(), iter([False, True])
    log.expect(100)
    log.advance(done)
    log.note("push, 32 nodes")
    finished: Any = SimpleNamespace(wait=lambda _: next(is_finished))
    log._write_lines(finished)
    assert capfd.readouterr() == ("", f"{line}\n")


def test_the_bar_counts_down_once_the_pace_is_known(monkeypatch):
    now_s = 1000
    monkeypatch.setattr(progress, "time", SimpleNamespace(monotonic=lambda: now_s))
    console = Console(file=StringIO(), width=100)
    steps = progress.BarProgress(bar := progress.make_bar(console))

    def draw() -> str:
        with console.capture() as capture:
            console.print(bar.get_renderable())
        return capture.get()

    steps.expect(1000)
    now_s += 2
    steps.advance(0.2)
    assert "left" not in draw()
    now_s += 3
    steps.advance(49.8)
    now_s += 15
    assert "about 80 s left" in draw()


def test_lines_come_while_a_single_step_blocks(monkeypatch):
    read_end, write_end = os.pipe()
    pipe = SimpleNamespace(write=lambda _, line: os.write(write_end, line))
    monkeypatch.setattr(progress, "os", pipe)
    monkeypatch.setattr(progress, "_LINE_INTERVAL_S", 0.01)
    monkeypatch.setattr("sys.stderr.isatty", lambda: False)
    with progress.progress_bar():
        assert re.match(b"still working\n", os.read(read_end, 100))


def test_short_work_is_silent(capfd):
    with progress.progress_bar() as log:
        log.note("push, 32 nodes")
    assert capfd.readouterr() == ("", "")


def test_steps_that_add_up_to_the_total_leave_no_time() -> None:
    log = progress.Plain()
    log.expect(1.0)
    for _ in range(10):
        log.advance(0.1)
    assert log._estimate() == (1.0, "")
