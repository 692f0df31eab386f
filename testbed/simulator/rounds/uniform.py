"""Push, pull and push-pull with uniform targets, for 10^3 to 10^8 nodes. It draws every node.

Model: see `testbed.simulator.rounds.parameters`. NumPy draws many runs of a small group at once.
The source and the dead nodes have fixed numbers, which makes no difference if targets are uniform.
"""

from collections.abc import Iterator

import numpy as np
from numpy.typing import NDArray

from testbed.simulator.memory_limit import check_memory
from testbed.simulator.rounds.curves import InfectionCurves, join
from testbed.simulator.rounds.parameters import EpidemicParameters
from testbed.simulator.rounds.population import CHUNK, SUSCEPTIBLE, Population
from testbed.simulator.rounds.target_sampling import draw_other_nodes

Ints = NDArray[np.int64]

# Bytes per node, above the largest growth of the resident memory that 10 million nodes caused:
# 36 for push and 41 for push-pull. Both were with crashes, which copy the list of active nodes.
_BYTES = {"push": 40, "pull": 48, "push_pull": 48}

# Nodes in a block of runs. The states of so many stay in the processor's second cache.
_BLOCK = 1 << 18


def spread(
    mixing: EpidemicParameters, runs: int = 1, seed: int = 0, *, keep_nodes: bool = False
) -> InfectionCurves:
    """Simulates independent runs. The same (mixing, runs, seed) gives the same outcome.

    `keep_nodes` keeps every node's round of infection.
    Raises UsageError if the nodes do not fit into memory.
    """
    kept = 2 * runs if keep_nodes else 0
    check_memory(mixing.nodes, _BYTES[mixing.protocol] + kept)
    parts = []
    for size, rng in split_into_blocks(runs, mixing.nodes, seed):
        parts.append(_simulate_block(mixing, size, rng).outcome(keep_nodes=keep_nodes))
    return join(mixing.alive, parts)


def split_into_blocks(
    runs: int, nodes: int, seed: int
) -> Iterator[tuple[int, np.random.Generator]]:
    """Splits the runs into blocks, and yields each block's number of runs and its own random
    generator."""
    size = max(1, min(runs, _BLOCK // nodes))
    children = np.random.SeedSequence(seed).spawn(-(-runs // size))
    for number, child in enumerate(children):
        yield min(size, runs - number * size), np.random.Generator(np.random.SFC64(child))


def _simulate_block(mixing: EpidemicParameters, runs: int, rng: np.random.Generator) -> Population:
    first = np.arange(runs, dtype=np.int64)[:, None] * mixing.nodes
    dead = np.zeros((runs, mixing.nodes), dtype=np.bool_)
    dead[:, mixing.alive :] = True
    people = Population(
        runs, mixing.nodes, dead.ravel(), (first + np.arange(mixing.sources)).ravel()
    )
    del dead
    left = np.flatnonzero(people.state == SUSCEPTIBLE) if mixing.pulls else np.empty(0, np.int64)
    gossips = np.zeros(len(people.state), dtype=np.bool_) if mixing.pulls else None
    while len(people.active) and people.round < mixing.max_rounds:
        if mixing.crash_ratio:
            people.drop(rng.random(len(people.active)) < mixing.crash_ratio)
        if mixing.own_rounds is not None:
            people.drop(people.state.take(people.active) + mixing.own_rounds <= people.round)
        new: list[Ints] = []
        if gossips is not None:
            gossips[:] = False
            gossips[people.active] = True
            left = people.going_on(people.susceptible(left))
            new += [
                people.infect(learned)
                for learned in _draw_pulls(mixing, people, left, gossips, rng)
            ]
            callers = np.where(people.done, 0, mixing.alive - people.silent)
        else:
            callers = people.gossiping
        if mixing.pushes:
            new += [people.infect(hit) for hit in _draw_pushes(mixing, people, rng)]
        people.end_round(
            np.concatenate(new) if new else np.empty(0, np.int64), callers * mixing.fan_out
        )
    return people


def _draw_pushes(
    mixing: EpidemicParameters, people: Population, rng: np.random.Generator
) -> Iterator[Ints]:
    """Yields the nodes that the pushes of the active nodes reach, chunk by chunk."""
    for start in range(0, len(people.active), CHUNK):
        senders = people.active[start : start + CHUNK]
        targets = _draw_targets(mixing, people, senders, rng).ravel()
        if mixing.loss_ratio:
            targets = targets.compress(rng.random(len(targets)) >= mixing.loss_ratio)
        yield targets


def _draw_pulls(
    mixing: EpidemicParameters,
    people: Population,
    left: Ints,
    gossips: NDArray[np.bool_],
    rng: np.random.Generator,
) -> Iterator[Ints]:
    """Yields the susceptible nodes that learn the rumor by a pull, chunk by chunk."""
    for start in range(0, len(left), CHUNK):
        askers = left[start : start + CHUNK]
        answers = gossips.take(_draw_targets(mixing, people, askers, rng))
        if mixing.loss_ratio:
            answers &= rng.random(answers.shape) < mixing.pull_success
        yield askers.compress(answers.any(axis=0))


def _draw_targets(
    mixing: EpidemicParameters, people: Population, ids: Ints, rng: np.random.Generator
) -> Ints:
    base = people.base(ids)
    drawn = draw_other_nodes(
        rng, ids - base, mixing.nodes, mixing.fan_out, replacement=mixing.replacement
    )
    drawn += base
    return drawn
