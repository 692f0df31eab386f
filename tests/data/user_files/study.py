"""A script that simulates, and saves its figures as JSON."""

from pathlib import Path

import testbed

result = testbed.simulate(
    "latency", protocols="push", nodes=16, loss_ratio=0.3, repeats=5, seed=1, plots=False
)
Path("figures.json").write_text(result.runs[["rounds_to_all", "traffic"]].mean().to_json())
