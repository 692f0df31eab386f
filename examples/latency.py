"""Does push gossip reach N hosts in O(log N) rounds?    sudo python3 examples/latency.py"""

import testbed

SIZES, REPEATS = (8, 16, 32, 64, 128), 20

for nodes in SIZES:
    with testbed.Network("hierarchy", nodes=nodes, depth=2) as net:
        gossip = net.start_gossip("push", fan_out=2, round_s=0.2)
        for _ in range(REPEATS):
            print(gossip.multicast("h1").wait())
    result = gossip.save("my_latency")  # each size joins the same result
result.show()
