"""Push-pull with the median-counter rule in synchronous rounds, many nodes at once.

The rule is that of `agents.parts.median_counter`, with the same states. Messages take effect when
the next round begins. In each round every node calls another one. A transmission is a copy of the
rumor, sent by a caller or in answer to a call. Left out: loss, several rumors.
"""

from dataclasses import dataclass

import numpy as np
from numpy.typing import NDArray

from agents.parts.median_counter import limit, max_rounds

UNHEARD, SILENT, COOLING = 0, -1, 1 << 14


@dataclass(frozen=True)
class MedianOutcome:
    """For each run: copies of the rumor sent, nodes never reached, and rounds until no node spreads
    it."""

    transmissions: NDArray[np.float64]
    missed: NDArray[np.int64]
    rounds: NDArray[np.int64]


def spread(nodes: int, runs: int, seed: int, *, most: int = 0) -> MedianOutcome:
    """Simulates runs of one rumor that starts at one node. `most` is the limit of the median
    counter, or 0 for the protocol's default."""
    rng = np.random.default_rng(seed)
    outcomes = [_simulate_run(nodes, rng, most or limit(nodes)) for _ in range(runs)]
    sent, missed, rounds = (np.array(column) for column in zip(*outcomes, strict=True))
    return MedianOutcome(sent.astype(np.float64), missed, rounds)


def _simulate_run(nodes: int, rng: np.random.Generator, most: int) -> tuple[int, int, int]:
    # Small integers keep the arrays in the processor's cache.
    state = np.zeros(nodes, dtype=np.int16)  # a counter in state B
    cooled, spread_for = np.zeros_like(state), np.zeros_like(state)
    state[0] = 1
    me = np.arange(nodes)
    sent = rounds = 0
    while (active := state > 0).any():
        rounds += 1
        called = rng.integers(0, nodes - 1, nodes)
        called += called >= me
        theirs = state.take(called)
        answers, cold = theirs > 0, state == COOLING
        sent += int(np.count_nonzero(active) + np.count_nonzero(answers))
        # A partner votes +1 if its counter is at least the node's, and -1 otherwise.
        votes = np.bincount(called, weights=2.0 * (state >= theirs) - 1, minlength=nodes)
        votes += 2.0 * (theirs >= state) - 1
        cooling = theirs == COOLING
        cooling[called.compress(cold)] = True
        heard = answers
        heard[called.compress(active)] = True
        new = np.flatnonzero((state == UNHEARD) & heard)
        warm = active & ~cold
        state += warm & (votes > 0)
        cooled += cold
        spread_for += active
        state[np.flatnonzero(warm & (cooling | (state > most)))] = COOLING
        stops = (cold & (cooled >= most)) | (active & (spread_for >= max_rounds(nodes)))
        state[np.flatnonzero(stops)] = SILENT
        state[new] = np.where(cooling[new], COOLING, 1)
    return sent, int((state == UNHEARD).sum()), rounds
