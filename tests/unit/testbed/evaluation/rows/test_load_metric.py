"""Which figure is the load, and when the busiest router stands beside the core."""

from __future__ import annotations

from dataclasses import replace
from pathlib import Path
from typing import Any

import pytest

import testbed
from testbed.evaluation.rows import cell_summary, load_metric
from testbed.summary.answer import metric_lines

pytestmark = pytest.mark.long

CAMPUS = """
from mininet.topo import Topo

class Campus(Topo):
    def build(self):
        hub = self.addSwitch("hub0")
        for number, floors in enumerate((6, 6, 6), 1):
            self.addLink(hub, building := self.addSwitch(f"b{number}"))
            for floor in range(floors):
                self.addLink(building, switch := self.addSwitch(f"f{number}{floor}"))
                for host in range(2):
                    self.addLink(switch, self.addHost(f"h{number}{floor}{host}"))
"""
CUT = """
[grid]
protocol = "push"
topology = "./campus.py"
[run]
kind = "saturated"
sources = "all"
rounds = 20
[[faults]]
kind = "link_down"
link = "hub0-b2"
at_s = 0
[[faults]]
kind = "link_down"
link = "hub0-b3"
at_s = 0
"""


def simulate(folder: Path, experiment: str = "latency", **settings: Any) -> testbed.Result:
    return testbed.simulate(experiment, seed=1, results=folder, plots=False, **settings)


def test_traces_are_the_load_only_if_the_core_counted_them(tmp_path: Path) -> None:
    (tmp_path / "two.toml").write_text('[grid]\nprotocol = ["push", "pull"]\nnodes = 8')
    tables = simulate(tmp_path, str(tmp_path / "two.toml"), repeats=3).tables
    assert (
        load_metric.choose_core_load(cell_summary.summarize_cells(tables)).metric
        == load_metric.INTER_SUBNET_SEND_RATE
    )
    # The errors of two runs cancel in the sum of their cell.
    batches = tables.batches.copy()
    batches.loc[batches.index[:2], "core_packets"] += [3, -3]
    rows = cell_summary.summarize_cells(replace(tables, batches=batches))
    assert load_metric.choose_core_load(rows).metric == "core_packets_per_round"


@pytest.mark.thorough
@pytest.mark.filterwarnings("ignore::testbed.errors.Notice")
def test_a_router_that_carries_more_than_the_chosen_core_is_named(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.chdir(tmp_path)
    Path("campus.py").write_text(CAMPUS)
    Path("cut.toml").write_text(CUT)
    Path("whole.toml").write_text(CUT.partition("[[faults]]")[0])
    whole, cut = (simulate(tmp_path, f"./{name}.toml") for name in ("whole", "cut"))
    assert [load.head for load in load_metric.choose_loads(whole.summary)] == ["core load"]
    assert not metric_lines.explain_busiest_router(whole.summary)
    busiest = cut.routers.loc[cut.routers["packets"].idxmax()]
    _, load = load_metric.choose_loads(cut.summary)
    assert load.head == f"load of {busiest['label']}" != "load of hub0"
    assert load.mean(cut.summary[0]).value == pytest.approx(busiest["packets_per_round"])
    assert (
        f"may be wrong: {busiest['label']} carried more"
        in metric_lines.explain_busiest_router(cut.summary)[0]
    )


TWO_TRIANGLES = "d1,d2 c,d3 c,d4 d3,d4 d3,a5 d3,a6 d4,a7 d4,a8"


@pytest.mark.ci_cases(1)
@pytest.mark.filterwarnings("ignore::testbed.errors.Notice")
@pytest.mark.parametrize(
    ("more_links", "weights", "nodes", "rival"),
    [
        ("", "*=0,a*=1", [3, 8, 10], ""),
        ("", "*=0,a1=2,a2=1,a3=2,a4=1", 13, ""),
        ("a1,a2 a3,a4", "*=0,a*=1", 8, ""),
        (TWO_TRIANGLES, "*=0,a*=1", 8, "the mesh c, d1, d2, d3, d4"),
        ("d1,a5", "*=0,a*=1", 10, "d1"),
        ("", "*=0,a1=4,a2=4,a3=1,a4=1", 10, "d1"),
        ("c,d3 d3,a5 d3,a6 d1,d2", "*=0,a*=1", 12, "the ring c, d1, d2"),
        ("c,d3 d3,a5 d3,a6 d1,d2", "", 20, "the ring c, d1, d2"),
    ],
)
def test_a_busier_router_or_ring_is_named_unless_the_branches_are_equal(
    more_links: str, weights: str, nodes: int | list[int], rival: str, tmp_path: Path
) -> None:
    links = f"source,target c,d1 c,d2 d1,a1 d1,a2 d2,a3 d2,a4 {more_links}"
    (tree := tmp_path / "tree.csv").write_text("\n".join(links.split()))
    settings = {"topology": str(tree), "weights": weights, "nodes": nodes, "rounds": 60}
    rows = simulate(tmp_path, "core_load", protocol="push", **settings).summary
    assert {*map(load_metric.get_busier_router, rows)} == {rival}
    assert ("may be wrong" in "".join(metric_lines.explain_busiest_router(rows))) == bool(rival)


@pytest.mark.thorough
@pytest.mark.filterwarnings("ignore::testbed.errors.Notice")
def test_a_protocol_that_spares_the_core_does_not_put_it_in_doubt(tmp_path: Path) -> None:
    """Six floors send 12 packets a round through their building. Only 6 cross the hub."""
    (campus := tmp_path / "campus.py").write_text(CAMPUS)
    rows = simulate(tmp_path, "core_load", topology=str(campus), rounds=20).summary
    (note,) = metric_lines.explain_busiest_router(rows)
    assert note.startswith("topology_aware avoids the chosen core: b")
    assert len(load_metric.choose_loads(rows)) == 2


def test_without_a_core_the_load_is_between_the_groups(tmp_path: Path) -> None:
    regions = tmp_path / "regions.csv"
    regions.write_text("rtt_ms,r1,r2,r3\nr1,2,20,40\nr2,20,2,30\nr3,40,30,4\n")
    rows = simulate(tmp_path, protocol="push", topology=str(regions), nodes=12, repeats=3).summary
    assert [load.metric for load in load_metric.choose_loads(rows)] == [
        "between_groups_packets_per_round",
        "busiest_router_packets_per_round",
    ]
    assert (
        "between the top-level groups; the busiest router is r"
        in metric_lines.explain_busiest_router(rows)[0]
    )


def test_a_router_that_forwards_nothing_is_not_the_busiest(tmp_path: Path) -> None:
    (town := tmp_path / "town.csv").write_text("rtt_ms,town\ntown,2\n")
    settings = {"protocol": "push", "topology": str(town), "lan": "switched", "nodes": 6}
    rows = simulate(tmp_path, **settings, repeats=3).summary
    assert load_metric.choose_busiest_load(
        rows
    ) is None and not metric_lines.explain_busiest_router(rows)
