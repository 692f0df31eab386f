"""A user's modules stay as a script has left them, until their code is edited."""

import importlib
import os
import sys
from pathlib import Path

import pytest

import testbed
from agents import _opened_files
from testbed import experiment
from testbed.errors import Notice, UsageError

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

pytestmark = pytest.mark.filterwarnings("error::testbed.errors.Notice")


@pytest.fixture(autouse=True)
def study(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    monkeypatch.syspath_prepend(tmp_path)
    Path("kit").mkdir()
    for name, text in FILES.items():
        Path(name).write_text(text)
        os.utime(name, (0, 0))
    monkeypatch.setattr("testbed.experiment.programs._user_modules._first_read", {})
    yield
    for name in ("knobs", "shapes", "kit", "kit.sizes"):
        sys.modules.pop(name, None)


def load():
    return experiment.load("latency", protocols=["./mine.py"], settings=["nodes=4"]).sources


def test_edited_data_are_named_until_the_user_reloads_the_module():
    load()
    sys.modules["knobs"].KEEP = 2
    Path("keep.txt").write_text("1")
    assert not load().stale_data
    Path("keep.txt").write_text("3")
    with pytest.warns(Notice, match=r"keep.txt has changed since knobs.py read it"):
        assert load().stale_data == {"keep.txt"}
    assert sys.modules["knobs"].KEEP == 2
    importlib.reload(sys.modules["knobs"])
    assert not load().stale_data


@pytest.mark.long
def test_cached_data_that_were_edited_are_named_and_not_pooled():
    options = {"protocols": "./mine.py", "nodes": 4, "plots": False, "progress": False}
    testbed.simulate("latency", repeats=1, **options)
    Path("late.txt").write_text("2")
    with pytest.warns(Notice, match=r"late.txt has changed since knobs.py read it"):
        testbed.simulate("latency", repeats=1, **options)
    with pytest.raises(UsageError, match=r"an earlier version of late.txt"):
        testbed.simulate("latency", repeats=2, extend="latest", **options)


def test_a_file_that_the_script_reads_through_a_module_is_no_input():
    load()
    sys.modules["knobs"].read("late.txt")
    assert load().opened == {"keep.txt"}


def test_an_edit_renews_only_the_module_and_its_importers(monkeypatch):
    load()
    knobs = sys.modules["knobs"]
    monkeypatch.setattr("__main__.shapes", sys.modules["shapes"], raising=False)
    Path("kit/sizes.py").write_text("SIZE = 2")
    with pytest.warns(Notice, match=r"shapes is imported anew after an edit of kit.sizes"):
        load()
    assert sys.modules["shapes"].sizes.SIZE == 2 and sys.modules["knobs"] is knobs


def test_a_users_files_inside_a_package_of_a_clone_are_kept(tmp_path, monkeypatch):
    monkeypatch.setattr(_opened_files, "_OURS", (f"{tmp_path}/",))
    Path("knobs.py").write_text(KNOBS.replace("Path(name)", "Path(__file__).with_name(name)"))
    assert {*load().contents} == FILES.keys() - {"late.txt"}
