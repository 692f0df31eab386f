"""The library gives tables and verdicts, and errors as exceptions."""

from __future__ import annotations

import ast
import dataclasses
import re
import shutil
import subprocess
import sys
from importlib import metadata
from pathlib import Path
from typing import Any
from unittest.mock import Mock

import matplotlib
import numpy as np
import pytest
from matplotlib.figure import Figure

import testbed
from agents import registry
from agents.protocols.push import Push
from testbed.api import class_source
from testbed.api.call_arguments import _PHRASES, reword_for_python
from testbed.emulator import lab
from testbed.errors import UsageError
from testbed.experiment import experiment_file
from testbed.records.checkpoints import Checkpoints
from testbed.runner import emulation, simulation, tasks

ROOT = Path(__file__).parents[4]
SMALL = ("nodes=8", "protocol=push")


@pytest.fixture(scope="module")
def result(tmp_path_factory: pytest.TempPathFactory) -> testbed.Result:
    return testbed.simulate(
        "latency",
        settings={"protocol": {"push": {"fan_out": (2, 3)}}},
        nodes=np.array([4, 8, 16]),
        loss_ratio=np.float32(0.25),
        protocols=[Push, "pull"],
        repeats=np.int64(3),
        seed=5,
        results=tmp_path_factory.mktemp("results"),
        plots=False,
    )


@pytest.mark.thorough
def test_keywords_and_dicts_are_settings_and_lists_are_axes(result: testbed.Result) -> None:
    cells = result.cells[["protocol", "fan_out", "nodes", "loss_ratio", "runs"]]
    assert cells.to_numpy().tolist() == [
        [protocol, fan_out, nodes, 0.25, 3]
        for protocol, fan_out in (("push", 2), ("push", 3), ("pull", 2))
        for nodes in (4, 8, 16)
    ]
    assert len(result.deliveries) == 3 * 3 * (4 + 8 + 16)
    assert set(result.hosts["node"]) == set(range(16))


def test_cells_have_the_means_of_their_runs_and_no_nested_values(result: testbed.Result) -> None:
    means = result.runs.groupby("cell")["rounds_to_all"].mean()
    assert result.cells["rounds_to_all_mean"].tolist() == pytest.approx(means.tolist())
    for table in (result.cells, result.verdict_table):
        assert not table.map(lambda value: isinstance(value, dict | list | tuple)).any(axis=None)


@pytest.mark.long
def test_a_stored_run_is_loaded_by_path_name_or_latest(result: testbed.Result) -> None:
    results = result.run_dir.parents[1]
    for name in (result.run_dir, "latency", "latest"):
        loaded = testbed.load(name, results=results)
        assert loaded.cells.equals(result.cells)
        assert loaded.verdict_table.equals(result.verdict_table)


@pytest.mark.long
def test_a_result_shows_itself_briefly_and_escapes_users_text(result: testbed.Result) -> None:
    assert len(repr(result)) < 500
    assert "simulated, 9 cells, 27 runs" in repr(result)
    page = dataclasses.replace(result, notes=["<script>"])._repr_html_()
    assert "&lt;script&gt;" in page
    assert "<table>" in page
    assert 'src="data:image/png;base64,iVBOR' in page


@pytest.mark.long
def test_a_plot_goes_into_the_users_axes_and_changes_nothing_else(result: testbed.Result) -> None:
    before = dict(dict.items(matplotlib.rcParams))
    figure = Figure(figsize=(3, 2))
    left, right = figure.subplots(1, 2)
    own = result.plot("dissemination_time")
    assert result.plot("dissemination_time", right) is figure
    assert len(right.lines) == len(own.axes[0].lines) > 0
    assert (len(left.lines), figure.get_suptitle(), figure.get_figwidth()) == (0, "", 3)
    assert dict(dict.items(matplotlib.rcParams)) == before
    with pytest.raises(UsageError, match="has 1 panel, not 2"):
        result.plot("dissemination_time", [left, right])
    with pytest.raises(UsageError, match="did you mean dissemination_time"):
        result.plot("disemination_time")


@pytest.mark.long
def test_two_protocols_of_a_result_are_compared(result: testbed.Result, tmp_path: Path) -> None:
    found = testbed.compare(result, result, metrics="rounds_to_all")
    assert found.differences["difference"].tolist() == [0] * 9
    assert "<table>" in found._repr_html_()
    assert found.report(tmp_path / "page.html").is_file()
    with pytest.raises(UsageError, match=r"within one run, add run=\.\.\."):
        testbed.compare("push", "pull", results=tmp_path)


