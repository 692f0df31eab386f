"""Push-pull with the median-counter rule in synchronous rounds, many nodes at once.

The rule is that of `agents.parts.median_counter`, with the same states. Messages take effect when
the next round begins. In each round every node calls another one. A transmission is a copy of the
rumor, sent by a caller or in answer to a call. Left out: loss, several rumors.
"""

from __future__ import annotations

from dataclasses import dataclass

import numpy as np
from numpy.typing import NDArray

from agents.parts.median_counter import limit, max_rounds

UNHEARD, SILENT, COOLING = 0, -1, 1 << 20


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
    state = np.zeros(nodes, dtype=np.int64)  # a counter in state B
    cooled = np.zeros(nodes, dtype=np.int64)
    state[0] = 1
    me = np.arange(nodes)
    spread_for = np.zeros(nodes, dtype=np.int64)
    sent = rounds = 0
    while (state > 0).any():
        rounds += 1
        called = rng.integers(0, nodes - 1, nodes)
        called += called >= me
        theirs = state.take(called)
        active, answers = state > 0, theirs > 0
        sent += int(np.count_nonzero(active) + np.count_nonzero(answers))
        partners = 1 + np.bincount(called, minlength=nodes)
        higher = np.bincount(called.compress(active & (state >= theirs)), minlength=nodes)
        higher += answers & (theirs >= state)
        cooling = theirs == COOLING
        cooling[called.compress(state == COOLING)] = True
        heard = answers
        heard[called.compress(active)] = True
        new = (state == UNHEARD) & heard
        cold = state == COOLING
        warm = active & ~cold
        rises = warm & (2 * higher > partners)
        state += rises
        state[warm & (cooling | (state > most))] = COOLING
        cooled += cold
        spread_for += active
        state[cold & (cooled >= most)] = SILENT
        state[active & (spread_for >= max_rounds(nodes))] = SILENT
        state[new] = np.where(cooling[new], COOLING, 1)
    return sent, int((state == UNHEARD).sum()), rounds
