"""A limit is reproduced only with its condition, a matching prediction and a passing control."""

import json
import math
import re
from collections.abc import Callable, Sequence
from dataclasses import replace
from functools import cache
from typing import Any
from unittest.mock import Mock

import numpy as np
import pytest

from testbed import claims, experiment
from testbed.analysis.theory import burst_loss
from testbed.claims import registry
from testbed.claims.limits import predictions, remedies
from testbed.claims.limits.cases import CONTROL, FAILS, LIMITS, PREDICTION, Limit
from testbed.claims.limits.measurements import estimate_rounds_to_one_missed
from testbed.claims.rules import real_time
from testbed.cli import main
from testbed.errors import Notice, UsageError
from testbed.experiment import plugin_index
from testbed.progress import Progress
from testbed.records import run_directory
from testbed.records.tables import RunTables
from testbed.reports import plots
from testbed.reports.terminal import summary_screen
from testbed.reports.terminal.outcome import Outcome
from testbed.reports.terminal.validation_summary import make_summary
from testbed.runner import simulation
from testbed.runner.validation import clocks, plans
from testbed.runner.validation.early_verdicts import EarlyVerdicts
from testbed.runner.validation.judging import Family
from testbed.summary.verdicts import wording
from testbed.summary.verdicts.limit_results import LimitResult, summarize_limits
from testbed.verdicts import claim_standing
from testbed.verdicts.verdict import INCONCLUSIVE, REFUTED, SUPPORTED, VERIFIED, Verdict

BY_NAME = {limit.name: limit for limit in LIMITS}
REMOVED = {
    "synchronous_rounds": ["timing=free", "repeats=100"],
    "burst_loss": ["access=", "repeats=150"],
    "pull_with_loss": ["loss_ratio=0", "nodes=256", "repeats=10"],
    "more_subnets": ["subnets=2", "hosts_per_subnet=[[8,8],[128,128]]", "rounds=250"],
    "small_subnet": ["hosts_per_subnet=[[5,5,6],[85,85,86]]", "repeats=20"],
}
"""The settings that remove each condition from its experiment."""
FIGURES = {
    "effect": {"without": [20.0, 17.0, 23.0], "with": [7.8, 7.5, 8.1]},
    "cost": {"without": [3.0, 2.9, 3.1], "with": [1.5, 1.25, 1.75]},
}
STORED_REMEDIES = dict.fromkeys(BY_NAME, FIGURES) | {"burst_loss": {"reason": "runs were late"}}
Simulate = Callable[..., RunTables]


@pytest.fixture(scope="module")
def simulate(tmp_path_factory) -> Simulate:
    folder = tmp_path_factory.mktemp("limits")

    @cache
    def run(name: str, *settings: str) -> RunTables:
        loaded = experiment.load(name, settings=settings)
        return run_directory.load(
            simulation.simulate(loaded, seed=1, folder=folder, progress=Progress())
        )

    return run


def evaluate(limit: Limit, tables: Sequence[RunTables]) -> tuple[LimitResult, dict[str, Any], int]:
    """Returns a limit's row, the verdicts of its tests, and the exit status."""
    verdicts = claims.judge(["limits"], tables)
    by_part = {row.part: row.verdict for row in verdicts}
    tests = {test: by_part[limit.name_part(test)] for test in (FAILS, PREDICTION, CONTROL)}
    return find_row(limit, verdicts), tests, registry.standing(verdicts).status


def find_row(limit: Limit, verdicts: Sequence[Verdict]) -> LimitResult:
    return next(row for row in summarize_limits(verdicts).rows if row.limit == limit)


@pytest.mark.thorough
@pytest.mark.parametrize("name", BY_NAME)
def test_a_limit_is_not_reproduced_without_its_condition(name: str, simulate: Simulate) -> None:
    limit = BY_NAME[name]
    condition, control = limit.experiments
    row, tests, status = evaluate(limit, [simulate(condition, *REMOVED[name]), simulate(control)])
    assert tests == {FAILS: REFUTED, PREDICTION: REFUTED, CONTROL: VERIFIED}
    assert (row.status, status) == ("not reproduced", claim_standing.FAILED)


