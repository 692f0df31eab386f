"""Which validations skip idle time, and what their check in real time decides."""

from copy import deepcopy
from dataclasses import replace

import pandas as pd
import pytest

from testbed import claims, experiment
from testbed.analysis.queries import cell_conditions
from testbed.claims.rules import real_time
from testbed.errors import UsageError
from testbed.evaluation.effects import differences
from testbed.evaluation.effects.groups import Group
from testbed.evaluation.rows import cell_summary
from testbed.experiment import experiment_file
from testbed.progress import Progress
from testbed.records import run_directory
from testbed.reports import plots
from testbed.reports.export import frames
from testbed.reports.plots.style import captions
from testbed.reports.terminal import clock_lines, text_tables
from testbed.runner import simulation
from testbed.runner.validation import clocks, plans
from testbed.summary.answer import group_comparison

pytestmark = pytest.mark.long


@pytest.mark.parametrize(
    ("variant", "setting", "clock", "why"),
    [
        ("quick", "loss_ratio=0.1", "skip", ""),
        ("quick", "clock=real", "real", ""),
        ("quick", "core_delay_ms=0,5", "skip", ""),
        ("quick", "access=rate_mbit=10", "real", "a link with rate_mbit"),
        ("quick", "check_ms=5", "skip", ""),
        ("quick", "round_s=0.1", "skip", ""),
        ("default", "loss_ratio=0", "real", ""),
        ("default", "clock=skip", "skip", ""),
    ],
)
def test_a_validation_of_times_skips_unasked_only_if_it_is_quick(variant, setting, clock, why):
    plan = plans.make(["C1"], variant, ["nodes=8", setting], {})
    assert (plan.clock, plan.needs_real_time) == (clock, why)
    first, second = ([step.name for step in plan.steps_of(["latency"], look)] for look in (0, 1))
    assert ("real_time" in first) == (clock == "skip") and second == ["latency, look 2"]


@pytest.mark.parametrize(("setting", "round_s"), [("loss_ratio=0", None), ("core_delay_ms=5", 0.5)])
def test_the_check_in_real_time_keeps_the_round_if_its_length_matters(setting, round_s):
    plan = plans.make(["C1"], "quick", ["nodes=8", setting], {})
    assert {cell.run.round_s for cell in plan.steps[-1].experiment.cells} == {round_s}


def skipping_steps(claims, *settings):
    plan = plans.make(claims, "default", settings, {})
    assert "real_time" not in [step.name for step in plan.steps]
    return [step.name for step in plan.steps if step.skips], plan


def test_a_default_validation_skips_for_counts_and_measures_times_in_real_time():
    names, plan = skipping_steps(["C1", "C11", "C23"])
    assert (names, plan.clock) == (["core_load", "at_scale"], "real and skip")
    assert skipping_steps(["C1", "C11", "C23"], "clock=real")[0] == []
    names, plan = skipping_steps(["C11"], "access=rate_mbit=10")
    assert (names, plan.needs_real_time) == ([], "a link with rate_mbit")


def test_all_experiments_about_counts_can_skip():
    assert not clocks.find_skipping_obstacle(map(experiment.load, clocks.COUNTING))


@pytest.mark.parametrize(
    ("setting", "is_compared"),
    [("topology=star", True), ("clock=real", False), ("core=rate_mbit=10", False)],
)
def test_twins_compares_records_if_hosts_can_skip(setting, is_compared):
    _, plan = skipping_steps(["twins"], "nodes=16", setting)
    names = [step.name for step in plan.steps if "twins_skip" in step.name]
    assert names == ["twins_skip", "twins_skip, simulated"] * is_compared


@pytest.mark.thorough
def test_verdicts_cells_and_csv_files_name_the_clock(runs, tmp_path):
    for tables, clock in zip(runs, ("skip", "skip", "real"), strict=True):
        assert set(frames.make_cells_frame(cell_summary.summarize_cells(tables))["clock"]) == {
            clock
        }
    rows = [row.row() for row in claims.judge(["C3"], runs[:1])]
    assert {row["clock"] for row in rows if row["runs"]} == {"skip"}
    plots.draw(runs[1:2], tmp_path, ["core_load"], formats=["png"])
    assert set(pd.read_csv(tmp_path / "core_load.csv")["clock"]) == {"skip"}


def test_the_clock_of_an_experiment_file_takes_effect(tmp_path, monkeypatch):
    text = (experiment_file.FOLDER / "latency.toml").read_text()
    (tmp_path / "latency.toml").write_text(text.replace("[run]\n", '[run]\nclock = "real"\n'))
    monkeypatch.setattr(experiment_file, "FOLDER", tmp_path)
    assert plans.make(["C1"], "quick", ["nodes=8"], {}).clock == "real"


