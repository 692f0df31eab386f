"""Skipping idle time on the stock kernel, which is made to defer packets.

Equal records also show that its `jhash` drops the same datagrams as the simulator's.
"""

from __future__ import annotations

import gc
import os
import tempfile
from pathlib import Path

import pytest

from testbed import experiment
from testbed.analysis.queries.same_records import compare_records
from testbed.emulator import lab
from testbed.progress import Progress
from testbed.records import provenance, run_directory
from testbed.runner.emulation import emulate
from testbed.runner.simulation import simulate
from tests.vm import stock_kernel

pytestmark = [pytest.mark.vm, pytest.mark.timeout(3600)]

CELL = (
    *("protocol=push_pull", "topology=chain", "subnets=16", "nodes=16", "repeats=4", "clock=skip"),
    *("core=loss_ratio=0.02,delay_ms=5", "access=loss_ratio=0.3,delay_ms=2,jitter_ms=1"),
)
DEFERRING = """
echo 1 >/proc/sys/net/core/netdev_budget
echo 1 >/proc/sys/net/core/dev_weight
thread=$(grep -l ksoftirqd /proc/[0-9]*/comm)
chrt --idle --pid 0 $(echo $thread | cut -d/ -f3)
"""
"""A softirq then forwards a packet by one hop, and after ten of them Linux leaves the rest to
ksoftirqd. That thread runs only when the agents leave it the processor."""


def run_on_hosts() -> int:
    emulate(experiment.load("latency", settings=CELL), seed=1, folder=Path(), progress=Progress())
    return 0


def in_guest() -> int:
    # Hashing the source and asking git would take most of a guest's time.
    provenance.code_hash = lambda more=(): "not hashed"
    os.environ["GIT_DIR"] = os.devnull
    gc.freeze()
    return lab.run(run_on_hosts)


def test_hosts_equal_the_simulator_although_packets_are_deferred(stock_kernel_here: None) -> None:
    with tempfile.TemporaryDirectory() as name:
        folder, command = Path(name), f"from {__name__} import in_guest; exit(in_guest())"
        assert stock_kernel.run(["python", "-c", command], folder, DEFERRING) == 0
        hosts = run_directory.load(folder / "latency" / "latest")
        loaded = experiment.load("latency", settings=CELL)
        twin = simulate(loaded, seed=1, folder=folder / "simulated", progress=Progress())
        comparison = compare_records(hosts, run_directory.load(twin))
    print(hosts.manifest["boots"][0]["loss"], comparison)
    assert hosts.health["ok"] and not hosts.health["repeated_cells"]
    assert comparison.runs == 4 and not comparison.differences
