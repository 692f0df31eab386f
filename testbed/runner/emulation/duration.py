"""Estimates how long the cells of an experiment take on emulated hosts.

The `kind` of a run is a single multicast, a "stream" of multicasts, or "saturated" (all hosts
gossip from the start). A run lasts at most `horizon_rounds`, and continues for `linger_rounds`
after the last delivery. In a stream, each source sends `messages` multicasts over `sending_s()`
seconds. `clock = "skip"` selects virtual time.
"""

from dataclasses import replace
from math import ceil, inf, log, log1p

from testbed.experiment import Cell, Experiment
from testbed.experiment.plan import saturation
from testbed.experiment.plan.link_state import find_fixed_concurrency
from testbed.experiment.plan.run_records import compute_concurrency, compute_spacing_s, warm_up_s
from testbed.experiment.programs import catalog
from testbed.records import loads

EXPECTED_ROUNDS = 7
"""The typical number of rounds that a multicast takes to reach all nodes."""

_VIRTUAL_TIME_DATAGRAMS_PER_S = 10_000
"""The approximate rate of datagrams that one processor handles with `clock = "skip"`."""

_MIN_PROGRAM_STARTS = 5
"""Each start of an external program is one sample, and fewer samples give a very wide confidence
interval."""

_RUNS_PER_PROGRAM_START = 5
"""Starting an external program takes several seconds, so this many runs share one start. Five
network sizes with 80 runs each then give 80 starts, which count as 80 samples. That is enough for
the built-in latency claim, which needs 59 to show that 95% of the runs reach every host."""

_PROGRAM_START_S = 7.0
"""The usual time to start an external program, measure its idle traffic, and wait after the runs
until its traffic has returned to the idle level."""


def expected_s(cell: Cell) -> float:
    """Estimates the seconds that a cell takes, for the progress bar."""
    return estimate_setup_s(cell) + estimate_runs_s(cell)


def estimate_with_claims_s(cell: Cell) -> float:
    """Estimates the seconds that a cell takes if the user has claims, so that an external program
    is restarted for each run."""
    program = catalog.find(cell.protocol_source)
    # `settle_s` is a pause after the program has started, until its initial traffic has ended.
    starts_s = cell.run.repeats * (_PROGRAM_START_S + program.settle_s) if program else 0.0
    return expected_s(cell) + starts_s


def count_program_starts(experiment: Experiment, cell: Cell) -> int:
    """Returns how often an external program is started for a cell's multicasts. The runs of one
    start count as one sample, so if the user has claims, only concurrent runs share a start."""
    concurrent_runs = cell.run.concurrent or 1
    if experiment.expect:
        # `MEASUREMENTS` is the minimum number of samples for a load.
        min_starts, runs_per_start = loads.MEASUREMENTS, concurrent_runs
    else:
        min_starts = 1 if cell.faults else _MIN_PROGRAM_STARTS
        runs_per_start = max(concurrent_runs, _RUNS_PER_PROGRAM_START)
    return min(cell.run.repeats, max(min_starts, ceil(cell.run.repeats / runs_per_start)))


def estimate_setup_s(cell: Cell) -> float:
    """Estimates the seconds per cell for building and removing a network. Most networks are shared
    by two cells."""
    return 0.2 + 0.002 * cell.nodes


def estimate_runs_s(cell: Cell) -> float:
    """Estimates the seconds that the runs of a cell take, without building the network."""
    run, round_s = cell.run, cell.run.planned_round_s
    if run.clock == "skip":
        return _estimate_datagrams(cell) / _VIRTUAL_TIME_DATAGRAMS_PER_S
    concurrent_runs = compute_concurrency(cell, round_s)
    if run.kind == "saturated":
        runs, measured_rounds = saturation.plan_runs(cell, concurrent_runs, in_real_time=True)
        return ceil(runs / concurrent_runs) * (measured_rounds + run.warmup_rounds) * round_s
    if run.kind == "stream":
        rounds: float = EXPECTED_ROUNDS + run.linger_rounds
        if run.duration_s or not run.messages:
            rounds = run.horizon_rounds
        stream_s = warm_up_s(cell) + run.sending_s() + rounds * round_s
        return ceil(run.repeats / concurrent_runs) * stream_s
    rounds = min(_estimate_rounds_to_all(cell) + run.linger_rounds, run.horizon_rounds)
    if not (find_fixed_concurrency(cell) or cell.faults):
        # The multicasts overlap, and start at intervals of `compute_spacing_s`.
        return run.repeats * compute_spacing_s(cell) + rounds * round_s
    return run.repeats / min(concurrent_runs, run.repeats) * rounds * round_s


def estimate_planned_s(experiment: Experiment, cell: Cell) -> float:
    """Estimates the seconds of a cell's runs at the sending rate in the experiment file, even if
    the rate was lowered since. The progress bar corrects for a slower machine by itself."""
    (planned_rate,) = (c.run.datagrams_per_s for c in experiment.cells if c.index == cell.index)
    return estimate_runs_s(replace(cell, run=replace(cell.run, datagrams_per_s=planned_rate)))


def _estimate_datagrams(cell: Cell) -> float:
    """Estimates the number of datagrams that the runs of a cell send."""
    run, datagrams_per_round = cell.run, cell.nodes * int(cell.options.get("fan_out", 1))
    if run.kind == "saturated":
        runs, measured_rounds = saturation.plan_runs(
            cell, compute_concurrency(cell, run.planned_round_s)
        )
        return runs * measured_rounds * datagrams_per_round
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
    fan-out times the fraction of packets that arrive. Returns infinity if all packets are lost."""
    effective_fan_out = int(cell.options.get("fan_out", 1)) * (1 - cell.loss_ratio)
    if not effective_fan_out:
        return inf
    return log(cell.nodes) * (1 / log1p(effective_fan_out) + 1 / effective_fan_out)
