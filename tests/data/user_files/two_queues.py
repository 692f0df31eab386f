"""Counts the different delays of a random network, in two cells and two calls with one seed."""

import json
from pathlib import Path

import testbed

delays = set()
for _ in range(2):
    settings = {"topology": "./drawn_delays.py", "topology.queue": [1000, 2000]}
    result = testbed.simulate(
        "latency", protocol="push", settings=settings, repeats=2, seed=1, plots=False
    )
    manifest = json.loads((result.run_dir / "manifest.json").read_text())
    for cell in manifest["experiment"]["cells"]:
        delays.add(tuple(link["up"]["delay_ms"] for link in json.loads(cell["network"])["links"]))
Path("figures.json").write_text(json.dumps({"networks": len(delays)}))
