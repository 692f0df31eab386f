"""A protocol imports the files next to it, wherever it runs, and never those of another one."""

import importlib
import io
import shutil
import sys
import tarfile
from pathlib import Path

import pytest

import testbed
from agents import registry
from testbed import cli, experiment
from testbed.errors import UsageError
from testbed.experiment import fresh_imports
from testbed.experiment.probes import agent_imports
from testbed.runner import emulation
from testbed.runner.remote import job_archive
from testbed.runner.remote.job import Job

pytestmark = pytest.mark.long

PROTOCOL = """
from agents.protocols.push import Push
{top}
class Own(Push):
    def draw(self):
        {line}
        return [(self.view.me + 1) % self.view.nodes] * {copies}
"""
QUICK = {"nodes": 4, "plots": False, "progress": False}


@pytest.fixture(autouse=True)
def folder(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    monkeypatch.setattr("testbed.experiment.files.user_modules._first_read", {})
    yield
    sys.modules.pop("tuning", None)


def write(file, copies=1, top="import tuning", line="", value="tuning.COPIES"):
    """Writes a protocol that sends `copies` copies per round, and the modules that say so."""
    home = Path(file).parent
    (home / "kit").mkdir(parents=True, exist_ok=True)
    (home / "kit/__init__.py").write_text("from .sizes import COPIES")
    (home / "kit/sizes.py").write_text(f"COPIES = {copies}")
    (home / "tuning.py").write_text("import kit.sizes\nCOPIES = kit.sizes.COPIES")
    Path(file).write_text(PROTOCOL.format(top=top, line=line, copies=value))
    return str(Path(file).absolute())


def load(*files):
    return experiment.load("latency", protocols=files, settings=["nodes=4"])


def count_copies(file):
    protocol = registry.load(str(file)).protocol
    node = protocol.__new__(protocol)
    node.view = type("View", (), {"me": 0, "nodes": 4})
    return len(node.draw())


@pytest.mark.parametrize(
    "form",
    [
        {},
        {"top": "lazy import tuning"},
        {"top": "", "line": "from tuning import COPIES", "value": "COPIES"},
        {"top": "import kit.sizes as sizes", "value": "sizes.COPIES"},
    ],
)
def test_two_protocols_get_their_own_neighbours_and_so_do_their_copies(form):
    files = write("a/one.py", 1, **form), write("b/two.py", 3, **form)
    sources = load(*files).sources
    assert [*map(count_copies, files)] == [1, 3]
    assert sources.contents["a/kit/sizes.py"] == b"COPIES = 1"
    assert sources.contents["b/kit/sizes.py"] == b"COPIES = 3"
    assert sys.modules.keys().isdisjoint({"tuning", "kit"})  # a library might import such a name
    for file in files:
        fresh_imports.check_variables(file)
        agent_imports.check_imports(file, {}, 4)


def test_an_edited_neighbour_is_read_again():
    load(file := write("a/one.py"))
    Path("a/kit/sizes.py").write_text("COPIES = 2")
    load(file)
    assert count_copies(file) == 2


def test_a_script_that_imports_a_neighbour_shares_it_with_the_protocol(monkeypatch):
    file, other = write("a/one.py"), write("b/two.py", 3)
    Path("a/tuning.py").write_text("COPIES = 1")
    load(file)
    monkeypatch.syspath_prepend(Path("a").absolute())
    importlib.import_module("tuning").COPIES = 2
    load(file, other)
    assert (count_copies(file), count_copies(other)) == (2, 3)


def test_a_protocol_may_have_the_name_of_a_library_that_it_imports():
    load(file := write("a/numpy.py", top="import numpy", value="numpy.ones(2).size"))
    assert count_copies(file) == 2


@pytest.mark.parametrize("name", ["token", "agents"])
def test_a_neighbour_with_a_reserved_name_must_be_renamed(name):
    file = write("a/one.py", top=f"from {name} import COPIES")
    Path(f"a/{name}.py").write_text("COPIES = 1")
    with pytest.raises(UsageError, match=f"rename your module {name},"):
        load(file)


@pytest.mark.thorough
def test_a_result_is_repeated_and_extended_without_the_originals():
    files = [write("a/one.py", 1), write("b/two.py", 3)]
    first = testbed.simulate("latency", protocols=files, repeats=1, seed=1, **QUICK)
    shutil.rmtree("a")
    shutil.rmtree("b")
    copies = [str(first.run_dir / "sources" / name) for name in ("a/one.py", "b/two.py")]
    again = testbed.simulate("latency", protocols=copies, repeats=1, seed=1, **QUICK)
    assert [*again.runs["traffic"]] == [*first.runs["traffic"]]
    more = testbed.simulate("", extend=str(first.run_dir), repeats=2, plots=False, progress=False)
    assert len(more.runs) == 4


def test_a_remote_job_has_the_neighbours():
    archive = job_archive.pack(Job(load(write("a/one.py", 1), write("b/two.py", 3)), 1, ()))
    with tarfile.open(fileobj=io.BytesIO(archive)) as files:
        files.extractall("job")
    assert [count_copies(f"job/sources/{name}.py") for name in ("a/one", "b/two")] == [1, 3]


def test_a_neighbour_with_a_token_is_neither_stored_nor_sent():
    file = write("a/one.py")
    Path("a/tuning.py").write_text(
        'COPIES, CHAT_TOKEN = 1, ""\nCHAT_TOKEN = "made-up-0123456789abc"'
    )
    sources = load(file).sources
    assert sources.reasons == {"a/tuning.py": "a key or credentials"}
    with pytest.warns(match=r"one.py is sent without .*tuning.py"):
        assert [*job_archive._choose_protocol_files(Path(file), sources, set())] == [Path(file)]


@pytest.mark.parametrize("place", ["top", "line", "neighbour"])
def test_emulation_rejects_a_library_before_it_builds_a_network(place):
    file = write("a/one.py", **{} if place == "neighbour" else {place: "import numpy, tuning"})
    if place == "neighbour":
        Path("a/kit/__init__.py").write_text("import numpy")
    with pytest.raises(UsageError, match=r"^one.py imports numpy, but emulated agents"):
        emulation.emulate(load(file), seed=1, folder=Path("results"), progress=None)


@pytest.mark.parametrize(
    "top", ["try: import numpy\nexcept ImportError: pass", "def plot(): import matplotlib"]
)
def test_a_library_that_agents_do_not_need_is_accepted(top):
    agent_imports.check_imports(write("a/one.py", top=top, value="1"), {}, 4)


def test_check_examines_the_neighbours_but_an_assignment_has_none(capsys):
    file = write("a/one.py")
    assert cli.main(["check", file, "--schedules", "1"]) == 0
    assert cli.main(["check", file, "--assignment", "push"]) == 3
    assert "line 3: imports tuning" in capsys.readouterr().out
    Path("a/kit/sizes.py").write_text("import time")
    assert cli.main(["check", file]) == 3
    assert "kit/sizes.py, line 1: imports time" in capsys.readouterr().out
