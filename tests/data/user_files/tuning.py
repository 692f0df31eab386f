"""The settings of a study, and its table of results."""

import json
from pathlib import Path

TARGETS = 1


def record(name, value):
    file = Path("figures.json")
    table = json.loads(file.read_text())
    file.write_text(json.dumps({**table, name: value}))
