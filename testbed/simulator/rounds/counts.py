"""Uniform gossip at any size: draws only how many nodes are infected, not which ones.

Model: see `testbed.simulator.rounds.parameters`. With uniform targets, nodes in the same state are
exchangeable. So a round depends only on the numbers of gossiping and susceptible nodes, and takes
some 20 binomial and occupancy draws at any size. A run of 2^32 nodes, as many as IPv4 has
addresses, takes a fraction of a second. The only approximation is double precision.
"""

from functools import lru_cache

import numpy as np
from numpy.typing import NDArray

from testbed.simulator.rounds.curves import InfectionCurves, join
from testbed.simulator.rounds.distinct_hits import compute_miss_probability, distinct_hits
from testbed.simulator.rounds.occupancy import draw_occupied_cells
from testbed.simulator.rounds.parameters import EpidemicParameters


def spread(mixing: EpidemicParameters, runs: int = 1, seed: int = 0) -> InfectionCurves:
    """Simulates independent runs. Run r of a seed does not depend on the number of runs."""
    seeds = np.random.SeedSequence(seed).spawn(runs)
    return join(mixing.alive, [_simulate_run(mixing, np.random.default_rng(one)) for one in seeds])


def _simulate_run(mixing: EpidemicParameters, rng: np.random.Generator) -> InfectionCurves:
    susceptible = mixing.alive - mixing.sources
    cohorts = [mixing.sources]  # gossiping nodes by the round of their infection, oldest first
    gossiping = mixing.sources
    infected, sends = [mixing.sources], [0]
    while susceptible and gossiping and len(infected) <= mixing.max_rounds:
        if mixing.crash_ratio:
            cohorts = [int(rng.binomial(size, 1.0 - mixing.crash_ratio)) for size in cohorts]
        kept = mixing.own_rounds
        cohorts = [sum(cohorts)] if kept is None else cohorts[-kept:]
        gossiping = sum(cohorts)
        silent = infected[-1] - gossiping
        left = susceptible
        if mixing.pulls:
            left -= _draw_pull_infections(mixing, rng, gossiping, susceptible)
        if mixing.pushes:
            left -= _draw_push_infections(mixing, rng, gossiping, susceptible, left)
        callers = mixing.alive - silent if mixing.pulls else gossiping
        cohorts.append(susceptible - left)
        gossiping += susceptible - left
        susceptible = left
        infected.append(mixing.alive - susceptible)
        sends.append(sends[-1] + callers * mixing.fan_out)
    return InfectionCurves(mixing.alive, np.array([infected]), np.array([sends]))


def _draw_pull_infections(
    mixing: EpidemicParameters, rng: np.random.Generator, gossiping: int, susceptible: int
) -> int:
    """Draws the number of susceptible nodes that learn the rumor by a pull in one round."""
    miss = _compute_miss_probability(
        mixing.nodes - 1, gossiping, mixing.fan_out, mixing.pull_success, mixing.replacement
    )
    return susceptible - int(rng.binomial(susceptible, miss))


def _draw_push_infections(
    mixing: EpidemicParameters,
    rng: np.random.Generator,
    gossiping: int,
    susceptible: int,
    left: int,
) -> int:
    """Draws how many nodes the pushes of one round infect. `left` of the round's `susceptible`
    nodes are not infected by a pull already."""
    others, kept = mixing.nodes - 1, 1.0 - mixing.loss_ratio
    if mixing.replacement or mixing.fan_out == 1:
        reached = rng.binomial(gossiping * mixing.fan_out, kept * left / others)
        return draw_occupied_cells(rng, int(reached), left)
    # The number of a node's datagrams that reach susceptible nodes. These nodes are all different.
    by_hits = rng.multinomial(
        gossiping, _compute_hit_distribution(others, susceptible, mixing.fan_out, kept)
    )
    new = 0
    for place in range(1, mixing.fan_out + 1):
        # Each further datagram is uniform over the susceptible nodes without the node's earlier
        # targets, which are hit already.
        senders = int(by_hits[place:].sum())
        free = left - new
        if not senders or not free:
            break
        new += draw_occupied_cells(
            rng, int(rng.binomial(senders, free / (susceptible - place + 1))), free
        )
    return new


# Many runs of a small group need the same numbers again. Without the cache each takes 0.1 ms.
@lru_cache(maxsize=8192)
def _compute_miss_probability(
    others: int, marked: int, fan_out: int, success: float, replacement: bool
) -> float:
    return float(
        compute_miss_probability(others, marked, fan_out, success, replacement=replacement)[0]
    )


@lru_cache(maxsize=8192)
def _compute_hit_distribution(
    others: int, marked: int, fan_out: int, success: float
) -> NDArray[np.float64]:
    chances = distinct_hits(others, marked, fan_out, success)[0]
    scaled: NDArray[np.float64] = chances / chances.sum()
    return scaled
