"""Does gossip take twice as long if half the packets are lost?    sudo python3 examples/loss.py"""

import testbed  # first: it finds the libraries

import pandas as pd

LOSSES, REPEATS = (0, 0.25, 0.5, 0.75), 8

rows = []
with testbed.Network("hierarchy", nodes=32, depth=2) as net:
    gossip = net.start_gossip("push", fan_out=2, round_s=0.2)
    for loss in LOSSES:
        net.set_loss(loss)
        for _ in range(REPEATS):
            spread = gossip.multicast("h1").wait()
            print(f"{loss:.0%} loss: {spread}")
            rows.append((loss, spread.rounds, spread.core_packets))

runs = pd.DataFrame(rows, columns=["loss", "rounds", "core_packets"])
rounds = runs.groupby("loss")["rounds"]
means = rounds.mean()
axes = means.plot(yerr=rounds.sem(), marker="o", capsize=3, label="measured", grid=True)
axes.plot(LOSSES, means.loc[0] / (1 - means.index), "--", label="rounds without loss / (1 - loss)")
axes.set(xlabel="share of packets lost", ylabel="rounds until all hosts have the rumor", ylim=0)
axes.set_title(f"Push gossip among 32 hosts\nmeans of {REPEATS} runs, with standard errors")
axes.legend()
with testbed.output_folder("results") as folder:
    runs.to_csv(folder / "loss.csv", index=False)
    axes.figure.savefig(folder / "loss.png")
    print("saved", folder / "loss.png")
