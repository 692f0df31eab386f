"""Only a load that is known to be steady is measured in short runs."""

from pathlib import Path

import pytest

from testbed import experiment
from testbed.experiment import Cell
from testbed.experiment.plan import saturation
from testbed.runner.emulation.duration import estimate_runs_s

SATURATED = '[grid]\nnodes = 8\n[protocol.push]\nretention = "forever"\n[run]\nkind = "saturated"\n'
QUEUE = "core=rate_mbit=0.02"


def load(folder: Path, settings: str) -> Cell:
    (folder / "case.toml").write_text(SATURATED)
    (cell,) = experiment.load(str(folder / "case.toml"), settings=settings.split()).cells
    return cell


@pytest.mark.parametrize(
    ("settings", "at_once", "virtual", "real"),
    [
        ("core=rate_mbit=10", 1, (10, 10), (10, 10)),
        ("repeats=50", 1, (50, 2), (50, 2)),
        ("sources=one", 1, (10, 100), (3, 100)),
        ("retention=coin", 1, (10, 100), (3, 100)),
        ("core_delay_ms=600 warmup_rounds=1", 1, (10, 100), (3, 100)),
        (QUEUE, 1, (10, 100), (3, 100)),
        (QUEUE, 300, (10, 100), (10, 100)),
        (f"{QUEUE} repeats=5", 1, (5, 100), (5, 100)),
        (f"{QUEUE} repeats=5 rounds=1000", 1, (5, 200), (5, 200)),
        (f"{QUEUE} rounds=30", 300, (10, 30), (10, 30)),
        (f"{QUEUE} rounds=1500", 300, (15, 100), (15, 100)),
        (f"{QUEUE} rounds=20000", 1, (3, 20000), (3, 20000)),
    ],
)
def test_plan_runs_chooses_the_number_and_length_of_runs_for_each_clock(
    tmp_path, settings, at_once, virtual, real
) -> None:
    cell = load(tmp_path, settings)
    assert saturation.plan_runs(cell, at_once) == virtual
    assert saturation.plan_runs(cell, at_once, in_real_time=True) == real
    part = saturation.set_run_plan(cell, 2, real[1])
    assert saturation.plan_runs(part, at_once) == (2, real[1])


def test_the_estimate_of_the_duration_has_the_long_runs(tmp_path: Path) -> None:
    assert estimate_runs_s(load(tmp_path, QUEUE)) == 3 * 101 * 0.5


@pytest.mark.long
@pytest.mark.parametrize(
    ("settings", "rounds"), [("", 40), ("retention=coin", 100), ("retention=coin rounds=40", 40)]
)
def test_only_the_users_own_rounds_shorten_a_long_run(settings: str, rounds: int) -> None:
    cells = experiment.load("core_load", settings=settings.split()).cells
    (cell,) = (each for each in cells if (each.protocol, each.nodes) == ("push", 256))
    assert cell.run.rounds == rounds


def test_every_host_has_the_multicast_unless_the_user_says_otherwise(tmp_path: Path) -> None:
    assert load(tmp_path, "").run.sources == "all"
    for settings, sources in ([], "all"), (["sources=one"], "one"):
        cells = experiment.load("latency", settings=["kind=saturated", *settings]).cells
        assert {cell.run.sources for cell in cells} == {sources}
