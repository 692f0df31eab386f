"""Estimates how long the cells of an experiment take on emulated hosts."""

from __future__ import annotations

from dataclasses import replace
from math import inf, log, log1p

from testbed.experiment import Cell, Experiment
from testbed.experiment.plan import saturation
from testbed.experiment.plan.link_state import find_fixed_concurrency
from testbed.experiment.plan.replicates import compute_concurrency, compute_spacing_s, warm_up_s

EXPECTED_ROUNDS = 7
"""The typical number of rounds that a multicast takes to reach all nodes."""

_SKIPPING_DATAGRAMS_PER_S = 10_000
"""The approximate rate of datagrams that one processor handles with `clock = "skip"`."""


def expected_s(cell: Cell) -> float:
    """Estimates the seconds that a cell takes, for the progress bar."""
    return start_s(cell) + playing_s(cell)


def start_s(cell: Cell) -> float:
    """Estimates a cell's share of the seconds for building and removing its network. Most networks
    are shared by two cells."""
    return 0.2 + 0.002 * cell.nodes


def playing_s(cell: Cell) -> float:
    """Estimates the seconds that the runs of a cell take, without building the network."""
    run, round_s = cell.run, cell.run.planned_round_s
    if run.clock == "skip":
        return _estimate_datagrams(cell) / _SKIPPING_DATAGRAMS_PER_S
    concurrent_runs = compute_concurrency(cell, round_s)
    if run.kind == "saturated":
        runs, periods = saturation.plan_runs(cell, concurrent_runs, in_real_time=True)
        return -(-runs // concurrent_runs) * (periods + run.warmup_rounds) * round_s
    if run.kind == "stream":
        rounds: float = EXPECTED_ROUNDS + run.linger_rounds
        if run.duration_s or not run.messages:
            rounds = run.horizon_rounds
        stream_s = warm_up_s(cell) + run.sending_s() + rounds * round_s
        return -(-run.repeats // concurrent_runs) * stream_s
    rounds = min(_estimate_rounds_to_all(cell) + run.linger_rounds, run.horizon_rounds)
    if not (find_fixed_concurrency(cell) or cell.faults):
        return run.repeats * compute_spacing_s(cell) + rounds * round_s
    return run.repeats / min(concurrent_runs, run.repeats) * rounds * round_s


def planned_s(experiment: Experiment, cell: Cell) -> float:
    """Estimates the seconds of a cell's runs at the sending rate in the experiment file, even if
    the rate was lowered since. The progress bar corrects for a slower machine by itself."""
    (planned_rate,) = (c.run.datagrams_per_s for c in experiment.cells if c.index == cell.index)
    return playing_s(replace(cell, run=replace(cell.run, datagrams_per_s=planned_rate)))


def _estimate_datagrams(cell: Cell) -> float:
    """Estimates the number of datagrams that the runs of a cell send."""
    run, datagrams_per_round = cell.run, cell.nodes * int(cell.options.get("fan_out", 1))
    if run.kind == "saturated":
        runs, periods = saturation.plan_runs(cell, compute_concurrency(cell, run.planned_round_s))
        return runs * periods * datagrams_per_round
    if run.kind == "stream":
        seconds = warm_up_s(cell) + run.sending_s()
        rounds = seconds / run.planned_round_s + EXPECTED_ROUNDS + run.linger_rounds
        return run.repeats * (
            rounds * datagrams_per_round + run.senders(cell.nodes) * run.messages * cell.nodes
        )
    return run.repeats * (
        compute_spacing_s(cell) * run.datagrams_per_s + run.linger_rounds * datagrams_per_round
    )


def _estimate_rounds_to_all(cell: Cell) -> float:
    """Estimates the rounds that push needs to reach N nodes: ln N (1/ln(1+f) + 1/f), where f is the
    fan-out times the share of packets that arrive. Returns infinity if all packets are lost."""
    effective_fan_out = int(cell.options.get("fan_out", 1)) * (1 - cell.loss_ratio)
    return (
        log(cell.nodes) * (1 / log1p(effective_fan_out) + 1 / effective_fan_out)
        if effective_fan_out
        else inf
    )
