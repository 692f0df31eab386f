"""Overlays in whole experiments: drawn in each run, read from a file, and with nodes that drop."""

from __future__ import annotations

from pathlib import Path

import pytest

from agents import registry
from testbed import experiment
from testbed.analysis import metrics
from testbed.errors import UsageError
from testbed.progress import Progress
from testbed.records import run_directory
from testbed.records.tables import RunTables
from testbed.runner import simulation
from testbed.simulator.events.engine import Simulation
from testbed.simulator.events.unicast_paths import Network
from topologies import two_subnets

pytestmark = pytest.mark.long

TWO_SQUARES = "# a comment\n0 1\n1 2\n2 3\n3 0\n3 4\n4,5\n5 6 {}\n6 7\n7 4\n"
FILE = """
[experiment]
description = "Overlays"
[grid]
protocol = "gossipsub"
nodes = 8
[topology.default]
access_delay_ms = 5
[run]
kind = "stream"
round_s = 1.0
linger_rounds = 1
repeats = 2
"""


def load(folder: Path, *settings: str, more: str = "") -> experiment.Experiment:
    (folder / "mine.toml").write_text(FILE + more)
    return experiment.load(str(folder / "mine.toml"), settings=settings)


def simulated(folder: Path, *settings: str, more: str = "") -> RunTables:
    loaded = load(folder, *settings, more=more)
    outcome = simulation.run(loaded, folder=folder, progress=Progress(), seed=1, plots=False)
    return run_directory.load(outcome.run_dir)


@pytest.mark.parametrize(("protocol", "view"), [("gossipsub", "mesh"), ("plumtree", "active")])
def test_the_seed_of_a_run_decides_its_overlay(protocol: str, view: str) -> None:
    network = Network(two_subnets.build(hosts=30))
    runs = [Simulation(network, registry.load(protocol), {}, seed=seed) for seed in (1, 1, 2)]
    first, again, other = ([getattr(node.protocol, view) for node in run.nodes] for run in runs)
    assert first == again != other
    served_first = [next(iter(near)) for near in (*first, *other)]
    assert 18 <= sum(node < 15 for node in served_first) <= 42  # of 60, whatever the subnet


@pytest.mark.thorough
def test_each_degree_of_the_mesh_costs_a_copy_for_each_node(tmp_path: Path) -> None:
    tables = simulated(tmp_path, "nodes=100", "degree=3,4,5,7", "low=2", "repeats=1")
    copies = metrics.per_run(tables)["data_per_message"].tolist()
    assert copies == pytest.approx([201, 301, 401, 601], rel=0.06)  # some edges are drawn twice


@pytest.mark.thorough
def test_the_load_of_the_core_varies_with_the_overlay(tmp_path: Path) -> None:
    tables = simulated(tmp_path, "nodes=34", "repeats=40", "access_delay_ms=25")
    load = metrics.per_batch(tables)["core_data_per_message"]
    assert (load.mean(), load.std()) == (pytest.approx(82, abs=4), pytest.approx(8, abs=3))


@pytest.mark.thorough
@pytest.mark.parametrize("protocol", ["gossipsub", "hyparview"])
def test_a_flood_keeps_to_an_edge_list(tmp_path: Path, protocol: str) -> None:
    (tmp_path / "squares.edges").write_text(TWO_SQUARES)
    settings = f"protocol={protocol}", "sources=8", "linger_rounds=12", "repeats=1"
    tables = simulated(tmp_path, *settings, more='overlay = "squares.edges"')
    assert tables.deliveries.groupby("origin")["hop"].max().tolist() == [4, 5, 4, 3, 3, 4, 5, 4]
    assert metrics.per_run(tables)["data_per_message"].tolist() == [11]
    sends = tables.events[tables.events["event"] == "send"]
    assert len(sends[["host", "peer"]].drop_duplicates()) == 2 * 9


@pytest.mark.parametrize(
    ("edges", "protocol", "words"),
    [
        (TWO_SQUARES + "7 8", "gossipsub", "join 9 nodes, but nodes = 8"),
        ("0 1 2\n1 2", "gossipsub", "line 2, '1 2': write one edge per line"),
        ("0 1 2\n1 0 2\n2 0 1", "gossipsub", "lists the neighbours"),
        ("3 3", "gossipsub", "has no edge between two nodes"),
        ("0 1", "gossipsub", "join 2 nodes, but nodes = 8"),
        (TWO_SQUARES, "push", "push does not support a fixed overlay"),
    ],
)
def test_an_edge_list_that_cannot_be_used_is_refused(
    tmp_path: Path, edges: str, protocol: str, words: str
) -> None:
    (tmp_path / "mine.edges").write_text(edges)
    with pytest.raises(UsageError, match=words):
        load(tmp_path, f"protocol={protocol}", more='overlay = "mine.edges"')


def test_a_node_that_drops_takes_part_but_passes_nothing_on(tmp_path: Path) -> None:
    (tmp_path / "squares.edges").write_text(TWO_SQUARES)
    fault = '[[faults]]\nkind = "drop"\nat_round = 0\nnodes = [3]'
    settings = "sources=7", "repeats=1", "horizon_rounds=3"
    tables = simulated(tmp_path, *settings, more=f'overlay = "squares.edges"\n{fault}')
    sent = tables.events.query("event == 'send' and host == 3")
    assert len(sent) > 0
    assert not sent["type"].isin(tables.manifest["data_types"]).any()
    # Node 3 joins the squares, so 3 nodes reach 2 others each, and 4 reach 3 others.
    assert metrics.per_run(tables)["delivery_ratio"].tolist() == [(3 * 2 + 4 * 3) / (7 * 6)]
