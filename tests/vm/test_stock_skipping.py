"""Skipping idle time on the stock kernel, which is made to defer packets."""

from __future__ import annotations

import gc
import os
import tempfile
from pathlib import Path

import pytest

from testbed import experiment
from testbed.emulator import lab
from testbed.progress import Progress
from testbed.records import provenance, run_directory
from testbed.runner.emulation import emulate
from tests.vm import stock_kernel

pytestmark = [pytest.mark.vm, pytest.mark.timeout(3600)]

CLOCKS = ("skip", "real")
CELL = ("protocol=push", "topology=chain", "subnets=32", "nodes=32", "repeats=1", "round_s=0.5")
DEFERRING = """
echo 1 >/proc/sys/net/core/netdev_budget
echo 1 >/proc/sys/net/core/dev_weight
thread=$(grep -l ksoftirqd /proc/[0-9]*/comm)
chrt --idle --pid 0 $(echo $thread | cut -d/ -f3)
"""
"""A softirq then forwards a packet by one hop, and after ten of them Linux leaves the rest to
ksoftirqd. That thread runs only when the agents leave it the processor."""


def run_both() -> int:
    for clock in CLOCKS:
        loaded = experiment.load("latency", settings=[*CELL, f"clock={clock}"])
        emulate(loaded, seed=1, folder=Path(clock), progress=Progress())
    return 0


def in_guest() -> int:
    # Hashing the source and asking git would take most of a guest's time.
    provenance.code_hash = lambda more=(): "not hashed"
    os.environ["GIT_DIR"] = os.devnull
    gc.freeze()
    return lab.run(run_both)


def test_the_clock_waits_for_deferred_packets(stock_kernel_here: None) -> None:
    with tempfile.TemporaryDirectory() as folder:
        command = ["python", "-c", f"from {__name__} import in_guest; exit(in_guest())"]
        assert stock_kernel.run(command, Path(folder), DEFERRING) == 0
        both = [run_directory.load(Path(folder, clock, "latency", "latest")) for clock in CLOCKS]
        assert all(each.health["ok"] and not each.health["in_real_time"] for each in both)
        assert both[0].manifest["boots"][0]["skipped_s"] > 0
        skipped, real = (
            each.deliveries.merge(each.runs[["run", "seed"]]).set_index(["seed", "host"])["time_ns"]
            for each in both
        )
    assert len(skipped) == 32 and (skipped - real).abs().max(skipna=False) < 0.05 * 0.5e9
