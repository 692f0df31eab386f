"""Users' files give the results that a released commit gave them.

`tests/data/user_files/expected.toml` has the commands and their results.
"""

from __future__ import annotations

import json
import os
import shutil
import subprocess
import sys
import tomllib
from pathlib import Path
from typing import Any

import pytest

import testbed
from testbed.child_process import ChildProcess
from testbed.cli import main
from tests import packages

DATA = Path(__file__).parents[2] / "data"
CASES = tomllib.loads((DATA / "user_files/expected.toml").read_text())

pytestmark = pytest.mark.long


def run_command(command: str, folder: Path) -> int:
    """Returns the exit status. Only scripts need a new interpreter."""
    words = command.split()
    if words[0] in ("simulate", "run"):
        return call_forked([*words, "--seed=1", "--no-plots"], folder)
    start = [] if words[0].endswith(".py") else ["-m", "testbed"]
    environment = {**os.environ, "PYTHONPATH": str(folder)}
    line = [sys.executable, *start, *words]
    return subprocess.call(line, cwd=folder, env=environment, stdin=subprocess.DEVNULL)


def call_forked(words: list[str], folder: Path) -> int:
    """The fork keeps the user's modules out of this process."""

    def call() -> int:
        os.chdir(folder)
        os.environ["PYTHONPATH"] = str(folder)
        sys.path.insert(0, str(folder))
        return main(words)

    child = ChildProcess(call)
    try:
        return child.answer()
    finally:
        child.end()


def read_figures(folder: Path) -> dict[str, Any]:
    if (folder / "figures.json").exists():
        return json.loads((folder / "figures.json").read_text())
    (latest,) = folder.glob("results/*/latest")
    runs = testbed.load(str(latest)).runs
    if (runs["protocol"] != "push").any():  # push runs beside a program
        runs = runs[runs["protocol"] != "push"]
    within_100_ms = bool(runs["seconds_to_all"].min() < 0.1)
    return {**runs.mean(numeric_only=True), "within_100_ms": within_100_ms}


def mark_case(name: str) -> Any:
    has_hosts = CASES[name]["command"].startswith(("run ", "shell ")) or "hosts" in CASES[name]
    return pytest.param(name, marks=[pytest.mark.network] * has_hosts)


@pytest.mark.ci_cases(6)
@pytest.mark.parametrize("name", [*map(mark_case, CASES)])
def test_a_users_file_keeps_its_result(name: str, tmp_path: Path) -> None:
    case = CASES[name]
    assert ("corrected" in case) == ("reason" in case)
    shutil.copytree(DATA / "user_files", tmp_path, dirs_exist_ok=True)
    for program, package in case.get("needs", {}).items():
        packages.need(program, package)
    if "gcc" in case.get("needs", {}):
        subprocess.run(["gcc", "-o", tmp_path / "unflushed", DATA / "programs/flood.c"], check=True)
    expected = case["result"] | case.get("corrected", {})
    assert run_command(case["command"], tmp_path) == expected.pop("status")
    figures = read_figures(tmp_path)
    assert {key: figures[key] for key in expected} == pytest.approx(expected, abs=1e-4)
