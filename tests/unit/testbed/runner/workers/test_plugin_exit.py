"""A plug-in that calls `sys.exit` never decides how a command ends."""

from __future__ import annotations

import os
import signal
import subprocess
import sys
from functools import partial
from pathlib import Path

import pytest

import testbed
from testbed.cli import main
from testbed.errors import TestbedError
from tests.unit.testbed.runner.workers.test_process_pool import worked

PROTOCOL = """\
import argparse, signal, sys
from agents.protocols import push
{at_import}
class Mine(push.Push):
    def {method}(self, *arguments):
        {statement}
"""


def protocol(folder: Path, method: str = "on_round", statement: str = "sys.exit(0)") -> str:
    at_import = statement if method == "import" else ""
    method = method.replace("import", "on_round")
    text = PROTOCOL.format(at_import=at_import, method=method, statement=statement)
    (folder / "mine.py").write_text(text)
    return str(folder / "mine.py")


def simulate(file: str, folder: Path) -> int:
    small = ["--set", "nodes=8", "--repeats", "2", "--results", str(folder)]
    return main(["simulate", "latency", "--protocol", file, *small])


@pytest.mark.long
@pytest.mark.parametrize("method", ["__init__", "check", "on_round", "on_message"])
def test_the_command_fails_and_names_the_line(method, tmp_path, capfd) -> None:
    assert simulate(protocol(tmp_path, method), tmp_path) == 1
    assert "SystemExit: 0 (mine.py, line 6): a plug-in must not exit" in capfd.readouterr().err


@pytest.mark.parametrize(
    "statement", ["sys.exit(0)", "argparse.ArgumentParser().parse_args(['x'])"]
)
def test_an_exit_during_import_fails_and_names_the_line(statement, tmp_path, capfd) -> None:
    assert simulate(protocol(tmp_path, "import", statement), tmp_path) == 1
    assert "(mine.py, line 3): a plug-in must not exit" in capfd.readouterr().err


def test_an_exit_in_an_inherited_method_fails_and_names_the_line(
    tmp_path, capfd, monkeypatch
) -> None:
    Path(protocol(tmp_path)).rename(tmp_path / "exiting_base.py")
    monkeypatch.syspath_prepend(tmp_path)
    (tmp_path / "heir.py").write_text("import exiting_base\nclass Heir(exiting_base.Mine): pass")
    assert simulate(str(tmp_path / "heir.py"), tmp_path) == 1
    assert "(exiting_base.py, line 6): a plug-in must not exit" in capfd.readouterr().err


def test_the_function_raises_an_error(tmp_path) -> None:
    with pytest.raises(TestbedError, match=r"\(mine.py, line 6\): a plug-in must not exit"):
        testbed.simulate("latency", protocols=protocol(tmp_path), nodes=8, results=tmp_path)


@pytest.mark.parametrize("package", ["claims", "analysis.metrics", "reports.plots"])
def test_a_worker_names_the_line_too(package) -> None:
    code = compile("raise SystemExit(0)", "/plugins/mine.py", "exec")
    task = {"cell": lambda: exec(code, {"__name__": f"testbed.{package}.mine"})}
    with pytest.raises(TestbedError, match=r"\(mine.py, line 1\): a plug-in must not exit"):
        worked(**task)


@pytest.mark.parametrize("method", ["import", "on_round"])
@pytest.mark.parametrize("handler", [lambda *_: sys.exit(7), partial(lambda n, *_: sys.exit(n), 7)])
def test_the_callers_signal_handler_still_ends_the_program(method, handler, tmp_path) -> None:
    file = protocol(tmp_path, method, "signal.raise_signal(signal.SIGUSR1)")
    former = signal.signal(signal.SIGUSR1, handler)
    try:
        with pytest.raises(SystemExit, match="7"):
            testbed.simulate("latency", protocols=file, nodes=8, results=tmp_path)
    finally:
        signal.signal(signal.SIGUSR1, former)


def test_the_caller_gets_the_very_exit_that_its_handler_raised(tmp_path: Path) -> None:
    class Shutdown(SystemExit):
        pass

    def handler(*_: object) -> None:
        raise Shutdown

    file = protocol(tmp_path, "import", "signal.raise_signal(signal.SIGUSR1)")
    former = signal.signal(signal.SIGUSR1, handler)
    try:
        with pytest.raises(Shutdown):
            testbed.simulate("latency", protocols=file, nodes=8, results=tmp_path)
    finally:
        signal.signal(signal.SIGUSR1, former)


def test_a_program_has_its_signal_handler_back_afterwards(tmp_path: Path) -> None:
    former = signal.signal(signal.SIGUSR1, print)
    try:
        assert simulate(protocol(tmp_path, "import"), tmp_path) == 1
        assert signal.getsignal(signal.SIGUSR1) is print
    finally:
        signal.signal(signal.SIGUSR1, former)


def test_the_exit_after_a_completion_is_no_error(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("_TESTBED_COMPLETE", "zsh_source")
    with pytest.raises(SystemExit, match="0"):
        main([])


@pytest.mark.long
@pytest.mark.parametrize("words", ["--help", "list protocols", "list protocols --json"])
def test_a_closed_pipe_is_not_blamed_on_a_plugin(words: str) -> None:
    read, write = os.pipe()
    os.close(read)
    command = [sys.executable, "-m", "testbed", *words.split()]
    with open(write, "wb") as pipe:
        assert subprocess.run(command, stdout=pipe, stderr=subprocess.PIPE).stderr == b""
