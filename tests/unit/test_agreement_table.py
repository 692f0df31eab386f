"""The table of agreement can fail, and leaves no backend out."""

from __future__ import annotations

from dataclasses import replace
from pathlib import Path

import pytest

from testbed.progress import Progress
from testbed.records import run_directory
from testbed.runner.simulation import simulate
from tests.agreement import comparison
from tests.agreement.rows import ROWS


@pytest.mark.ci_cases(1)
@pytest.mark.long
@pytest.mark.parametrize(
    ("name", "wrong"),
    [
        ("burst_packets", "loss_ratio=0.3"),
        ("delay_ms", "delay_ms=95"),
        ("jitter_ms", "delay_ms=25"),
        ("normal", "delay_ms=200,jitter_ms=50"),
        ("reorder_ratio", "delay_ms=75"),
    ],
)
def test_a_wrong_impairment_disagrees(name: str, wrong: str, tmp_path: Path) -> None:
    loaded = ROWS[name].load(tmp_path, links=f"h1 {wrong}")
    path = simulate(loaded, seed=2, folder=tmp_path, progress=Progress())
    assert comparison.against_simulator(name, run_directory.load(path), "local")


@pytest.mark.long
@pytest.mark.parametrize(
    ("name", "right", "wrong"), [("weather", "0.9,", "1.1,"), ("weather_delay", ",50", ",53")]
)
def test_wrong_weather_disagrees(name, right, wrong, tmp_path):
    loaded = replace(ROWS[name], weather=ROWS[name].weather.replace(right, wrong)).load(tmp_path)
    path = simulate(loaded, seed=2, folder=tmp_path, progress=Progress())
    assert comparison.against_simulator(name, run_directory.load(path), "stock")


@pytest.mark.thorough
def test_nfqueue_has_all_rows_and_netem_all_but_four() -> None:
    assert all("nfqueue" in comparison.backends(name) for name in ROWS)
    without = {name for name in ROWS if "netem" not in comparison.backends(name)}
    assert without == {"jitter_correlation", "corrupt_ratio", "rate_reorder", "bursts_weather"}
