"""Decides whether a run is accurate enough to be analysed.

`health` voids (excludes) runs in which the machine fell behind or packets were lost unexpectedly;
`expected_lateness` exempts the lateness that a fault explains. The other modules account for every
datagram. `conservation` compares the `packet_counts` of agents and kernel, `multicast_reach` says
which hosts a multicast should reach, `unplanned_loss` counts unexpected losses, and `achieved_loss`
checks whether links lost the configured fraction of packets.
"""
