"""Validations without a network."""

from __future__ import annotations

from pathlib import Path
from typing import Any

import pytest

from testbed.experiment import Experiment
from testbed.runner import emulation, simulation
from testbed.runner.workers import work_queue


@pytest.fixture
def ran(monkeypatch: pytest.MonkeyPatch) -> list[str]:
    """The experiments run so far; each is simulated in place of an emulation."""
    names: list[str] = []

    def emulate(experiment: Experiment, *, load_controller: object = None, **more: Any) -> Path:
        names.append(experiment.name)
        return simulation.simulate(experiment, **more)

    monkeypatch.setattr(emulation, "emulate", emulate)
    monkeypatch.setattr(emulation, "emulate_in_lab", simulation.simulate)
    monkeypatch.setattr(
        work_queue, "count_affordable_workers", lambda: 1
    )  # so they run in this process
    return names