@pytest.mark.thorough
def test_a_sweep_has_a_row_for_each_point_and_is_loaded(tmp_path: Path) -> None:
    over = {"fan_out": range(1, 3), "loss_ratio": "0..0.2/2"}
    found = testbed.sweep(
        "latency", over, simulate=True, protocols="push", nodes=8, repeats=2, results=tmp_path
    )
    points = found.cells[["fan_out", "loss_ratio"]].to_numpy().tolist()
    assert points == [[1, 0], [1, 0.2], [2, 0], [2, 0.2]]
    assert testbed.load(found.run_dir).cells.equals(found.cells)
    assert found.headline == (found.run_dir / "headline.txt").read_text().strip()
    assert "<table>" in found._repr_html_()


@pytest.mark.long
def test_one_claim_is_validated_and_loaded(tmp_path: Path) -> None:
    found = testbed.validate("C4", variant="quick", simulate=True, seed=1, results=tmp_path)
    assert set(found.verdict_table["claim"]) == {"C4"}
    assert testbed.load("validation", results=tmp_path).headline == found.headline
    assert "C4" in found._repr_html_()


@pytest.mark.parametrize(("simulate", "hosts"), [(None, None), (False, True), (True, False)])
def test_a_validation_falls_back_to_simulation_only_by_default(monkeypatch, simulate, hosts):
    monkeypatch.setattr(tasks, "validate", validate := Mock(side_effect=UsageError("stop")))
    with pytest.raises(UsageError, match="stop"):
        testbed.validate("C4", simulate=simulate)
    assert validate.call_args.kwargs["hosts"] is hosts


@pytest.mark.long
def test_an_interrupt_keeps_the_finished_cells(tmp_path: Path, monkeypatch) -> None:
    add = Checkpoints.add

    def interrupted(*args: Any, **facts: Any) -> None:
        add(*args, **facts)
        raise KeyboardInterrupt

    given = {"protocols": "push", "nodes": [8, 16], "repeats": 2, "results": tmp_path}
    with monkeypatch.context() as patch, pytest.raises(KeyboardInterrupt) as stop:
        patch.setattr(Checkpoints, "add", interrupted)
        testbed.simulate("latency", **given)
    assert "to continue, repeat the call with resume=True" in stop.value.__notes__[0]
    begun = testbed.load("latency", results=tmp_path)
    assert begun.cells["nodes"].tolist() == [8]
    assert "not healthy" in repr(begun)
    assert "1 of 2 cells are complete" in begun.report().read_text()
    assert len(testbed.simulate("latency", **given, resume=True, plots=False).cells) == 2


WRONG = [
    ("simulate", {"nodez": 8}, "unknown key nodez; did you mean nodes"),
    ("simulate", {"nodes": "8"}, "nodes = '8': give a whole number"),
    ("simulate", {"nodes": None}, "nodes=None: omit it"),
    ("simulate", {"nodes": []}, "nodes = []: name at least one"),
    ("simulate", {"nodes": range(10**12)}, "give at most 100,000 values"),
    ("simulate", {"loss_ratio": 30}, "loss_ratio = 30"),
    ("simulate", {"replacement": "no"}, "True or False"),
    ("simulate", {"settings": "nodes"}, "settings='nodes': give a dict"),
    ("simulate", {"settings": {1: 2}}, "settings: 1 is not a valid key"),
    ("simulate", {"settings": {"nodes": 8}, "nodes": 9}, "nodes: given twice"),
    ("simulate", {"protocols": "pusj"}, "did you mean push"),
    ("simulate", {"protocols": "epidemic"}, "topology_aware, tree"),
    ("simulate", {"loss": "30%"}, "for a fraction, set loss_ratio = 0.3"),
    ("simulate", {"fan_out": "2"}, "write it without quotes"),
    ("simulate", {"core_delay_ms": "5"}, "write it without quotes"),
    ("simulate", {"protocols": dict}, "a subclass of agents.api.Protocol"),
    ("simulate", {"protocols": Push.__new__(Push)}, "give the class Push, not an instance"),
    ("simulate", {"protocols": "push", "protocol": "pull"}, "give only one of them"),
    ("simulate", {"topology": 3}, "topology=3: give a name"),
    ("simulate", {"variant": "fast"}, "variant='fast': available: default, full, quick"),
    ("simulate", {"seed": 1.5}, "seed=1.5: give a whole number"),
    ("simulate", {"resume": "no"}, "resume='no': give True or False"),
    ("simulate", {"resume": True}, "start without resume=True"),
    ("simulate", {"results": None}, "results=None: give a path"),
    ("simulate", {"results": "/proc/none"}, "choose another one with results=..."),
    ("simulate", {"engine": "counts", "protocols": "push"}, 'write timing="sync", or choose eng'),
    ("simulate", {"quick": True}, 'write variant="quick"'),
    ("simulate", {"loss": 0.3}, "for a fraction, set loss_ratio = 0.3"),
    ("sweep", {"over": {"nodes": [8]}, "nodes": 8}, "nodes: given twice"),
    ("validate", {"claims": "C1", "nodez": 8, "simulate": True}, "unknown key nodez"),
    ("run", {"experiment": None}, "experiment=None: give a name"),
    ("sweep", {"over": {}}, 'add one, over={"fan_out": [1, 2, 4]}'),
    ("sweep", {"over": "nodes"}, "over='nodes': give a dict"),
    ("sweep", {"over": {"nodes": []}}, "give at least one value"),
    ("sweep", {"over": {"nodes": "8..16"}}, "or add random=..."),
    ("sweep", {"over": {"nodes": "16..8/2"}}, 'over={"nodes": "16..8/2"}: give the lower end'),
    ("sweep", {"over": {"nodes": 8}, "workers": 0}, "workers=0: give a whole number of at least 1"),
    ("validate", {"claims": 1}, "claims=1: give a string"),
    ("validate", {"claims": "C99"}, "unknown claim C99"),
    ("validate", {"replace": "push=pull"}, "give a dict"),
    ("validate", {"protocols": "pull"}, "write replace="),
    ("validate", {"simulate": True, "remote": "far"}, "simulate=True runs locally"),
    ("load", {"run": "latency"}, "no such run directory"),
    ("compare", {"first": 1, "second": 2}, "first=1: give a Result"),
]


