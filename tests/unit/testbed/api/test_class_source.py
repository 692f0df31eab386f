"""A protocol's class runs as it is now, wherever it was defined, or is refused."""

import linecache
import sys
from types import ModuleType

import pytest

import testbed
from agents import type_numbers
from agents.api import Deliver, Send
from agents.protocols.push import Push
from agents.user_code import run_as_module
from testbed.api import class_source

pytestmark = pytest.mark.long

MESSAGES = """
from dataclasses import dataclass
from agents.api import Deliver, Message, Protocol, Send
from agents.options import option

class Copy(Message):
    __slots__ = ()

@dataclass(frozen=True)
class Options:
    skipped: int = option(0, low=0)
"""
PROTOCOL = """
def others(view):
    return [node for node in view.everyone if node != view.me][:COPIES]

class Base(Protocol):
    def on_message(self, message, sender, now):
        return [Deliver(message.id)]

class Few(Base):
    Options, MESSAGES, LEVEL = Options, (Copy,), 1

    def multicast(self, payload, now):
        id, store = self.new_id()
        targets = others(self.view)[self.options.skipped :]
        return [store, Deliver(id), *(Send(node, Copy(*id, body=payload)) for node in targets)]
"""


@pytest.fixture
def cell(monkeypatch):
    """Runs a cell, and keeps its text where IPython does. Returns the notebook's variables."""
    notebook = ModuleType("notebook")
    notebook._ih = []
    monkeypatch.setitem(sys.modules, "notebook", notebook)

    def run(text):
        notebook._ih.append(text)
        name = f"<cell {len(notebook._ih)}>"
        monkeypatch.setitem(linecache.cache, name, (0, None, text.splitlines(True), name))
        exec(compile(text, name, "exec"), vars(notebook))
        return notebook

    for text in (MESSAGES, PROTOCOL, "COPIES = 5; message = targets = object()"):
        run(text)
    return run


def simulate(protocol, folder, **more):
    given = {"nodes": 8, "repeats": 1, "seed": 1, "plots": False, "results": folder}
    result = testbed.simulate("latency", protocols=protocol, **given, **more)
    return result, int((result.events["event"] == "send").sum())


def test_a_class_of_a_cell_runs_with_the_present_constants_and_is_kept(cell, tmp_path):
    first, sends = simulate(cell("").Few, tmp_path)
    assert (sends, first.cells["protocol"].tolist()) == (5, ["Few"])
    second, sends = simulate(cell("COPIES = 3").Few, tmp_path, settings={"protocol.Few.skipped": 1})
    assert sends == 2
    assert first.tables.manifest["code"] != second.tables.manifest["code"]
    assert "COPIES = 5" in (first.run_dir / "sources" / "Few.py").read_text()


def test_a_type_that_an_earlier_run_assigned_is_no_change_to_the_class(cell):
    notebook = cell("")
    type_numbers.assign([notebook.Copy])
    assert "class Copy" in class_source.make_source(notebook.Few)
    notebook.Copy.TYPE ^= 1
    with pytest.raises(testbed.UsageError, match=r"Copy\.TYPE is \d+, but its source"):
        class_source.make_source(notebook.Few)


@pytest.mark.thorough
def test_the_plot_of_times_has_a_users_protocol(cell, tmp_path):
    given = {"nodes": [2, 3, 4], "repeats": 2, "seed": 1, "plots": False, "results": tmp_path}
    figure = testbed.simulate("latency", protocols=cell("").Few, **given).plot("dissemination_time")
    assert "Few" in figure.legends[0].get_texts()[0].get_text()


def test_an_older_class_of_the_same_name_keeps_its_own_source(cell):
    old = cell("").Few
    new = cell(PROTOCOL.replace("body=payload", "body=b''")).Few
    assert "body=payload" in class_source.make_source(old)
    assert "body=payload" not in class_source.make_source(new)


def test_a_local_subclass_of_a_shipped_protocol_runs_with_its_closure(tmp_path):
    target = 3

    class Once(Push):
        def multicast(self, payload, now):
            id, store = self.new_id()
            return [store, Deliver(id), Send(target, self.MESSAGES[0](*id, body=payload))]

        def on_round(self, k, now):
            return []

    result, sends = simulate(Once, tmp_path)
    assert sends == 1
    assert result.events.query("event == 'send'")["peer"].tolist() == [target]


def test_options_that_were_defined_again_do_not_replace_those_of_the_class(cell):
    few = cell(MESSAGES.replace("option(0,", "option(1,")).Few
    assert "option(0," in class_source.make_source(few)


@pytest.mark.parametrize(
    ("change", "message"),
    [
        ("Few.LEVEL = 2", "Few.LEVEL is 2, but its source code gives 1"),
        ("Few.on_round = lambda *_: []", "Few.on_round is <lambda>"),
        (MESSAGES.replace("__slots__ = ()", "__slots__, LEVEL = (), 2"), "run the"),
        ("COPIES = object()", "it uses COPIES, of type object"),
        ("Few = type('Made', (Base,), {})", "the source of Made was not found"),
    ],
)
def test_a_class_that_its_source_does_not_describe_is_refused(cell, change, message):
    with pytest.raises(testbed.UsageError, match=message):
        class_source.make_source(cell(change).Few)


def test_a_class_in_ipython_opens_a_file_by_a_path_of_the_notebook(cell, tmp_path):
    cell("from IPython.core.interactiveshell import _modified_open as open").DATA = tmp_path / "k"
    (tmp_path / "k").write_text("3")
    text = "class Reader(Few):\n    def read():\n        with open(DATA) as f: return f.read()"
    written = ModuleType("written")
    run_as_module(written, class_source.make_source(cell(text).Reader).encode(), "written.py")
    assert written.Reader.read() == "3"


@pytest.mark.parametrize(
    ("definition", "expression"),
    [
        ("lazy import math", "math.ceil(2.5)"),
        ("SIZES = frozendict(few=3)", "(SIZES | {}).get('few') * isinstance(SIZES, frozendict)"),
    ],
)
def test_a_class_may_use_a_lazy_import_or_a_frozendict(cell, definition, expression):
    text = f"{definition}\nclass Sized(Few):\n    def size():\n        return {expression}"
    written = ModuleType("written")
    run_as_module(written, class_source.make_source(cell(text).Sized), "written.py")
    assert written.Sized.size() == 3


def test_a_class_whose_lazy_import_fails_is_refused(cell):
    text = "lazy import absent\nclass Sized(Few):\n    def size():\n        return absent.SIZE"
    with pytest.raises(testbed.UsageError, match=r"the import of absent fails .*No module named"):
        class_source.make_source(cell(text).Sized)
