"""Prints each parameter of a topology with its value."""

import json
from pathlib import Path

from topologies import catalog

values = catalog.fill("star", {})
for parameter in catalog.parameters("star"):
    print(parameter.name, values[parameter.name])
Path("figures.json").write_text(json.dumps(values))
