"""Each run has its own load."""

from __future__ import annotations

from dataclasses import replace
from pathlib import Path

import pytest

import testbed
from testbed.evaluation.rows import cell_summary
from testbed.evaluation.rows.run_values import tabulate_runs_with_loads
from testbed.runner.run_tables import mark_void_batches

pytestmark = pytest.mark.long

LOAD = "core_packets_per_round"
CHAIN = """
from topologies.graph import Edge, Mesh, Router, Site, topology

@topology
def build() -> Mesh:
    names = ["west", "c1", "c2", "east"]
    edges = [Edge(*ends) for ends in zip(names, names[1:])]
    return Mesh([*map(Router, names)], edges, [Site("west"), Site("east")], core=["c1", "c2"])
"""


def simulate(folder: Path, *settings: str, experiment: str = "latency") -> testbed.Result:
    return testbed.simulate(
        experiment, protocols=["push"], settings=[*settings], seed=1, results=folder
    )


@pytest.fixture(scope="module")
def result(tmp_path_factory: pytest.TempPathFactory) -> testbed.Result:
    return simulate(tmp_path_factory.mktemp("runs"), "nodes=8", "repeats=30")


@pytest.mark.thorough
def test_a_run_has_the_packets_that_its_hosts_sent_to_the_other_subnet(
    result: testbed.Result,
) -> None:
    sends = result.events[result.events["event"] == "send"]
    crossed = (sends["host"] // 4 != sends["peer"] // 4).groupby(sends["run"]).sum()
    runs = result.runs.set_index("run")
    assert runs["core_packets"].to_dict() == crossed.to_dict()
    assert [*runs[LOAD]] == pytest.approx([*crossed / runs["window_rounds"].clip(lower=1)])


@pytest.mark.thorough
def test_a_void_run_takes_only_itself_away(result: testbed.Result) -> None:
    runs = result.tables.runs.assign(voided=result.tables.runs["run"] == 1)
    batches = mark_void_batches(result.tables.batches, runs)
    (row,) = cell_summary.summarize_cells(replace(result.tables, runs=runs, batches=batches))
    assert row[LOAD]["n"] == row["busiest_link_packets_per_round"]["n"] == 29
    assert row[LOAD]["mean"] == pytest.approx(result.runs[LOAD][1:].mean())


def test_a_run_that_is_shorter_than_a_round_counts_as_one_round(result: testbed.Result) -> None:
    runs = tabulate_runs_with_loads(
        replace(result.tables, batches=result.tables.batches.assign(rounds=0.001))
    )
    assert [*runs[LOAD]] == [*runs["core_packets"]]


def test_runs_that_were_counted_together_have_only_the_load_of_their_cell(
    result: testbed.Result,
) -> None:
    shared = result.tables.batches[:1].assign(runs=30, rounds=2.0, core_packets=300)
    tables = replace(result.tables, batches=shared)
    assert tabulate_runs_with_loads(tables)[LOAD].isna().all()
    assert cell_summary.summarize_cells(tables)[0][LOAD]["mean"] == 5


def test_each_saturated_run_has_the_mean_of_its_rounds(tmp_path: Path) -> None:
    settings = "nodes=8", "repeats=3", "run.rounds=12"
    runs = simulate(tmp_path, *settings, experiment="core_load").runs
    assert len(runs) == 3
    assert [*runs[LOAD]] == pytest.approx([*runs["core_packets"] / 4])


@pytest.mark.thorough
def test_a_core_with_many_links_is_read_less_often_and_misses_nothing(tmp_path: Path) -> None:
    settings = "topology=star", "subnets=16", "nodes=16", "repeats=5", "run.rounds=100"
    result = simulate(tmp_path, *settings, experiment="core_load")
    assert len(result.tables.batches) == 10
    assert [*result.runs[LOAD]] == pytest.approx([2 * 16] * 5)  # every packet crosses
    assert result.routers["packets_per_round"].max() == pytest.approx(2 * 16)


@pytest.mark.thorough
def test_cores_side_by_side_add_up(tmp_path: Path) -> None:
    result = simulate(tmp_path, "topology=leaf_spine", "nodes=8", "repeats=5")
    spines = result.routers[result.routers["router"].str.startswith("spine")]
    assert len(spines) == 2
    assert result.summary[0][LOAD]["mean"] == pytest.approx(spines["packets_per_round"].sum())


@pytest.mark.thorough
def test_a_packet_through_two_cores_counts_once(tmp_path: Path) -> None:
    (tmp_path / "in_series.py").write_text(CHAIN)
    result = simulate(tmp_path, f"topology={tmp_path}/in_series.py", "nodes=8", "repeats=5")
    packets = result.routers.set_index("router")["packets"]
    assert result.runs["core_packets"].sum() == packets["c1"] == packets["c2"] > 0
