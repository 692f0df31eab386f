"""Paths start where the user expects, and our defaults yield to the user's values."""

import shutil
from pathlib import Path

import pytest

from agents import edge_list, registry
from testbed import experiment
from testbed.errors import Notice, UsageError

pytestmark = [pytest.mark.long, pytest.mark.filterwarnings("ignore::testbed.errors.Notice")]


@pytest.fixture(autouse=True)
def folder(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    Path("study").mkdir()


def cells(*settings, name="latency"):
    return experiment.load(name, settings=settings).cells


@pytest.mark.parametrize(
    "edges",
    [
        "1 2\n2 3\n3 4",
        "% from a crawl\n70\t100\t0.5\n9\t70\t2\n100\t5000\t1\n9\t9\t1",
        "0 1 {'weight': 4}\n1 2 {}\n2 3 {'weight': 1, 'a': 2}",
        "id,source,target\n7,New York,b\n8,b,c\n9,c,a",
        "FromNodeId ToNodeId\n0 1.0\n01 2\n2 3",
        "peer,neighbor\na,b\nb,c\nc,d",
        "timestamp,peer_a,peer_b\n77,1,2\n78,2,3\n79,3,4",
        "a -- b\nb -- c\nc -- d",
        "p edge 4 3\ne 1 2\ne 2 3\ne 3 4",
        "0 1\t5\n1 2\t5\n2 3\t5",
        ",u,v\n0,10,11\n1,11,12\n2,12,13",
        "node1,node2\nh1,h2\nh2,h3\nh3,h4",
        "u,v\n1,2\n2,3\n3,4",
        "node1 node2\nnode2 node3\nnode3 node4",
        "%%MatrixMarket matrix coordinate pattern symmetric\n4 4 3\n2 1\n3 2\n4 3",
    ],
)
def test_a_typed_edge_list_gives_the_overlay_and_its_size(edges):
    Path("line.txt").write_text(edges)
    with pytest.warns(Notice, match="line.txt"):
        (cell,) = cells("protocol=gossipsub", "overlay=./line.txt")
    assert edge_list.parse(cell.overlay, cell.nodes) == ((1,), (0, 2), (1, 3), (2,))


def test_a_protocol_is_found_beside_its_experiment_with_its_settings():
    shutil.copy(registry.FOLDER / "push.py", "study/mine.py")
    Path("study/x.toml").write_text(
        '[grid]\nprotocol = "./mine.py"\n[protocol."./mine.py"]\nfan_out = 5\n'
        '[run]\nrepeats = { "./mine.py" = 7, default = 3 }'
    )
    (cell,) = cells(name="study/x.toml")
    assert (cell.protocol, cell.options["fan_out"], cell.run.repeats) == ("mine", 5, 7)
    assert cells("protocol../mine.py.fan_out=4", name="study/x.toml")[0].options["fan_out"] == 4


def test_a_topology_script_is_found_beside_its_experiment():
    shutil.copy(registry.FOLDER.parents[1] / "topologies/star.py", "study/net.py")
    Path("study/x.toml").write_text('[grid]\ntopology = ["./net.py"]')
    assert len(cells(name="study/x.toml")[0].graph().subnets) == 4


def test_a_typed_profile_is_in_the_current_folder():
    for path, delay_ms in (("w.csv", 5), ("study/w.csv", 9)):
        Path(path).write_text(f"time_s,link,delay_ms\n0,core,{delay_ms}")
    Path("study/x.toml").write_text('[[faults]]\nkind = "weather"\nat_round = 0\nprofile = "w.csv"')
    for settings, delay_ms in (((), 9), (("faults.0.profile=w.csv",), 5)):
        (cell,) = cells("round_s=1", *settings, name="study/x.toml")
        assert cell.faults[0].profile[0].fields == (("delay_ms", delay_ms),)


@pytest.mark.parametrize(
    ("settings", "nodes"),
    [
        (["hosts_per_subnet=8,56"], 64),
        (["topology=star", "hosts_per_subnet=2,3,4"], 9),
        (["topology=star", "subnets=20"], 32),
        (["fan_out=20"], 32),
    ],
)
def test_the_size_follows_the_value_that_the_user_gave(settings, nodes):
    assert min(cell.nodes for cell in cells("protocol=push", *settings, name="core_load")) == nodes
    with pytest.raises(UsageError):
        cells(*settings, "nodes=16", name="core_load")


def test_our_subnets_follow_the_size_that_the_user_gave():
    assert cells("topology=star", "nodes=3")[0].parameters["subnets"] == 3


def test_our_fan_out_follows_the_size_that_the_user_gave():
    with pytest.warns(Notice, match="fan_out is lowered from 2 to 1"):
        assert [cell.options["fan_out"] for cell in cells("protocol=push", "nodes=2,8")] == [1, 2]


@pytest.mark.parametrize("key", ["topology", "protocol"])
def test_code_that_is_too_deep_for_python_is_refused(key):
    Path("sum.py").write_text("x = 1" + "+1" * 100_000)
    with pytest.raises(UsageError, match=r"sum\.py"):
        cells(f"{key}=./sum.py")


def test_a_choice_that_looks_like_a_number_needs_no_quotes():
    Path("mine.py").write_text(
        "from dataclasses import dataclass\n"
        "from agents.options import option\n"
        "from agents.protocols import push\n"
        "class Mine(push.Push):\n"
        "    @dataclass(frozen=True)\n"
        "    class Options(push.Push.Options):\n"
        "        mode: str = option('1', choices=('1', '2'))\n"
    )
    (cell,) = cells("protocol=./mine.py", "nodes=8", "mode=2")
    assert cell.options["mode"] == "2"
    with pytest.raises(UsageError, match="mode = 3: give 1 or 2"):
        cells("protocol=./mine.py", "mode=3")
