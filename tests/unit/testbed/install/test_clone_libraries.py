"""A script in a clone gets the libraries of .venv only if its own Python lacks one."""

from __future__ import annotations

import os
import shutil
import subprocess
import sys
from pathlib import Path

import pytest

ROOT = Path(__file__).parents[4]
VERSION = "python{}.{}".format(*sys.version_info)
AS_TESTBED = "exec('import numpy', {'__name__': 'testbed.analysis'})"


def run(clone: Path, script: str, system: str, version: str = VERSION) -> str:
    """Runs a script with the libraries `system`. Each library prints where it comes from."""
    (clone / "testbed/install").mkdir(parents=True)
    for name in "commit.py", "clone_libraries.py":
        shutil.copy(ROOT / "testbed/install" / name, clone / "testbed/install")
    for name in "agents/sudo_caches.py", "topologies/restart.py":
        (clone / name).parent.mkdir()
        shutil.copy(ROOT / name, clone / name)
    start = "from testbed.install import clone_libraries\nclone_libraries.install()"
    (clone / "testbed/__init__.py").write_text(start)
    places = {
        "system": clone / "dist-packages",
        "venv": clone / f".venv/lib/{version}/site-packages",
    }
    for place, names in ("system", system), ("venv", "numpy pandas yaml other"):
        places[place].mkdir(parents=True)
        for name in names.split():
            needs = "import numpy\n" if name == "pandas" else ""
            (places[place] / f"{name}.py").write_text(f"{needs}print('{place} {name}')")
    (clone / "mine.py").write_text(f"import testbed\n{script}")
    done = subprocess.run(
        [sys.executable, "-S", "mine.py", "a b"],
        cwd=clone,
        env={"PATH": os.defpath, "PYTHONPATH": str(places["system"]), "SUDO_UID": "1"},
        capture_output=True,
        text=True,
        check=False,
    )
    assert bool(done.returncode) == bool(done.stderr)
    return ", ".join((done.stdout + done.stderr).splitlines())


@pytest.mark.parametrize(
    ("script", "system", "loaded"),
    [
        ("import pandas", "", "venv numpy, venv pandas"),
        ("import pandas", "numpy", "venv numpy, venv pandas"),
        (f"{AS_TESTBED}\nimport pandas", "numpy", "venv numpy, venv pandas"),
        (f"{AS_TESTBED}\nimport pandas", "numpy pandas", "system numpy, system pandas"),
        ("import yaml, numpy", "numpy yaml", "system yaml, system numpy"),
        ("import other, numpy", "numpy", "venv other, venv numpy"),
        ("try: import absent\nexcept ImportError: import numpy", "numpy", "system numpy"),
    ],
)
def test_libraries_come_from_one_place(
    script: str, system: str, loaded: str, tmp_path: Path
) -> None:
    assert run(tmp_path, script, system) == loaded


@pytest.mark.parametrize(("first", "version"), [("numpy", VERSION), ("sys", "python3.99")])
def test_libraries_that_do_not_fit_end_with_the_command_that_works(
    first: str, version: str, tmp_path: Path
) -> None:
    said = run(tmp_path, f"import {first}, pandas", "numpy", version)
    remedy = f"has no pandas; run: sudo {tmp_path}/.venv/bin/python -S mine.py 'a b'"
    assert said.removeprefix("system numpy, ") == f"testbed: {sys.executable} {remedy}"


@pytest.mark.parametrize(
    ("script", "has_venv", "said"),
    [
        ("import testbed", True, "restarted: -S mine.py a b\n"),
        (
            "exec('import testbed')",
            True,
            "Python 3.15; run: {}/.venv/bin/python -S mine.py 'a b'\n",
        ),
        (
            "import os; os.chdir('/'); import testbed",
            True,
            "Python 3.15; run: {}/.venv/bin/python -S mine.py 'a b'\n",
        ),
        ("import testbed", False, "is older than Python 3.15; run `make setup` in {}\n"),
    ],
)
def test_an_old_python_hands_only_a_script_to_that_of_the_clone(script, has_venv, said, tmp_path):
    run(tmp_path, "", "")
    if has_venv:
        python = tmp_path / ".venv/bin/python"
        python.parent.mkdir()
        python.write_text('#!/bin/sh\necho restarted: "$@" >&2')
        python.chmod(0o755)
    (tmp_path / "mine.py").write_text(f"import sys\nsys.version_info = (3, 11, 2)\n{script}")
    command = [sys.executable, "-S", "mine.py", "a b"]
    done = subprocess.run(command, cwd=tmp_path, env={}, capture_output=True, text=True)
    assert done.stderr.endswith(said.format(tmp_path))


