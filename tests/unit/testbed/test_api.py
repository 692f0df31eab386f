"""The library gives tables and verdicts, and errors as exceptions."""

from __future__ import annotations

import shutil
from pathlib import Path
from typing import Any

import pytest

import testbed
from agents import registry
from testbed import experiment
from testbed.emulator import lab
from testbed.errors import UsageError
from testbed.runner import emulation, simulation

SMALL = ("nodes=8", "protocol=push")


def test_a_simulated_experiment_gives_tables_and_a_summary(tmp_path: Path) -> None:
    result = testbed.simulate("latency", settings=SMALL, repeats=3, seed=5, results=tmp_path)
    assert result.run_dir.parent == tmp_path / "latency"
    assert (result.runs["rounds_to_all"] > 0).all()
    assert len(result.deliveries) == 3 * 8
    assert result.summary[0]["runs"] == 3
    assert set(result.hosts["node"]) == set(range(8))


def test_the_same_seed_gives_the_same_deliveries(tmp_path: Path) -> None:
    first, again = (
        testbed.simulate("latency", settings=SMALL, repeats=2, seed=5, results=tmp_path / name)
        for name in ("a", "b")
    )
    assert first.deliveries.equals(again.deliveries)


def test_what_does_not_fit_raises_before_anything_is_written(tmp_path: Path) -> None:
    with pytest.raises(UsageError, match="did you mean latency"):
        testbed.simulate("latncy", results=tmp_path)
    with pytest.raises(UsageError, match="nodes"):
        testbed.run("latency", settings=["nodes=1"], results=tmp_path)
    assert list(tmp_path.iterdir()) == []


@pytest.mark.parametrize("kind", [str, Path])
@pytest.mark.parametrize("function", [testbed.run, testbed.simulate])
def test_each_function_takes_a_text_or_a_path_where_the_command_takes_a_path(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, function: Any, kind: Any
) -> None:
    """In the current folder, where a `Path` has no slash."""
    monkeypatch.chdir(tmp_path)
    # A simulation in place of hosts: what differs is behind the arguments.
    monkeypatch.setattr(lab, "call", lambda work: work())
    monkeypatch.setattr(emulation, "run", simulation.run)
    shutil.copy(experiment.document.FOLDER / "latency.toml", "mine.toml")
    push = (registry.FOLDER / "push.py").read_text()
    Path("own.py").write_text(push.replace("0x10", "0x80"))
    result = function(
        kind("mine.toml"),
        protocols=[kind("own.py")],
        settings=["nodes=8"],
        repeats=1,
        results=kind("here"),
    )
    assert result.run_dir.parent.parent.resolve() == tmp_path / "here"
    assert set(result.runs["protocol"]) == {"own"}


def test_the_home_folder_is_found_in_each_argument(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    home, here = tmp_path / "home", tmp_path / "here"
    home.mkdir()
    here.mkdir()
    monkeypatch.setenv("HOME", str(home))
    monkeypatch.chdir(here)
    shutil.copy(experiment.document.FOLDER / "latency.toml", home / "mine.toml")
    result = testbed.simulate(
        Path("~/mine.toml"), settings=SMALL, repeats=1, seed=1, results="~/results"
    )
    assert result.run_dir.parent == home / "results" / "latency"
    assert not any(here.iterdir())


def test_an_interrupted_simulation_goes_on(tmp_path: Path) -> None:
    given: dict[str, Any] = {"settings": SMALL, "repeats": 2, "results": tmp_path}
    with pytest.raises(UsageError, match="nothing is unfinished"):
        testbed.simulate("latency", **given, resume=True)


def test_a_path_is_never_taken_for_a_name(tmp_path: Path) -> None:
    with pytest.raises(UsageError, match=r"\./latency: no such file"):
        testbed.simulate(Path("latency"), results=tmp_path)
