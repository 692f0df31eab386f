"""Streams on hosts and in the simulator: no figure of the lecture's comparison differs."""

from __future__ import annotations

from pathlib import Path

import pytest

from benchmarks import agreement
from testbed import experiment
from testbed.progress import Progress
from testbed.records import run_directory
from testbed.runner import simulation
from testbed.runner.emulation import emulate
from tests.lateness import assert_healthy

pytestmark = [pytest.mark.long, pytest.mark.network, pytest.mark.in_lab]

SETTINGS = (
    *("protocol=tree,srm,rmtp,pbcast", "nodes=8", "loss_ratio=0.1"),
    *("messages=6", "concurrent=6"),
)
CELLS = {("tree", "ack"), ("tree", "nak"), ("srm", ""), ("rmtp", ""), ("pbcast", "")}
LEVEL = 1e-5
"""Of all figures together. A test is run often, and t-tests of a dozen skewed counts err more often
than they say: of 15 simulated pairs one had p = 0.004."""


@pytest.mark.thorough
def test_streams_on_hosts_differ_in_no_figure_from_simulated_ones(tmp_path: Path) -> None:
    hosts = experiment.load("third_approach", settings=SETTINGS, repeats=12)
    twins = experiment.load("third_approach", settings=SETTINGS, repeats=48)
    emulated = run_directory.load(
        emulate(hosts, seed=7, folder=tmp_path / "hosts", progress=Progress())
    )
    simulated = run_directory.load(
        simulation.simulate(twins, seed=8, folder=tmp_path / "simulated", progress=Progress())
    )
    assert emulated.health["unexplained"] == []
    rows = agreement.compared(emulated, simulated)
    voided = set(emulated.runs.loc[emulated.runs["voided"].astype(bool), "reasons"].map(str))
    compared = set(zip(rows["protocol"], rows["variant"], strict=True))
    if compared < CELLS:
        assert_healthy(emulated)
    assert compared == CELLS, voided
    differ = rows[rows["p_holm"] < LEVEL]
    assert [agreement.told(row) for row in differ.to_dict("records")] == []
