"""Runs a solution on emulated hosts, and prints one line with the result:

python -m testbed.teaching.grading.on_hosts FILE FOLDER
"""

import sys
from pathlib import Path

from testbed import experiment
from testbed.errors import TestbedError
from testbed.progress import Progress
from testbed.records import run_directory
from testbed.runner import emulation
from testbed.verdicts import user_protocols

EXPERIMENT = "latency"
NODES, RUNS = 32, 10


def run_on_hosts(solution: Path, folder: Path) -> str:
    """Runs the experiment `latency` with a solution on emulated hosts. Returns a sentence on how
    that went. The run directory is below `folder`."""
    try:
        loaded = experiment.load(
            EXPERIMENT,
            protocols=(str(solution.absolute()),),
            settings=(f"grid.nodes={NODES}",),
            repeats=RUNS,
        )
        tables = run_directory.load(
            emulation.emulate_in_lab(loaded, seed=1, folder=folder, progress=Progress())
        )
    except TestbedError as error:
        return str(error)
    comparison = "; ".join(user_protocols.describe_against_push([tables]))
    return f"on {NODES} hosts, {comparison or tables.health['reasons'][0]}"


if __name__ == "__main__":
    print(run_on_hosts(*map(Path, sys.argv[1:])))
