"""Compares the rounds that a saturated run measures with one long dry run.

Both have ordinary randomness, so the comparison finds any schedule that changes the load later,
whether it counts messages, losses, rounds or seconds. The measured rounds are repeated with several
seeds, which tells such a *drift* from random bursts.

Left out: faults, and changes that begin after the dry run has ended.
"""

import time
from collections.abc import Iterable
from dataclasses import dataclass, replace
from statistics import fmean
from typing import NamedTuple

import numpy as np
from numpy.typing import NDArray

from agents import api
from agents.large_messages import body_bytes, wire_bytes
from testbed.experiment.cells import Cell
from testbed.experiment.plan import saturation
from testbed.experiment.probes import dry_run
from testbed.experiment.probes.dry_run import Group, Setup
from testbed.experiment.probes.path_ranges import LOSS_RATIO, compute_path_range
from testbed.experiment.probes.recurring_timers import MAX_BIAS, PLANNED_BIAS, Timer, fit_periods
from testbed.experiment.probes.steady_state import LONG_RUN_ROUNDS

ROUNDS = 20 * LONG_RUN_ROUNDS
"""The length of the long dry run."""
_NODES = 16
"""The smallest size of the built-in load experiments, so that all their sizes share one dry run."""
_SPREAD_ROUNDS = 20
"""Unless all nodes begin with the multicast, it gets so many rounds to reach them."""
_FIRST_REPEATS, _ALL_REPEATS = 6, 40
"""How often the measured rounds are repeated: at first, and if they seem to differ. With twice the
rounds of the long run, the repeats seldom miss a random burst that it has."""
_DEVIATIONS = 3
"""The standard errors by which a drift must exceed half of `MAX_BIAS`."""
_GROWTH = 2**0.5
"""If twice the nodes raise a drift by this factor, it is nearer to O(N) than to O(1)."""

_Loads = NDArray[np.float64]
"""A row for each round. The columns have packets and bytes: first of all messages, then of those
that leave the sender's subnet, and so on for each larger group."""


class _Comparison(NamedTuple):
    drift: float
    """The largest significant fraction by which the measured rounds miss a load of the long run."""
    errors: NDArray[np.float64]
    """The same fraction for a run of once, twice, ... these rounds, less its random error."""


def find_drift(protocol: type[api.Protocol], cell: Cell) -> tuple[Timer, ...]:
    """Returns a `Timer` with the length of run that measures the long-run load, if the usual length
    does not. A protocol that fails in the dry run has none."""
    round_s = cell.run.planned_round_s
    warm_up = cell.run.warmup_rounds + saturation.plan_timer_warm_up(cell)
    rounds = fit_periods(LONG_RUN_ROUNDS, cell.timers, round_s)
    if warm_up + 2 * rounds > ROUNDS:
        return ()
    small, large = _list_setups(protocol, cell, _NODES), _list_setups(protocol, cell, 2 * _NODES)
    setup = dry_run.choose_setup(_count_long_run, (small[0], large[0], small[1]))
    if not setup.all_hold:
        warm_up = max(warm_up, _SPREAD_ROUNDS)
    if not (found := _compare(setup, warm_up, rounds)):
        return ()
    scale = 1.0
    if setup.nodes < large[0].nodes and (larger := _compare(large[0], warm_up, rounds)):
        # A burst to all peers weighs more in a large group.
        if larger.drift > _GROWTH * found.drift:
            scale = cell.nodes / large[0].nodes
        found = larger
    too_short = np.flatnonzero(scale * found.errors > PLANNED_BIAS)
    needed_rounds = rounds * (2 + int(too_short.max(initial=0)))
    timer = Timer("", needed_rounds * round_s, drift=round(scale * found.drift, 3))
    if cell.run.round_s is None:
        slower = replace(setup, round_s=2 * round_s)
        loads = [dry_run.call_in_child(_count_long_run, each) for each in (setup, slower)]
        if np.array_equal(*loads):  # type: ignore[arg-type]
            timer = replace(timer, round_s=round_s)
    return (timer,)


