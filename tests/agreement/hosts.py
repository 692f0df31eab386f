"""Runs rows of the table on hosts of the running kernel, each with a given backend.

    python -m tests.agreement.hosts netem/delay_ms nfqueue/kill

Each argument also names the folder of its results. This is all that a guest has to do.
"""

from __future__ import annotations

import gc
import os
import sys
from functools import partial
from pathlib import Path

from testbed.emulator import lab
from testbed.emulator.shaping import backend_choice
from testbed.errors import TestbedError
from testbed.progress import Progress
from testbed.records import provenance
from testbed.runner.emulation import emulate
from tests.agreement.rows import ROWS

SEED = 1
BACKENDS = {backend.name: backend for backend in backend_choice.BACKENDS}


def run(folders: list[str]) -> int:
    """Call it in a lab. Returns 1 if a row has failed."""
    status = 0
    for folder in map(Path, folders):
        print(folder, flush=True)
        backend_choice.BACKENDS = (BACKENDS[folder.parent.name],)
        try:
            emulate(ROWS[folder.name].load(folder), seed=SEED, folder=folder, progress=Progress())
        except TestbedError as error:
            print(error, file=sys.stderr)
            status = 1
    return status


if __name__ == "__main__":
    # Hashing the source and asking git would take most of a guest's time.
    provenance.code_hash = lambda more=(): "not hashed"
    os.environ["GIT_DIR"] = os.devnull
    gc.freeze()
    sys.exit(lab.run(partial(run, sys.argv[1:])))
