"""How many nodes Bimodal Multicast delivers a multicast to: almost none, or almost all.

Model: Birman et al., ACM TOCS 17(2), 1999, in rounds with a barrier. In phase 1 each node gets or
loses its copy independently; if the copy is lost next to the source, no node gets one. Then in each
round every node that has the multicast sends a digest to `fan_out` others. A node that lacks the
multicast gets it in this round if digest, solicitation and retransmission all arrive. That is a
push with a loss of 1 - (1-p)^3. All nodes forget the multicast `rounds` rounds after it was sent.
The future depends only on the number of nodes that have it, so the distribution is exact.

Leaves out: limits on retransmission, rounds of one's own, crashes.
"""

import numpy as np
from numpy.typing import NDArray

from testbed.analysis.theory.push_chain import push_chain
from testbed.simulator.rounds.distinct_hits import check_ratio

Floats = NDArray[np.float64]


def exchange_loss(loss_ratio: float) -> float:
    """Returns the probability that a digest, its solicitation or the retransmission is lost:
    exchange_loss(0.1) = 0.271"""
    check_ratio("loss_ratio", loss_ratio)
    return float(1.0 - (1.0 - loss_ratio) ** 3)


def first_phase_distribution(
    nodes: int, loss_ratio: float = 0.0, shared_loss_ratio: float = 0.0
) -> Floats:
    """Returns the probabilities that 0, 1, ... `nodes` nodes, counting the source, have the
    multicast before any gossip.

    first_phase_distribution(3, loss_ratio=0.5)[1:] = [0.25, 0.5, 0.25]
    """
    check_ratio("loss_ratio", loss_ratio)
    check_ratio("shared_loss_ratio", shared_loss_ratio)
    have = np.array([0.0, 1.0])
    for _ in range(nodes - 1):
        have = np.convolve(have, [loss_ratio, 1.0 - loss_ratio])
    have *= 1.0 - shared_loss_ratio
    have[1] += shared_loss_ratio
    return have


def delivery_distribution(
    nodes: int,
    rounds: int,
    *,
    fan_out: int = 1,
    loss_ratio: float = 0.0,
    shared_loss_ratio: float = 0.0,
    send_loss_ratio: float = 0.0,
) -> Floats:
    """Returns the probabilities that 0, 1, ... `nodes` nodes have the multicast in the end.

    `loss_ratio` is the loss of every datagram at its receiver. `shared_loss_ratio` is the loss of
    the first copy next to the source; 1 means that there is no phase 1. `send_loss_ratio` is the
    loss of every datagram next to its sender. Domain: 2 <= nodes <= 2048. delivery_distribution(3,
    rounds=1, shared_loss_ratio=1.0)[1:] = [0, 1, 0]: one digest to one of two others
    """
    check_ratio("send_loss_ratio", send_loss_ratio)
    lost = 1.0 - (1.0 - loss_ratio) * (1.0 - send_loss_ratio)
    chain = push_chain(nodes, fan_out, loss_ratio=exchange_loss(lost))
    shared = 1.0 - (1.0 - shared_loss_ratio) * (1.0 - send_loss_ratio)
    have = first_phase_distribution(nodes, loss_ratio, shared)
    for _ in range(rounds):
        have = have @ chain.kernel
    return have
