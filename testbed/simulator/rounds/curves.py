"""The result of the engines of synchronous rounds: curves with a row for each run."""

from dataclasses import dataclass

import numpy as np
from numpy.typing import NDArray

Ints = NDArray[np.int64]
Floats = NDArray[np.float64]


@dataclass(frozen=True, slots=True)
class InfectionCurves:
    """Runs with the same parameters. A run ends when all nodes are infected, or none gossips any
    more."""

    alive: int
    """The number of nodes that can be infected."""
    infected: Ints
    """[run, round]: nodes infected by the end of the round; round 0 is the start. Nodes that
    crash later stay counted. Constant after the run's end."""
    sends: Ints
    """[run, round]: datagrams sent up to the end of the round to contact another node: pushes,
    pull requests or calls. Answers are not counted."""
    infected_round: NDArray[np.int16] | None = None
    """[run, node]: the round of a node's infection, -1 never, -2 dead from the start."""

    @property
    def runs(self) -> int:
        return len(self.infected)

    def rounds_to(self, target: int) -> Floats:
        """Returns the first round after which `target` nodes are infected, for each run; infinite
        if there is none."""
        reached = self.infected >= target
        first: Floats = reached.argmax(axis=1).astype(np.float64)
        first[~reached.any(axis=1)] = np.inf
        return first

    @property
    def rounds_to_all(self) -> Floats:
        """Rounds until all nodes are infected; infinite if some never are."""
        return self.rounds_to(self.alive)

    @property
    def rounds_to_half(self) -> Floats:
        """Rounds until at least half of the nodes are infected; infinite if they never are."""
        return self.rounds_to((self.alive + 1) // 2)

    @property
    def infected_at(self) -> Floats:
        """[run, i]: the round in which node number i + 1 was infected, inf if never."""
        order = np.arange(1, self.alive + 1)
        rounds = [np.searchsorted(run, order).astype(np.float64) for run in self.infected]
        times: Floats = np.array(rounds)
        times[times == self.infected.shape[1]] = np.inf
        return times

    @property
    def residue(self) -> Floats:
        """The share of nodes that are never infected, 0..1."""
        return 1.0 - self.infected[:, -1] / self.alive

    @property
    def total_sends(self) -> Ints:
        """Datagrams sent until the end of the run."""
        return self.sends[:, -1]


def join(alive: int, parts: list[InfectionCurves]) -> InfectionCurves:
    """Joins blocks of runs. The last values of a block with fewer rounds are repeated."""
    columns = np.arange(max(part.infected.shape[1] for part in parts))

    def pad_curve(curve: Ints) -> Ints:
        return curve.take(columns, axis=1, mode="clip")

    rounds = [part.infected_round for part in parts if part.infected_round is not None]
    return InfectionCurves(
        alive,
        np.concatenate([pad_curve(part.infected) for part in parts]),
        np.concatenate([pad_curve(part.sends) for part in parts]),
        np.concatenate(rounds) if rounds else None,
    )