def test_a_validation_that_is_told_to_skip_takes_rates_but_refuses_copies():
    settings = ["nodes=8", "clock=skip"]
    assert plans.make(["C1"], "quick", [*settings, "access=rate_mbit=10"], {}).clock == "skip"
    with pytest.raises(UsageError, match="duplicate_ratio needs real time"):
        plans.make(["C1"], "quick", [*settings, "access=duplicate_ratio=0.1"], {})


@pytest.fixture(scope="module")
def runs(tmp_path_factory):
    """Simulated runs in place of hosts: `latency`, `core_load` and their copies."""
    small = ["protocol=push", "nodes=8", "clock=skip", "core_delay_ms=1"]
    both = [
        experiment.load("latency", settings=[*small, "repeats=12"]),
        experiment.load("core_load", settings=[*small, "rounds=100"]),
    ]
    folder, made = tmp_path_factory.mktemp("runs"), []
    for each in [*both, clocks.make_real_time_check(both)]:
        path = simulation.simulate(each, seed=1, folder=folder, progress=Progress())
        tables = run_directory.load(path)
        assert not clock_lines.describe_runs([tables])
        made.append(replace(tables, manifest={**tables.manifest, "evidence": "emulated"}))
    return made


def test_screen_and_footnote_name_the_clock(runs):
    for tables, skips in zip(runs, (True, True, False), strict=True):
        assert bool(clock_lines.describe_runs([tables])) == skips
        assert (
            "clock"
            in captions.describe_conditions(cell_conditions.read_conditions(tables).values())
        ) == skips


@pytest.mark.parametrize(
    ("slower", "heavier", "disagree"),
    [(1, 1, []), (1.03, 1.03, []), (1.1, 1, ["rounds"]), (1, 0.6, ["core load"])],
)
def test_claims_on_hosts_are_open_if_the_clocks_disagree(runs, slower, heavier, disagree):
    real = deepcopy(runs[2])
    real.deliveries["time_ns"] *= slower
    real.batches["core_packets"] *= heavier
    tables = [*runs[:2], real]
    assert [each.quantity for each in real_time.compare(tables) if each.disagrees] == disagree
    assert ("Real time agrees" in clocks.list_clock_notes(tables, "")[0]) == (not disagree)
    (sentence,) = clocks.summarize_clock(tables, "")
    assert (" agree with virtual time within " in sentence) == (not disagree)
    claim = claims.load("C1").CLAIM
    part = next(iter(claim.parts))
    findings = [
        claim.finding(part, runs=9, p_support=0.0, evidence=evidence)
        for evidence in ("emulated", "simulated")
    ]
    early = claims.decide_claims(clocks.block_if_clocks_disagree(findings, tables))
    for rows in early, clocks.reopen_if_clocks_disagree(claims.decide_claims(findings), tables):
        assert [row.verdict == "inconclusive" for row in rows] == [bool(disagree), False]


@pytest.mark.parametrize("cause", ["late", "failed"])
def test_void_runs_in_real_time_neither_agree_nor_disagree(runs, cause):
    void = runs[2].runs.assign(voided=True, causes=cause)
    real = replace(runs[2], runs=void, health={"ok": False, "unexplained": []})
    head, figures = clocks.list_clock_notes([*runs[:2], real], "")
    assert "agrees" not in head and "rounds not compared" in figures
    assert clocks.counts_for_health(real) == (cause == "failed")


@pytest.mark.parametrize(("late_rounds", "disagrees"), [(0.05, False), (0.15, True)])
def test_a_protocol_that_waits_for_no_round_may_be_a_little_late(runs, late_rounds, disagrees):
    skipped, real = deepcopy(runs[0]), deepcopy(runs[2])
    skipped.deliveries["time_ns"] = 1_000_000
    real.deliveries["time_ns"] = late_rounds * real.runs["round_s"].iloc[0] * 1e9
    assert real_time.compare([skipped, real])[0].disagrees == disagrees


def test_a_stored_cell_that_fell_back_to_real_time_is_named(runs):
    cells = [{"cell": 0, "name": "push, 8 nodes", "reason": "the clock jumped"}]
    fell_back = replace(runs[0], health={**runs[0].health, "in_real_time": cells})
    assert (
        "repeated in real time, because the clock jumped"
        in clock_lines.describe_runs([fell_back])[1]
    )


@pytest.mark.parametrize(("evidence", "sides"), [("simulated", "A"), ("emulated", "AB")])
def test_a_comparison_names_the_sides_that_skipped(runs, evidence, sides):
    other = replace(runs[0], manifest={**runs[0].manifest, "evidence": evidence})
    groups = Group("one", runs[0]), Group("other", other)
    lines = text_tables.list_comparison_notes(
        group_comparison.describe_groups(differences.compare(*groups, ["rounds_to_all"]))
    )
    assert [line[0] for line in lines if "clock = skip" in line] == [*sides]
