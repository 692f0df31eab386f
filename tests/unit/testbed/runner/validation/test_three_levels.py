"""Every validation tests C22 and `hierarchy` on three levels with lossy upper links."""

from __future__ import annotations

from pathlib import Path

import pytest

import testbed
from testbed.analysis.queries.cell_conditions import parse_conditions
from testbed.claims.rules.three_levels import LOAD, SCALING, SCALING_LOAD, SPREAD
from testbed.cli import main
from testbed.errors import UsageError
from testbed.runner.validation import plans
from testbed.verdicts.upgrade import read_stored_verdicts

EXPERIMENTS = LOAD, SPREAD


def test_a_quick_validation_runs_both_experiments_on_hosts_of_one_lossy_network() -> None:
    steps = {step.name: step for step in plans.make(["C22"], "quick", (), {}).steps}
    assert all(steps[name].skips for name in EXPERIMENTS)
    for name in EXPERIMENTS:
        for cell in map(parse_conditions, steps[name].experiment.manifest()["cells"]):
            assert (len(cell.graph.routers), len(cell.graph.subnets)) == (21, 12)
            assert cell.path_loss == pytest.approx((0, 1 - (0.8 * 0.9) ** 2))


@pytest.mark.ci_cases(1)
@pytest.mark.long
@pytest.mark.parametrize(
    ("settings", "replacements"),
    [(["nodes=8"], {}), (["fan_out=3"], {}), ([], {"topology_aware": "pull"})],
)
@pytest.mark.filterwarnings("ignore::testbed.errors.Notice")
def test_other_conditions_leave_the_network_out_and_are_not_refused(settings, replacements) -> None:
    plan = plans.make(["C12", "C22"], "quick", settings, replacements, hosts=False)
    assert {*plan.left_out} == {"nested_subnets", *EXPERIMENTS}


def test_a_named_c22_is_judged_under_other_conditions_too() -> None:
    plan = plans.make(["C22"], "quick", ["nodes=16"], {}, hosts=False, named=True)
    assert [step.experiment.name for step in plan.steps] == ["nested_subnets"]


@pytest.mark.thorough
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


@pytest.mark.parametrize(("variant", "larger"), [("quick", []), ("default", [1024])])
def test_the_hierarchy_is_emulated_in_virtual_time_up_to_its_largest_size(variant, larger) -> None:
    steps = {step.name: step for step in plans.make(["hierarchy"], variant, (), {}).steps}
    for name in (SCALING, SCALING_LOAD):
        cells = [*map(parse_conditions, steps[name].experiment.manifest()["cells"])]
        assert steps[name].skips
        assert {cell.nodes for cell in cells} == {16, 32, 64, 128, 256, *larger}
        for cell in cells:
            assert cell.path_loss == pytest.approx((0, 1 - (0.8 * 0.9) ** 2))


@pytest.mark.long
@pytest.mark.parametrize(
    ("settings", "replacements"), [(["fan_out=3"], {}), ([], {"topology_aware": "pull"})]
)
@pytest.mark.filterwarnings("ignore::testbed.errors.Notice")
def test_a_skipped_hierarchy_changes_no_other_experiment_or_error_rate(
    settings, replacements
) -> None:
    without, default = (
        plans.make(names, "quick", settings, replacements, hosts=False)
        for names in (["C12"], ["C12", "hierarchy"])
    )
    assert [step.name for step in default.steps] == [step.name for step in without.steps]
    assert (default.families, default.checks) == (without.families, without.checks)


@pytest.mark.thorough
def test_the_hierarchy_has_four_verdicts_with_the_calculated_loads_and_two_plots(
    tmp_path, monkeypatch
) -> None:
    monkeypatch.delattr("testbed.claims.judge")  # the plots must not test the claim again
    result = testbed.validate(
        "hierarchy", variant="quick", simulate=True, seed=1, results=tmp_path, repeats=10, rounds=60
    )
    stored = [each.row() for each in read_stored_verdicts(result.run_dir)]
    rows = {row["part"]: row for row in stored}
    assert len(stored) == 4 and "refuted" not in {row["verdict"] for row in stored}
    network = "hierarchy 2x2x2 with 20% loss at level 1 and 10% loss at level 2"
    assert {row["notes"][0] for row in stored} == {network}
    for part, load in (
        ("core load: push", lambda n: 0.72 * n**2 / (n - 1)),
        ("core load: topology-aware", lambda n: 4 * 0.72),
    ):
        assert len(rows[part]["details"]) == 5
        for size in rows[part]["details"]:
            expected = load(size["nodes"])  # the variance of a count is at most its mean
            assert size["mean"] == pytest.approx(expected, abs=4 * (expected / 60) ** 0.5)
    plots = {file.name for file in (result.run_dir / "plots").glob("*.png")}
    assert plots == {"hierarchy_latency.png", "hierarchy_core_load.png"}


def test_the_hierarchy_alone_rejects_a_replacement_and_names_the_claims_that_accept_it() -> None:
    with pytest.raises(UsageError, match=r"hierarchy: .* fixed settings.* C1, C11 and C12"):
        plans.make(["hierarchy"], "quick", (), {"push": "pull"}, hosts=False, named=True)
