from __future__ import annotations

import importlib.util
import re
import shutil
import subprocess
import sys
from pathlib import Path
from typing import Any

import pytest

from topologies import script


@pytest.mark.usefixtures("started")
def test_options_are_those_of_the_build() -> None:
    graph, commands = script.ready(
        "star.py", ["--hosts", "12", "--subnets=3", "--link-loss-ratio", "0.5", "-c", "pingall"]
    )
    assert (graph.nodes, len(graph.subnets)) == (12, 3)
    assert graph.links[0].down.loss_ratio == 0.5
    assert commands == ["pingall"]


@pytest.mark.parametrize(
    ("arguments", "message"),
    [
        (["--hostz", "4"], r"unknown argument '--hostz'; did you mean --hosts"),
        (["--host", "4"], "unknown argument '--host'"),
        (["8"], "unknown argument '8'; available: --"),
        (["--hosts"], "argument --hosts: expected one argument; --help lists"),
        (["--hosts", "many"], "hosts = 'many': give a whole number"),
        (["--loss-ratio", "nan"], "loss_ratio = nan: give a number"),
        (["--hosts", "1"], "hosts = 1: give"),
        (
            ["--loss", "10"],
            r"end_to_end\); for a fraction, set loss_ratio = 0.1 \(--loss-ratio 0.1\)",
        ),
    ],
)
def test_wrong_arguments_are_one_line_and_status_2(
    arguments: list[str], message: str, capsys: pytest.CaptureFixture[str]
) -> None:
    with pytest.raises(SystemExit) as left:
        script.ready("anywhere/two_subnets.py", arguments)
    assert left.value.code == 2
    out, err = capsys.readouterr()
    assert out == "" and err.startswith("two_subnets: ") and err.count("\n") == 1
    assert re.search(message, err)


@pytest.fixture
def started(monkeypatch: pytest.MonkeyPatch, tmp_path: Path) -> list[Any]:
    """What `ready` starts instead of itself; the script runs outside the environment `tmp_path`."""
    seen: list[Any] = []
    monkeypatch.setattr(script, "VENV", tmp_path)
    monkeypatch.setattr(script, "restart_script", lambda _, command, _why: seen.append(command))
    monkeypatch.setattr(sys, "argv", ["two_subnets.py", "--hosts", "4"])
    return seen


def python_in(folder: Path) -> Path:
    (folder / "bin").mkdir()
    python = folder / "bin" / "python"
    python.symlink_to(sys.executable)
    return python


def test_the_script_starts_again_in_the_environment(started: list[Any], tmp_path: Path) -> None:
    python = python_in(tmp_path)
    script.ready("/somewhere/two_subnets.py")
    assert started == [[str(python), "/somewhere/two_subnets.py", "--hosts", "4"]]


def test_the_script_stays_where_it_is_inside_the_environment(
    started: list[Any], tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    python_in(tmp_path)
    monkeypatch.setattr(sys, "prefix", str(tmp_path))
    graph, commands = script.ready("two_subnets.py")
    assert (graph.nodes, commands, started) == (4, [], [])


def test_an_environment_behind_a_symbolic_link_is_entered_once(
    started: list[Any], tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    (tmp_path / "real" / "bin").mkdir(parents=True)
    (tmp_path / "link").symlink_to("real")
    (tmp_path / "real" / "bin" / "python").symlink_to(sys.executable)
    monkeypatch.setattr(script, "VENV", tmp_path / "link")
    monkeypatch.setattr(sys, "prefix", str(tmp_path / "real"))
    script.ready("two_subnets.py")
    assert started == []


def test_an_environment_whose_python_says_it_is_elsewhere_is_entered_once(
    started: list[Any], tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(sys, "executable", str(python_in(tmp_path)))
    script.ready("two_subnets.py")
    assert started == []


def test_windows_gets_one_line(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(sys, "platform", "win32")
    with pytest.raises(SystemExit, match=r"WSL 2 .* \(vagrant up\)$"):
        script.ready("two_subnets.py")


def old_python(version: str) -> str:
    """A Python on the PATH, or one of pyenv."""
    of_pyenv = Path.home().glob(f".pyenv/versions/{version}.*/bin/python")
    for python in (*of_pyenv, shutil.which(f"python{version}")):
        if python and subprocess.run([python, "-V"], capture_output=True).returncode == 0:
            return str(python)
    pytest.skip(f"no Python {version} here")


@pytest.mark.thorough
@pytest.mark.parametrize("version", ["3.8", "3.11", "3.13"])
def test_an_old_python_enters_the_environment_or_names_the_remedy(
    version: str, tmp_path: Path
) -> None:
    for package in ("agents", "topologies"):
        shutil.copytree(script.ROOT / package, tmp_path / package)
    command = [old_python(version), str(tmp_path / "topologies" / "two_subnets.py"), "--help"]
    done = subprocess.run(command, capture_output=True, text=True)
    assert done.returncode == 1
    assert "too old" in done.stderr and done.stderr.endswith("; run `make setup`\n")
    subprocess.run([command[0], "-m", "venv", "--without-pip", tmp_path / ".venv"], check=True)
    outdated = subprocess.run(command, capture_output=True, text=True)
    assert outdated.stderr.startswith(f"two_subnets: {tmp_path}/.venv/bin/python is Python 3.")
    assert outdated.stderr.endswith(", which is too old; run `make setup`\n")
    shutil.rmtree(tmp_path / ".venv")
    (tmp_path / ".venv").mkdir()
    python_in(tmp_path / ".venv")
    assert "--loss-ratio" in subprocess.check_output(command, text=True)


def test_without_an_environment_the_remedy_is_make_setup(
    started: list[Any], monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    monkeypatch.setattr(importlib.util, "find_spec", lambda name: None)
    with pytest.raises(SystemExit) as left:
        script.ready("two_subnets.py")
    assert left.value.code == 1
    assert "cannot import mininet, and there is no" in (said := capsys.readouterr().err)
    assert said.endswith("; run `make setup`\n")


def run_copy(folder: Path) -> subprocess.CompletedProcess[str]:
    """Runs a copy of a topology with a Python that, like the system's, lacks the project."""
    copy = shutil.copy(script.ROOT / "topologies" / "hierarchy.py", folder / "campus.py")
    return subprocess.run([sys.executable, "-ES", copy], capture_output=True, text=True)


def test_a_copy_in_the_top_directory_finds_the_clone(tmp_path: Path) -> None:
    (tmp_path / "topologies").mkdir()
    (tmp_path / "topologies" / "script.py").write_text("main = print")
    assert run_copy(tmp_path).stdout == f"{tmp_path / 'campus.py'}\n"


def test_a_copy_outside_the_clone_gets_a_remedy(tmp_path: Path) -> None:
    done = run_copy(tmp_path)
    assert (done.returncode, done.stderr.count("\n")) == (1, 1)
    assert done.stderr.endswith("move this file into the clone's top directory\n")