@pytest.mark.parametrize(("function", "given", "message"), WRONG)
def test_a_wrong_argument_is_named_in_pythons_terms(function, given, message, tmp_path) -> None:
    usual = {"experiment": "latency"} if function in ("run", "simulate", "sweep") else {}
    with pytest.raises(UsageError) as error:
        getattr(testbed, function)(**{"results": tmp_path, **usual, **given})
    assert message in str(error.value)
    assert "--" not in str(error.value).replace(str(tmp_path), "")


def test_no_option_of_the_command_is_left_in_a_message_of_the_layers_below() -> None:
    folders = ("records", "runner", "analysis", "verdicts", "claims", "summary", "simulator")
    files = [path for name in folders for path in (ROOT / "testbed" / name).rglob("*.py")]
    for name in "runner/stored/repetition.py", "verdicts/advice/remedy_commands.py":
        files.remove(ROOT / "testbed" / name)  # they write commands, and no messages
    texts = []
    for path in (each for each in files if "remote" not in each.parts):
        nodes = [*ast.walk(ast.parse(text))] if "--" in (text := path.read_text()) else []
        exempt = [node.value for node in nodes if isinstance(node, ast.Expr)]  # docstrings
        for node in nodes:
            if isinstance(node, ast.Call) and ast.unparse(node.func) == "spelling.choose_spelling":
                exempt += ast.walk(node.args[0])
        found = (node for node in nodes if isinstance(node, ast.Constant) and node not in exempt)
        texts += [f"{node.value} " for node in found if re.search(r"--\w", str(node.value))]
    left = [text for text in map(reword_for_python, texts) if "--" in text]
    of_other_programs = ["--map-root-user", "--version", "unshare"]
    assert sorted(text.split()[0] for text in left) == of_other_programs


@pytest.mark.parametrize(
    "name",
    [
        "loss--full",
        "a --seed 5",
        "--set a=b",
        "true or false",
        "run the command",
        "use `testbed run`",
    ],
)
def test_an_error_quotes_the_users_text_as_it_is(name: str, tmp_path: Path) -> None:
    with pytest.raises(UsageError, match=re.escape(f"experiment ./{name}.toml: no such file")):
        testbed.simulate(f"./{name}.toml", results=tmp_path)
    with pytest.raises(UsageError, match=re.escape(f"timing = '{name}':")):
        testbed.simulate("latency", timing=name, results=tmp_path)
    with pytest.raises(UsageError, match=re.escape(f"{name}/latency; start without resume=True")):
        testbed.simulate("latency", nodes=4, resume=True, results=tmp_path / name)


