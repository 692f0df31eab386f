"""Invariant 2 of docs/internals/statistics.md in `compare` and in the plots by subnet.

Each test simulates the same seeded runs twice, and cuts them short the second time.
"""

from __future__ import annotations

from random import Random
from typing import Any

import numpy as np
import pandas as pd
import pytest

import testbed
from testbed.analysis.metrics.registry import traits
from testbed.analysis.queries.subnet_arrivals import METRICS
from testbed.reports.plots.general import by_subnet, points
from testbed.reports.plots.view import View
from tests.generated import random_claims as claims
from tests.property.test_verdicts import is_of_completed_spread
from tests.tiers import first_seeds

pytestmark = [pytest.mark.long, pytest.mark.filterwarnings("ignore::testbed.errors.Notice")]


@pytest.fixture(autouse=True)
def folder(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)


def simulate_complete_and_short(rng: Random, **more: Any) -> tuple[testbed.Result, testbed.Result]:
    settings = claims.draw_experiment(rng) | more
    complete = claims.simulate(**settings, horizon_rounds=150)
    rounds = np.median(claims.collect_values(complete, "t_last"))
    horizon = max(1, round(rounds * rng.choice([0.3, 0.5, 0.7])))
    return complete, claims.simulate(**settings, horizon_rounds=horizon)


@pytest.mark.thorough
@pytest.mark.parametrize("seed", first_seeds(2, of=40))
def test_compare_finds_no_difference_between_runs_and_their_beginnings(seed):
    complete, short = simulate_complete_and_short(Random(seed), repeats=16)
    shared = {*claims.list_metrics(complete)} & {*claims.list_metrics(short)}
    names = sorted(name for name in shared if is_of_completed_spread(name, complete))
    for first, second in ((complete, short), (short, complete)):
        rows = testbed.compare(first.run_dir, second.run_dir, metrics=names).differences
        assert "t_last" in {*rows["metric"]}
        assert [*rows["metric"][rows["verdict"].isin(["higher", "lower"])]] == []


@pytest.mark.thorough
def test_compare_tests_no_figure_that_could_still_have_grown():
    settings = {"protocols": "push", "nodes": 16, "loss_ratio": 0.5, "repeats": 8, "seed": 1}
    complete, short = (claims.simulate(**settings, horizon_rounds=limit) for limit in (40, 2))
    names = ["t_last", "most_early_sends", "coverage"]
    rows = testbed.compare(complete.run_dir, short.run_dir, metrics=names).differences
    assert [*rows["metric"]] == names
    assert [*rows["metric"][rows["comparable"]]] == ["coverage"]


def tabulate_points(result: testbed.Result, names: list[str]) -> pd.DataFrame:
    """Returns the rows of the plot's CSV file, and how many runs each point omits."""
    cells, _, _ = by_subnet.split_cells([result.tables], View(x="subnet"))
    drawn = [points.make_point(cell, name, None) for cell in cells for name in names]
    settings = [name for name in ("subnet", "source_subnet") if name in cells[0].settings]
    table = points.make_table(drawn, settings).set_index([*settings, "metric"])
    bounds = [point.cell.lower_bounds.get(point.metric) for point in drawn]
    return table.assign(left_out=[bound.left_out if bound else 0 for bound in bounds])


@pytest.mark.thorough
@pytest.mark.parametrize("seed", first_seeds(2, of=40))
def test_a_subnet_has_its_complete_time_or_a_lower_bound_over_all_runs(seed):
    rng = Random(seed)
    network = {"topology": "star", "nodes": 12, "hosts_per_subnet": [[2, 5, 5]]}
    complete, short = simulate_complete_and_short(rng, **network)
    names = [name for name in METRICS if traits(name).kind == "time"]
    final, early = (tabulate_points(each, names) for each in (complete, short))
    is_known = final["mean"].notna()
    final, early = final[is_known], early[is_known]
    assert len(final) and (early["n"] == final["n"]).all()
    assert not early["left_out"].any()
    is_exact = early["unfinished"] == 0
    is_final = np.isclose(early["mean"], final["mean"])
    if "delivery_ratio" in short.summary[0]:  # a percentile of a stopped stream may be too high
        is_percentile = early.index.get_level_values("metric").str.startswith("seconds_to_p")
        is_final |= is_percentile & (early["mean"] > final["mean"])
    assert is_final[is_exact].all()
    assert (early["at_least"][~is_exact] <= final["mean"][~is_exact] + 1e-5).all()
