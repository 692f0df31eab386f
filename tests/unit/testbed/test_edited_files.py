"""One process, as in a notebook, reads edited files again, and its manifests tell them apart."""

import os
import sys
from types import ModuleType

import pytest

import testbed
from testbed import experiment
from testbed.errors import Notice, UsageError
from testbed.progress import Progress
from testbed.records import provenance, run_directory
from testbed.runner import manifest_entries, simulation
from testbed.runner.emulation.networks import Emulation

pytestmark = pytest.mark.long

PROTOCOL = """
from dataclasses import dataclass
from agents.api import Deliver, Message, Protocol, Send

class Copy(Message):
    __slots__ = ()

@dataclass(frozen=True)
class NoOptions:
    pass

class Few(Protocol):
    Options, MESSAGES = NoOptions, (Copy,)

    def multicast(self, payload, now):
        id, store = self.new_id()
        others = [node for node in self.view.everyone if node != self.view.me]
        copy = Copy(*id, body=payload)
        return [store, Deliver(id), *(Send(node, copy) for node in others[:%d])]

    def on_message(self, message, sender, now):
        return [Deliver(message.id)]
"""
TOPOLOGY = """
from size import SUBNETS
from topologies.graph import Router, topology

@topology
def build():
    edges = [Router(f"r{n + 1}", 1, "r0") for n in range(SUBNETS)]
    return [Router("r0", 0, None), *edges], edges
"""
SMALL = {"settings": ["nodes=8"], "repeats": 1}


@pytest.fixture(autouse=True)
def in_folder(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)


def edit(path, text):
    """Writes a file so that its time of change tells nothing."""
    path.write_text(text)
    os.utime(path, (1e9, 1e9))


def sends(tables):
    return int((tables.events["event"] == "send").sum())


def test_an_edited_protocol_runs_as_it_is_now(tmp_path):
    edit(tmp_path / "few.py", PROTOCOL % 5)
    loaded = experiment.load("latency", protocols=["./few.py"], **SMALL)
    first = simulation.simulate(loaded, seed=1, folder=tmp_path, progress=Progress())
    edit(tmp_path / "few.py", PROTOCOL % 3)
    second = simulation.simulate(loaded, seed=1, folder=tmp_path, progress=Progress())
    edit(tmp_path / "few.py", PROTOCOL % 1)
    third = testbed.simulate("latency", protocols=["./few.py"], **SMALL).run_dir
    tables = [run_directory.load(path) for path in (first, second, third)]
    assert [sends(each) for each in tables] == [5, 3, 1]
    assert len({each.manifest["code"] for each in tables}) == 3


@pytest.mark.parametrize(("name", "text"), [("a.py", PROTOCOL % 1), ("a.toml", 'start = ["true"]')])
def test_a_relative_path_follows_the_working_directory(name, text, tmp_path, monkeypatch):
    for folder in (tmp_path / "one", tmp_path / "other"):
        folder.mkdir()
        (folder / name).write_text(text)
        monkeypatch.chdir(folder)
        loaded = experiment.load("latency", protocols=[f"./{name}"], **SMALL)
        assert loaded.cells[-1].protocol_source == str(folder / name)


def test_a_topology_is_built_again_with_its_edited_module(tmp_path):
    edit(tmp_path / "mine.py", TOPOLOGY)
    for subnets in (2, 4):
        edit(tmp_path / "size.py", f"SUBNETS = {subnets}")
        loaded = experiment.load("latency", settings=["nodes=8", "topology=./mine.py"])
        assert len(loaded.cells[0].graph().subnets) == subnets


def test_the_manifest_has_a_programs_edited_description_and_script(tmp_path):
    plans = []
    for period_s, script in ((1, "pass"), (2, "pass"), (2, "print()")):
        edit(tmp_path / "mine.toml", f'start = ["sh", "{{here}}/node.py"]\nperiod_s = {period_s}')
        edit(tmp_path / "node.py", script)
        loaded = experiment.load("latency", protocols=["./mine.toml"], **SMALL)
        assert loaded.cells[-1].run.round_s == period_s
        plans.append(manifest_entries.plan_manifest(loaded, 1, "emulated"))
    assert [plan["programs"]["mine"]["period_s"] for plan in plans] == [1, 2, 2]
    assert len({plan["code"] for plan in plans}) == 3


def test_no_network_starts_with_a_protocol_that_was_edited_meanwhile(tmp_path):
    edit(tmp_path / "few.py", PROTOCOL % 5)
    loaded = experiment.load("latency", protocols=["./few.py"], **SMALL)
    emulation = Emulation(loaded, 1, Progress(), nice=0)
    edit(tmp_path / "few.py", PROTOCOL % 1)
    with pytest.raises(UsageError, match="edited during the experiment"):
        emulation.run()


def test_an_edited_module_of_the_testbed_is_named(tmp_path, monkeypatch):
    module = ModuleType("agents.protocols.new")
    module.__file__ = str(tmp_path / "new.py")
    monkeypatch.setitem(sys.modules, module.__name__, module)
    edit(tmp_path / "new.py", "old = 1")
    assert module.__name__ not in provenance.describe_environment().get("stale", ())
    edit(tmp_path / "new.py", "newer = 2")
    with pytest.warns(Notice, match="edited after Python imported it"):
        assert module.__name__ in provenance.describe_environment()["stale"]


@pytest.mark.thorough
def test_an_edited_module_that_a_protocol_imports_is_read_again(tmp_path, monkeypatch):
    (tmp_path / "knobs").mkdir()
    edit(tmp_path / "knobs/__init__.py", "from .values import COPIES")
    edit(tmp_path / "few.py", "from knobs import COPIES" + PROTOCOL.replace("%d", "COPIES"))
    monkeypatch.syspath_prepend(tmp_path)
    tables = []
    for copies in (5, 3):
        edit(tmp_path / "knobs/values.py", f"COPIES = {copies}")
        tables.append(
            testbed.simulate("latency", protocols="./few.py", plots=False, **SMALL).tables
        )
    assert [sends(each) for each in tables] == [5, 3]
    assert tables[0].manifest["code"] != tables[1].manifest["code"]
