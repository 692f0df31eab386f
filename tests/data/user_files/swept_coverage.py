"""Sweeps an option whose name later became a metric, and reads its values in three ways."""

import json
import subprocess
import sys
from pathlib import Path

import pandas as pd

import testbed

COMMAND = "sweep latency --protocol ./patchy.py --over coverage=0.5,1 --set nodes=8 --repeats 2"

arguments = [sys.executable, "-m", "testbed", *COMMAND.split(), "--simulate", "--no-plots"]
document = json.loads(subprocess.check_output([*arguments, "--json"]))
folder = Path(document["table"]).parent
tables = {
    "json": pd.DataFrame(document["rows"]),
    "csv": pd.read_csv(folder / "trials.csv"),
    "cells": testbed.load(folder).cells,
}
figures = {name: table["coverage"].mean() for name, table in tables.items()}
Path("figures.json").write_text(json.dumps(figures))
