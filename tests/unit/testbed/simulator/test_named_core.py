"""The core's load is the traffic between subnets, whether the core is named or chosen."""

import pytest

import testbed
from testbed.analysis.theory.network_load import network_load
from topologies import catalog


@pytest.mark.thorough
def test_naming_the_chosen_core_does_not_change_its_load(tmp_path):
    (path := tmp_path / "chain.csv").write_text("source,target,delay_ms\na,b,10\nb,c,10\n")
    settings = {"protocols": "push", "topology": str(path), "nodes": 6, "seed": 1, "repeats": 2}
    settings |= {"results": tmp_path, "plots": False, "progress": False}
    chosen, named = (testbed.simulate("latency", **settings, **c) for c in ({}, {"core": "b"}))
    for result in chosen, named:
        subnet = result.hosts.set_index("node")["subnet"]
        sends = result.events.query("event == 'send'")
        crosses = subnet[sends["host"]].to_numpy() != subnet[sends["peer"]].to_numpy()
        assert result.runs["core_packets"].sum() == crosses.sum() < len(sends)


def test_the_prediction_for_a_named_core_omits_its_local_traffic():
    graph = catalog.build("two_subnets", hosts=8, core="r1")
    assert network_load(graph, "uniform", 1).core == pytest.approx(8 * 4 / 7)
