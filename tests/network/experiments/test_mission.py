"""The testbed's purpose from end to end: agents on a hierarchy with loss, the core's counters, the
verdicts on latency and load, and their plots."""

from __future__ import annotations

from pathlib import Path

import pandas as pd
import pytest
from matplotlib.image import imread

import testbed
from testbed.emulator import abilities
from testbed.verdicts.verdict import REFUTED, SUPPORTED

pytestmark = pytest.mark.network

SIZES = [8, 16, 32, 64, 128]
NETWORK = {"topology": "hierarchy", "loss_ratio": 0.2, "nodes": SIZES}
MAY_STAY_OPEN = {("C12", "time: form"), ("C12", "time: constant")}
"""So few runs sometimes leave these two parts open."""


def validate(claims: list[str], folder: Path, **settings):
    validation = testbed.validate(
        claims, variant="quick", simulate=False, seed=1, results=folder, progress=False, **settings
    )
    for result in validation.experiments:
        assert result.tables.evidence == "emulated"
        # The testbed chooses the pace, so a busy machine is no excuse here.
        assert result.tables.health["reasons"] == []
    return validation


def test_the_testbed_finds_no_obstacle_where_the_machine_has_namespaces() -> None:
    """With an obstacle, validations would only simulate, and `start_network` would skip."""
    assert abilities.obstacle() is None


def assert_claims_hold(verdicts) -> None:
    rows = {(row.claim, row.part): row for row in verdicts if row.evidence == "emulated"}
    assert {("C1", "form"), ("C1", "check: time"), ("C1", "check: sends")} <= {*rows}
    assert {("C11", "form"), ("C11", "constant"), ("C12", "load: constant")} <= {*rows}
    for row in map(rows.pop, MAY_STAY_OPEN):
        assert row.verdict != REFUTED
        assert row.measured == pytest.approx(row.predicted, abs=1.5 * (row.high - row.low))
    assert {key: row.reasons for key, row in rows.items() if row.verdict != SUPPORTED} == {}


def assert_core_loads(cells) -> None:
    # By hand: N hosts send 2 packets per round. A uniform target is in the other half with a chance
    # of N/2 in N - 1, and a topology-aware one with 1 in N/2. Packets are lost behind the core.
    assert len(cells) == 2 * len(SIZES)
    for cell in cells:
        expected = cell["nodes"] ** 2 / (cell["nodes"] - 1) if cell["protocol"] == "push" else 4
        measured = cell["core_packets_per_round"]["mean"]
        assert measured == pytest.approx(expected, rel=0.2)  # five standard errors, or more


def test_latency_and_load_hold_on_a_lossy_hierarchy_in_virtual_time(tmp_path: Path) -> None:
    options = {"variant": "quick", "clock": "skip", "seed": 1, "plots": False, "progress": False}
    latency, load = (
        testbed.run(name, results=tmp_path, **options, **NETWORK)
        for name in ("latency", "core_load")
    )
    assert latency.tables.health["reasons"] == load.tables.health["reasons"] == []
    assert_claims_hold([*latency.verdicts, *load.verdicts])
    assert_core_loads(load.summary)


@pytest.mark.thorough
@pytest.mark.parametrize("clock", ["real", "skip"])
def test_latency_and_load_hold_on_a_hierarchy_with_loss(tmp_path: Path, clock: str) -> None:
    validation = validate(["C1", "C11", "C12"], tmp_path, clock=clock, **NETWORK)
    assert ("Real time agrees" in " ".join(validation.notes)) == (clock == "skip")
    assert_claims_hold(validation.verdicts)
    cells = testbed.load(tmp_path / "core_load" / "latest").summary
    assert_core_loads(cells)

    for name in ("core_load", "dissemination_time"):
        assert imread(validation.run_dir / "plots" / f"{name}.png")[..., :3].std() > 0
        points = pd.read_csv(validation.run_dir / "plots" / f"{name}.csv")
        assert points["low"].count() >= len(cells)


@pytest.mark.thorough
def test_all_parts_of_c12_hold_on_the_lectures_two_subnets(tmp_path: Path) -> None:
    verdicts = {row.part: row.verdict for row in validate(["C12"], tmp_path).verdicts}
    assert {"load: constant", "time: form", "time: constant"} <= {*verdicts}
    assert {*verdicts.values()} == {SUPPORTED}, verdicts
