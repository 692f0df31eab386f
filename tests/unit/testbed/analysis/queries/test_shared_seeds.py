"""A script's runs with one seed are one sample. Simulated runs stand in for its runs."""

from dataclasses import replace

import pytest

import testbed
from testbed.analysis.queries import fault_draws
from testbed.claims import registry
from testbed.evaluation.entry import evaluate
from testbed.evaluation.rows import cell_summary
from testbed.records.tables import RunTables

pytestmark = pytest.mark.long


@pytest.fixture(scope="module")
def simulated(tmp_path_factory: pytest.TempPathFactory) -> RunTables:
    settings = {"nodes": 8, "loss_ratio": [0, 0.5], "repeats": 40, "seed": 1, "plots": False}
    results = tmp_path_factory.mktemp("seeds")
    expect = ["rounds_to_all <= 30 in 70% of the runs", "mean rounds_to_all <= 30"]
    return testbed.simulate(
        "latency", protocol="push", results=results, expect=expect, **settings
    ).tables


def as_script(tables: RunTables, seeds: int) -> RunTables:
    """Each run has a gossip of its own, and the gossips take turns in using so many seeds."""
    runs = tables.runs.assign(seed=tables.runs["run"] % seeds)
    origins = [{"run": run, "gossip": str(run), "source": run % 8} for run in runs["run"]]
    return replace(tables, runs=runs, manifest={**tables.manifest, "script": {"origins": origins}})


def test_an_interval_rests_on_the_seeds_of_its_row(simulated: RunTables) -> None:
    independent, shared = (cell_summary.summarize_cells(as_script(simulated, n)) for n in (40, 4))
    for one, other in zip(independent, shared, strict=True):
        assert "draws" not in one["rounds_to_all"] and not one.get("interval_omits")
        assert (other["rounds_to_all"]["draws"], other["interval_omits"]) == (4, ["seeds"])
        assert other["rounds_to_all"]["mean"] == pytest.approx(one["rounds_to_all"]["mean"])


def test_a_seed_may_return_in_another_row(simulated: RunTables) -> None:
    assert not fault_draws.find_cells_with_repeated_seeds(as_script(simulated, 40))
    assert fault_draws.find_cells_with_repeated_seeds(as_script(simulated, 39)) == {0, 1}


def test_two_seeds_confirm_no_limit(simulated: RunTables) -> None:
    """Two samples cannot confirm 70%, because 0.7 * 0.7 is far above 5%."""
    many, few = (
        [each for each in evaluate(as_script(simulated, seeds)).verdicts if each.claim == "expect"]
        for seeds in (40, 2)
    )
    assert len(few) == 4 and all(each.verdict == "inconclusive" for each in few)
    assert all("2 seeds" in " ".join(each.reasons) for each in few)
    assert any(each.verdict != "inconclusive" for each in many)


def test_one_seed_decides_no_built_in_claim(simulated: RunTables) -> None:
    def list_blocks(seeds: int) -> set[str]:
        verdicts = registry.judge(["C5"], [as_script(simulated, seeds)])
        return {reason for each in verdicts for reason in each.reasons if "seed" in reason}

    assert not list_blocks(40)
    assert list_blocks(1) == {
        "the 40 runs had only one seed; pass a different seed to each start_gossip"
    }
