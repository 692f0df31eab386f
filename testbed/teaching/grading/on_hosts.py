"""Runs solutions on emulated hosts: real sockets, and routers of the kernel."""

from __future__ import annotations

from pathlib import Path

from testbed import experiment
from testbed.analysis.verdicts import user_protocols
from testbed.errors import TestbedError
from testbed.progress import Progress
from testbed.records import run_directory
from testbed.runner import emulation

EXPERIMENT = "latency"
NODES, RUNS = 32, 10


def run_on_hosts(solution: Path, folder: Path, progress: Progress) -> str:
    """Runs the experiment `latency` with a solution on emulated hosts. Returns a sentence on how
    that went. The run directory is below `folder`."""
    try:
        loaded = experiment.load(
            EXPERIMENT,
            protocols=(str(solution.absolute()),),
            settings=(f"nodes={NODES}",),
            repeats=RUNS,
        )
        progress.expect(sum(map(emulation.expected_s, loaded.cells)))
        tables = run_directory.load(
            emulation.emulate(loaded, seed=1, folder=folder, progress=progress)
        )
    except TestbedError as error:
        return str(error)
    comparison = "; ".join(user_protocols.describe_against_push([tables]))
    return f"on {NODES} hosts, {comparison or tables.health['reasons'][0]}"
