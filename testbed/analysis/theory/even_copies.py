"""The fraction of a stream that full packets can deliver, if copies are distributed evenly.

Model [derived here from the lecture's "Epidemic Multicast": targets are uniform]: each node gets B
b / P copies a second, and the stream has `load` times as many multicasts a second. So on average a
node gets 1 / load copies of each multicast. If the number of copies is Poisson with mean m, a node
gets none with probability exp(-m). As exp is convex, an uneven distribution of the copies only
loses more multicasts. Left out: senders that know which nodes lack a multicast, and packets that
are not full.
"""

import math


def even_copies(load: float) -> float:
    """Returns the share of a stream that is delivered if copies are spread evenly: 1 - exp(-1 /
    load), which is at most 1 / load. Domain: load > 0.

    even_copies(0.5) = 0.865, even_copies(1.0) = 0.632, even_copies(2.5) = 0.330
    """
    if load <= 0:
        raise ValueError(f"load = {load}: choose a load above 0")
    return 1 - math.exp(-1 / load)
