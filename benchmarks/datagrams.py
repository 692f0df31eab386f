"""Measures the agents' processor time for a datagram while multicasts spread in real time.

    python benchmarks/datagrams.py [SETTING...]

It runs a cell of `latency`; a setting such as nodes=256 changes the cell. The time is that of all
the runner's child processes, from their start to their end. So it includes the rounds in which a
node sends nothing, and the routers, which work within the sender's system call.
"""

from __future__ import annotations

import argparse
import os
import sys
import tempfile
from functools import partial
from pathlib import Path

sys.path.insert(0, str(Path(__file__).resolve().parent.parent))

from testbed import experiment
from testbed.emulator import lab
from testbed.progress import Progress
from testbed.records import run_directory
from testbed.runner import emulation

CELL = ["protocol=push", "nodes=64", "repeats=100", "round_s=0.6"]
"""With shorter rounds, a busy machine would repeat runs at another pace."""


def measure(settings: list[str]) -> str:
    loaded = experiment.load("latency", settings=[*CELL, *settings])
    with tempfile.TemporaryDirectory() as folder:
        path = emulation.emulate(loaded, seed=1, folder=Path(folder), progress=Progress())
        times = os.times()
        tables = run_directory.load(path)
    sent = sum(network["datagrams"] for network in tables.manifest["boots"])
    user_us, kernel_us = 1e6 * times.children_user / sent, 1e6 * times.children_system / sent
    return (
        f"{user_us + kernel_us:.0f} µs a datagram, {kernel_us:.0f} of them in the kernel; "
        f"{sent:,} datagrams, {tables.health['repeated_runs']} runs repeated"
    )


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__.split("\n\n")[0])
    parser.add_argument("settings", nargs="*", help=f"after {' '.join(CELL)}")
    print(lab.call(partial(measure, parser.parse_args().settings)))


if __name__ == "__main__":
    main()
