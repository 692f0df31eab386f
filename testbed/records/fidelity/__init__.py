"""Decides whether a run may be believed.

`health` voids runs that were late, and runs with losses that the experiment did not ask for. The
other modules account for every datagram. `conservation` compares the datagrams that hosts sent with
the kernel's counters. `fanout` says which hosts a multicast should reach, `reckoning` counts losses
that the experiment did not ask for, and `achieved` checks whether links lost the configured share
of packets.
"""
