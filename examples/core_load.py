"""Is the core router's load O(N) or O(1)?    sudo python3 examples/core_load.py"""

import testbed  # first: it finds the libraries

import pandas as pd

SIZES, ROUNDS = (16, 32, 64), 40

load = pd.DataFrame()
for nodes in SIZES:
    with testbed.Network("hierarchy", nodes=nodes, depth=1) as net:  # two subnets
        for protocol in ("push", "topology_aware"):
            gossip = net.start_gossip(protocol, fan_out=2, round_s=0.2)
            gossip.multicast("h1").wait()  # from now on, all hosts gossip
            load.loc[nodes, protocol] = packets = gossip.core_load(ROUNDS)
            print(f"{protocol}, {nodes} hosts: {packets:.1f} packets a round through the core")

axes = load.plot(style=["o-", "s--"], xticks=SIZES, ylim=0, grid=True)
axes.set(xlabel="hosts N", ylabel="packets a round through the core")
axes.set_title(f"The core's load while all hosts gossip\nmeans of {ROUNDS} rounds")
with testbed.output_folder("results") as folder:
    load.to_csv(folder / "core_load.csv", index_label="nodes")
    axes.figure.savefig(folder / "core_load.png")
    print("saved", folder / "core_load.png")
