"""Sets a protocol's option whose name became a keyword later."""

import json
from pathlib import Path

import testbed

result = testbed.simulate(
    "latency", protocols="./few.py", nodes=8, repeats=2, metrics="traffic", plots=False
)
Path("figures.json").write_text(json.dumps({"metrics": result.cells["metrics"][0]}))
