"""Is the core router's load O(N) or O(1)?    sudo python3 examples/core_load.py"""

import testbed

SIZES, ROUNDS = (8, 16, 32, 64, 128), 40

for nodes in SIZES:
    with testbed.Network("hierarchy", nodes=nodes, depth=1) as net:  # two subnets
        # A low packet rate takes more rounds to measure precisely.
        for protocol, rounds in ("push", ROUNDS), ("topology_aware", 6 * ROUNDS):
            gossip = net.start_gossip(protocol, fan_out=4, round_s=0.2)
            packets = gossip.measure_load(rounds)  # while all hosts gossip
            print(f"{protocol}, {nodes} hosts: {packets:.1f} packets per round through the core")
            gossip.save("my_core_load", claims=["C11", "C12"], plots=False)
gossip.save("my_core_load").show()  # now with the plots
