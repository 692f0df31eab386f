"""The conversations of one cycle, if a node accepts only a limited number of callers.

Model: callers try in random order. A node accepts the first `limit` callers and rejects the others,
which look for another partner up to `hunts` times [Demers et al. 1987, 1.4]. All first tries come
before all second ones; the paper leaves that open.
"""

from __future__ import annotations

import numpy as np
from numpy.typing import NDArray

from testbed.simulator.rounds.target_sampling import draw_other_nodes

Ints = NDArray[np.int64]


def connect(
    rng: np.random.Generator, callers: Ints, nodes: int, runs: int, limit: int | None, hunts: int
) -> tuple[Ints, Ints]:
    """Draws a partner for each caller. Returns the callers that found one, and their partners.

    `callers` are numbers of nodes, counted through all runs. With limit None every caller is
    accepted.
    """
    base = callers // nodes * nodes
    partners = draw_other_nodes(rng, callers - base, nodes, 1, replacement=True)[0] + base
    if limit is None:
        return callers, partners
    taken = np.zeros(runs * nodes, dtype=np.int64)
    waiting = np.arange(len(callers))
    connected = np.zeros(len(callers), dtype=np.bool_)
    for attempt in range(hunts + 1):
        if attempt:
            calling, first = callers[waiting], base[waiting]
            partners[waiting] = (
                draw_other_nodes(rng, calling - first, nodes, 1, replacement=True)[0] + first
            )
        order = rng.permutation(waiting)
        order = order[np.argsort(partners[order], kind="stable")]
        wanted = partners[order]
        # The place of each caller in the queue of its partner, which is a block of `wanted`.
        place = np.arange(len(order)) - np.searchsorted(wanted, wanted, side="left")
        accepted = taken[wanted] + place < limit
        connected[order[accepted]] = True
        taken += np.bincount(wanted[accepted], minlength=len(taken))
        waiting = order[~accepted]
        if not len(waiting):
            break
    return callers[connected], partners[connected]
