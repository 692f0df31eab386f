"""Decides how much load the machine gets. That depends on the lateness and the processor time of
earlier runs, never on their results.

If the runs of a cell were late, the cell is repeated at a lower load. If they were well on time,
the next cell is faster. Only settings that an experiment leaves to the testbed change: `concurrent
= "auto"` and `round_s = "auto"`. Agents can be late for two reasons. If there is too much work, the
testbed sends fewer datagrams a second. If another program takes the processor for a while, it makes
rounds so long that such a pause is a small share of them. Longer rounds cost little time, because
more multicasts spread at once. A single pause says little about the next minute, so only the
repetition of its cell is slower.

If the machine is in use, the next network gets twice as many processes for its agents. A kernel
divides a core evenly among the processes that want it. So beside another program, one process for
each core has half a core on one of them, and two have two thirds.
"""

from __future__ import annotations

from dataclasses import replace
from math import ceil, inf

import pandas as pd

from testbed.experiment import Cell
from testbed.experiment.link_state import fixed_concurrency
from testbed.experiment.replicates import spacing_s
from testbed.records.fidelity import health
from testbed.records.fidelity.health import MAX_LATE_SHARE

ATTEMPTS = 4
"""How often a cell is run at most. The last time it has a third of the first load; if runs are late
even then, there are other reasons."""

START = 10_000
"""Datagrams a second for the first cell. Two processors of 2020 can handle twice as many."""

LIGHT = 4_000
"""Datagrams a second that hardly load a machine. If runs are late even then, the machine probably
pauses, as a virtual one does. Fewer datagrams would not help, and a validation would take an hour.
So they only become fewer if rounds cannot become longer."""

SHORTEST_S = 0.1
"""Shorter rounds would save little time, because most of the work is for datagrams. And more runs
would be late, because other programs can delay agents by milliseconds."""

ROOMY_S = 0.3
"""After runs that were nearly late, rounds grow up to this length. That costs the next cell a
second or two. A repetition, and the lower load after it, would cost ten times as much."""

LONGEST_S = 2.0
"""The longest round that lateness leads to. A run of 256 nodes takes some 10 rounds."""

FASTER, SLOWER = 1.5, 0.6
"""The factors on the load after a cell that was well on time, and after a late one."""

LONGER = 1.25
"""After late runs, a round is this many times as long as the shortest round in which their lateness
would have been allowed."""

BELOW, AGAIN = 0.8, 1.05
"""After a load that was too high, the next cells get at most this share of it, and more after each
cell that is on time: 5%, then 10%, and so on."""

_QUIET_CELLS = 3
"""A pause of the machine counts as a single one if so many cells before it were on time. Each
repetition, and each part of a saturated cell, counts as a cell."""

CALM = 2
"""A round is at least so many times as long as all nodes need to send, at the first load or a
lower one. An agent may be late by a tenth of it. A process that drives the agents of 500 hosts
begins a run at all of them in 30 ms, however few datagrams are sent. Longer rounds cost little,
since more multicasts spread at once."""

EARLY_SHARE = MAX_LATE_SHARE / 3
"""If runs are late by less than this share of their round, the next cell may be faster."""

ROOMY_SHARE = MAX_LATE_SHARE / 5
"""Rounds grow until the last lateness would be only this share of a round, but not beyond
`ROOMY_S`. Lateness may triple from one cell to the next."""

FULL = 0.9
"""The share of all processors that agents may use while they send at the full rate. A smaller
share wastes time, because busy agents sleep less often, and need less time for a datagram."""


