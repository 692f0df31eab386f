"""The setting `weights` of the built-in topologies."""

import pytest

import testbed
from testbed.analysis.queries.cell_conditions import read_conditions
from testbed.verdicts.predicted_load import predicted_load
from topologies import catalog
from topologies.graph import Edge, GraphError, Mesh, Router, Site, topology


def count_hosts(graph):
    return [len(graph.span(subnet.name)) for subnet in graph.subnets]


@pytest.mark.parametrize(
    ("name", "hosts", "weights", "sizes"),
    [
        ("two_subnets", None, "s1=1,s2=3", [2, 6]),
        ("two_subnets", 64, "r1=0.25;r2=0.75", [16, 48]),
        ("two_subnets", 10, "s2=2", [3, 7]),
        ("hierarchy", 14, "*=2,s3=1", [4, 4, 2, 4]),
        ("fat_tree", 10, "edge2*=2", [1, 1, 2, 2, 1, 1, 1, 1]),
        ("ring", 8, "s3=3", [1, 1, 3, 1, 1, 1]),
        ("hierarchy", 16, "s1=1,s2=9,s3=8,s4=7", [1, 6, 5, 4]),  # 0.64, 5.76, 5.12 and 4.48
        ("hierarchy", 6, "*=3", [2, 1, 2, 1]),
        ("chain", 10, "s7=3", [1, 1, 1, 1, 1, 1, 3, 1]),
    ],
)
def test_hosts_are_divided_in_proportion(name, hosts, weights, sizes):
    assert count_hosts(catalog.build(name, hosts=hosts, weights=weights)) == sizes


@pytest.mark.parametrize(
    ("name", "given", "error"),
    [
        ("two_subnets", {"weights": "s3=1"}, "no subnet 's3'; available: s1, s2"),
        ("two_subnets", {"weights": "1,3"}, "write subnet=number"),
        ("two_subnets", {"weights": "s1=0"}, "s1 has the weight 0"),
        ("two_subnets", {"weights": "s1=-1"}, "'s1=-1': use a positive number"),
        ("two_subnets", {"weights": "s2=30"}, "leaves s1 without a host; use 31 or more"),
        ("two_subnets", {"weights": "s2=3", "hosts_per_subnet": 4}, "both place the hosts"),
        ("two_subnets", {"weights": "s1=1,s1=3"}, "'s1=1' and 's1=3' both set the subnet s1"),
        ("two_subnets", {"weights": "s1=1,r1=3"}, "both set the subnet s1"),
        ("two_subnets", {"weights": "s2=3,*=2"}, "put entries with a wildcard first"),
        pytest.param("two_subnets", {"weights": " " * 10**5 + "x"}, "subnet=number", id="spaces"),
        ("ring", {"weights": "s2=3", "hosts": 5}, "too few for the 6 subnets"),
    ],
)
def test_impossible_weights_are_rejected(name, given, error):
    with pytest.raises(GraphError, match=error):
        catalog.build(name, **given)


def test_a_site_without_hosts_is_no_subnet():
    @topology
    def build():
        sites = [Site("a", hosts=4), Site("b", hosts=0), Site("c", hosts=4)]
        return Mesh([*map(Router, "abc")], [Edge("a", "b"), Edge("b", "c")], sites)

    assert count_hosts(build(weights="c=3")) == [2, 6]


def test_a_cell_without_weights_does_not_store_them():
    """Otherwise its seeds would differ from those of stored results."""
    assert "weights" not in catalog.fill("two_subnets", {}, only_used=True)


@pytest.mark.long
def test_predictions_and_names_follow_the_weights(tmp_path):
    settings = {"nodes": 16, "weights": ["", "s2=3"], "rounds": 2, "repeats": 2}
    result = testbed.simulate(
        "core_load", protocols=["push"], plots=False, results=tmp_path, **settings
    )
    predicted = [predicted_load(cell).core for cell in read_conditions(result.tables).values()]
    assert predicted == pytest.approx([2 * 2 * 8 * 8 / 15, 2 * 2 * 4 * 12 / 15])
    assert [*result.cells["weights"]] == ["", "s2=3"]


def test_a_topology_may_have_its_own_weights():
    @topology
    def build(weights=2):
        return [Router("r0")], [Router("r0")] * weights

    assert count_hosts(build(hosts=6, weights=3)) == [2, 2, 2]


@pytest.mark.parametrize("shape", [lambda lan=2: None, lambda hosts=2: None])
def test_another_common_name_is_rejected(shape):
    with pytest.raises(GraphError, match=r"already adds the parameter '(lan|hosts)'"):
        topology(shape)
