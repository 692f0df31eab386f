"""How often a node gossips with a far part of the network if it prefers near partners.

Model: a partner at distance d is chosen with probability proportional to Q(d)^-a, where Q(d) counts
the nodes within distance d [Demers et al. 1987, section 3]. Distances are nested groups: the node's
subnet, its site and so on.
"""

from collections.abc import Sequence


def far_share(groups: Sequence[int], power: float) -> float:
    """The probability that a partner lies outside the second largest group of a node.

    `groups` are the sizes of the nested groups, from the subnet to all nodes. far_share((8, 16, 32,
    64), 0) = 0.508, far_share((8, 16, 32, 64), 2) = 0.0476
    """
    inside = (1, *groups[:-1])
    weights: list[float] = [(n - m) * n**-power for n, m in zip(groups, inside, strict=True)]
    return weights[-1] / sum(weights)
