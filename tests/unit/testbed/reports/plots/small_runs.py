"""Small simulations for the tests of plots."""

from __future__ import annotations

import dataclasses
from pathlib import Path

from testbed import experiment
from testbed.progress import Progress
from testbed.records import run_directory
from testbed.records.tables import RunTables
from testbed.runner import simulation


class Runs:
    """Simulates each small experiment once."""

    def __init__(self, folder: Path) -> None:
        self._folder = folder
        self._made: dict[tuple[str, ...], RunTables] = {}

    def __call__(self, name: str, *settings: str) -> RunTables:
        key = (name, *settings)
        if key not in self._made:
            loaded = experiment.load(name, settings=settings)
            path = simulation.simulate(loaded, seed=1, folder=self._folder, progress=Progress())
            self._made[key] = run_directory.load(path)
        return self._made[key]


def on_hosts(tables: RunTables) -> RunTables:
    return dataclasses.replace(tables, manifest={**tables.manifest, "evidence": "emulated"})
