"""Varies an option of its own before one of the testbed's. The order decides the cells' seeds."""

import json
from pathlib import Path

import testbed

OPTIONS = {"protocols": "./named_options.py", "nodes": 8, "repeats": 3, "seed": 1, "plots": False}

cells = testbed.simulate("latency", laws=[1, 2], fan_out=[1, 3], **OPTIONS).cells
figures = {"laws": cells["rounds_to_all_mean"][1]}
Path("figures.json").write_text(json.dumps(figures))