@pytest.mark.thorough
@pytest.mark.parametrize(
    "name",
    [
        pytest.param(name, marks=pytest.mark.long if place < 2 else pytest.mark.thorough)
        for place, name in enumerate(BY_NAME)
    ],
)
def test_a_limit_is_reproduced_and_drawn_with_its_condition(name: str, simulate: Simulate) -> None:
    limit = BY_NAME[name]
    tables = [simulate(each) for each in limit.experiments]
    row, _, status = evaluate(limit, tables)
    assert (row.status, row.reasons) == ("reproduced", ())
    assert status == claim_standing.UNDECIDED  # the other four limits have no runs
    (figure,) = plots.load("limits").draw(tables).values()
    labels = [text.get_text() for text in figure.axes[0].get_legend().get_texts()]
    assert {limit.condition, f"control: {limit.control}", "expected"} < {*labels}
    assert any(label.startswith("lecture: ") for label in labels)


@pytest.mark.long
def test_a_limit_is_not_reproduced_if_its_control_fails_too(simulate: Simulate) -> None:
    limit = BY_NAME["synchronous_rounds"]
    condition, control = limit.experiments
    tables = [simulate(condition), simulate(control, "timing=sync", "repeats=20")]
    row, tests, status = evaluate(limit, tables)
    assert tests == {FAILS: VERIFIED, PREDICTION: VERIFIED, CONTROL: REFUTED}
    assert row.reasons == ("the lecture's claim also fails in the control",)
    assert status == claim_standing.FAILED


@pytest.mark.thorough
def test_a_failure_of_another_size_is_not_reproduced(simulate: Simulate) -> None:
    limit = BY_NAME["burst_loss"]
    condition, control = limit.experiments
    tables = [simulate(condition, "access=burst_packets=5"), simulate(control)]
    row, tests, _ = evaluate(limit, tables)
    assert tests == {FAILS: VERIFIED, PREDICTION: REFUTED, CONTROL: VERIFIED}
    assert row.status == "not reproduced"


@pytest.mark.long
@pytest.mark.parametrize(
    ("setting", "reason"), [("horizon_rounds=8", "ended too early"), ("repeats=3", "fewer than 10")]
)
def test_unusable_runs_leave_a_limit_open(setting: str, reason: str, simulate: Simulate) -> None:
    limit = BY_NAME["burst_loss"]
    condition, control = limit.experiments
    row, tests, _ = evaluate(limit, [simulate(condition, setting), simulate(control)])
    assert (tests[FAILS], tests[PREDICTION], row.status) == (INCONCLUSIVE, INCONCLUSIVE, "open")
    assert reason in row.reasons[0] and row.figures[1] == "-"


def test_the_burst_model_matches_a_calculation_for_two_hosts() -> None:
    # The first packet comes after half a round. Half of the links begin in a burst, and lose 10
    # packets on average.
    times = burst_loss.sample_infection_times(2, 1, 0.5, 10, 5000)[:, 1]
    assert times.mean() == pytest.approx(0.5 + 10 / 2, abs=0.4)  # 3 standard errors


@pytest.mark.thorough
def test_the_interval_of_40_runs_with_bursts_has_its_stated_coverage() -> None:
    curves = burst_loss.sample_infection_times(32, 2, 0.5, 10, 4000)
    truth, rng = estimate_rounds_to_one_missed(curves).value, np.random.default_rng(2)
    covered = 0
    for _ in range(1000):
        low, high = estimate_rounds_to_one_missed(rng.choice(curves, 40)).interval(0.95)
        covered += low < truth < high
    assert covered >= 929  # 3 standard errors below 950


def test_the_limits_run_only_if_they_are_named() -> None:
    assert "limits" not in (*plugin_index.check_claims([], checks=True), *claims.files([]))
    assert plugin_index.check_claims(["limits"], checks=False) == ("limits",)


