"""The state of every node in a block of runs that advance together.

Many runs of a small group are one flat array, run after run. So NumPy is as fast for each node of a
group of 64 as for a group of 10^6. Node `n` of run `r` is number `r * nodes + n`.

Nodes are selected with `compress` and `take`. Indexing with a random mask takes several times as
long, because the processor cannot predict its branches.
"""

import numpy as np
from numpy.typing import NDArray

from testbed.simulator.rounds.curves import InfectionCurves

Ints = NDArray[np.int64]
Bools = NDArray[np.bool_]

SUSCEPTIBLE = -1
DEAD = -2

# The number of senders to handle at once. Their targets and random numbers then fit into the
# processor's caches.
CHUNK = 1 << 16


class Population:
    """The round of each node's infection, the nodes that gossip, and the curves so far."""

    def __init__(
        self, runs: int, nodes: int, dead: Bools, sources: Ints, *, run_on: bool = False
    ) -> None:
        """`dead` marks the nodes, of all runs * nodes, that can never be infected. `sources` are
        infected at the start. With `run_on`, a run continues when all nodes are infected."""
        self.runs, self.nodes, self.run_on = runs, nodes, run_on
        self.round = 0
        self.state = np.full(runs * nodes, SUSCEPTIBLE, dtype=np.int16)
        self.state[dead] = DEAD
        self.state[sources] = 0
        self.active = np.sort(sources)
        """Infected nodes that gossip, in runs that are not over."""
        self.alive = nodes - int(dead.sum()) // runs
        self.done = np.zeros(runs, dtype=np.bool_)
        reached = self.per_run(sources)
        self.gossiping = reached
        """The number of active nodes in each run."""
        self._infected, self._sends = [reached], [np.zeros(runs, dtype=np.int64)]
        self._end_finished_runs(reached)

    @property
    def silent(self) -> Ints:
        """The number of infected nodes in each run that have stopped."""
        return self._infected[-1] - self.gossiping

    def per_run(self, ids: Ints) -> Ints:
        """Counts how many of the nodes `ids` belong to each run."""
        if self.runs == 1:
            return np.array([len(ids)])
        return np.bincount(ids // self.nodes, minlength=self.runs)

    def base(self, ids: Ints) -> Ints | int:
        """Returns for each of the nodes `ids` the number of the first node in its run."""
        return 0 if self.runs == 1 else ids // self.nodes * self.nodes

    def drop(self, gone: Bools) -> None:
        """Stops the gossip of the active nodes that the mask `gone` marks."""
        if gone.any():
            self.gossiping = self.gossiping - self.per_run(self.active.compress(gone))
            self.active = self.active.compress(~gone)

    def susceptible(self, ids: Ints) -> Ints:
        """Returns the nodes among `ids` that can still be infected."""
        return ids.compress(self.state.take(ids) == SUSCEPTIBLE)

    def infect(self, targets: Ints) -> Ints:
        """Infects the susceptible nodes among the targets. They act from the next round on. Returns
        the newly infected nodes, each once.
        """
        fresh = self.susceptible(targets)
        # This does not use np.unique, which hashes integers since NumPy 2.3 and takes eight times
        # as long.
        fresh.sort()
        fresh = fresh.compress(np.append(fresh[1:] != fresh[:-1], True)[: len(fresh)])
        self.state[fresh] = self.round + 1
        return fresh

    def end_round(self, new: Ints, sends: Ints) -> None:
        """Counts the newly infected nodes and the sends of each run, and stops runs that are
        over."""
        self.round += 1
        more = self.per_run(new)
        reached = self._infected[-1] + more
        self.gossiping = self.gossiping + more
        self._infected.append(reached)
        self._sends.append(self._sends[-1] + sends)
        self.active = np.concatenate([self.active, new])
        self._end_finished_runs(reached)

    def _end_finished_runs(self, reached: Ints) -> None:
        over = self.gossiping == 0
        if not self.run_on:
            over |= reached == self.alive
        if (over & ~self.done).any():
            self.done |= over
            self.gossiping = np.where(self.done, 0, self.gossiping)
            self.active = self.going_on(self.active)

    def going_on(self, ids: Ints) -> Ints:
        """Returns the nodes among `ids` whose runs are not over."""
        return ids.compress(~self.done.take(ids // self.nodes)) if self.done.any() else ids

    def outcome(self, *, keep_nodes: bool) -> InfectionCurves:
        """Returns the infection curves so far. With `keep_nodes`, they include the round of each
        node's infection."""
        return InfectionCurves(
            self.alive,
            np.stack(self._infected, axis=1),
            np.stack(self._sends, axis=1),
            self.state.reshape(self.runs, self.nodes) if keep_nodes else None,
        )
