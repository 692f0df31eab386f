"""A progress bar with the time left, on stderr. Without a terminal, a line says the same once a
minute. A notebook gets a bar below its cell.

A run on another machine writes its progress down instead (`RemoteProgress`), and `relay_progress`
shows it here.
"""

import html
import json
import os
import sys
import threading
import time
from collections.abc import Iterator
from contextlib import closing, contextmanager, suppress
from typing import Any

lazy from rich.console import Console
lazy from rich.progress import Progress as Bar

from testbed.spelling import wrap_lines

_LINE_INTERVAL_S = 60.0
"""The time between two lines of progress in a log. A shorter command prints none."""

_SAMPLE_SHARE, _SAMPLE_S = 0.1, 30.0
"""The time left is unknown until this share of the work, or so many expected seconds, are done. The
first steps only start a network, and their pace is not that of its runs."""


class Progress:
    """Counts seconds of expected work. This base class shows nothing."""

    def expect(self, seconds: float) -> None:
        """Adds this many seconds of expected work."""

    def advance(self, seconds: float) -> None:
        """Notes that this many seconds of the expected work are done."""

    def note(self, text: str) -> None:
        """Shows a description of the current step."""

    def say(self, text: str) -> None:
        """Prints a line that stays, such as a verdict."""

    def reached(self, run: int, hosts: int, of: int, rounds: float) -> None:
        """Reports that a run's multicast has reached `hosts` hosts out of a total `of`, after
        `rounds` rounds."""

    def judged(self, runs: int, voided: int) -> None:
        """Reports that `runs` further runs have ended, and that `voided` of them are void."""

    def wants_core(self) -> bool:
        """Returns whether the caller should now read the core's packet counters, which takes time,
        and pass the count to `crossed`."""
        return False

    def report_core_packets(self, packets: int) -> None:
        """Reports how many packets the core router has forwarded since it was started."""


class Plain(Progress):
    """Shows the progress only as lines, for a log."""

    _total = _done = 0.0
    _text = ""
    _began_s = _advanced_s = 0.0

    def expect(self, seconds: float) -> None:
        self._total += seconds
        self._began_s = self._began_s or time.monotonic()

    def advance(self, seconds: float) -> None:
        self._done += seconds
        self._advanced_s = time.monotonic()

    def note(self, text: str) -> None:
        self._text = text

    def say(self, text: str) -> None:
        print(text, file=sys.stderr, flush=True)

    def _estimate(self) -> tuple[float, str]:
        """Returns the share of the work that is done, and the time left in words, if known."""
        # Rounded, because the sum of all steps may fall just short of the total.
        share = min(1.0, round(self._done / self._total, 9)) if self._total else 0.0
        is_measured = share > 0 and (share >= _SAMPLE_SHARE or self._done >= _SAMPLE_S)
        if not is_measured or self._text.endswith(" s"):  # a sweep names its own time
            return share, ""
        # Only finished steps show the pace. The time of the present step counts as spent.
        left_s = self._began_s + (self._advanced_s - self._began_s) / share - time.monotonic()
        left = f"{left_s:.0f} s" if left_s < 120 else f"{left_s / 60:.0f} min"
        return share, f"about {left} left" if left_s >= 1 else ""

    def _write_lines(self, finished: threading.Event) -> None:
        """Writes a line of progress to stderr once a minute, until `finished` is set. It runs in a
        thread, so that a single long step is not silent."""
        while not finished.wait(_LINE_INTERVAL_S):
            share, left = self._estimate()
            line = f"{int(100 * share)}% done" if 0.01 <= share < 1 else "still working"
            line += f", {left}" if left else ""
            line += f" ({self._text})" if self._text else ""
            # Not through sys.stderr: a fork meanwhile would leave its lock held in the child.
            with suppress(OSError):
                os.write(2, f"{line}\n".encode(errors="replace"))


