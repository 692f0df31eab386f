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
from tests import packages

DATA = Path(__file__).parents[2] / "data"
CASES = tomllib.loads((DATA / "user_files/expected.toml").read_text())

pytestmark = pytest.mark.long


def run_command(command: str, folder: Path) -> subprocess.CompletedProcess[str]:
    words = command.split()
    if words[0] in ("simulate", "run"):
        words += ["--seed=1", "--no-plots"]
    start = [] if words[0].endswith(".py") else ["-m", "testbed"]
    return subprocess.run(
        [sys.executable, *start, *words],
        cwd=folder,
        env={**os.environ, "PYTHONPATH": str(folder)},
        stdin=subprocess.DEVNULL,
        capture_output=True,
        text=True,
    )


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
    done = run_command(case["command"], tmp_path)
    assert done.returncode == expected.pop("status"), done.stdout + done.stderr
    figures = read_figures(tmp_path)
    assert {key: figures[key] for key in expected} == pytest.approx(expected, abs=1e-4)
