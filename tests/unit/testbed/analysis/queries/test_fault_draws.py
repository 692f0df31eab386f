"""Runs that share a draw of random faults are one sample for intervals, tests and bounds."""

import json
from dataclasses import replace
from pathlib import Path

import pytest
import scipy.stats

import testbed
from testbed import claims, experiment
from testbed.analysis import metrics
from testbed.analysis.queries import fault_draws
from testbed.analysis.stats.clustered import ClusteredProportion
from testbed.analysis.stats.estimates import Proportion
from testbed.errors import Notice
from testbed.evaluation.effects import differences
from testbed.evaluation.effects.groups import Group
from testbed.evaluation.rows import cell_summary, figures
from testbed.experiment.plan.batches import batches
from testbed.records import run_directory
from testbed.records.tables import RunTables
from testbed.runner.simulation import events
from testbed.runner.stored.stored_result import StoredResult
from testbed.verdicts.bounds import thresholds

pytestmark = pytest.mark.long

LOAD = "core_packets_per_round"
FILE = f"""
[grid]
nodes = 8
dead_ratio = 0.25
[protocol.default]
retention = "forever"
[run]
repeats = 24
horizon_rounds = 20
[expect]
residue = {{ most = 0, share = 0.8 }}
{LOAD} = {{ most = 100 }}
"""
LEADERS = """
from agents.protocols.push import Push

class Leaders(Push):
    def draw(self):
        own = self.view.groups[0]
        leaders = [subnet[0] for subnet in self.view.subnets] if self.view.me == own[0] else []
        return [node for node in (*own, *leaders) if node != self.view.me]
"""


def simulate(folder: Path, **keywords):
    (folder / "case.toml").write_text(FILE)
    return testbed.simulate(folder / "case.toml", seed=1, results=folder, plots=False, **keywords)


def simulate_with_batches_of_real_time(folder: Path, concurrent: int, **keywords):
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(events, "batches", lambda *arguments, simulated: batches(*arguments))
        return simulate(folder, concurrent=concurrent, **keywords)


@pytest.fixture(scope="module")
def four_draws(tmp_path_factory: pytest.TempPathFactory) -> RunTables:
    return simulate_with_batches_of_real_time(tmp_path_factory.mktemp("draws"), 6).tables


@pytest.mark.parametrize("successes", [0, 7, 10])
def test_clusters_with_equal_runs_are_single_trials(successes: int) -> None:
    clustered, plain = ClusteredProportion(8 * successes, 80, 10), Proportion(successes, 10)
    for method in ("interval", "p_above", "p_below"):
        assert getattr(clustered, method)(0.95) == pytest.approx(getattr(plain, method)(0.95))


def test_table_and_compare_have_the_scatter_of_draws(four_draws: RunTables) -> None:
    (row,) = cell_summary.summarize_cells(four_draws)
    for name, table in (("rounds_to_all", metrics.per_run), (LOAD, metrics.per_batch)):
        means = table(four_draws)[name].to_numpy().reshape(4, 6).mean(axis=1)
        student = scipy.stats.ttest_1samp(means, 0).confidence_interval()
        assert (row[name]["low"], row[name]["high"]) == pytest.approx(student)
        assert (row[name]["n"], row[name]["draws"]) == (24, 4)
        estimate = figures.make_figure(name).mean(row).estimate
        assert (estimate.se, estimate.df) == pytest.approx((scipy.stats.sem(means), 3))
        group = Group("all", four_draws)
        compared = differences._collect_samples(group, [name])[0, name].estimate
        expected = means.mean(), scipy.stats.sem(means), 3
        assert (compared.value, compared.se, compared.df) == pytest.approx(expected)


def test_the_binomial_interval_counts_draws(four_draws: RunTables) -> None:
    (row,) = cell_summary.summarize_cells(four_draws)
    assert row["reached_all"]["low"] == pytest.approx(0.025 ** (1 / 4))
    assert row["reached_all"]["binomial_trials"] == 4


