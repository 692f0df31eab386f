"""Sweeps options whose names later became fields of a summary's row."""

import json
from pathlib import Path

import testbed

OPTIONS = {"protocols": "./named_options.py", "nodes": 8, "repeats": 3, "plots": False}

sweep = testbed.sweep("latency", {"laws": [1, 2], "slow_timer": [3]}, simulate=True, **OPTIONS)
stored = testbed.load(sweep.run_dir)
figures = stored.cells[["laws", "slow_timer", "rounds_to_all_mean"]].mean().to_dict()
Path("figures.json").write_text(json.dumps(figures | {"in_doubt": "doubt" in stored.headline}))
