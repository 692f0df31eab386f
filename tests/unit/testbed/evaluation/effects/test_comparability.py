"""Cells that the table does not compare get no verdict from `compare`, and no rank in a plot."""

from pathlib import Path

import pytest
from matplotlib.text import Text

import testbed
from testbed.evaluation.effects import cheapest_cell, comparability, differences, pareto
from testbed.evaluation.rows import figures
from testbed.verdicts.verdict import SUPPORTED
from tests.unit.testbed.summary.answer.test_headline import row

LATE_FAULT = """
grid = { protocol = "push", nodes = 32 }
protocol.push = { fan_out = [1, 8], retention = "forever" }
run.repeats = 10
faults = [{ kind = "kill", at_round = 3, nodes = 0.5 }]
"""
UNEQUAL_RUNS = """
grid = { protocol = ["push", "topology_aware"], nodes = 8 }
protocol.default.retention = "forever"
run = { kind = "saturated", rounds = { push = 90, default = 20 } }
"""


@pytest.mark.thorough
@pytest.mark.parametrize(
    ("experiment", "metric"),
    [
        (LATE_FAULT, "rounds_to_all"),
        (UNEQUAL_RUNS, "traffic"),
        (UNEQUAL_RUNS, "core_peak_mbit_per_second"),
    ],
    ids=["late_fault", "unequal_runs", "peak"],
)
def test_all_outputs_agree_with_the_table(tmp_path: Path, experiment: str, metric: str) -> None:
    (file := tmp_path / "case.toml").write_text(experiment)
    result = testbed.simulate(file, seed=1, metrics=metric, results=tmp_path, plots=False)
    assert "not comparable" in result.headline.lower()
    assert not differences._assess_comparability(metric, result.summary)["comparable"]
    assert "not comparable" in next(tmp_path.rglob("table.csv")).read_text()
    figure = figures.make_figure(metric)
    rivals = [pareto.Candidate(row, {metric: figure.mean(row)}) for row in result.summary]
    assert pareto.find_unbeaten(rivals) == [True, True]
    assert any("comparable" in text.get_text() for text in result.plot().findobj(Text))


@pytest.mark.parametrize(("late_runs", "is_named"), [(0, True), (9, False)])
def test_a_cell_that_a_fault_came_too_late_for_is_not_the_cheapest(late_runs, is_named) -> None:
    bounds = [{"bound": "residue at most 0", "verdict": SUPPORTED}]
    rivals = {
        name: row(name, 9, traffic=cost)
        | {"bounds": bounds, "late_faults": {"after_end": {"kill": late}}}
        for name, cost, late in (("push", 4, late_runs), ("pull", 8, 0))
    }
    found = cheapest_cell.find_cheapest(rivals, figures.choose_summary_figures([*rivals.values()]))
    assert (found is not None and found.name == "push") == is_named


@pytest.mark.parametrize("has_timer", [False, True])
def test_a_load_that_a_timer_biases_beats_no_rival(has_timer) -> None:
    bounds = {"bounds": [{"bound": "residue at most 0", "verdict": SUPPORTED}]}
    rows = {name: row(name, 9, traffic=cost) | bounds for name, cost in (("push", 4), ("pull", 8))}
    if has_timer:
        rows["push"]["slow_timer"] = {"name": "sync", "period_rounds": 60, "needs": {"rounds": 120}}
    found = cheapest_cell.find_cheapest(rows, figures.choose_summary_figures([*rows.values()]))
    assert (found is not None and found.name == "push") != has_timer
    means = [{"traffic": figures.make_figure("traffic").mean(each)} for each in rows.values()]
    assert pareto.find_unbeaten([*map(pareto.Candidate, rows.values(), means)]) == [True, has_timer]


@pytest.mark.parametrize(
    ("other", "given_round_s", "round_s", "is_comparable"),
    [
        ({"timing": None, "has_period": False}, None, 0.1, False),
        ({"timing": None, "has_period": False}, None, 0.5, False),
        ({"timing": None, "has_period": False}, 0.1, 0.1, True),
        ({"forwarded_at_once": {"mean": 1}}, None, 0.1, False),
        ({"forwarded_at_once": {"mean": 1}}, None, 0.5, True),  # as in the simulator
        ({}, None, 0.1, True),
    ],
)
def test_seconds_have_no_ratio_if_a_chosen_round_paces_only_one_side(
    other, given_round_s, round_s, is_comparable
) -> None:
    rounds = {"round_s": round_s, "given_round_s": given_round_s}
    rows = [row("push", 9) | rounds, row("node", 9) | rounds | other]
    found = [*comparability.find_mismatches("seconds_to_all", rows)]
    assert found == ([] if is_comparable else [comparability.Mismatch.AUTOMATIC_ROUND_LENGTH])


SINGLE, SATURATED = {"sources": "one"}, {"sources": "all"}
STREAM = {"delivery_ratio": {"mean": 1}}
DETECTOR = STREAM | {"only_detects": True}


@pytest.mark.parametrize(
    ("metric", "kinds", "is_comparable"),
    [
        ("traffic", (SINGLE, SATURATED), False),
        ("traffic", (SINGLE, STREAM), False),
        ("traffic", (STREAM, DETECTOR), False),
        ("core_peak_mbit_per_second", (SINGLE, SATURATED), False),
        ("residue", (SINGLE, SATURATED), False),
        ("traffic", (STREAM, STREAM), True),
        ("sent_bytes", (SINGLE, STREAM), True),
        ("t_last", (SINGLE, STREAM), True),
        ("core_packets_per_round", (SINGLE, SATURATED), True),
    ],
)
def test_kinds_of_run_share_only_times_rates_and_costs_per_multicast(metric, kinds, is_comparable):
    rows = [row("push", 9) | {metric: {"mean": 1}} | kind for kind in kinds]
    mismatches = [*comparability.find_mismatches(metric, rows)]
    assert (comparability.Mismatch.UNEQUAL_KINDS not in mismatches) == is_comparable
