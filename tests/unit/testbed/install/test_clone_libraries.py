"""A script in a clone gets the libraries of .venv only if its own Python lacks one."""

from __future__ import annotations

import os
import pty
import shutil
import subprocess
import sys
from contextlib import ExitStack
from pathlib import Path

import pytest

from tests.tiers import further

ROOT = Path(__file__).parents[4]
VERSION = "python{}.{}".format(*sys.version_info)
AS_TESTBED = "exec('import numpy', {'__name__': 'testbed.analysis'})"


def run(clone: Path, script: str, system: str, version: str = VERSION) -> str:
    """Runs a script with the libraries `system`. Each library prints where it comes from."""
    (clone / "testbed/install").mkdir(parents=True)
    for name in "commit.py", "clone_libraries.py", "standard_input.py":
        shutil.copy(ROOT / "testbed/install" / name, clone / "testbed/install")
    (clone / "agents").mkdir()
    shutil.copy(ROOT / "agents/sudo_caches.py", clone / "agents")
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


@pytest.fixture(scope="module")
def clone_that_echoes(tmp_path_factory: pytest.TempPathFactory) -> Path:
    """A clone whose .venv has a Python that only prints the first line of its input."""
    clone = tmp_path_factory.mktemp("clone")
    run(clone, "", "")
    python = clone / ".venv/bin/python"
    python.parent.mkdir()
    python.write_text('#!/bin/sh\nread line; echo "restarted with <$line>" >&2')
    python.chmod(0o755)
    return clone


def run_above_import(clone: Path, lines: str, source: str) -> subprocess.CompletedProcess[str]:
    """Runs `lines` and then `import testbed` on an old Python, with the input from `source`."""
    (clone / "mine.py").write_text(f"import os, sys\n{lines}\n{OLD_SCRIPT}")
    (clone / "input").write_text("first\n42\n")
    with ExitStack() as stack:
        if source == "terminal":
            writer, reader = pty.openpty()
        elif source == "rest of a file":  # as in a shell's `while read` loop
            writer, reader = os.open(os.devnull, os.O_WRONLY), os.open(clone / "input", os.O_RDONLY)
            os.read(reader, len("first\n"))
        else:
            reader, writer = os.pipe()
        stack.callback(os.close, reader)
        typing = stack.enter_context(open(writer, "wb", buffering=0))
        typing.write(b"" if source == "empty pipe" else b"42\n43\n")
        if source in ("pipe", "empty pipe"):
            typing.close()
        return subprocess.run(
            [sys.executable, "-S", "mine.py"],
            cwd=clone,
            env={},
            stdin=reader,
            stdout=reader if source == "terminal" else subprocess.DEVNULL,
            stderr=reader if source == "terminal" and "input()" in lines else subprocess.PIPE,
            text=True,
            timeout=30,
        )


@pytest.mark.parametrize(
    ("lines", "source"),
    [
        ("sys.stdin.readline()", "open pipe"),
        ("sys.stdin.buffer.readline()", "open pipe"),
        ("def load(): return sys.stdin.read()\nload()", "pipe"),
        ("open(0).read()", "rest of a file"),
        ("input()", "terminal"),
        further("input()", "pipe"),
        further("import fileinput\nlist(fileinput.input())", "pipe"),
        further("from sys import stdin\nwith stdin: stdin.read()", "pipe"),
        further("os.read(0, 100)", "pipe"),
        further("open('/dev/stdin').read()", "pipe"),
    ],
)
def test_a_script_that_has_read_its_input_is_not_restarted(clone_that_echoes, lines, source):
    done = run_above_import(clone_that_echoes, lines, source)
    assert done.returncode == 2
    remedy = f"to the top, or run: {clone_that_echoes}/.venv/bin/python -S mine.py\n"
    assert done.stderr is None or done.stderr.endswith(remedy)


@pytest.mark.parametrize(
    ("lines", "source", "line"),
    [
        ("if sys.argv[1:]: sys.stdin.read()", "pipe", "42"),
        ("def ask(): return input()", "empty pipe", ""),
        ("interactive = sys.stdin.isatty()\nsys.stdin.reconfigure()", "empty pipe", ""),
        ("open('input').read()", "rest of a file", "42"),
        ("answer = sys.argv[0] or input('Name?')", "terminal", "42"),
    ],
)
def test_a_script_that_only_mentions_its_input_keeps_it(clone_that_echoes, lines, source, line):
    done = run_above_import(clone_that_echoes, lines, source)
    assert done.stderr == f"restarted with <{line}>\n"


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