@pytest.mark.parametrize(
    ("settings", "replacements", "named"),
    [
        (["fan_out=3"], {}, "the setting fan_out"),
        (["concurrent=8"], {}, "the setting concurrent=8"),
        ([], {"push": "rumor"}, "--replace"),
    ],
)
def test_other_conditions_are_rejected(settings, replacements, named: str) -> None:
    with pytest.raises(UsageError, match=f"fixed conditions, so it does not accept {named};"):
        plans.make(["limits"], "default", settings, replacements, named=True)


@pytest.mark.long
def test_the_limits_do_not_change_the_clock_of_another_claim() -> None:
    with pytest.warns(Notice, match="limits: --quick does not change its sizes"):
        plan = plans.make(["C11", "limits"], "quick", [], {}, named=True)
    skips = {step.name: step.skips for step in plan.steps}
    (check,) = (s.experiment for s in plan.steps if s.experiment.name == real_time.EXPERIMENT)
    assert {cell.protocol for cell in check.cells}.isdisjoint({"push_pull", "subnet_first"})
    assert skips["core_load"] and skips["limit_small_subnet"] and not skips["limit_burst_loss"]


def test_the_summary_shows_the_part_with_more_runs() -> None:
    limit = LIMITS[0]
    verdicts = claims.judge(["limits"], [])
    for place, (runs, value) in enumerate([(100, 5.0), (200, 6.0)]):
        figures = {"measured": value, "low": 4.0, "high": 7.0, "expected": 5.5}
        verdicts[place] = replace(verdicts[place], runs=runs, details=(figures,))
    assert find_row(limit, verdicts).figures[1] == "6.0 (4.0 to 7.0)"


def make_reproduced_verdicts() -> list[Verdict]:
    figures = {"measured": 15.94, "low": 14.8, "high": 17.1, "expected": 16.0}
    passed = {"verdict": SUPPORTED, "runs": 40, "clock": "skip", "measured": 0.98, "reasons": ()}
    return [replace(row, details=(figures,), **passed) for row in claims.judge(["limits"], [])]


def test_no_early_verdict_says_that_the_limits_hold() -> None:
    family = Family(
        "limits", ["limits"], rows={row.part: row for row in make_reproduced_verdicts()}
    )
    progress = Mock(Progress)
    EarlyVerdicts().update(family, [family.describe_claim("limits")], progress)
    progress.say.assert_not_called()


def test_the_details_show_the_limits_and_explain_holds(tmp_path, capsys) -> None:
    health = {"ok": True, "reasons": []}
    verdicts = make_reproduced_verdicts()
    Outcome(tmp_path, "validation", 1, health, [], verdicts, brief=True, details=True).show()
    before, explanation, _ = capsys.readouterr().out.partition('Below, "holds" means')
    assert explanation and before.count("15.9 (14.8 to 17.1)") == 5
    assert not re.search(r"\bholds?\b", before)


def test_the_summary_fits_one_screen_and_never_says_holds() -> None:
    verdicts = make_reproduced_verdicts()
    summary = make_summary(verdicts, {"named": True, "remedies": dict.fromkeys(BY_NAME, FIGURES)})
    lines = [line.text for line in summary_screen.lay_out_summary(summary, [])]
    assert lines[0].startswith("All 5 limits were reproduced")
    assert wording.summarize_validation(verdicts) == lines[0]
    assert "--details show a remedy" in lines[-1]
    assert sum(max(1, math.ceil(len(line) / 80)) for line in lines) <= summary_screen.HEIGHT
    rows = [line.split() for line in lines if line.endswith(" reproduced")]
    assert [row[-7:-1] for row in rows] == [["15.9", "(14.8", "to", "17.1)", "16.0", "0.98"]] * 5
    assert not re.search(r"\bholds?\b", " ".join(lines))


def show_details(folder, manifest: dict[str, Any], capsys) -> str:
    (folder / "manifest.json").write_text(json.dumps({"format": 2, **manifest}))
    health, verdicts = {"ok": True, "reasons": []}, make_reproduced_verdicts()
    Outcome(folder, "validation", 1, health, [], verdicts, brief=True, details=True).show()
    return capsys.readouterr().out


