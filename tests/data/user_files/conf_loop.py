"""A loop that rewrites the data which a protocol's module reads at its import."""

import json
from pathlib import Path

import testbed

OPTIONS = {"nodes": 16, "fan_out": 8, "repeats": 5, "seed": 1, "plots": False}

figures = {}
for targets in 1, 2, 8:
    Path("conf.json").write_text(json.dumps({"targets": targets}))
    result = testbed.simulate("latency", protocols="./conf_push.py", **OPTIONS)
    figures[f"with_{targets}"] = result.runs["rounds_to_all"].mean()
Path("figures.json").write_text(json.dumps(figures))
