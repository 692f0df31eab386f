"""Every validation judges C22 on three levels with lossy upper links, and shows that network."""

from __future__ import annotations

from pathlib import Path

import pytest

from testbed.analysis.queries.cell_conditions import parse_conditions
from testbed.analysis.verdicts._three_levels import EXPERIMENTS
from testbed.cli import main
from testbed.runner.validation import _plans


def test_a_quick_validation_runs_both_experiments_on_hosts_of_one_lossy_network() -> None:
    steps = {step.name: step for step in _plans.make(["C22"], "quick", (), {}).steps}
    assert all(steps[name].skips for name in EXPERIMENTS)
    for name in EXPERIMENTS:
        for cell in map(parse_conditions, steps[name].experiment.manifest()["cells"]):
            assert (len(cell.graph.routers), len(cell.graph.subnets)) == (21, 12)
            assert cell.path_loss == pytest.approx((0, 1 - (0.8 * 0.9) ** 2))


@pytest.mark.long
@pytest.mark.parametrize(
    ("settings", "stand_ins"),
    [(["nodes=8"], {}), (["fan_out=3"], {}), ([], {"topology_aware": "pull"})],
)
@pytest.mark.filterwarnings("ignore::testbed.errors.Notice")
def test_other_conditions_leave_the_network_out_and_are_not_refused(settings, stand_ins) -> None:
    plan = _plans.make(["C12", "C22"], "quick", settings, stand_ins, hosts=False)
    assert {*plan.left_out} == {"nested_subnets", *EXPERIMENTS}


def test_a_named_c22_is_judged_under_other_conditions_too() -> None:
    plan = _plans.make(["C22"], "quick", ["nodes=16"], {}, hosts=False, named=True)
    assert [step.experiment.name for step in plan.steps] == ["nested_subnets"]


@pytest.mark.long
@pytest.mark.filterwarnings("ignore")
def test_screen_and_page_say_why_the_network_is_left_out(tmp_path: Path, capsys) -> None:
    settings = ["--set=topology=star", "--set=subnets=2", "--set=nodes=4", "--set=rounds=100"]
    main(["validate", "C22", "--simulate", "--seed=1", f"--results={tmp_path}", *settings])
    screen = " ".join(capsys.readouterr().out.split())
    (page,) = (path.read_text("utf-8") for path in tmp_path.glob("validation/2*/report.html"))
    for text in (screen, page):
        assert (
            "three levels have fixed settings, so they are skipped with the setting topology"
            in text
        )
        assert "longer validation" not in text and "With --full" not in text
