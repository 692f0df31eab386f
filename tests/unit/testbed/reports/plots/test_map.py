"""The map shows the recorded loads, in the plot and in the player, and nothing hides a host."""

from dataclasses import replace
from itertools import pairwise

import networkx as nx
import numpy as np
import pandas as pd
import pytest
from scipy.spatial.distance import pdist

from testbed import experiment
from testbed.analysis.queries import networks
from testbed.analysis.queries.load import loads
from testbed.experiment.files.networks import make_networkx_builder
from testbed.progress import Progress
from testbed.records import run_directory
from testbed.reports import html
from testbed.reports.html import epidemics
from testbed.reports.plots import map_layout
from testbed.reports.plots.standard import network_map
from testbed.runner import simulation
from tests.unit.topologies.regions import make_regions
from topologies import catalog

pytestmark = [pytest.mark.long, pytest.mark.filterwarnings("ignore::testbed.errors.Notice")]
EVIL = "<b>$x$</b>"


@pytest.fixture(scope="module")
def run(tmp_path_factory):
    """Two squares, and the bridge between them."""
    folder = tmp_path_factory.mktemp("map")
    graph = nx.Graph([*pairwise("ABCDA"), *pairwise("EFGHE"), "AE"])
    graph.nodes["A"]["label"] = EVIL
    graph.nodes["B"]["label"] = "東京"
    nx.write_graphml(graph, folder / "squares.graphml")
    settings = [f"topology={folder}/squares.graphml", "nodes=16,32", "repeats=3"]
    loaded = experiment.load("latency", settings=settings, protocols=["push", "topology_aware"])
    return simulation.simulate(loaded, seed=1, folder=folder, progress=Progress())


def test_links_are_as_thick_as_their_loads_on_one_scale(run):
    tables = run_directory.load(run)
    panels = network_map.draw([tables])[""].axes
    rows = loads.tabulate_links(tables).query("nodes == 32")
    load = rows.groupby(["cell", "link"])["packets_per_round"].sum().unstack().to_numpy()
    widths = np.array([axes.collections[0].get_linewidths() for axes in panels])
    assert widths == pytest.approx((np.sort(load) * widths.max() / load.max()).clip(0.5))
    assert "r1" in [text.get_text() for text in panels[0].texts]
    said = panels[0].texts[-1].get_text()
    assert said == f"busiest link: E \N{EN DASH} {EVIL}\n{load.max():.3g} packets per round"


def test_the_stored_parts_of_one_rumor_count_as_a_single_run(run):
    def read_texts(tables):
        return " ".join(text.get_text() for text in network_map.draw([tables])[""].texts).split()

    tables = run_directory.load(run)
    parts = replace(tables, runs=tables.runs.assign(seed=5))
    saved = replace(parts, manifest={**tables.manifest, "script": {}})
    assert "Means of 3 runs" in " ".join(read_texts(parts))
    assert "Single runs" in " ".join(read_texts(saved))


def test_a_protocol_without_rounds_is_drawn_with_its_packets_a_run(tmp_path):
    settings = ["topology=star", "nodes=8", "repeats=1", "core_delay_ms=5"]
    loaded = experiment.load("latency", settings=settings, protocols=["gossipsub"])
    run = simulation.simulate(loaded, seed=1, folder=tmp_path, progress=Progress())
    (axes,) = network_map.draw([run_directory.load(run)])[""].axes
    assert "packets per run" in axes.texts[-1].get_text()


def test_the_player_counts_each_packet_along_its_route(run):
    tables = run_directory.load(run)
    shown = epidemics.make_epidemics(tables)[0]
    graph = networks.rebuild_graph(tables.manifest["experiment"]["cells"][shown.cell])
    end = tables.deliveries.query(f"run == {shown.run}")["time_ns"].max()
    sends = tables.events.query(f"run == {shown.run} and event == 'send' and time_ns <= {end}")
    paths = map(graph.path, sends["host"], sends["peer"])
    hops = [{*hop} for path in paths for hop in pairwise(path)]
    assert [k.packets for k in shown.links] == [hops.count({k.lower, k.upper}) for k in shown.links]
    page = html.write(run).read_text()
    assert f"{shown.busiest.packets} packets were sent through this run" in page
    assert EVIL not in page and ">core router<" not in page


def test_the_player_counts_an_ip_multicast_on_the_direct_links_between_regions():
    from_d_to_all = pd.DataFrame({"host": [7], "peer": [-2], "rounds": [0.0]})
    links, _ = epidemics._trace_traffic(make_regions(), from_d_to_all)
    assert [k.packets for k in links] == [int("d" in (k.lower, k.upper)) for k in links]


def in_one_city(graph):
    for node in graph:
        graph.nodes[node].update(latitude=50 + node / 1000, longitude=8 if node else -74)
    return graph


@pytest.mark.parametrize(
    ("shape", "hosts"),
    [
        (nx.path_graph(1), 2),
        (nx.complete_graph(5), 1000),
        (nx.star_graph(49), 400),
        (in_one_city(nx.cycle_graph(50)), 256),
        (nx.balanced_tree(2, 8), 1022),
        (None, 128),
    ],
)
def test_all_hosts_are_on_the_map_and_apart(shape, hosts):
    graph = make_networkx_builder(shape)(hosts=hosts) if shape else catalog.build("fat_tree", k=8)
    drawn = epidemics.lay_out(graph, [])
    assert pdist(drawn.hosts).min() > 2 * drawn.radius
    assert all(0 < x < map_layout.WIDTH and 0 < y < drawn.height for x, y in drawn.hosts)
    assert drawn.labels