def test_four_draws_keep_no_bound_on_a_share_of_runs(four_draws: RunTables) -> None:
    share, load = thresholds.evaluate(four_draws)
    assert (share.measured, share.verdict) == (1, "inconclusive")
    assert "4 draws" in str(share.reasons)
    # 24 independent runs would confirm this limit, but any limit on a load needs nine samples.
    assert load.measured < 50 and load.verdict == "inconclusive"


def test_the_parts_of_a_batch_are_one_draw(four_draws: RunTables) -> None:
    parts = [
        each | {"runs": [run]} for each in four_draws.manifest["timelines"] for run in each["runs"]
    ]
    tables = replace(four_draws, manifest={**four_draws.manifest, "timelines": parts})
    assert fault_draws.count_shared(tables, tables.runs["run"]) == 4


def test_named_hosts_are_no_draw(four_draws: RunTables) -> None:
    (cell,) = four_draws.manifest["experiment"]["cells"]
    named = {**cell, "faults": [{**cell["faults"][0], "nodes": [1, 2]}]}
    tables = replace(four_draws, manifest={**four_draws.manifest, "experiment": {"cells": [named]}})
    assert fault_draws.count_shared(tables, tables.runs["run"]) == 0


def test_a_single_draw_has_no_interval_and_keeps_no_bound(tmp_path: Path) -> None:
    result = simulate_with_batches_of_real_time(tmp_path, 24)
    assert [result.summary[0][name]["low"] for name in ("rounds_to_all", LOAD)] == [None, None]
    assert {each.verdict for each in thresholds.evaluate(result.tables)} == {"inconclusive"}
    assert "shared their random faults" in str(result.remarks)


@pytest.mark.thorough
def test_a_protocol_with_leaders_fails_as_often_as_one_of_them_is_dead(tmp_path: Path) -> None:
    (tmp_path / "leaders.py").write_text(LEADERS)
    result = simulate(
        tmp_path, protocol=str(tmp_path / "leaders.py"), concurrent="auto", repeats=100
    )
    (row,) = result.summary
    assert row["reached_all"]["mean"] == pytest.approx(6 * 5 / (8 * 7), abs=0.15)  # 3 sigma
    assert "interval_omits" not in row
    assert thresholds.evaluate(result.tables)[0].verdict == "refuted"


def test_an_older_result_keeps_no_bound_by_shared_faults_and_has_no_repeat(tmp_path: Path) -> None:
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(fault_draws, "are_shared", lambda _: False)
        old = simulate_with_batches_of_real_time(tmp_path, 24)
    assert "inconclusive" not in {each.verdict for each in old.verdicts}
    manifest = json.loads((old.run_dir / "manifest.json").read_text()) | {"testbed_code": "older"}
    manifest["format"] = 2
    del manifest["timelines"][0]["draw"]
    (old.run_dir / "manifest.json").write_text(json.dumps(manifest))
    assert {each.verdict for each in testbed.load(old.run_dir).verdicts} == {"inconclusive"}
    loaded = experiment.load(str(tmp_path / "case.toml"), settings=["concurrent=24"])
    with pytest.warns(Notice, match="fewer runs now share the same random choice"):
        StoredResult(old.run_dir, run_directory.read_manifest(old.run_dir)).as_repeat(
            loaded, "simulated"
        )


@pytest.mark.parametrize(("parent", "trials"), [("Push", 24), ("TopologyAware", 4)])
def test_a_claim_counts_draws_unless_the_targets_are_uniform(tmp_path, parent, trials) -> None:
    path, module = tmp_path / "mine.py", "push" if parent == "Push" else "topology_aware"
    path.write_text(f"from agents.protocols.{module} import {parent}\nclass Mine({parent}): ...")
    settings = {"nodes": 16, "dead_ratio": 0.5, "horizon_rounds": 60}
    tables = simulate_with_batches_of_real_time(tmp_path, 6, protocol=str(path), **settings).tables
    reach, *_ = claims.on_runs("C6", [tables], {"push": "mine"})
    assert reach.p_support == pytest.approx(0.95**trials)
    assert ("only 4 draws" in str(reach.no_verdict_reasons)) == (trials == 4)
