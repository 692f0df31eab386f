"""A user's modules stay as a script has left them, until their code is edited."""

import importlib
import os
import sys
from pathlib import Path

import numpy as np
import pytest

import testbed
from agents import opened_files
from testbed import experiment
from testbed.errors import Notice, UsageError
from testbed.experiment import fresh_imports
from testbed.experiment.sources import Sources
from testbed.runner.emulation.entry import emulate

PROTOCOL = """
import knobs, shapes
from agents.protocols.push import Push
class Own(Push):
    def draw(self):
        return super().draw()[: knobs.read_once()]
"""
KNOBS = """
from functools import cache
from pathlib import Path
def read(name):
    return int(Path(name).read_text())
KEEP = read("keep.txt")
read_once = cache(lambda: read("late.txt"))
"""
FILES = {"mine.py": PROTOCOL, "knobs.py": KNOBS, "keep.txt": "1", "late.txt": "1"}
FILES |= {"shapes.py": "from kit import sizes", "kit/__init__.py": "", "kit/sizes.py": "SIZE = 1"}

pytestmark = [pytest.mark.long, pytest.mark.filterwarnings("error::testbed.errors.Notice")]


@pytest.fixture(autouse=True)
def study(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    monkeypatch.syspath_prepend(tmp_path)
    Path("kit").mkdir()
    for name, text in FILES.items():
        Path(name).write_text(text)
        os.utime(name, (0, 0))
    monkeypatch.setattr("testbed.experiment.files.user_modules._first_read", {})
    yield
    for name in ("knobs", "shapes", "kit", "kit.sizes"):
        sys.modules.pop(name, None)


def load():
    return experiment.load("latency", protocols=["./mine.py"], settings=["nodes=4"]).sources


def test_edited_data_reach_the_module_and_its_importers():
    Path("shapes.py").write_text("from knobs import KEEP")
    load()
    knobs = sys.modules["knobs"]
    for keep in 2, 3:
        Path("keep.txt").write_text(str(keep))
        os.utime("keep.txt", (keep, keep))
        assert load().opened == {"keep.txt"}
        assert sys.modules["knobs"] is knobs and knobs.KEEP == sys.modules["shapes"].KEEP == keep


@pytest.mark.parametrize(
    "statement", ["SIDES = 4", "TABLE['sides'] = 4", "Own.sides = 4", "ARRAY[0] = 4", "NEW = 4"]
)
def test_edited_data_are_rejected_if_a_script_has_changed_an_importing_module(statement):
    Path("shapes.py").write_text(
        "import knobs, numpy\nSIDES, TABLE, ARRAY = 3, dict(), numpy.ones(2)\nclass Own: sides = 3"
    )
    load()
    exec(statement, vars(sys.modules["shapes"]))
    Path("keep.txt").write_text("3")
    with pytest.raises(UsageError, match=r"keep.txt has changed since knobs.py read it"):
        load()


@pytest.mark.parametrize(
    ("value", "statement"),
    [
        ("configparser.ConfigParser()", "TABLE['DEFAULT']['sides'] = '4'"),
        ("argparse.Namespace(sides=3)", "TABLE.sides = 4"),
        ("{('a', 'b'): 3}", "TABLE['a', 'b'] = 4"),
        ("pandas.DataFrame({'sides': [3]})", "TABLE.loc[0, 'sides'] = 4"),
    ],
)
def test_edited_data_reach_an_object_of_a_library_until_a_script_changes_it(value, statement):
    Path("shapes.py").write_text(f"import argparse, configparser, knobs, pandas\nTABLE = {value}")
    load()
    Path("keep.txt").write_text("2")
    os.utime("keep.txt", (2, 2))
    assert not load().stale_data
    exec(statement, vars(sys.modules["shapes"]))
    Path("keep.txt").write_text("3")
    with pytest.raises(UsageError, match=r"keep.txt has changed since knobs.py read it"):
        load()


def test_edited_data_do_not_replace_a_table_that_the_script_has_imported(monkeypatch):
    Path("shapes.py").write_text("from knobs import KEEP, Path, read\nTABLE = {}")
    load()
    shapes = sys.modules["shapes"]
    for name in "KEEP", "Path", "read":
        monkeypatch.setattr(f"__main__.{name}", getattr(shapes, name), raising=False)
    Path("keep.txt").write_text("2")
    os.utime("keep.txt", (2, 2))
    assert not load().stale_data
    monkeypatch.setattr("__main__.TABLE", shapes.TABLE, raising=False)
    Path("keep.txt").write_text("3")
    with pytest.raises(UsageError, match=r"keep.txt has changed since knobs.py read it"):
        load()
    assert shapes.TABLE is sys.modules["__main__"].TABLE


def test_data_that_the_module_cannot_read_are_an_error_until_they_are_mended():
    load()
    Path("keep.txt").write_text("many")
    with pytest.raises(UsageError, match="many"):
        load()
    Path("keep.txt").write_text("3")
    assert not load().stale_data and sys.modules["knobs"].KEEP == 3


def test_edited_data_are_rejected_until_the_user_reloads_a_module_with_a_set_variable():
    load()
    sys.modules["knobs"].KEEP = 2
    Path("keep.txt").write_text("1")
    assert not load().stale_data
    Path("keep.txt").write_text("3")
    with pytest.raises(UsageError, match=r"keep.txt has changed since knobs.py read it"):
        load()
    assert sys.modules["knobs"].KEEP == 2
    importlib.reload(sys.modules["knobs"])
    assert not load().stale_data


def test_cached_data_that_were_edited_are_read_again_or_rejected():
    options = {"protocols": "./mine.py", "nodes": 4, "plots": False, "progress": False}
    testbed.simulate("latency", repeats=1, **options)
    Path("late.txt").write_text("3")
    testbed.simulate("latency", repeats=1, **options)
    assert sys.modules["knobs"].read_once() == 3
    sys.modules["knobs"].KEEP = 2
    Path("late.txt").write_text("2")
    with pytest.raises(UsageError, match=r"late.txt has changed since knobs.py read it"):
        testbed.simulate("latency", repeats=1, **options)


def test_data_that_were_edited_during_the_runs_are_named_and_not_pooled(monkeypatch):
    options = {"protocols": "./mine.py", "nodes": 4, "plots": False, "progress": False}
    add_opened = Sources.add_opened_in_runs

    def edit_first(*arguments):
        Path("keep.txt").write_text("2")
        add_opened(*arguments)

    monkeypatch.setattr(Sources, "add_opened_in_runs", edit_first)
    with pytest.warns(Notice, match=r"keep.txt (has changed since knobs.py|was edited after)"):
        testbed.simulate("latency", repeats=1, **options)
    with pytest.raises(UsageError, match=r"an earlier version of keep.txt"):
        testbed.simulate("latency", repeats=2, extend="latest", **options)


def test_data_that_were_edited_before_the_first_call_are_rejected_until_a_reload():
    knobs = importlib.import_module("knobs")
    Path("keep.txt").write_text("3")
    for _ in range(2):
        with pytest.raises(UsageError, match=r"keep.txt has changed since knobs.py read it"):
            load()
    importlib.reload(knobs)
    assert load().contents["keep.txt"] == b"3"


def test_a_module_that_the_script_has_imported_first_gets_its_later_data():
    knobs = importlib.import_module("knobs")
    assert load().opened == {"keep.txt"}
    Path("keep.txt").write_text("3")
    assert load().opened == {"keep.txt"} and knobs.KEEP == 3


@pytest.mark.parametrize(("variable", "is_file_new"), [("KEEP", False), ("SIDES", True)])
def test_a_set_variable_is_not_taken_for_old_data(variable, is_file_new):
    Path("knobs.py").write_text(f"{KNOBS}SIDES = 3")
    if is_file_new:
        Path("keep.txt").touch()
    setattr(importlib.import_module("knobs"), variable, 4)
    load()
    assert getattr(sys.modules["knobs"], variable) == 4


def test_the_second_import_of_a_module_changes_no_file():
    Path("shapes.py").write_text("open('log', 'w').close()\nSIDES = 3")
    importlib.import_module("shapes").SIDES = 4
    Path("log").write_text("kept")
    load()
    with pytest.raises(UsageError, match=r"^shapes.SIDES: changed"):
        fresh_imports.check_variables(os.path.abspath("mine.py"))
    assert Path("log").read_text() == "kept"


@pytest.mark.parametrize(
    "write",
    [
        "import sqlite3; db = sqlite3.connect('log'); db.execute('pragma user_version = 1')",
        "import sys; sys.held.write('again'); sys.held.flush()",
        pytest.param(
            "import pyarrow; pyarrow.OSFile('log', 'w').close()",
            marks=pytest.mark.skipif(sys.platform != "linux", reason="needs Landlock"),
        ),
    ],
    ids=["sqlite", "open_file", "arrow"],
)
def test_writes_that_python_does_not_audit_are_not_repeated(write, monkeypatch):
    Path("shapes.py").write_text(write)
    with open("log", "a") as held:
        monkeypatch.setattr(sys, "held", held, raising=False)
        importlib.import_module("shapes")
        kept = b"" if "sqlite" in write else b"kept"  # an empty file is a valid database
        Path("log").write_bytes(kept)
        load()
    assert Path("log").read_bytes() == kept


SHAPES = """
import numpy, random, time
SIDES, COMPUTED, ARRAY, NOW, RNG = 3, 1 + 2, numpy.ones(2), time.time(), random.Random()
TABLE, OF_PROTOCOL, CACHE = {}, 1, dict()
TABLE["sides"] = 3
class Own:
    sides = 3
    def count(self): return self.sides
"""


@pytest.mark.parametrize(
    "statement",
    ["SIDES = 4", "COMPUTED = 4", "TABLE['sides'] = 4", "Own.sides = 4", "ARRAY[0] = 4"],
)
def test_emulation_rejects_a_variable_that_its_agents_would_not_see(statement):
    Path("shapes.py").write_text(SHAPES)
    exec(statement, vars(importlib.import_module("shapes")))
    loaded = experiment.load("latency", protocols=["./mine.py"], settings=["nodes=4"])
    with pytest.raises(UsageError, match=rf"^shapes.{statement[:3]}\w*: changed in this process"):
        emulate(loaded, seed=1, folder=Path("results"), progress=None)


def test_variables_that_imports_and_runs_change_do_not_prevent_emulation():
    Path("shapes.py").write_text(SHAPES)
    counting = "def draw(self):\n        shapes.CACHE[len(shapes.CACHE)] = 1"
    protocol = PROTOCOL.replace("def draw(self):", counting)
    Path("mine.py").write_text(f"{protocol}shapes.OF_PROTOCOL = 2")
    testbed.simulate("latency", protocols="./mine.py", nodes=4, repeats=1, plots=False)
    assert sys.modules["shapes"].CACHE
    fresh_imports.check_variables(os.path.abspath("mine.py"))


NOTES = """
from agents.api import Message
class Note(Message): ...
class OfAnotherProtocol(Message): ...
"""


def test_the_types_that_messages_are_assigned_do_not_prevent_emulation():
    Path("shapes.py").write_text(NOTES)
    for file, message in {"other.py": "OfAnotherProtocol", "mine.py": "Note"}.items():
        Path(file).write_text(f"{PROTOCOL}    MESSAGES = (*Push.MESSAGES, shapes.{message})")
        experiment.load("latency", protocols=[f"./{file}"], settings=["nodes=4"])
    fresh_imports.check_variables(os.path.abspath("mine.py"))
    sys.modules["shapes"].Note.TYPE ^= 1
    with pytest.raises(UsageError, match=r"^shapes.Note: changed"):
        fresh_imports.check_variables(os.path.abspath("mine.py"))


def test_a_file_that_the_script_reads_through_a_module_is_no_input():
    load()
    sys.modules["knobs"].read("late.txt")
    assert load().opened == {"keep.txt"}


def test_an_edit_renews_only_the_module_and_its_importers(monkeypatch):
    load()
    knobs = sys.modules["knobs"]
    monkeypatch.setattr("__main__.shapes", sys.modules["shapes"], raising=False)
    Path("kit/sizes.py").write_text("SIZE = 2")
    with pytest.warns(Notice, match=r"shapes was reloaded because kit.sizes changed"):
        load()
    assert sys.modules["shapes"].sizes.SIZE == 2 and sys.modules["knobs"] is knobs


def test_a_module_that_the_user_has_reloaded_keeps_its_variables_until_the_next_edit():
    load()
    Path("shapes.py").write_text("SIDES = 3")
    importlib.reload(sys.modules["shapes"]).SIDES = 4
    load()
    assert sys.modules["shapes"].SIDES == 4
    importlib.reload(sys.modules["shapes"]).SIDES = 5
    Path("shapes.py").write_text("SIDES = 6")
    with pytest.warns(Notice, match="shapes was reloaded"):
        load()
    assert sys.modules["shapes"].SIDES == 6


def test_only_variables_that_differ_from_their_literals_count_as_set():
    Path("shapes.py").write_text("import time\nA, B = 1, 2\nC: dict = {}\nD = time.time()\nE = {1}")
    assert not load().variables
    shapes = sys.modules["shapes"]
    shapes.A, shapes.B, shapes.C["sides"] = np.int64(1), np.int64(3), 4
    assert load().variables.keys() == {"shapes.B", "shapes.C"}


def sweep(resume=False):
    """Returns the number of sweeps that are then stored."""
    options = {"protocols": "./mine.py", "repeats": 1, "plots": False, "progress": False}
    testbed.sweep("latency", {"nodes": [4]}, simulate=True, workers=1, resume=resume, **options)
    return len([*Path("results/sweeps").glob("latency-*")])


@pytest.mark.thorough
def test_a_set_variable_makes_another_sweep_and_a_counter_does_not():
    Path("knobs.py").write_text(
        "KEEP, CALLS = 1, []\ndef read_once(): CALLS.append(0); return KEEP"
    )
    assert (sweep(), sweep()) == (1, 1)
    sys.modules["knobs"].KEEP = 2
    assert sweep() == 2


@pytest.mark.thorough
def test_one_process_continues_a_sweep_until_its_modules_data_are_edited():
    assert (sweep(), sweep()) == (1, 1)
    Path("late.txt").write_text("2")
    with pytest.raises(UsageError, match=r"late.txt has changed"):
        sweep(resume=True)
    with pytest.warns(Notice, match="all trials run again"):
        assert sweep() == 2


def test_an_extension_rejects_a_variable_with_another_value():
    options = {"protocols": "./mine.py", "nodes": 4, "plots": False, "progress": False}
    testbed.simulate("latency", repeats=1, **options)
    sys.modules["kit.sizes"].SIZE = 2
    with pytest.raises(UsageError, match=r"a different value of kit.sizes.SIZE; restore"):
        testbed.simulate("latency", repeats=2, extend="latest", **options)
    sys.modules["kit.sizes"].SIZE = 1
    assert len(testbed.simulate("latency", repeats=2, extend="latest", **options).runs) == 2


def test_an_edit_renews_a_module_that_is_imported_by_its_name():
    Path("shapes.py").write_text("")
    Path("mine.py").write_text(f"{PROTOCOL}__import__('kit.sizes')")
    load()
    Path("kit/sizes.py").write_text("SIZE = 2")
    load()
    assert sys.modules["kit.sizes"].SIZE == 2


def test_a_sweep_is_not_continued_after_an_edit_of_a_module_that_is_imported_by_its_name():
    Path("shapes.py").write_text("")
    Path("knobs.py").write_text("def read_once(): return __import__('kit.sizes').sizes.SIZE")
    assert (sweep(), sweep()) == (1, 1)
    Path("kit/sizes.py").write_text("SIZE = 2")
    with pytest.raises(UsageError, match=r"kit/sizes.py has changed"):
        sweep(resume=True)
    with pytest.warns(Notice, match="all trials run again"):
        assert sweep() == 2


def test_an_edit_reaches_a_topology_whose_module_the_caller_has_imported():
    Path("net.py").write_text(
        "from kit import sizes\nfrom mininet.topo import SingleSwitchTopo\n"
        "topos = {'net': lambda: SingleSwitchTopo(2 + sizes.SIZE)}"
    )
    importlib.import_module("kit.sizes")
    for size in 1, 2:
        Path("kit/sizes.py").write_text(f"SIZE = {size}")
        with pytest.warns(Notice, match="net.py"):
            loaded = experiment.load("latency", protocols=["push"], settings=["topology=./net.py"])
        assert {cell.nodes for cell in loaded.cells} == {2 + size}


def test_a_users_data_folder_may_be_named_results():
    Path("data/results").mkdir(parents=True)
    Path("shapes.py").write_text("import os\nos.listdir('data/results')")
    assert load().listed.keys() == {"data/results/*"}


def test_a_users_files_inside_a_package_of_a_clone_are_kept(tmp_path, monkeypatch):
    monkeypatch.setattr(opened_files, "_OURS", (f"{tmp_path}/",))
    Path("knobs.py").write_text(KNOBS.replace("Path(name)", "Path(__file__).with_name(name)"))
    assert {*load().contents} == FILES.keys() - {"late.txt"}