class LoadController:
    """The load that the machine can handle, as far as it is known."""

    def __init__(self) -> None:
        self.datagrams_per_s: float = START
        """The rate at which all agents together may send, if `datagram_cost` is 1."""
        self.datagram_cost = 1
        """The factor by which the present network raises the processor time for a datagram. It is 1
        if the kernel alone loses and delays packets."""
        self.most: float = inf
        """The upper limit of `datagrams_per_s`. Runs were late at a higher rate."""
        self.round_s: float = SHORTEST_S
        """The shortest round that agents can keep up with at present."""
        self.crews_per_core = 1
        """Processes for each core that the next network gets for its agents."""
        self._cells_on_time = _QUIET_CELLS
        """The number of cells since the last late one."""
        self._before_pause: tuple[float, float, float] | None = None
        """`datagrams_per_s`, `most` and `round_s` before a single pause in the last cell."""
        self._links_late_share = 0.0
        self._kind: str | None = None
        self._chooses_round = True
        """Whether the present cell leaves the length of its rounds to the testbed."""

    def set(self, cell: Cell) -> Cell:
        """Returns the cell with its load reduced to what the machine can handle."""
        if self._kind not in (None, cell.run.kind):
            self.most = inf  # a datagram of a saturated cell takes less work than others
        self._kind = cell.run.kind
        allowed = cell.run.datagrams_per_s * self.datagram_cost
        self.datagrams_per_s = min(self.datagrams_per_s, allowed)
        self._chooses_round = cell.run.round_s is None
        max_datagrams_per_s = max(1, int(self.datagrams_per_s / self.datagram_cost))
        return replace(cell, run=replace(cell.run, datagrams_per_s=max_datagrams_per_s))

    def round_of(self, cell: Cell) -> float:
        """The round of a cell. With `round_s = "auto"`, it is long enough for all nodes to send."""
        if cell.run.round_s is not None:
            return cell.run.round_s
        datagrams_per_round = cell.nodes * int(cell.options.get("fan_out", 1))
        round_s = max(
            self.round_s, CALM * datagrams_per_round / min(cell.run.datagrams_per_s, START)
        )
        if cell.run.kind != "saturated" or fixed_concurrency(cell):
            return round_s
        # With room for 2.9 multicasts at once, only 2 would run. So the round grows to hold 3.
        multicast_s = datagrams_per_round / cell.run.datagrams_per_s
        return ceil(round(round_s / multicast_s, 6)) * multicast_s + 1e-9  # against rounding down

    def note_links(self, late_share: float) -> None:
        """Tells the next `learn_from` how late packets left their links, as a share of the round.
        Agents are on time while the processes that delay their packets fall behind."""
        self._links_late_share = max(self._links_late_share, late_share)

    def learn_from(self, runs: pd.DataFrame) -> None:
        """Learns from the lateness of a cell's runs, see
        `testbed.records.fidelity.health.void_runs`."""
        timers = health.late_share(runs, ["tick_p99_s"])
        links, self._links_late_share = self._links_late_share, 0.0
        self.learn(max(health.late_share(runs), links), float(runs["round_s"].iloc[0]), timers)

    def leave_room(self, cell: Cell, runs: pd.DataFrame, worked_s: float) -> None:
        """Lowers the rate so that the next cell does not use all processor time.

        `cell` is as `set` returned it, and `worked_s` is the time that its `runs` took on each
        processor. Lateness cannot guide this, because it stays low until the processors are nearly
        full.
        """
        if fixed_concurrency(cell) or cell.faults or cell.run.kind == "stream":
            return  # `datagrams_per_s` did not set their load
        sending_s = float(runs["stop_ns"].max() - runs["start_ns"].min()) / 1e9
        if cell.run.kind == "dissemination":  # few nodes send at its start and at its end
            sending_s = max(len(runs) * spacing_s(cell), sending_s / 2)
        if worked_s > 0:
            sustainable = (
                cell.run.datagrams_per_s * self.datagram_cost * FULL * sending_s / worked_s
            )
            self.datagrams_per_s = min(self.datagrams_per_s, max(sustainable, LIGHT))

    def learn(self, late_share: float, round_s: float, timers: float | None = None) -> None:
        """Learns from how late the runs of a cell were, as a share of their round.

        `timers` is the same for their timers alone. An agent checks its timers before it reads
        datagrams. So they are only late if the agent had no processor, and not if it had too much
        work.
        """
        if late_share >= EARLY_SHARE:
            self.crews_per_core = 2
        before_pause, self._before_pause = self._before_pause, None
        if late_share >= MAX_LATE_SHARE:
            self._slow_down(late_share, round_s, timers)
            return
        self._cells_on_time += 1
        if before_pause and late_share < MAX_LATE_SHARE / 2:
            self.datagrams_per_s, self.most, self.round_s = before_pause
        elif late_share < EARLY_SHARE:
            self.most *= 1 + (AGAIN - 1) * self._cells_on_time
            self.datagrams_per_s = min(FASTER * self.datagrams_per_s, self.most)
            self.round_s = max(SHORTEST_S, self.round_s / FASTER)
        self.round_s = max(self.round_s, min(late_share * round_s / ROOMY_SHARE, ROOMY_S))

    def _slow_down(self, late_share: float, round_s: float, timers: float | None) -> None:
        longest_s = LONGEST_S
        if timers is not None and timers >= MAX_LATE_SHARE and self._cells_on_time >= _QUIET_CELLS:
            self._before_pause = self.datagrams_per_s, self.most, self.round_s
            longest_s = max(self.round_s, ROOMY_S)
        self._cells_on_time = 0
        machine_pauses = (
            self.datagrams_per_s <= LIGHT and self._chooses_round and round_s < LONGEST_S
        )
        if not machine_pauses:
            self.most = BELOW * self.datagrams_per_s
            self.datagrams_per_s *= SLOWER
        pause_s = (late_share if machine_pauses or timers is None else timers) * round_s
        self.round_s = min(max(self.round_s, LONGER * pause_s / MAX_LATE_SHARE), longest_s)
