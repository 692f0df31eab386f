"""Gives the command of a result that 0.2.0 has stored. Later versions group its hosts otherwise."""

import json
import shlex
import subprocess
import sys
from pathlib import Path

import testbed

words = shlex.split(json.loads(Path("stored_ring/manifest.json").read_text())["command"])
subprocess.run([sys.executable, "-m", *words, "--no-plots"], cwd="stored_ring", check=True)
runs = testbed.load("stored_ring/results/latency/latest").runs
Path("figures.json").write_text(json.dumps({"runs": len(runs), "residue": runs["residue"].mean()}))
