"""A first result where people try the testbed: from a fresh clone, with each kind of Python.

These tests take some 10 minutes, and fetch Pythons, packages and libraries.
"""

from __future__ import annotations

import os
import shutil
import subprocess
import sys
from pathlib import Path

import pytest

from tests import containers, kernel_features
from tests.pages import SEED, VALIDATE
from tests.places.standalone_python import NEEDED, of_conda_forge

pytestmark = [pytest.mark.places, pytest.mark.timeout(1800)]

ROOT = Path(__file__).parents[2]
SMALL = ("latency", "--protocol", "push", "--set", "nodes=8", "--repeats", "2", "--seed", "1")


@pytest.fixture
def clone(tmp_path: Path) -> Path:
    folder = tmp_path / "clone"
    subprocess.run(["git", "clone", "-q", ROOT, folder], check=True)
    return folder


def done(*command: str | Path, folder: Path, **variables: str) -> str:
    """What a command prints, which must succeed."""
    ended = subprocess.run(
        command, cwd=folder, env={**os.environ, **variables}, capture_output=True, text=True
    )
    assert ended.returncode == 0, f"{ended.stdout}\n{ended.stderr}"
    return ended.stdout


def first_results(clone: Path, python: Path) -> None:
    done("sh", "setup.sh", folder=clone, PYTHON=str(python))
    version = done(python, "--version", folder=clone)
    assert done(".venv/bin/python", "--version", folder=clone) == version
    for command in ("simulate",) if kernel_features.namespaces_problem() else ("simulate", "run"):
        assert "results:" in done(".venv/bin/testbed", command, *SMALL, folder=clone)


def test_a_python_of_conda_forge(clone: Path) -> None:
    first_results(clone, of_conda_forge(NEEDED) / "bin" / "python")


def test_a_python_of_uv(clone: Path) -> None:
    find = (Path(sys.prefix, "bin", "uv"), "python", "find", "--managed-python")
    found = subprocess.run([*find, "--no-python-downloads", NEEDED], capture_output=True, text=True)
    if found.returncode:
        pytest.skip(f"uv has no such Python here: uv python install {NEEDED}")
    first_results(clone, Path(found.stdout.strip()))


def test_a_container_without_privileges(clone: Path) -> None:
    judged = containers.run(VALIDATE.split(), clone, clone, online=True)
    assert judged.returncode == 0, f"{judged.stdout}\n{judged.stderr}"
    assert "hold in simulation" in judged.stdout


def test_a_wheel_that_was_built_of_the_sdist(tmp_path: Path, clone: Path) -> None:
    uv, place, empty = Path(sys.prefix, "bin", "uv"), tmp_path / "venv", tmp_path / "empty"
    done(uv, "build", "--system-certs", "--python", sys.executable, folder=clone)
    (wheel,) = clone.glob("dist/*.whl")
    done(sys.executable, "-m", "venv", "--without-pip", place, folder=tmp_path)
    done(uv, "pip", "install", "--system-certs", "--python", place, wheel, folder=tmp_path)
    shutil.rmtree(clone)
    empty.mkdir()
    said = done(place / "bin" / "testbed", "validate", "C1", "--quick", SEED, folder=empty)
    assert "C1 holds" in said
