"""Push, pull and push-pull with uniform targets as a loop compiled by Numba.

`rounds.uniform` uses this for large groups; model and outcome are the same. Each random number is a
hash of the run's seed, the round, the node and the draw. So no processor waits for another one's
generator, and the result does not depend on their number. A round only decides which nodes are
infected at its end. If two senders reach the same node, both write the same value.

Each node also has one bit that says whether it is infected. The bits fit into the processor's
caches, the states do not. Most targets are infected already, and need only a look at their bit.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable
from typing import Any

import numpy as np

from testbed.simulator.jit import compiled, uniform
from testbed.simulator.rounds.curves import InfectionCurves
from testbed.simulator.rounds.parameters import EpidemicParameters
from testbed.simulator.rounds.population import DEAD, SUSCEPTIBLE

SHARE = 1 << 18
"""Nodes in a share. It is a multiple of 8, so that no two processors write into the same byte."""

FOREVER = np.iinfo(np.int64).max


@compiled
def _update_node_bits(
    state: Any,
    susceptible: Any,
    gossips: Any,
    crashed: Any,
    start: int,
    stop: int,
    now: int,
    own_rounds: int,
    crash_ratio: float,
    key: Any,
) -> tuple[int, int]:
    """Sets the susceptible, gossiping and crashed bits of the nodes from `start` to `stop` for a
    round. Returns how many are newly infected, and how many gossip."""
    fresh = active = 0
    for first in range(start, stop, 8):
        open_bits = gossip_bits = 0
        crashed_bits = int(crashed[first >> 3])
        for node in range(first, min(first + 8, stop)):
            since = state[node]
            if since == SUSCEPTIBLE:
                open_bits |= 1 << (node - first)
            elif since >= 0:
                fresh += since == now
                bit = 1 << (node - first)
                if crash_ratio > 0.0 and uniform(key, node) < crash_ratio:
                    crashed_bits |= bit
                if now - since < own_rounds and not crashed_bits & bit:
                    gossip_bits |= bit
                    active += 1
        susceptible[first >> 3] = open_bits
        gossips[first >> 3] = gossip_bits
        crashed[first >> 3] = crashed_bits
    return fresh, active


@compiled
def _push_and_pull(
    state: Any,
    susceptible: Any,
    gossips: Any,
    start: int,
    stop: int,
    now: int,
    fan_out: int,
    replacement: bool,
    pushes: bool,
    pulls: bool,
    push_success: float,
    pull_success: float,
    key: Any,
) -> None:
    """Performs one round's pushes and pulls of the nodes from `start` to `stop`. `key` is the
    round's random key."""
    nodes = len(state)
    picked = np.empty(fan_out, np.int64)
    for node in range(start, stop):
        bit = 1 << (node & 7)
        asks = pulls and (susceptible[node >> 3] & bit) != 0
        if not asks and not (pushes and (gossips[node >> 3] & bit) != 0):
            continue
        success = pull_success if asks else push_success
        for draw in range(fan_out):
            number = 2 * (node * fan_out + draw)
            top = nodes - 1 if replacement else nodes - fan_out + draw
            target = int(uniform(key, number) * top)
            if not replacement:  # Floyd's algorithm, as in `rounds.target_sampling`
                for earlier in range(draw):
                    if picked[earlier] == target:
                        target = top - 1
                        break
                picked[draw] = target
            target += target >= node
            wanted = gossips if asks else susceptible
            if (wanted[np.uint64(target) >> np.uint64(3)] >> (target & 7)) & 1 and (
                success == 1.0 or uniform(key, number + 1) < success
            ):
                state[node if asks else target] = now + 1


def spread(
    mixing: EpidemicParameters,
    seed: np.random.SeedSequence,
    *,
    keep_nodes: bool = False,
    each: Callable[..., Iterable[Any]] = map,
) -> InfectionCurves:
    """Simulates one run. `each` maps a function over shares of the nodes, for example on several
    processors."""
    rng = np.random.Generator(np.random.SFC64(seed))
    state = np.full(mixing.nodes, SUSCEPTIBLE, dtype=np.int16)
    state[mixing.alive :] = DEAD
    state[: mixing.sources] = 0
    bits = [np.zeros(-(-mixing.nodes // 8), dtype=np.uint8) for _ in range(3)]
    own_rounds = FOREVER if mixing.own_rounds is None else mixing.own_rounds
    contacts = mixing.fan_out, mixing.replacement, mixing.pushes, mixing.pulls
    successes = 1.0 - mixing.loss_ratio, mixing.pull_success
    starts = range(0, mixing.nodes, SHARE)
    shares = [(start, min(start + SHARE, mixing.nodes)) for start in starts]

    def survey_nodes(now: int) -> tuple[int, int]:
        fates = now, own_rounds, mixing.crash_ratio, _draw_key(rng)
        surveys = list(each(lambda share: _update_node_bits(state, *bits, *share, *fates), shares))
        return sum(fresh for fresh, _ in surveys), sum(active for _, active in surveys)

    def run_round(now: int) -> None:
        contact = now, *contacts, *successes, _draw_key(rng)
        list(each(lambda share: _push_and_pull(state, *bits[:2], *share, *contact), shares))

    now, going, infected, sends = 0, mixing.sources, [mixing.sources], [0]
    _, active = survey_nodes(now)
    while going and infected[-1] < mixing.alive and now < mixing.max_rounds:
        callers = mixing.alive - infected[-1] + active if mixing.pulls else active
        sends.append(sends[-1] + callers * mixing.fan_out)
        run_round(now)
        now += 1
        fresh, still = survey_nodes(now)
        infected.append(infected[-1] + fresh)
        going, active = active + fresh, still
    return InfectionCurves(
        mixing.alive,
        np.array([infected]),
        np.array([sends]),
        state[None, :] if keep_nodes else None,
    )


def _draw_key(rng: np.random.Generator) -> np.uint64:
    return np.uint64(rng.integers(0, 2**64, dtype=np.uint64))
