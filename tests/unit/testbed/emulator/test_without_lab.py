"""Topology files on a machine without namespaces."""

import sys
from pathlib import Path

import pytest

from testbed.errors import Notice
from topologies import catalog
from topologies.graph import Graph, GraphError

pytestmark = [pytest.mark.long, pytest.mark.filterwarnings("ignore::testbed.errors.Notice")]

STAR = """import os
from pathlib import Path
from mininet.net import Mininet
from mininet.topo import Topo

class Star(Topo):
    def build(self, size=2):
        switch = self.addSwitch("s1")
        for n in range(size):
            self.addLink(self.addHost(f"h{n}"), switch, delay="5ms")
"""


@pytest.fixture(autouse=True)
def no_labs(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    import testbed.emulator.shell.script_topology  # noqa: F401

    monkeypatch.setattr(sys, "platform", "darwin")
    monkeypatch.chdir(tmp_path)
    Path("data.txt").write_text("42")


def build(text: str, **values: object) -> Graph:
    Path("mine.py").write_text(text)
    catalog.forget_files()
    return catalog.build("./mine.py", **values)


def test_a_topo_is_read_with_its_parameters() -> None:
    with pytest.warns(Notice, match="5 hosts.*5 ms.*this machine has no namespaces"):
        assert build(STAR, size=5).nodes == 5


@pytest.mark.parametrize(
    "text",
    [
        STAR.replace("size=2", "size: Count = 2"),
        STAR + "    def __init__(self, size: Count = 2):\n        super().__init__(size)",
        STAR + "def build(net: Network): pass",
    ],
    ids=["build", "constructor", "function"],
)
def test_an_annotation_may_name_what_only_a_type_checker_imports(text: str) -> None:
    assert build(text, size=5).nodes == 5


def test_a_file_with_the_decorator_is_read() -> None:
    assert build(Path(catalog.__file__).with_name("star.py").read_text(), hosts=12).nodes == 12


@pytest.mark.parametrize(
    "main", ['if __name__ == "__main__":\n    os.remove("data.txt")', "Mininet(Star(3))\n1 / 0"]
)
def test_a_main_program_is_left_out_only_on_request(main: str) -> None:
    with pytest.raises(GraphError, match=r"main program cannot run .*topology\.which=Star"):
        build(STAR + main)
    assert build(STAR + main, which="Star", size=3).nodes == 3
    with pytest.warns(Notice, match="ignored: its main program"):
        assert build(STAR + main, approximate=True).nodes == 2


def test_a_custom_node_class_is_left_out_only_on_request():
    text = "from mininet.node import Host\nclass Slow(Host): pass\n" + STAR
    assert build(text.replace('f"h{n}"', 'f"h{n}", cls=Host')).nodes == 2
    text = text.replace('f"h{n}"', 'f"h{n}", cls=Slow')
    with pytest.raises(GraphError, match=r"the classes of h0.*h1 cannot set their routes"):
        build(text)
    assert build(text, approximate=True).nodes == 2


def test_a_script_without_a_topo_is_refused() -> None:
    with pytest.raises(GraphError, match="defines no Topo, and without namespaces"):
        build("from mininet.net import Mininet\nMininet().start()")


@pytest.mark.parametrize("write", ['open("data.txt", "w")', 'Path("data.txt").write_text("0")'])
def test_writes_are_discarded(write: str) -> None:
    assert (build(STAR + write).nodes, Path("data.txt").read_text()) == (2, "42")


@pytest.mark.parametrize(
    "change",
    [
        'import sqlite3; sqlite3.connect("data.txt")',
        'os.remove("data.txt")',
        'os.system(": > data.txt")',
        'os.open("data.txt", os.O_TRUNC)',
    ],
)
def test_other_changes_are_refused(change: str) -> None:
    with pytest.raises(GraphError, match=r"line 11: .*could change your files"):
        build(STAR + change)
    assert Path("data.txt").read_text() == "42"


LINKS = """from functools import partial
from mininet.link import TCLink
from mininet.util import custom
class Lossy(TCLink): pass
""" + STAR.replace('delay="5ms"', "cls=%s")


@pytest.mark.parametrize("wrap", ["partial", "custom"])
def test_the_options_of_a_wrapped_link_class_count(wrap: str) -> None:
    assert build(LINKS % f"{wrap}(TCLink, loss=50)").path_loss(0, 1) == 0.75


def test_a_link_class_that_cannot_run_is_refused() -> None:
    with pytest.raises(GraphError, match="its class Lossy cannot be read"):
        build(LINKS % "Lossy")