def _list_setups(protocol: type[api.Protocol], cell: Cell, max_nodes: int) -> list[Setup]:
    loss_ratio = 0.0
    if cell.run.transport != "tcp":
        loss_ratio = round(fmean(compute_path_range(cell.graph(), LOSS_RATIO)), 2)
    all_hold = protocol.hold is not api.Protocol.hold
    return [
        replace(setup, rounds=ROUNDS, all_hold=all_hold, loss_ratio=loss_ratio)
        for setup in dry_run.make_setups(protocol, cell, max_nodes)
    ]


def _compare(setup: Setup, warm_up: int, rounds: int) -> _Comparison | None:
    """Compares `rounds` after the warm-up with the long run; None if they do not differ."""
    loads = dry_run.call_in_child(_count_long_run, setup)
    if loads is None or (count := (len(loads) - warm_up) // rounds) < 2:
        return None
    windows = loads[warm_up : warm_up + count * rounds].reshape(count, rounds, -1).mean(axis=1)
    long_run = windows.mean(axis=0)
    for repeats in _FIRST_REPEATS, _ALL_REPEATS:
        runs = dry_run.call_in_child(_Repeats(repeats), replace(setup, rounds=warm_up + rounds))
        if runs is None or len(runs) < 2:
            return None
        measured = runs[:, warm_up:]
        means = measured.mean(axis=1)
        variance = means.var(axis=0, ddof=1)
        # A draw that lasts for a whole run, such as a fixed view, does not average out in the long
        # run. Its variance is the covariance of the two halves of a run.
        halves_differ = measured[:, : rounds // 2].mean(axis=1) - means
        lasting = np.maximum(0, variance - halves_differ.var(axis=0, ddof=1))
        error = np.sqrt(variance / len(runs) + variance / count + lasting)
        difference = abs(means.mean(axis=0) - long_run)
        size = np.maximum(means.mean(axis=0), long_run)
        differs = difference > MAX_BIAS / 2 * size + _DEVIATIONS * error
        if not differs.any():
            return None
    lengths = np.arange(1, count + 1)[:, None]
    errors = abs(windows.cumsum(axis=0) / lengths - long_run) - np.sqrt(variance / lengths)
    return _Comparison(
        float((difference[differs] / size[differs]).max()),
        (errors[:, differs] / size[differs]).max(axis=1),
    )


def _count_long_run(setup: Setup) -> _Loads:
    """Returns the loads up to the last send, because a load leaves out the rounds after it."""
    loads = _CountingGroup(setup, seed=0).count_loads()
    return loads[: 1 + np.flatnonzero(loads[:, 0]).max(initial=-1)]


@dataclass(frozen=True)
class _Repeats:
    """Returns the loads of several dry runs. It is a value, so that its result can be cached."""

    count: int

    def __call__(self, setup: Setup) -> _Loads:
        runs = []
        for seed in range(1, self.count + 1):
            loads = _CountingGroup(setup, seed).count_loads()
            if len(loads) < setup.rounds:
                break
            runs.append(loads)
        return np.array(runs)


class _CountingGroup(Group):
    def __init__(self, setup: Setup, seed: int) -> None:
        super().__init__(setup, seed)
        self._counts = [0] * 2 * max(map(len, setup.groups))

    def count_loads(self) -> _Loads:
        """Runs the rounds of the setup, or as many as its limits on messages and time allow."""
        rows = []
        self.start()
        self.run_round(1)
        for k in range(2, self._setup.rounds + 2):
            rows.append(self._counts)
            self._counts = [0] * len(self._counts)
            self.run_round(k)
            if self.sent > dry_run.MAX_MESSAGES or time.process_time() > dry_run.TIMEOUT_S / 2:
                break
        return np.array(rows, float)

    def observe_sends(self, me: int, sends: Iterable[tuple[int, api.Message]]) -> None:
        setup, counts = self._setup, self._counts
        for receiver, message in sends:
            size = wire_bytes(body_bytes(message, setup.payload_bytes, setup.protocol.ENCODES))
            column = 0
            for group in setup.groups[me]:
                counts[column] += 1
                counts[column + 1] += size
                if receiver in group:
                    break
                column += 2
