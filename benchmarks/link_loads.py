"""What it costs a simulation to count at every router and link.

    python benchmarks/link_loads.py [--repeats 3]

Simulates each workload up to its summary, in turns with and without the tables `routers` and
`links`. Without them, no path is resolved into its links, nothing is added up or written, and the
metrics of the busiest router and link have no work. The count of each datagram by its path stays,
because the core's counts need it. Prints the median processor times.
"""

from __future__ import annotations

import argparse
import gc
import statistics
import sys
import tempfile
import time
from contextlib import ExitStack
from pathlib import Path
from unittest.mock import patch

sys.path.insert(0, str(Path(__file__).resolve().parent.parent))

from testbed import experiment
from testbed.evaluation.rows import cell_summary
from testbed.progress import Progress
from testbed.records import run_directory
from testbed.runner.simulation import simulate

WORKLOADS = {
    "two subnets, 64 hosts, 100 multicasts": "latency nodes=64 repeats=100",
    "two subnets, 256 hosts, saturated": "core_load nodes=256 rounds=200",
    "fat-tree, k = 8, 128 hosts, saturated": "core_load topology=fat_tree k=8 nodes=128 rounds=400",
    "ring of 128, 256 hosts, 30 multicasts": "latency topology=ring subnets=128 nodes=256 "
    "repeats=30",
}
COUNTING = (
    "testbed.simulator.events.traffic._list_places",
    "testbed.simulator.events.traffic.Traffic.sum_by_place",
    "testbed.runner.run_tables.RunTableBuffer.add_load",
)


def seconds(workload: str, *, counts: bool) -> float:
    name, *settings = workload.split()
    loaded = experiment.load(name, settings=[*settings, "loss_ratio=0"], protocols=["push"])
    with ExitStack() as stack:
        folder = Path(stack.enter_context(tempfile.TemporaryDirectory()))
        for function in () if counts else COUNTING:
            stack.enter_context(patch(function, lambda *_, **__: None))
        gc.collect()
        began = time.process_time()
        tables = run_directory.load(simulate(loaded, seed=1, folder=folder, progress=Progress()))
        cell_summary.summarize_cells(tables)
        assert tables.links.empty != counts
        return time.process_time() - began


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__.split("\n")[0])
    parser.add_argument("--repeats", type=int, default=3, help="of each workload (default 3)")
    repeats = parser.parse_args().repeats
    seconds("latency nodes=8 repeats=2", counts=True)  # loads the libraries
    print(f"{'':40} {'core only':>10} {'everywhere':>11}")
    for title, workload in WORKLOADS.items():
        turns = [[seconds(workload, counts=each) for each in (False, True)] for _ in range(repeats)]
        core, everywhere = map(statistics.median, zip(*turns, strict=True))
        print(f"{title:40} {core:8.2f} s {everywhere:9.2f} s {everywhere / core - 1:+6.0%}")
    return 0


if __name__ == "__main__":
    sys.exit(main())
