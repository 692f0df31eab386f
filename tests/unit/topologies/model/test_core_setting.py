"""The core has the same names in every kind of topology, and a chosen core carries packets."""

from __future__ import annotations

from pathlib import Path
from typing import Any

import pytest

from testbed import experiment
from testbed.errors import Notice, UsageError
from tests.unit.topologies.formats.test_mininet_topo import wired
from topologies import catalog
from topologies.formats import manifest_json
from topologies.formats.forwarding_hosts import find_forwarding_hosts
from topologies.formats.wiring_graph import convert
from topologies.graph import Edge, Graph, GraphError, Mesh, Router, topology

pytestmark = pytest.mark.long


@pytest.mark.parametrize("core", ["r0,r1", "r1, r0", "r0+r1", ["r0", "r1"], ("r1", "r0")])
def test_several_routers_are_one_core(core: Any) -> None:
    graphs = [
        catalog.build("hierarchy", core=core),
        convert(wired("h1-r2 r2-r0 r0-r1 r1-r3 r3-h2"), "mine", core).graph,
        Graph.connect(Mesh([Router("r0"), Router("r1")], [Edge("r0", "r1")], core=core)),
    ]
    for graph in graphs:
        assert manifest_json.from_text(manifest_json.to_text(graph)).cores == {"r0", "r1"}


@pytest.mark.parametrize(
    ("value", "cores"),
    [
        ("r0,r1", [{"r0", "r1"}]),
        ('["r0","r1"]', [{"r0", "r1"}]),
        ("r0,r1,delay_ms=3", [{"r0", "r1"}]),
        ('[["r0"],["r1"]]', [{"r0"}, {"r1"}]),
    ],
)
def test_a_setting_names_the_core(value: str, cores: list[set[str]]) -> None:
    loaded = experiment.load("latency", protocols=["push"], settings=["nodes=8", f"core={value}"])
    assert [cell.graph().cores for cell in loaded.cells] == cores


def test_naming_the_core_keeps_the_delays_of_an_experiment() -> None:
    graph = experiment.load("fan_out", settings=["core=r1"]).cells[0].graph()
    assert (graph.cores, graph.links[0].down.delay_ms) == ({"r1"}, 40)


def chain(folder: Path, more: str = "") -> str:
    """The setting for a network of Mininet with three routers in a row."""
    (folder / "chain.py").write_text(
        "from topologies.formats.wiring import End, Impairment, Wire, Wiring\n"
        f"wiring = {wired('h1-r1 r1-r2 r2-r3 r3-h2 r3-h3')!r}\n{more}"
    )
    return f"topology={folder / 'chain.py'}"


def cores_of(*settings: str, name: str = "latency") -> list[frozenset[str]]:
    loaded = experiment.load(name, protocols=["push"], settings=settings)
    return [cell.graph().cores for cell in loaded.cells]


@pytest.mark.filterwarnings("ignore::testbed.errors.Notice")
class TestNetworksOfMininet:
    def test_routers_that_cannot_be_one_core_get_a_cell_each(self, tmp_path: Path) -> None:
        assert cores_of(chain(tmp_path), "core=r1,r2") == [{"r1", "r2"}]
        with pytest.warns(
            Notice, match="each router is used as the core in a separate configuration"
        ):
            assert cores_of(chain(tmp_path), "core=r1,r3") == [{"r1"}, {"r3"}]
        with pytest.raises(UsageError, match="'r9': no such router"):
            cores_of(chain(tmp_path), "core=r1,r9")

    @pytest.mark.parametrize("listed", [["r1", "r3"], ["10.0.0.1"]])
    def test_a_list_that_is_no_core_is_left_out(self, tmp_path: Path, listed: list[str]) -> None:
        with pytest.warns(Notice, match="ignoring the list `core`"):
            assert cores_of(chain(tmp_path, f"core = {listed}")) == [{"r2"}]

    def test_a_name_replaces_the_impairments_of_an_experiment(self, tmp_path: Path) -> None:
        (file := tmp_path / "mine.toml").write_text('[topology]\ncore = "delay_ms=5"\n')
        assert cores_of(chain(tmp_path), "core=r1", name=str(file)) == [{"r1"}]


def test_a_users_own_parameter_called_core_is_an_axis(tmp_path: Path) -> None:
    (file := tmp_path / "mine.py").write_text(
        "from topologies import star\n"
        "def build(hosts: int = 8, loss_ratio: float = 0.0, core: str = 'fast'):\n"
        "    return star.build(hosts, core_delay_ms={'fast': 1, 'slow': 9}[core])\n"
    )
    assert len(cores_of(f"topology={file}", "nodes=8", "core=fast,slow")) == 2


def test_an_unknown_router_is_refused() -> None:
    with pytest.raises(GraphError, match="core = 'c9': no such router; available: r0"):
        catalog.build("star", core="r0,c9")


@pytest.mark.parametrize("links", ["h1-s1 h2-s1 s1-r1 r1-r2", "h1-s1 h2-s2 s1-s2:0.1 s2-r1"])
def test_a_router_that_no_packet_passes_is_not_chosen(links: str) -> None:
    assert convert(wired(links), "mine").graph.cores <= {"s1"}


@pytest.mark.parametrize(
    ("links", "hosts"),
    [
        ("h1-s1 h2-s1 r1-s1 r1-h1", {"r1"}),
        ("h1-s1 r1-s1 r1-h1 s1-r2 r2-h2", {"r1"}),
        ("h1-s1 h2-s1 r1-s1 r1-h3", set()),
        ("h1-s1 h2-s1 r1-s1 r1-s1", set()),
        ("h1-s1 h2-s2 r1-s1 r1-s2 r2-s1 r2-s2", set()),
    ],
)
def test_a_forwarding_node_that_joins_nothing_is_a_host(links: str, hosts: set[str]) -> None:
    wiring = wired(links)
    assert find_forwarding_hosts(wiring.nodes, (wire.nodes for wire in wiring.wires)) == hosts


@pytest.mark.parametrize(
    ("homes", "core"), [("a b", "c"), ("a c", "c"), ("a a", "a"), ("a d b", "isp"), ("a", "isp")]
)
def test_the_core_of_a_tree_is_the_highest_router_between_subnets(homes: str, core: str) -> None:
    places = {"isp": (0, None), "c": (1, "isp"), "d": (1, "isp"), "a": (2, "c"), "b": (2, "c")}
    used = {"isp", "c", *homes.split()}
    routers = {name: Router(name, *place) for name, place in places.items() if name in used}
    build = topology(lambda: ([*routers.values()], [routers[name] for name in homes.split()]))
    assert manifest_json.from_text(manifest_json.to_text(build())).cores == {core}
