"""Decides whether a run may be judged.

`health` voids runs that were late, and runs with losses that the experiment did not ask for;
`expected_lateness` exempts the lateness that a fault explains. The other modules account for every
datagram. `conservation` compares the `packet_counts` of agents and kernel, `multicast_reach` says
which hosts a multicast should reach, `unplanned_loss` counts unexpected losses, and `achieved_loss`
checks whether links lost the configured share of packets.
"""
