"""Is the core router's load O(N) or O(1)?    sudo python3 examples/core_load.py"""

import testbed

SIZES, ROUNDS = (8, 16, 32, 64, 128), 40

for nodes in SIZES:
    with testbed.Network("hierarchy", nodes=nodes, depth=1) as net:  # two subnets
        # Few packets take longer to count precisely.
        for protocol, rounds in ("push", ROUNDS), ("topology_aware", 4 * ROUNDS):
            gossip = net.start_gossip(protocol, fan_out=4, round_s=0.2)
            gossip.multicast("h1").wait()  # from now on, all hosts gossip
            packets = gossip.core_load(rounds)
            print(f"{protocol}, {nodes} hosts: {packets:.1f} packets a round through the core")
            result = gossip.save("my_core_load", claims=["C11", "C12"])
result.show()
