"""Gives the same sweep three times, and edits the protocol's data before the last."""

import json
from pathlib import Path

import testbed
from testbed.errors import UsageError

OPTIONS = {"protocols": "./profiled_push.py", "repeats": 1, "simulate": True, "plots": False}

Path("profiles").mkdir()
refused, folders = {}, set()
for step, targets in ("first", "1"), ("same", "1"), ("edited", "2"):
    Path("profiles/only.txt").write_text(targets)
    try:
        folders.add(testbed.sweep("latency", over={"nodes": [8]}, **OPTIONS).run_dir)
        refused[step] = False
    except UsageError as error:
        refused[step] = "profiles/only.txt has changed" in str(error) or str(error)
Path("figures.json").write_text(json.dumps(refused | {"folders": len(folders)}))
