"""Gives a sweep again that an earlier version has finished in the same folder."""

import json
from pathlib import Path

import testbed

OPTIONS = {"nodes": 8, "repeats": 2, "simulate": True, "plots": False}

first = testbed.sweep("latency", {"fan_out": [1, 2]}, **OPTIONS)
for file in first.run_dir / "sweep.json", *first.run_dir.glob("*/2*/manifest.json"):
    file.write_text(json.dumps(json.loads(file.read_text()) | {"code": "of an earlier version"}))
second = testbed.sweep("latency", {"fan_out": [1, 2]}, **OPTIONS)
figures = {"trials": len(second.trials), "is_new_folder": second.run_dir != first.run_dir}
Path("figures.json").write_text(json.dumps(figures))
