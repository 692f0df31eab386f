"""Plans the number and the length of a saturated cell's runs, for every engine and clock.

The rounds of one run depend on each other as soon as a link or a protocol remembers anything, such
as a burst of loss or a view. So the interval of a load comes from the scatter between runs.

All runs measure the same rounds after their start, so short runs all miss a slow timer or a growing
queue. More runs do not remove this initialization bias; only longer ones do. `divide_rounds` has
the rule, and `plan_runs` lengthens its runs to whole periods of the protocol's timers.
"""

import warnings
from collections.abc import Callable
from dataclasses import replace
from math import ceil

from testbed.errors import Notice
from testbed.experiment.cells import Cell
from testbed.experiment.probes import recurring_timers, steady_state
from testbed.experiment.probes.steady_state import (
    DEFAULT_RUNS,
    LONG_RUN_ROUNDS,
    compute_default_warm_up,
    compute_longest_delay_s,
)

AUTO_REPEATS = 0
"""The `repeats` of a saturated cell whose experiment does not set them."""

_REAL_TIME_RUNS = 3
"""In real time, long runs cost minutes. Three are the fewest that give a useful interval."""

_MAX_NODE_ROUNDS = 500_000
"""Hosts times rounds up to which a cell gets further long runs. Their events take about 500 MB."""

_MAX_TIMED_RUN_S = 300
"""In real time, timers may lengthen a run up to this. Three such runs take a quarter of an hour."""


def divide_rounds(
    rounds: int,
    repeats: int,
    concurrent_runs: int,
    *,
    is_steady: bool,
    nodes: int | None = None,
    lengthen: Callable[[int], int] | None = None,
) -> tuple[int, int]:
    """Returns the number of runs, and the rounds of each, that measure at least `rounds` in all.

    If the load `is_steady` from the start, runs may be short. Otherwise each lasts at least 100
    rounds, or `rounds` if that is less, and `lengthen` may extend it. `repeats` of 0 leaves the
    number of runs open. `nodes` limits the cost of a simulation, and is None in real time.
    """
    if is_steady:
        runs = repeats or min(max(DEFAULT_RUNS, concurrent_runs), rounds)
        return runs, ceil(rounds / runs)
    periods = max(min(rounds, LONG_RUN_ROUNDS), ceil(rounds / (repeats or concurrent_runs)))
    if lengthen:
        periods = lengthen(periods)
    if nodes is None:
        affordable_runs = max(_REAL_TIME_RUNS, concurrent_runs)
    else:
        affordable_runs = max(2, _MAX_NODE_ROUNDS // (nodes * periods))
    return repeats or max(ceil(rounds / periods), min(DEFAULT_RUNS, affordable_runs)), periods


def plan_runs(
    cell: Cell, concurrent_runs: int, *, in_real_time: bool = False, round_s: float | None = None
) -> tuple[int, int]:
    """Returns the number of a saturated cell's runs and the rounds of each. `round_s` is the length
    of a round that hosts have chosen, if the setting is "auto"."""
    run, nodes = cell.run, None if in_real_time else cell.nodes
    round_s = round_s or run.planned_round_s
    max_rounds = _find_max_rounds(cell, round_s if in_real_time else None)
    return divide_rounds(
        run.rounds,
        run.repeats,
        concurrent_runs,
        is_steady=is_steady(cell),
        nodes=nodes,
        lengthen=lambda rounds: recurring_timers.fit_periods(
            rounds, cell.timers, round_s, max_rounds
        ),
    )


def _find_max_rounds(cell: Cell, real_round_s: float | None) -> float:
    """Returns the most rounds to which a run may be lengthened to cover the protocol's timers.
    `real_round_s` is the length of a round in real time; None in virtual time."""
    affordable = _MAX_NODE_ROUNDS / (2 * cell.nodes)
    if real_round_s:
        affordable = min(affordable, _MAX_TIMED_RUN_S / real_round_s)
    return cell.max_run_rounds or max(2 * LONG_RUN_ROUNDS, affordable)


def limit_run_rounds(cells: tuple[Cell, ...]) -> tuple[Cell, ...]:
    """Returns the cells with `max_run_rounds` set to the user's `rounds`, in each saturated cell
    with timers."""
    return tuple(
        replace(cell, max_run_rounds=cell.run.rounds)
        if cell.timers and cell.run.kind == "saturated"
        else cell
        for cell in cells
    )


def plan_timer_warm_up(cell: Cell) -> int:
    """Returns the warm-up rounds after which the protocol's timers fire at their steady rate.
    Timers that would need too long in real time are ignored."""
    round_s = cell.run.planned_round_s
    max_rounds = _find_max_rounds(cell, round_s)
    needs = (timer.warm_up_rounds(round_s) for timer in cell.timers)
    return max((rounds for rounds in needs if rounds <= max_rounds), default=0)


def set_run_plan(cell: Cell, runs: int, periods: int) -> Cell:
    """Returns the cell with `repeats` and `rounds` set so that `plan_runs` gives `runs` runs of
    `periods` rounds."""
    is_divided = periods >= LONG_RUN_ROUNDS or is_steady(cell)
    rounds = runs * periods if is_divided else periods
    return replace(cell, run=replace(cell.run, repeats=runs, rounds=rounds))


def compute_min_run_rounds(cell: Cell) -> int:
    """Returns the fewest rounds that a run of this cell lasts, however many runs there are."""
    return plan_runs(replace(cell, run=replace(cell.run, repeats=cell.run.rounds)), 1)[1]


def is_steady(cell: Cell) -> bool:
    return steady_state.is_steady(cell.protocol_source, cell.options, cell.run, cell.graph())


def extend_rounds(cells: tuple[Cell, ...]) -> tuple[Cell, ...]:
    """Returns the cells with at least 100 `rounds` in each saturated cell whose load is not known
    to be steady. Shipped experiments choose their `rounds` for steady loads."""
    return tuple(
        replace(cell, run=replace(cell.run, rounds=max(cell.run.rounds, LONG_RUN_ROUNDS)))
        if cell.run.kind == "saturated" and not is_steady(cell)
        else cell
        for cell in cells
    )


def compute_shortest_round_s(cell: Cell) -> float:
    """Returns the shortest round that hosts may choose, so that the warm-up still covers the
    longest delay and the start of the timers."""
    if any(timer.warm_up_s and not timer.round_s for timer in cell.timers):
        return cell.run.planned_round_s
    round_s = compute_longest_delay_s(cell.graph()) / max(1, cell.run.warmup_rounds)
    return min(round_s, cell.run.planned_round_s)


def extend_warm_up(cells: tuple[Cell, ...]) -> tuple[Cell, ...]:
    """Returns the cells, with each saturated cell's warm-up set to cover the network's delay and
    the start of its timers."""
    cells = tuple(
        replace(
            cell,
            run=replace(cell.run, warmup_rounds=compute_default_warm_up(cell.graph(), cell.run)),
        )
        if cell.run.kind == "saturated"
        else cell
        for cell in cells
    )
    if (rounds := max(cell.run.warmup_rounds for cell in cells)) > 1:
        text = (
            f"warmup_rounds is raised to {rounds} for networks in which packets take that long to "
            "arrive"
        )
        warnings.warn(text, Notice, stacklevel=2)
    return tuple(map(_add_timer_warm_up, cells))


def _add_timer_warm_up(cell: Cell) -> Cell:
    if cell.run.kind != "saturated":
        return cell
    # With the larger of the two, a timer would fire just as the count ends.
    rounds = cell.run.warmup_rounds + plan_timer_warm_up(cell)
    return replace(cell, run=replace(cell.run, warmup_rounds=rounds))
