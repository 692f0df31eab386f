"""The parameters of an epidemic in synchronous rounds with uniform targets. All engines take them.

Model: rounds with a barrier (SYNC); every node acts on the state at the round's start and draws its
targets among all the others, dead ones included. These fields mean the same for the engine of
single nodes (`rounds.uniform`), the counts engine (`counts`) and the exact chains
(`testbed.analysis.theory`).
"""

from dataclasses import dataclass

from agents.options import suggest_names
from testbed.errors import UsageError

PROTOCOLS = ("push", "pull", "push_pull")

# The engine that draws every node stores the round of its infection in 16 bits.
LAST_ROUND = 32_000


@dataclass(frozen=True, slots=True, kw_only=True)
class EpidemicParameters:
    """One multicast by uniform gossip. Raises UsageError for a value outside its domain."""

    nodes: int
    protocol: str = "push"
    """push, pull or push_pull."""
    fan_out: int = 1
    """Targets that a node draws in a round."""
    replacement: bool = False
    """Whether a node may draw the same target twice in a round."""
    loss_ratio: float = 0.0
    """The probability that a datagram is lost, 0..1, independently of the others."""
    legs: int = 2
    """How many datagrams of a pull can be lost: 2 (request and answer) or 1."""
    crashed: int = 0
    """Nodes that are dead from the start. The other nodes do not know that. A source is never
    dead."""
    crash_ratio: float = 0.0
    """The probability that an infected node crashes at the start of a round, before it acts,
    0..1."""
    own_rounds: int | None = None
    """Rounds in which a node gossips after its infection; None means for ever. Only for push."""
    sources: int = 1
    """Nodes infected at the start."""
    max_rounds: int = LAST_ROUND
    """The number of rounds after which a run ends in any case."""

    def __post_init__(self) -> None:
        if self.protocol not in PROTOCOLS:
            raise UsageError(
                f"unknown protocol: {self.protocol}; {suggest_names(self.protocol, PROTOCOLS)}"
            )
        self._check_range("nodes", 2, 2**40)
        self._check_range("fan_out", 1, 2**16 if self.replacement else self.nodes - 1)
        self._check_range("loss_ratio", 0.0, 1.0)
        self._check_range("legs", 1, 2)
        self._check_range("crashed", 0, self.nodes - 1)
        self._check_range("crash_ratio", 0.0, 1.0)
        self._check_range("sources", 1, self.alive)
        self._check_range("max_rounds", 1, LAST_ROUND)
        if self.own_rounds is not None:
            if self.protocol != "push":
                raise UsageError(
                    f"own_rounds = {self.own_rounds}: this limit applies only to the protocol "
                    "push; remove it"
                )
            self._check_range("own_rounds", 1, LAST_ROUND)
        endless = self.own_rounds is None and not self.crash_ratio and self.alive > self.sources
        if self.loss_ratio == 1.0 and endless and self.max_rounds == LAST_ROUND:
            raise UsageError("loss_ratio = 1: the run would never end; set max_rounds")

    @property
    def alive(self) -> int:
        """The number of nodes that can be infected."""
        return self.nodes - self.crashed

    @property
    def pushes(self) -> bool:
        return self.protocol != "pull"

    @property
    def pulls(self) -> bool:
        return self.protocol != "push"

    @property
    def pull_success(self) -> float:
        """The probability that a pull from a gossiping node is answered."""
        return (1.0 - self.loss_ratio) ** self.legs

    def _check_range(self, name: str, low: float, high: float) -> None:
        value = getattr(self, name)
        if not low <= value <= high:  # false for nan too
            raise UsageError(f"{name} = {value} is not within {low}..{high}")
