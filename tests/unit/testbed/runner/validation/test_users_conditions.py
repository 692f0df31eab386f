"""Validations on a user's network, with the user's settings and sizes."""

from __future__ import annotations

import json
from xml.etree import ElementTree

import pytest

import testbed
from testbed.cli.app import main
from testbed.errors import Notice
from testbed.runner.simulation.costs import count_runs
from testbed.runner.validation import plans

pytestmark = pytest.mark.long


def planned_sizes(*settings: str) -> list[int]:
    (step,) = plans.make(["C1"], "quick", settings, {}, hosts=False).steps
    return sorted({cell.nodes for cell in step.experiment.cells})


def test_a_size_that_the_network_has_no_room_for_is_replaced() -> None:
    with pytest.warns(Notice) as notices:
        assert planned_sizes("topology=star", "subnets=12") == [16, 32, 64, 128, 256]
    assert "also runs with 128 hosts" in str(notices[-1].message)


def test_too_few_sizes_are_named_before_the_runs_with_a_setting_that_works() -> None:
    with pytest.warns(Notice, match="growth rate in C1: .*; give --set nodes=8,16,32,64,128$"):
        assert planned_sizes("nodes=8,16") == [8, 16]
    assert planned_sizes("nodes=8,16,32,64,128") == [8, 16, 32, 64, 128]


@pytest.mark.filterwarnings("ignore::testbed.errors.Notice")
@pytest.mark.parametrize(
    ("settings", "rounds", "repeats"),
    [((), [650, 2610], [200, 100]), (("rounds=7", "repeats=9"), [7, 7], [9, 9])],
)
def test_a_single_size_gets_the_work_of_the_whole_series(settings, rounds, repeats) -> None:
    plan = plans.make(["C11", "C12"], "quick", ["nodes=32", *settings], {}, hosts=False)
    cells = {step.experiment.name: step.experiment.cells for step in plan.steps}
    assert [cell.run.rounds for cell in cells["core_load"]] == rounds
    assert [cell.run.repeats for cell in cells["latency"]] == repeats


@pytest.mark.parametrize(
    ("setting", "unmodelled"), [("run.repeats=10", ""), ("link_loss_ratio=0.1", "link_loss_ratio")]
)
def test_no_model_is_sampled_under_other_conditions(setting: str, unmodelled: str) -> None:
    assert plans.make(["C1"], "quick", [setting], {}, hosts=False).unmodelled == unmodelled


@pytest.mark.thorough
@pytest.mark.filterwarnings("ignore::testbed.errors.Notice")
@pytest.mark.parametrize(
    ("setting", "status", "standing", "said"),
    [
        ("link_loss_ratio=1", 4, "was not judged", "no path has 100% loss"),
        ("link_loss_ratio=0.1", 0, "was judged in part", "all 200 runs reached all 8 hosts"),
    ],
)
def test_all_outputs_have_one_standing(setting, status, standing, said, tmp_path, capsys) -> None:
    report = tmp_path / "junit.xml"
    command = ["validate", "C1", "--quick", "--simulate", "--seed", "1", "--json"]
    paths = ["--results", str(tmp_path), "--junit", str(report)]
    assert main([*command, *paths, "--set", "nodes=8", "--set", setting]) == status
    printed = capsys.readouterr()
    document = json.loads(printed.out)
    (claim,) = document["claims"]
    assert (claim["standing"], claim["holds"]) == (standing, False) and said in claim["line"]
    labels = {"was not judged": "was not tested", "was judged in part": "was partly tested"}
    assert document["headline"] == f"C1 {labels[standing]}." and "C1 holds" not in printed.err
    assert not any(row["from_model"] for row in document["verdicts"])
    stored = testbed.load(document["run_dir"])
    assert stored.claims["C1"]["standing"] == standing
    assert f"</span> {labels[standing]}</span>" in (stored.run_dir / "report.html").read_text()
    case = ElementTree.parse(report).find("testcase[@name='C1']")
    assert (case[0].tag, case[0].text) == ("error" if status else "skipped", claim["line"])


@pytest.mark.filterwarnings("ignore::testbed.errors.Notice")
@pytest.mark.usefixtures("no_plots")
def test_a_shipped_replacement_does_not_speak_for_the_claim(tmp_path) -> None:
    asked = {"variant": "quick", "simulate": True, "seed": 1, "results": tmp_path}
    found = testbed.validate("C1", replace={"push": "pull"}, nodes=8, repeats=10, **asked)
    assert [*found.claims] == ["C1 pull"]


@pytest.mark.filterwarnings("ignore")
@pytest.mark.parametrize("claim", ["C1", "C11"])
def test_settings_that_cannot_run_are_the_reason_for_no_verdict(claim, tmp_path, capsys) -> None:
    command = ["validate", claim, "--quick", "--simulate", "--results", str(tmp_path)]
    settings = ["--set=topology=star", "--set=subnets=4", "--set=hosts_per_subnet=2,4"]
    assert main([*command, *settings]) == 4
    screen = " ".join(capsys.readouterr().out.split())
    assert "2 numbers for 4 subnets" in screen
    assert "Without --quick" not in screen and "needs longer" not in screen


@pytest.mark.filterwarnings("ignore")
@pytest.mark.usefixtures("no_plots")
def test_no_nodes_are_advised_if_the_networks_parameters_set_its_size(tmp_path) -> None:
    asked = {"variant": "quick", "simulate": True, "seed": 1, "results": tmp_path}
    star = {"topology": "star", "subnets": [2, 4], "hosts_per_subnet": 2}
    found = testbed.validate("C1", repeats=10, **star, **asked)
    assert found.claims["C1"]["remedy"].endswith("give nodes in place of hosts_per_subnet")


def test_further_looks_give_a_users_load_up_to_16_times_its_runs(tmp_path) -> None:
    file = tmp_path / "mine.py"
    file.write_text("from agents.protocols.push import Push\nclass Mine(Push): pass")
    plan = plans.make(["C11"], "quick", [], {"push": str(file)}, hosts=False)
    steps = [step for look in range(4) for step in plan.steps_of(["core_load"], look)]
    assert [count_runs(step.experiment.cells[-1]) for step in steps] == [10, 30, 40, 80]
