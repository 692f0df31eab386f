"""A result's name works wherever a run directory does."""

import json
import shutil
from pathlib import Path

import pytest

import testbed
from testbed.cli import main
from testbed.errors import UsageError
from testbed.records.result_names import read_name
from testbed.runner.remote import dispatch, machines

pytestmark = pytest.mark.long

SMALL = {"nodes": 4, "repeats": 2, "protocols": "pull", "plots": False, "progress": False}


@pytest.fixture(autouse=True)
def in_empty_folder(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.chdir(tmp_path)


def simulate(**arguments) -> Path:
    return testbed.simulate("latency", **SMALL | arguments).run_dir.resolve()


@pytest.mark.parametrize("command", [["run"], ["simulate"], ["sweep", "--over=fan_out=1,2"]])
@pytest.mark.parametrize(
    "name",
    ["latest", "Latency", "core_load", "validation", "a/b", "..", "~", "", "a\n", "x" * 61, "mine"],
)
def test_an_ambiguous_name_is_rejected_before_the_runs(command, name, capsys) -> None:
    Path("results/mine/1").mkdir(parents=True)
    Path("results/mine/1/manifest.json").write_text("{}")
    assert main([*command, "latency", "--set=nodes=4", "--name", name]) == 2
    assert "choose another name" in capsys.readouterr().err
    assert [each.name for each in Path("results").iterdir()] == ["mine"]


def test_a_reused_name_refers_to_the_newest_result_and_overwrites_nothing(capsys) -> None:
    first, second, other = (simulate(name=name) for name in ("before", "before", "<b> $1 *"))
    assert testbed.load("before").run_dir == second
    assert testbed.load("<b> $1 *").run_dir == other
    assert len(testbed.compare("before", "<b> $1 *").differences)
    assert main(["list", "results", "--json"]) == 0
    entries = json.loads(capsys.readouterr().out)["entries"]
    assert [each["given_name"] for each in entries] == ["before", "before", "<b> $1 *"]
    shutil.rmtree(second)
    Path("results").rename("moved")
    assert testbed.load("before", results="moved").run_dir.name == first.name
    with pytest.raises(UsageError, match="before"):
        testbed.load("befor", results="moved")


@pytest.mark.thorough
def test_an_extension_inherits_a_name_unless_a_newer_result_has_it() -> None:
    first = simulate(name="before")
    extended = simulate(extend="before", repeats=3)
    assert read_name(simulate(extend="before", repeats=4, name="longer")) == "longer"
    assert read_name(simulate(extend=first, repeats=3)) == ""
    assert testbed.load("before").run_dir == extended


@pytest.mark.thorough
def test_a_sweep_keeps_each_name_until_it_is_reused() -> None:
    for name in ("first", "second"):
        sweep = testbed.sweep("latency", {"fan_out": [1]}, simulate=True, name=name, **SMALL)
    assert sweep.trials[0].tables.manifest["name"] == "second"
    assert testbed.load("first").run_dir == sweep.run_dir.resolve()
    assert simulate(name="first") == testbed.load("first").run_dir
    assert testbed.load("second").run_dir == sweep.run_dir.resolve()


def test_a_remote_run_checks_its_name_and_sends_it_with_the_experiment(monkeypatch) -> None:
    sent = []

    def send(_machine, experiment, **_) -> None:
        sent.append(experiment.origin.get("name"))
        raise KeyboardInterrupt

    monkeypatch.setattr(machines, "find", lambda name: name)
    monkeypatch.setattr(dispatch, "run", send)
    command = ["remote", "run", "lab1", "latency", "--set=nodes=4"]
    statuses = [main(command + words) for words in ([], ["--name=before"], ["--name=latest"])]
    assert (statuses, sent) == ([130, 130, 2], [None, "before"])
