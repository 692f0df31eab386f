"""The median-counter rule: when a node stops spreading a rumor that everybody knows.

Model: Karp, Schindelhauer, Shenker and Voecking, Randomized rumor spreading (FOCS 2000). Towards a
rumor, a node is in one of four states:

- A: it has not heard the rumor.
- B: it spreads the rumor and has a counter m. A node that hears the rumor only from nodes in state
  B enters B with m = 1.
- C: it spreads the rumor for a limited number of rounds. A node enters C if it meets a node in
  state C, or if its counter exceeds the limit.
- D: it is silent.

In state B a node compares itself with all nodes that it met in the round. If more of them spread
the rumor with a counter of at least m (or are in state C) than not, m rises by 1.

Decided here, because the paper leaves constants open: the limit is 1 + ceil(log2 ln N) unless it is
set, both for the counter and for the rounds in state C. A silent partner (state A or D) counts as
one with a lower counter. Messages take effect when the node's next round begins. If all partners
are silent, a node cannot tell A from D, and by its counter alone it would never stop; so it stops
after ceil(4 ln N) rounds. Worked number: N = 256 gives a limit of 1 + ceil(log2 5.55) = 4.
"""

from __future__ import annotations

from math import ceil, log, log2

from agents.api import MessageId

COOLING = 0xFFFF
"""The counter that a node in state C puts into its messages."""


def limit(nodes: int) -> int:
    """Returns the highest value of a rumor's counter. It is also the number of rounds for which a
    node still spreads the rumor after it stops counting."""
    return 1 + max(1, ceil(log2(log(nodes)))) if nodes > 2 else 2


def max_rounds(nodes: int) -> int:
    """Returns the number of rounds after which a node stops, whatever the counters say."""
    return max(4, ceil(4 * log(nodes)))


class Heat:
    """One rumor at a node in state B or C."""

    __slots__ = ("cooled", "counter", "fresh", "higher", "met_cooling", "partners", "rounds")

    def __init__(self) -> None:
        self.counter = 1
        """The counter in state B; `COOLING` in state C."""
        self.fresh = True
        """Whether the node heard the rumor only in this round. Such a round does not count yet."""
        self.cooled = 0
        """Rounds spent in state C."""
        self.partners = 0
        """Nodes met in this round, whatever they said."""
        self.higher = 0
        """How many of these partners spread the rumor with at least this counter."""
        self.met_cooling = False
        self.rounds = 0
        """Rounds in which the node spread the rumor."""


class MedianCounter:
    """The rumors that one node spreads."""

    def __init__(self, most: int, patience: int) -> None:
        self.most = most
        self.patience = patience
        self.hot: dict[MessageId, Heat] = {}

    def start(self, id: MessageId, counter: int = 0) -> None:
        """Begins to spread a rumor that was heard from a node with this counter."""
        heat = self.hot[id] = Heat()
        if counter == COOLING:
            heat.counter = COOLING

    def met(self) -> None:
        """Counts one contact of this round, outgoing or incoming, for every rumor that this node
        spreads."""
        for heat in self.hot.values():
            heat.partners += 1

    def heard(self, id: MessageId, counter: int) -> None:
        """Records the counter with which a partner spreads a rumor that this node also spreads."""
        heat = self.hot.get(id)
        if heat is not None:
            heat.higher += counter >= heat.counter
            heat.met_cooling |= counter == COOLING

    def begin_round(self) -> None:
        """Updates each rumor's counter from the contacts of the past round, and drops the rumors
        that this node stops spreading."""
        for id, heat in list(self.hot.items()):
            if heat.counter == COOLING:
                heat.cooled += not heat.fresh
                if heat.cooled >= self.most:
                    del self.hot[id]
            elif heat.met_cooling:
                heat.counter = COOLING
            elif not heat.fresh and 2 * heat.higher > heat.partners:
                heat.counter = heat.counter + 1 if heat.counter < self.most else COOLING
            heat.rounds += 1
            if heat.rounds > self.patience:
                self.hot.pop(id, None)
            heat.partners = heat.higher = 0
            heat.met_cooling = heat.fresh = False
