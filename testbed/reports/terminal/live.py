"""`testbed run --live`: the epidemic in the terminal while it runs, below the progress bar.

A curve shows one multicast at a time: the number of hosts that have it against the rounds since its
start. When all hosts have it, another multicast follows. Below the curve are the load of the core
router and the number of judged runs. If standard error is not a terminal, nothing is shown.
"""

import math
import sys
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager

from rich.console import Console, Group
from rich.live import Live
from rich.progress import Progress as Bar
from rich.text import Text

from testbed import progress
from testbed.progress import BarProgress, Progress

WIDTH, HEIGHT = 60, 8
"""Columns and rows of the curve."""
ROUNDS = 12.0
"""Rounds that fit into the curve. The number doubles if a multicast takes longer."""
PERIOD_S = 1.0
"""Time between two readings of the core router's counters."""
FIRST_S = 0.2
"""The same until there is a load to show, because a short run has no second to wait."""
STILL_S = 3.0
"""If a multicast reaches no further host for this long, another one is shown."""
BLOCKS, PLAIN = " ▁▂▃▄▅▆▇█", "    #####"
"""Characters for the top of a column, in eighths of a row. The second set is for terminals without
Unicode."""


class LiveProgress(BarProgress):
    """Moves the progress bar, and stores the data for the picture."""

    def __init__(self, bar: Bar, clock: Callable[[], float] = time.monotonic) -> None:
        super().__init__(bar)
        self._clock = clock
        self._curves: dict[int, list[tuple[float, int]]] = {}
        """For each run in progress: pairs of a round and the number of hosts that had the
        multicast."""
        self._run, self._seen_s = 0, -math.inf
        self._hosts, self._of, self._rounds = 0, 0, 0.0
        self._core: tuple[float, int] | None = None
        self._load = math.nan
        self._asked_s = -math.inf
        self._runs, self._voided = 0, 0

    def reached(self, run: int, hosts: int, of: int, rounds: float) -> None:
        """Records that `hosts` out of `of` hosts have a run's multicast after `rounds`."""
        now_s = self._clock()
        self._curves.setdefault(run, []).append((rounds, hosts))
        if run != self._run:
            if self._hosts < self._of and now_s < self._seen_s + STILL_S:
                if hosts == of:
                    del self._curves[run]  # it was over before it could be shown
                return
            self._curves.pop(self._run, None)
            self._run = run
        self._seen_s = now_s
        self._hosts, self._of, self._rounds = hosts, of, rounds

    def judged(self, runs: int, voided: int) -> None:
        """Counts further judged runs, of which `voided` are void."""
        self._runs += runs
        self._voided += voided

    def wants_core(self) -> bool:
        """Returns whether it is time to read the core router's counter again."""
        if self._clock() < self._asked_s + (FIRST_S if math.isnan(self._load) else PERIOD_S):
            return False
        self._asked_s = self._clock()
        return True

    def report_core_packets(self, packets: int) -> None:
        """Updates the core's load from a new reading of its packet counter."""
        now_s = self._clock()
        if (
            self._core is not None and packets >= self._core[1]
        ):  # fewer packets mean another network
            self._load = (packets - self._core[1]) / (now_s - self._core[0])
        self._core = (now_s, packets)

    def picture(self, blocks: str = BLOCKS) -> Text:
        """Returns the text picture of the curve, with the core's load and the number of judged
        runs."""
        lines = [f"{self._hosts:,} of {self._of:,} hosts after {self._rounds:.1f} rounds"]
        if not self._of:
            lines = ["waiting for the first multicast"]
        room = ROUNDS
        while room < self._rounds:
            room *= 2
        lines += [f"│{row}" for row in _render_rows(self._compute_column_shares(room), blocks)]
        lines.append(f"└{'─' * WIDTH} {room:g} rounds")
        load = "" if math.isnan(self._load) else f"{self._load:,.0f} packets per second"
        lines.append(f"core router: {load or 'not counted yet'}")
        spoilt = f", {self._voided} of them discarded" if self._voided else ""
        lines.append(f"runs finished: {self._runs}{spoilt}")
        text = "\n".join(lines)
        return Text(text if blocks == BLOCKS else text.translate({9474: "|", 9492: "+", 9472: "-"}))

    def _compute_column_shares(self, room: float) -> list[float]:
        """Returns the share of the hosts that had the multicast at the end of each column's
        time."""
        reached = int(WIDTH * self._rounds / room)
        shares = [0.0] * WIDTH
        # One thread adds to the curves, and another one draws the picture.
        for rounds, hosts in list(self._curves.get(self._run, ())):
            # The source has its multicast just before round 0.
            shares[min(max(int(WIDTH * rounds / room), 0), WIDTH - 1)] = hosts / self._of
        for column in range(1, min(reached + 1, WIDTH)):
            shares[column] = max(shares[column], shares[column - 1])
        return shares


def _render_rows(shares: list[float], blocks: str) -> list[str]:
    """Draws a bar for each share (0..1), and returns the rows of characters, the top one first."""
    eighths = [math.ceil(8 * HEIGHT * share) for share in shares]
    return [
        "".join(blocks[min(max(height - 8 * row, 0), 8)] for height in eighths)
        for row in reversed(range(HEIGHT))
    ]


@contextmanager
def show_live_progress() -> Iterator[Progress]:
    """Shows the progress bar and the picture while the body runs."""
    if not sys.stderr.isatty():
        yield Progress()
        return
    console = Console(stderr=True)
    blocks = BLOCKS if console.encoding.lower().startswith("utf") else PLAIN
    bar = progress.make_bar(console)
    watching = LiveProgress(bar)

    def render_display() -> Group:
        return Group(bar, watching.picture(blocks))

    with Live(get_renderable=render_display, console=console, refresh_per_second=8, transient=True):
        yield watching