@pytest.mark.parametrize("folder", ["ada", "ada l/my results", "o'neil (2)"])
def test_an_error_names_a_class_and_not_its_file(folder: str, tmp_path: Path) -> None:
    file = class_source.store_file("Mine.py", b"", tmp_path / folder)
    message = "./my.toml: 1/2 of protocol.{0} failed; see /tmp/log, and {0}"
    assert reword_for_python(message.format(file)) == message.format("Mine")


def test_each_phrase_that_is_replaced_still_stands_in_the_source() -> None:
    files = (path for path in (ROOT / "testbed").rglob("*.py") if path.name != "call_arguments.py")
    source = "".join(path.read_text() for path in files)
    # `WRONG` has the one that is put together.
    assert [phrase for phrase in _PHRASES if phrase not in source] == ["give true or false ("]


def test_importing_the_package_loads_no_large_library() -> None:
    check = """
import sys, testbed
assert not {"pandas", "numpy", "mininet", "click"} & sys.modules.keys()
"""
    subprocess.run([sys.executable, "-c", check], check=True)


def test_the_version_is_that_of_the_package() -> None:
    assert testbed.__version__ == metadata.version("gossip-testbed")


@pytest.mark.long
def test_the_same_seed_gives_the_same_deliveries(tmp_path: Path) -> None:
    first, again = (
        testbed.simulate(
            "latency", settings=SMALL, repeats=2, seed=5, results=tmp_path / name, plots=False
        )
        for name in ("a", "b")
    )
    assert first.deliveries.equals(again.deliveries)


def test_invalid_arguments_raise_before_anything_is_written(tmp_path: Path) -> None:
    with pytest.raises(UsageError, match="did you mean latency"):
        testbed.simulate("latncy", results=tmp_path)
    with pytest.raises(UsageError, match="nodes"):
        testbed.run("latency", settings=["nodes=1"], results=tmp_path)
    assert list(tmp_path.iterdir()) == []


@pytest.mark.ci_cases(1)
@pytest.mark.long
@pytest.mark.parametrize("kind", [str, Path])
@pytest.mark.parametrize("function", [testbed.run, testbed.simulate])
def test_each_function_takes_a_text_or_a_path_where_the_command_takes_a_path(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, function: Any, kind: Any
) -> None:
    """In the current folder, where a `Path` has no slash."""
    monkeypatch.chdir(tmp_path)
    # A simulation in place of hosts: what differs is behind the arguments.
    monkeypatch.setattr(lab, "call", lambda work, *_: work())
    monkeypatch.setattr(emulation, "run", lambda *a, pcap, **k: simulation.run(*a, **k))
    shutil.copy(experiment_file.FOLDER / "latency.toml", "mine.toml")
    push = (registry.FOLDER / "push.py").read_text()
    Path("own.py").write_text(push.replace("0x10", "0x80"))
    result = function(
        kind("mine.toml"),
        protocols=[kind("own.py")],
        settings=["nodes=8"],
        repeats=1,
        results=kind("here"),
        plots=False,
    )
    assert result.run_dir.parent.parent.resolve() == tmp_path / "here"
    assert set(result.runs["protocol"]) == {"own"}


@pytest.mark.long
def test_the_home_folder_is_found_in_each_argument(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    home, here = tmp_path / "home", tmp_path / "here"
    home.mkdir()
    here.mkdir()
    monkeypatch.setenv("HOME", str(home))
    monkeypatch.chdir(here)
    shutil.copy(experiment_file.FOLDER / "latency.toml", home / "mine.toml")
    result = testbed.simulate(
        Path("~/mine.toml"), settings=SMALL, repeats=1, seed=1, results="~/results", plots=False
    )
    assert result.run_dir.parent == home / "results" / "latency"
    assert not any(here.iterdir())


def test_resume_needs_an_unfinished_simulation(tmp_path: Path) -> None:
    given: dict[str, Any] = {"settings": SMALL, "repeats": 2, "results": tmp_path}
    with pytest.raises(UsageError, match="there is no unfinished run"):
        testbed.simulate("latency", **given, resume=True)


def test_a_path_is_never_taken_for_a_name(tmp_path: Path) -> None:
    with pytest.raises(UsageError, match=r"\./latency: no such file"):
        testbed.simulate(Path("latency"), results=tmp_path)


def test_a_later_claim_keeps_the_short_wording_of_notes(result: testbed.Result, capsys) -> None:
    result.expect("rounds_to_all <= 100").show()
    screen = capsys.readouterr().out
    assert "network: " in screen
    assert "one-way paths between hosts" not in screen
