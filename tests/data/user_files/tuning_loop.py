"""A loop that sets a variable of a module, which also keeps the table of results."""

from pathlib import Path

import tuning

import testbed

OPTIONS = {"nodes": 16, "fan_out": 8, "repeats": 3, "seed": 1, "plots": False}

Path("figures.json").write_text("{}")
for targets in 1, 2, 8:
    tuning.TARGETS = targets
    result = testbed.simulate("latency", protocols="./tuned_push.py", **OPTIONS)
    tuning.record(f"with_{targets}", result.runs["rounds_to_all"].mean())
