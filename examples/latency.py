"""Does push gossip reach N hosts in O(log N) rounds?    sudo python3 examples/latency.py"""

import testbed  # first: it finds the libraries

import pandas as pd

SIZES, REPEATS = (8, 16, 32, 64, 128), 8

rows = []
for nodes in SIZES:
    with testbed.Network("hierarchy", nodes=nodes, depth=2) as net:
        gossip = net.start_gossip("push", fan_out=2, round_s=0.2)
        for _ in range(REPEATS):
            spread = gossip.multicast("h1").wait()
            print(spread)
            rows.append((nodes, spread.rounds, spread.core_packets))

runs = pd.DataFrame(rows, columns=["nodes", "rounds", "core_packets"])
rounds = runs.groupby("nodes")["rounds"]
axes = rounds.mean().plot(yerr=rounds.sem(), marker="o", capsize=3, ylim=0, grid=True)
axes.set_xscale("log", base=2)
axes.set_xticks(SIZES, labels=SIZES)
axes.set(xlabel="hosts N", ylabel="rounds until all hosts have the rumor")
axes.set_title(f"O(log N) would be a straight line\nmeans of {REPEATS} runs, with standard errors")
with testbed.output_folder("results") as folder:
    runs.to_csv(folder / "latency.csv", index=False)
    axes.figure.savefig(folder / "latency.png")
    print("saved", folder / "latency.png")
