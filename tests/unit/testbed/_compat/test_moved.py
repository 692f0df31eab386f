"""Programs that use a name that a module or a class once had get the thing itself."""

from __future__ import annotations

import importlib
import pickle
import subprocess
import sys
from pathlib import Path

import pytest

import testbed.errors
from agents import _imports
from agents import _moved as of_agents
from testbed import moved
from topologies import _moved as of_topologies

pytestmark = pytest.mark.long

ROOT = Path(__file__).parents[4]
ONCE = ROOT / "tests" / "recorded" / "modules.txt"
"""Every public module of the released versions."""
TABLES = {"agents": of_agents.MOVED, "testbed": moved.MOVED, "topologies": of_topologies.MOVED}

BY_IMPORT = """
import importlib, sys
from testbed import moved
for name in sys.argv[1:]:
    module = importlib.import_module(name)
    assert module is importlib.import_module(moved.new_name(name) or name), name
"""
BY_FROM = """
import sys
for name in sys.argv[1:]:
    package, _, module = name.rpartition(".")
    if package:
        exec(f"from {package} import {module}", {})
"""


def python(*arguments):
    return subprocess.run([sys.executable, *arguments], cwd=ROOT, capture_output=True, text=True)


@pytest.mark.parametrize("code", [BY_IMPORT, BY_FROM], ids=["import a.b", "from a import b"])
def test_every_module_that_there_was_is_found_by_its_name(code):
    names = ONCE.read_text().split()
    assert len(names) > 400
    done = python("-c", code, *names)
    assert done.returncode == 0, done.stderr


@pytest.mark.parametrize("top", TABLES)
def test_every_old_name_in_a_module_leads_somewhere(top):
    rows = [old.split(":") for old in TABLES[top] if ":" in old and not old.endswith("*")]
    assert rows
    for module, name in rows:
        found = importlib.import_module(f"{top}.{module}")
        for part in name.split("."):
            found = getattr(found, part)


def test_no_old_name_hides_a_file():
    files = [path for top in TABLES for path in (ROOT / top).rglob("*.py")]
    names = [".".join(path.relative_to(ROOT).with_suffix("").parts) for path in files]
    assert [name for name in names if _imports.new_name(name.removesuffix(".__init__"))] == []


def test_an_old_name_is_the_same_thing():
    from testbed.hosts.player import Player
    from testbed.kernel import frames

    from testbed.emulator.hosts import fault_injector
    from testbed.emulator.kernel import raw_sockets

    assert frames is raw_sockets
    assert frames.__spec__.name == "testbed.emulator.kernel.raw_sockets"
    assert Player is fault_injector.FaultInjector


def test_a_method_and_a_name_of_a_split_module_are_found():
    from testbed.hosts.session import Session
    from testbed.runs.emulation import Emulation

    assert Session.quieten is Session.wait_until_idle
    assert Emulation.__module__ == "testbed.runner.emulation.networks"


def test_a_patch_of_an_old_name_patches_the_module(monkeypatch):
    from testbed.runner import background

    monkeypatch.setattr("testbed.beside.allowed", "patched")
    assert background.allowed == "patched"


@pytest.mark.parametrize(
    "name",
    [
        "testbed.network.iperf",
        "testbed.emulator.network.iperf",
        "testbed.sweep",
        "testbed.validate",
    ],
)
def test_a_module_does_not_hide_the_function_of_its_name(name):
    package, _, function = name.rpartition(".")
    code = f"import {name}; from {package} import {function} as f; print(callable(f))"
    assert python("-c", code).stdout == "True\n"


def test_an_old_pickle_is_read():
    from agents.runtime.stable_storage import StableStorage

    assert pickle.loads(b"cagents.kept\nKept\n.") is StableStorage


def test_python_runs_a_program_by_its_old_name():
    done = python("-m", "agents.kept")
    assert "usage: python -m agents.runtime.stable_storage" in done.stderr


def test_the_old_names_of_agents_need_no_other_package():
    code = "import sys; from agents.parts.members import FAILED; print('testbed' in sys.modules)"
    assert python("-c", code).stdout == "False\n"


@pytest.mark.parametrize("name", ["testbed.kernel.nothing", "testbed.nothing"])
def test_a_module_that_never_was_is_unknown_as_typed(name):
    with pytest.raises(ModuleNotFoundError, match=name):
        importlib.import_module(name)


def test_a_name_that_never_was_is_unknown():
    with pytest.raises(AttributeError, match="errors' has no attribute 'nothing'"):
        _ = testbed.errors.nothing
