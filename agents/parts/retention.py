"""Six rules for how long a node continues to send a rumor.

- `rounds`: for R = ceil(c ln n) of the node's own rounds after receipt, with n = N-1.
- `age`: until the rumor is R rounds old. Every copy carries the age, so all nodes stop then.
- `infect_and_die`: for one round.
- `counter`: until the node has sent k_counter copies.
- `coin`: after each copy, the node stops with probability 1/k_counter.
- `forever`: the node never stops. This measures the time until every node has the rumor.

`counter` and `coin` are the *blind* rules of Demers et al. (PODC 1987): a one-way push gets no
feedback, so every send tests the interest. They may stop in the middle of a round. The rules leave
different shares of nodes without the rumor, so never mix them in one comparison.

Worked number: c = 2 and N = 1001 give R = ceil(2 ln 1000) = 14.
"""

from __future__ import annotations

from dataclasses import dataclass
from math import ceil, inf, log
from random import Random

from agents.options import OptionError, option

KINDS = ("rounds", "age", "infect_and_die", "counter", "coin", "forever")
WHEN = (
    "rounds: after R of the node's own rounds; age: when the rumor is R rounds old; "
    "infect_and_die: after 1 round; counter: after k_counter sends; coin: with probability "
    "1/k_counter after each send; forever: never"
)
MAX_AGE = 0xFFFF  # two bytes on the wire


@dataclass(frozen=True)
class RumourOptions:
    """The options of protocols that push rumors. The defaults are the lecture's values."""

    fan_out: int = option(2, unit="targets", low=1, help="targets per rumor and round (b)")
    replacement: bool = option(
        True, help="whether a node can choose the same target twice in one round"
    )
    retention: str = option(
        "rounds", choices=KINDS, help=f"when a node stops gossiping a rumor. {WHEN}"
    )
    c: float = option(
        2.0,
        low=0.01,
        high=100,
        help="sets R = ceil(c ln(N-1)) for N nodes, if retention is rounds or age",
    )
    k_counter: int = option(
        2,
        unit="sends",
        low=1,
        help="sends before a node stops, if retention is counter (exactly) or coin (on average)",
    )

    def check(self, nodes: int) -> None:
        """Raises `OptionError` if the fan-out does not fit a group of `nodes` nodes."""
        check_fan_out(self.fan_out, nodes, type(self).fan_out)


def check_fan_out(fan_out: int, nodes: int, default: int) -> None:
    """Raises `OptionError` if a node has fewer than `fan_out` other nodes."""
    others = max(nodes - 1, 0)
    if fan_out > others:
        raise OptionError(
            f"fan_out={fan_out}: with {nodes} nodes, each has only {others} peer(s); choose "
            f"fan_out <= {others} or more nodes (default {default})"
        )


def round_limit(c: float, nodes: int) -> int:
    """Returns the rounds R = ceil(c ln(N-1)) for which a rumor is sent, but at least 1. Two nodes
    would otherwise never send, since ln 1 = 0."""
    return max(1, ceil(c * log(nodes - 1))) if nodes > 2 else 1


@dataclass(frozen=True, slots=True)
class Retention:
    """One rule with its numbers. `hold` makes the state of one rumor at one node."""

    kind: str
    limit: float
    """Number of rounds in which the node sends a rumor; infinite for rules that count copies."""
    k_counter: int

    @classmethod
    def of(cls, options: RumourOptions, nodes: int) -> Retention:
        """Returns the retention rule that the options give for a group of `nodes` nodes."""
        kind = options.retention
        limit: float = inf
        if kind in ("rounds", "age"):
            limit = round_limit(options.c, nodes)
        elif kind == "infect_and_die":
            limit = 1
        return cls(kind, limit, options.k_counter)

    def hold(self, age: int = 0) -> RetentionState:
        """Makes the state of a rumor that starts here (age 0), or arrives with this age."""
        return RetentionState(self, age)


class RetentionState:
    """Whether this node still sends one rumor. `age` is the age that its copies carry."""

    __slots__ = ("_over", "_rounds", "_rule", "_sends", "age")

    def __init__(self, rule: Retention, age: int) -> None:
        self.age = age
        self._rule = rule
        self._rounds = age if rule.kind == "age" else 0
        self._sends = 0
        self._over = False

    @property
    def active(self) -> bool:
        """Whether the node sends the rumor in its next round."""
        return not self._over and self._rounds < self._rule.limit

    def begin_round(self) -> None:
        """Counts a round in which the node sends the rumor, and ages the rumor by one round."""
        self._rounds += 1
        if self.age < MAX_AGE:
            self.age += 1

    def sent(self, rng: Random) -> bool:
        """Counts a sent copy of the rumor. Returns whether the node may send more copies in this
        round."""
        self._sends += 1
        if self._rule.kind == "counter":
            self._over = self._sends >= self._rule.k_counter
        elif self._rule.kind == "coin":
            self._over = rng.random() < 1 / self._rule.k_counter
        return not self._over

    def heard(self, age: int) -> None:
        """Raises the rumor's age to that of a received copy, if the retention rule is `age`."""
        if self._rule.kind == "age" and age > self.age:
            self._rounds = self.age = age