def test_the_details_show_each_stored_remedy_or_the_reason_why_it_is_missing(tmp_path, capsys):
    text = show_details(tmp_path, {"remedies": STORED_REMEDIES}, capsys)
    assert text.count("20.0 (17.0 to 23.0) without the remedy, 7.8 (7.5 to 8.1) with it") == 4
    assert text.count("3.0 (2.9 to 3.1) without the remedy, 1.50 (1.25 to 1.75) with it") == 4
    assert "Remedy: twice the fan-out\n     Not measured: runs were late" in text


def test_an_older_validation_shows_no_remedies(tmp_path, capsys) -> None:
    assert "remedy" not in show_details(tmp_path, {"named": True}, capsys).lower()


def test_a_remedy_is_neither_a_test_nor_run_again() -> None:
    claim = claims.load("limits").CLAIM
    assert len(claim.parts) == 15 and {*remedies.EXPERIMENTS} < {*claim.experiments}
    assert all({*claim.experiments_of(p)}.isdisjoint(remedies.EXPERIMENTS) for p in claim.parts)


def test_a_bug_in_a_measurement_is_not_reported_as_missing_runs(monkeypatch) -> None:
    module = claims.load("limits")
    monkeypatch.setattr(module, "_assess", Mock(side_effect=KeyError("column")))
    with pytest.raises(KeyError):
        module.judge([], {})


@pytest.mark.thorough
def test_the_hierarchy_remedy_has_the_calculated_loads(simulate: Simulate) -> None:
    size = ["rounds=100"]
    tables = [
        simulate("limit_more_subnets", "subnets=32", *size),
        simulate("limit_more_subnets_remedy", "branches=2x16", *size),
    ]
    ((name, measured),) = remedies.measure_remedies(tables).items()
    means = [measured[kind][side][0] for kind in ("effect", "cost") for side in ("without", "with")]
    # Each of the 32 subnets, or of the 2 branches, emits 2 packets per round. A branch router also
    # forwards the 2 that arrive from the core.
    assert (name, means) == ("more_subnets", pytest.approx([64, 4, 64, 16 * 2 + 2], abs=2.5))
    assert means[1] == pytest.approx(4, abs=0.6)  # 3 standard errors


@pytest.mark.long
def test_a_remedy_is_drawn_unless_its_runs_are_unusable(simulate: Simulate) -> None:
    limit = BY_NAME["burst_loss"]
    tables = [simulate(each) for each in limit.experiments]
    for settings, reason in (((), ""), (("horizon_rounds=3",), "ended too early")):
        runs = [*tables, simulate("limit_burst_loss_remedy", *settings)]
        measured = remedies.measure_remedies(runs)[limit.name]
        (figure,) = plots.load("limits").draw(runs).values()
        labels = [text.get_text() for text in figure.axes[0].get_legend().get_texts()]
        assert ("remedy: twice the fan-out" in labels) == (not reason)
        assert evaluate(limit, runs)[0].status == "reproduced"
        assert not clocks.counts_for_health(runs[-1])
        if reason:
            assert reason in measured["reason"]
        else:
            assert measured["effect"]["with"][2] < measured["effect"]["without"][1]


@pytest.mark.long
def test_pull_is_faster_than_push_up_to_the_loss_that_its_remedy_states() -> None:
    assert "26% loss" in remedies.REMEDIES["pull_with_loss"].note
    for loss_ratio, is_faster in ((0.26, True), (0.27, False)):
        pull, push = (predictions.predict_second_half(p, 256, loss_ratio) for p in ("pull", "push"))
        assert (pull < push) == is_faster


@pytest.mark.thorough
def test_the_page_of_a_simulated_validation_shows_the_remedies(tmp_path, monkeypatch) -> None:
    monkeypatch.chdir(tmp_path)
    few = ["--set", "repeats=2", "--set", "rounds=20"]
    assert main(["validate", "limits", "--simulate", "--seed", "1", *few]) == 4
    page = (tmp_path / "results/validation/latest/report.html").read_text()
    assert all(f"Remedy: {each.title}." in page for each in remedies.REMEDIES.values())
    assert "It was not measured: push N=32: 2 healthy runs" in page
    assert "In virtual time" not in page
