"""A script that saves gossip with two cores, and reads the saved files."""

import json
from pathlib import Path

import testbed

with testbed.Network("two_subnets", nodes=4) as net:
    for core in "r0", "r1":
        gossip = net.start_gossip("push", round_s=0.3, core=core)
        gossip.multicast("h1").wait()
        result = gossip.save("cores", plots=False)
figures = {"has_verdicts": Path("results/cores/latest/verdicts.json").exists()}
figures |= {"last_variant": int(result.cells["variant"].max()), "runs": len(result.runs)}
Path("figures.json").write_text(json.dumps(figures))
