"""How often chance leaves a true growth rate of `validate --quick` open, after each look.

The rule for a growth rate includes tests of fit at 1%, so these parts stay open far longer than
parts that compare a mean with a margin. Each series has the sizes and runs of its built-in
experiment. Times are resampled from a pool of reference epidemics, and packets at the core are
binomial. Only the means enter the rules, so a trial takes a millisecond, and rare failures show.
The hierarchy gets the bounds of two subnets, which are never wider than its own.

    python benchmarks/growth_power.py [--trials 5000]
"""

from __future__ import annotations

import argparse
import sys
from collections.abc import Callable, Sequence
from pathlib import Path

import numpy as np
import pandas as pd

sys.path.insert(0, str(Path(__file__).resolve().parent.parent))

from testbed import experiment
from testbed.analysis.stats import estimates
from testbed.analysis.stats.alpha_spending import DOUBLING
from testbed.analysis.stats.estimates import Floats
from testbed.analysis.stats.growth_classes import Growth
from testbed.analysis.theory.network_time import sample_rounds_to_all
from testbed.analysis.theory.target_laws import NESTED, UNIFORM
from testbed.experiment import Cell
from testbed.simulator.rounds import uniform
from testbed.simulator.rounds.parameters import EpidemicParameters
from testbed.verdicts import log_law, rules
from testbed.verdicts.verdict import ALPHA, INCONCLUSIVE, SUPPORTED

Draw = Callable[[int], Floats]
"""Returns new samples of one size. Its argument multiplies the planned runs."""
Rule = Callable[[Growth, float], str]

STUCK = "stuck"
"""A part that is open, and gets no further look."""

POOL_HOSTS = 400_000
"""The hosts of all reference epidemics of one cell together."""

HOLM_RANK = 3
"""Holm's procedure divides the level by the number of parts that are as hard to show, or harder."""

RUNS = 10
"""The saturated runs among which a cell's rounds are divided."""

RNG = np.random.default_rng(22)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__.split("\n")[0])
    parser.add_argument("--trials", type=int, default=5000)
    trials = parser.parse_args().trials
    series: dict[str, tuple[dict[int, Draw], Rule]] = {}
    for name, protocols in (
        ("latency", ("push", "topology_aware")),
        ("three_levels_scaling", ("push", "topology_aware")),
        ("half_the_packets_die", ("push",)),
        ("in_step", ("push", "pull", "push_pull")),
    ):
        for protocol in protocols:
            draws = {cell.nodes: resample_times(cell) for cell in load_cells(name, protocol)}
            series[f"{name}, {protocol}"] = draws, judge_log
    for name, load in (("core_load", 4.0), ("three_levels_scaling_load", 2.88)):
        draws = {
            cell.nodes: sample_loads(cell, load) for cell in load_cells(name, "topology_aware")
        }
        series[f"{name}, topology_aware"] = draws, judge_constant
    counts = {name: count_open(*each, trials) for name, each in series.items()}
    looks = [f"look {number + 1}" for number in range(len(DOUBLING))]
    table = pd.DataFrame(counts, index=looks).T
    table.loc["sum"] = table.sum()
    print(f"Open after each look, in {trials:,} trials:\n{table}")


def load_cells(name: str, protocol: str) -> Sequence[Cell]:
    """Returns a protocol's cells with the highest loss."""
    cells = experiment.load(name, variant="quick").cells
    loss_ratio = max(cell.loss_ratio for cell in cells)
    return [cell for cell in cells if (cell.protocol, cell.loss_ratio) == (protocol, loss_ratio)]


def resample_times(cell: Cell) -> Draw:
    """Draws the rounds to reach all hosts, or half of them in synchronous rounds (C8)."""
    fan_out, runs = int(cell.options["fan_out"]), min(8000, POOL_HOSTS // cell.nodes)
    if cell.timing == "sync":
        mixing = EpidemicParameters(
            nodes=cell.nodes, protocol=cell.protocol, fan_out=fan_out, replacement=True
        )
        pool = uniform.spread(mixing, runs).rounds_to_half
    else:
        law = NESTED if cell.protocol == "topology_aware" else UNIFORM
        pool = sample_rounds_to_all(cell.graph(), law, fan_out, True, 1.0, runs)
    return lambda times: RNG.choice(pool, times * cell.run.repeats)


def sample_loads(cell: Cell, load: float) -> Draw:
    """Draws the core's packets per round in each run. `load` is their expected number."""
    rounds, sends = cell.run.rounds // RUNS, cell.nodes * int(cell.options["fan_out"])
    return lambda times: RNG.binomial(rounds * sends, load / sends, times * RUNS) / rounds


def judge_log(growth: Growth, level: float) -> str:
    if log_law.list_no_support_reasons(growth):
        return STUCK if log_law.suggest_remedy(growth) else INCONCLUSIVE
    return SUPPORTED if growth.exponent.p_below(rules.EXPONENT_SUPPORTS) < level else INCONCLUSIVE


def judge_constant(growth: Growth, level: float) -> str:
    is_flat = growth.exponent.p_below(growth.max_flat_exponent) < level
    return SUPPORTED if is_flat and not growth.still_rises else INCONCLUSIVE


def count_open(draws: dict[int, Draw], judge: Rule, trials: int) -> list[int]:
    """Returns the number of trials in which a series is still open after each look."""
    counts = [0] * len(DOUBLING)
    for _ in range(trials):
        samples = dict.fromkeys(draws, np.empty(0))
        word = INCONCLUSIVE
        for look, share in enumerate(DOUBLING):
            if word == INCONCLUSIVE:
                for nodes, draw in draws.items():
                    samples[nodes] = np.append(samples[nodes], draw(2 ** max(0, look - 1)))
                growth = Growth({nodes: estimates.mean(each) for nodes, each in samples.items()})
                word = judge(growth, ALPHA * share / HOLM_RANK)
            counts[look] += word != SUPPORTED
    return counts


if __name__ == "__main__":
    main()
