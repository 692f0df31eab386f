"""Programs that import a module by a name that it once had get the module itself."""

from __future__ import annotations

import importlib
import pickle
import runpy
import subprocess
import sys
from pathlib import Path

import pytest

import testbed.errors
from testbed import moved
from testbed.emulator.kernel import snmp

ONCE = Path(__file__).parents[2] / "recorded" / "modules.txt"
"""Every module of an earlier version, whose names programs may still use."""

IMPORT_ALL = """
import importlib, sys
from testbed import moved
for name in sys.argv[1:]:
    module = importlib.import_module(name)
    assert module is importlib.import_module(moved.new_name(name) or name), name
"""


@pytest.fixture
def renamed(monkeypatch):
    """`testbed.errors` was once `testbed.mistakes`, and `testbed.emulator.kernel` was
    `testbed.core`."""
    before = set(sys.modules)
    monkeypatch.setitem(moved.MOVED, "mistakes", "errors")
    monkeypatch.setitem(moved.MOVED, "core", "kernel")
    yield
    for name in set(sys.modules) - before:
        if moved.new_name(name):
            del sys.modules[name]


def test_every_module_that_there_was_is_found_by_its_name():
    names = ONCE.read_text().split()
    assert len(names) > 300
    command = [sys.executable, "-c", IMPORT_ALL, *names]
    done = subprocess.run(command, cwd=ONCE.parents[2], capture_output=True, text=True)
    assert done.returncode == 0, done.stderr


@pytest.mark.usefixtures("renamed")
def test_an_old_name_is_the_same_module():
    from testbed.core.snmp import Counts

    from testbed import mistakes

    assert mistakes is testbed.errors
    assert Counts is snmp.Counts
    assert importlib.import_module("testbed.core.snmp") is snmp
    assert testbed.errors.__spec__.name == "testbed.errors"


@pytest.mark.usefixtures("renamed")
def test_a_patch_of_an_old_name_patches_the_module(monkeypatch):
    monkeypatch.setattr("testbed.mistakes.near", "patched")
    assert testbed.errors.near == "patched"


@pytest.mark.usefixtures("renamed")
def test_an_old_pickle_is_read():
    old = pickle.dumps(testbed.errors.UsageError("x"), 0).replace(b"errors", b"mistakes")
    assert type(pickle.loads(old)) is testbed.errors.UsageError


@pytest.mark.usefixtures("renamed")
def test_python_runs_a_module_by_its_old_name():
    found = runpy.run_module("testbed.mistakes", run_name="__main__")
    assert found["__name__"] == "__main__"
    assert found["__file__"] == testbed.errors.__file__


@pytest.mark.usefixtures("renamed")
@pytest.mark.parametrize("name", ["testbed.core.nothing", "testbed.nothing"])
def test_a_name_that_never_was_is_unknown_as_typed(name):
    with pytest.raises(ModuleNotFoundError, match=name):
        importlib.import_module(name)


@pytest.mark.parametrize(
    ("module", "old", "new"),
    [
        ("campaigns.cluster", "Crew", "ClusterCrew"),
        ("checking.world", "Node", "Life"),
        ("experiment", "Run", "RunSettings"),
        ("experiment.settings", "Run", "RunSettings"),
        ("hosts.counters", "Node", "WithNamespace"),
        ("network.multicast", "Node", "WithInterfaces"),
        ("shaping.interface", "Node", "WithNamespace"),
        ("shaping.queue_process", "Node", "QueuedNamespace"),
        ("simulator.event", "Node", "SimulatedNode"),
        ("simulator.node", "Node", "SimulatedNode"),
    ],
)
def test_a_class_is_found_by_its_former_name(module, old, new):
    assert getattr(importlib.import_module(f"testbed.{module}"), old).__name__ == new