class BarProgress(Plain):
    """Shows the progress as a bar."""

    def __init__(self, bar: Bar) -> None:
        self._bar = bar
        self._task = bar.add_task("starting", total=None, estimate=self._estimate)

    def expect(self, seconds: float) -> None:
        super().expect(seconds)
        self._bar.update(self._task, total=self._total)

    def advance(self, seconds: float) -> None:
        super().advance(seconds)
        self._bar.advance(self._task, seconds)

    def note(self, text: str) -> None:
        super().note(text)
        self._bar.update(self._task, description=text)

    def say(self, text: str) -> None:
        console = self._bar.console
        text = "\n".join(wrap_lines(text, console.width))
        console.print(text, markup=False, emoji=False, highlight=False, soft_wrap=True)


class NotebookProgress(Plain):
    """Shows the progress as HTML's own bar, so a notebook needs no extension for widgets."""

    PAUSE_S = 0.2
    """The least time between two pictures. Jupyter drops messages that come too fast."""

    def __init__(self) -> None:
        self._drawn = time.monotonic()
        display = sys.modules["IPython.display"].display
        self._place: Any = display(self._render_mime_bundle(), raw=True, display_id=True)

    def advance(self, seconds: float) -> None:
        super().advance(seconds)
        if time.monotonic() - self._drawn >= self.PAUSE_S:
            self.note(self._text)

    def note(self, text: str) -> None:
        new, self._text = text != self._text, text
        if new or time.monotonic() - self._drawn >= self.PAUSE_S:
            self._drawn = time.monotonic()
            self._place.update(self._render_mime_bundle(), raw=True)

    def _render_mime_bundle(self) -> dict[str, str]:
        share, left = self._estimate()
        text = "; ".join(filter(None, (self._text, left))) or "starting"
        return {
            "text/html": f'<progress value="{share:.3f}"></progress> {html.escape(text)}',
            "text/plain": f"{share:.0%} {text}",
        }

    def close(self) -> None:
        """Removes the bar."""
        self._place.update({"text/html": "", "text/plain": ""}, raw=True)


TOLD = "\x1e"
"""Begins each line of `RemoteProgress`. No message begins with it."""


class RemoteProgress(Progress):
    """Writes each step of the work as a line to stderr."""

    def expect(self, seconds: float) -> None:
        self._write_step("expect", seconds)

    def advance(self, seconds: float) -> None:
        self._write_step("advance", seconds)

    def note(self, text: str) -> None:
        self._write_step("note", text)

    def say(self, text: str) -> None:
        self._write_step("say", text)

    def _write_step(self, step: str, value: float | str) -> None:
        print(f"{TOLD}{json.dumps([step, value])}", file=sys.stderr, flush=True)


def relay_progress(line: str, progress: Progress) -> bool:
    """Passes a line that `RemoteProgress` wrote on to `progress`. Returns whether it was such a
    line."""
    if not line.startswith(TOLD):
        return False
    match json.loads(line.removeprefix(TOLD)):
        case ["expect", int() | float() as seconds]:
            progress.expect(seconds)
        case ["advance", int() | float() as seconds]:
            progress.advance(seconds)
        case ["note", str() as text]:
            progress.note(text)
        case ["say", str() as text]:
            progress.say(text)
    return True


@contextmanager
def progress_bar() -> Iterator[Progress]:
    """Shows a bar while the body runs, and removes it afterwards. Without a terminal there are only
    lines."""
    ipython = sys.modules.get("IPython")
    if ipython and hasattr(ipython.get_ipython(), "kernel"):
        with closing(NotebookProgress()) as shown:
            yield shown
        return
    if not sys.stderr.isatty():
        log, finished = Plain(), threading.Event()
        with suppress(RuntimeError):  # the machine allows no further thread
            threading.Thread(target=log._write_lines, args=(finished,), daemon=True).start()
        try:
            yield log
        finally:
            finished.set()
        return
    with make_bar(Console(stderr=True)) as drawn:
        yield BarProgress(drawn)


def make_bar(console: Console) -> Bar:
    """Returns rich's progress bar, with the present step, the elapsed time and the time left."""
    from rich.progress import BarColumn, ProgressColumn, Task, TextColumn, TimeElapsedColumn

    class TimeLeftColumn(ProgressColumn):
        def render(self, task: Task) -> str:
            return task.fields["estimate"]()[1] if "estimate" in task.fields else ""

    columns = (
        TextColumn("{task.description}", markup=False),
        BarColumn(),
        TimeElapsedColumn(),
        TimeLeftColumn(),
    )
    return Bar(*columns, console=console, transient=True)
