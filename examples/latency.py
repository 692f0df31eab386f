"""Does push gossip reach N hosts in O(log N) rounds?    sudo python3 examples/latency.py"""

import testbed

SIZES, REPEATS = (8, 16, 32, 64, 128), 60

for nodes in SIZES:
    with testbed.Network("hierarchy", nodes=nodes, depth=2) as net:
        gossip = net.start_gossip("push", fan_out=2, round_s=0.5)  # long, for a busy machine
        rounds = [spread.rounds for spread in gossip.measure_spread(REPEATS, source="random")]
        print(f"{nodes} hosts: {min(rounds):.1f} to {max(rounds):.1f} rounds")
    gossip.save("my_latency", claims=["C1"], plots=False)  # each size joins the same result
gossip.save("my_latency").show()  # now with the plots
