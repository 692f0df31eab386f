"""Extends a run whose hosts have read only some files of a folder."""

from pathlib import Path

import testbed

Path("profiles").mkdir()
for number in range(24):
    Path(f"profiles/{number}.txt").write_text(str(1 + number % 4))
options = {"protocols": "./profiled_push.py", "nodes": 8, "fan_out": 4}
testbed.simulate("latency", **options, repeats=1, seed=1, plots=False)
testbed.simulate("", extend="latest", repeats=10, plots=False)
