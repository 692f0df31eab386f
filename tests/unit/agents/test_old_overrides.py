"""A user's subclass keeps its behaviour although a built-in method has been renamed."""

import sys
from importlib import import_module
from types import ModuleType

import pytest

from agents import registry
from agents._old_methods import RENAMED
from agents._old_overrides import connect_old_names
from agents.protocols.pull import Pull
from testbed import experiment


@pytest.fixture
def load(tmp_path):
    def load(*members):
        lines = ["from agents.protocols.pull import Pull", "class Mine(Pull):"]
        (tmp_path / "mine.py").write_text("\n".join([*lines, *(f"    {m}" for m in members)]))
        return registry.load(str(tmp_path / "mine.py"))

    yield load
    for name in vars(Pull).keys() & {"_answer", "_copy"}:
        delattr(Pull, name)


@pytest.mark.parametrize("owner", RENAMED)
def test_each_current_name_exists(owner):
    module, _, name = owner.rpartition(".")
    members = vars(getattr(import_module(f"agents.{module}"), name))
    assert {pair.split(":")[1] for pair in RENAMED[owner].split()} <= members.keys()


def test_a_replacement_is_called_under_the_new_name(load):
    plugin = load("def _copy(self, rumor): return 'mine'")
    assert plugin.protocol._make_answer(None, None) == "mine" and not plugin.warnings


@pytest.mark.parametrize("call", ["super()._copy(rumor)", "Pull._copy(self, rumor)"])
def test_an_override_can_call_the_inherited_method(load, monkeypatch, call):
    monkeypatch.setattr(Pull, "_make_answer", lambda self, rumor: rumor + 1)
    node = object.__new__(load(f"def _copy(self, rumor): return 2 * {call}").protocol)
    assert node._make_answer(3) == 8


def test_a_subclass_can_call_a_method_by_its_old_name(load):
    assert load("def answer(self, r): return self._copy(r)").protocol._copy is Pull._make_answer


def test_a_helper_with_other_arguments_overrides_nothing(load):
    plugin = load("def _copy(self): return 1", "def count(self): return self._copy()")
    assert plugin.protocol._make_answer is Pull._make_answer and not plugin.warnings


def test_an_ambiguous_method_stays_a_helper_and_gets_a_warning(load):
    plugin = load("def _copy(self, x): return x", "def count(self): return self._copy(1)")
    assert plugin.protocol._make_answer is Pull._make_answer
    with pytest.warns(match="Pull._copy is now called _make_answer"):
        experiment.load("latency", protocols=[str(plugin.path)], settings=["nodes=4"])


def test_a_helper_that_only_a_subclass_calls_overrides_nothing(load, tmp_path, monkeypatch):
    base = load("pass").protocol
    base._copy = lambda self, x: x
    path, module = tmp_path / "child.py", ModuleType("child")
    path.write_text("class Child(Base):\n    def count(self): return self._copy(1)")
    module.__file__, module.Base = str(path), base
    monkeypatch.setitem(sys.modules, "child", module)
    exec(path.read_text(), vars(module))
    assert connect_old_names(module) and module.Child._make_answer is Pull._make_answer
