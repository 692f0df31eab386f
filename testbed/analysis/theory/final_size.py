"""The fraction of a finite group that infect-and-die push misses.

Model: each infected node sends `fan_out` messages, each to one of the N-1 others, drawn with
replacement. The order of the messages does not change whom they reach, so they are sent one by one
until none is left. That is exact, and includes the epidemics that die out early. For large
groups it tends to 1 - r, where r = 1 - exp(-b r), and b is the number of a node's messages that
arrive [Kermack & McKendrick 1927].
"""

import numpy as np


def infect_and_die_residue(nodes: int, fan_out: int, loss_ratio: float = 0.0) -> float:
    """The mean residue with one source. Domain: nodes >= 2, fan_out >= 1.

    infect_and_die_residue(3, 1) = 0.1667: the second node picks the third in half of the runs.
    """
    infects = (1 - loss_ratio) * (nodes - np.arange(nodes)) / (nodes - 1)
    chance = np.zeros(nodes + 1)  # that so many nodes are infected
    chance[1] = 1
    for sender in range(1, nodes):
        for _ in range(fan_out):
            # Epidemics with fewer infected nodes have ended.
            moved = chance[sender:-1] * infects[sender:]
            chance[sender:-1] -= moved
            chance[sender + 1 :] += moved
    return float(chance @ np.arange(nodes, -1, -1) / nodes)