OLD_SCRIPT = "import sys\nsys.version_info = (3, 11, 2)\nimport testbed"


def run_above_import(clone: Path, lines: str) -> subprocess.CompletedProcess[str]:
    """Runs `lines` and then `import testbed` on an old Python. The Python of .venv only prints the
    first line of its input, and the variable SEED."""
    run(clone, "", "")
    python = clone / ".venv/bin/python"
    python.parent.mkdir()
    python.write_text('#!/bin/sh\nread line; echo "restarted with $line and $SEED" >&2')
    python.chmod(0o755)
    (clone / "mine.py").write_text(f"import os\n{lines}\n{OLD_SCRIPT}")
    command = [sys.executable, "-S", "mine.py"]
    return subprocess.run(
        command, cwd=clone, env={"SEED": "7"}, input="42\n", capture_output=True, text=True
    )


def test_a_script_that_has_changed_a_file_is_not_restarted(tmp_path: Path) -> None:
    (tmp_path / "log").write_text("results")
    done = run_above_import(tmp_path, "os.replace('log', 'log.old')")
    assert done.returncode == 2
    assert done.stderr.endswith(
        "line 2 has already run; check its effects, and then move it below line 5, or run: "
        f"{tmp_path}/.venv/bin/python -S mine.py\n"
    )


def test_a_restarted_script_gets_its_input_and_its_first_environment(tmp_path: Path) -> None:
    done = run_above_import(tmp_path, "seed = os.environ.pop('SEED')")
    assert done.stderr == "restarted with 42 and 7\n"


def test_an_old_python_in_a_damaged_venv_is_started_only_once(tmp_path: Path) -> None:
    run(tmp_path, "", "")
    python = tmp_path / ".venv/bin/python"
    python.parent.mkdir()
    python.symlink_to(os.path.realpath(sys.executable))  # and there is no pyvenv.cfg
    (tmp_path / "mine.py").write_text(OLD_SCRIPT)
    command = [sys.executable, "-S", "mine.py"]
    done = subprocess.run(command, cwd=tmp_path, env={}, capture_output=True, text=True, timeout=30)
    assert done.stderr.startswith(f"testbed: {python} is older than Python 3.15; run `make setup`")


@pytest.mark.skipif(os.geteuid() != 0, reason="needs root")
def test_an_old_python_under_sudo_leaves_no_files_of_root(tmp_path: Path) -> None:
    run(tmp_path, "", "")
    (tmp_path / "mine.py").write_text(OLD_SCRIPT)
    for cache in list(tmp_path.rglob("__pycache__")):
        shutil.rmtree(cache)
    for path in (tmp_path, *tmp_path.rglob("*")):
        os.chown(path, 1, 1)
    sudo = {"SUDO_UID": "1", "SUDO_GID": "1"}
    subprocess.run([sys.executable, "-S", "mine.py"], cwd=tmp_path, env=sudo, capture_output=True)
    assert list(tmp_path.glob("testbed/install/__pycache__/*"))
    assert [path for path in tmp_path.rglob("*") if path.stat().st_uid == 0] == []


def test_other_errors_keep_their_traceback(tmp_path: Path) -> None:
    assert "Traceback" in run(tmp_path, "import absent", "")


@pytest.mark.thorough
def test_a_python_without_libraries_draws_plots_with_those_of_the_clone(tmp_path: Path) -> None:
    if not (ROOT / ".venv/lib" / VERSION).is_dir():
        pytest.skip("the clone has no .venv for this Python")
    script = "import testbed\ntestbed.simulate('latency', protocols='push', nodes=4, repeats=2)"
    variables = os.environ | {"PYTHONPATH": str(ROOT)}
    command = [sys._base_executable, "-S", "-c", script]
    subprocess.run(command, cwd=tmp_path, env=variables, check=True)
    assert list(tmp_path.glob("results/latency/latest/plots/*.png"))
