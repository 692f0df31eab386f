"""Fixtures that run a script in the shell, or read it as a topology."""

from __future__ import annotations

import os
import sys
from pathlib import Path

import pytest

from testbed.emulator import lab
from testbed.errors import Notice
from testbed.live.prompt import run_script
from tests.network.mininet_scripts.samples import IMPORTS
from topologies import catalog


@pytest.fixture
def write(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)

    def file(text):
        Path("mine.py").write_text(IMPORTS + text)
        catalog.forget_files()
        return str(tmp_path / "mine.py")

    return file


@pytest.fixture
def shell(write):
    """Runs a script as `testbed shell` does. Returns its exit status and its output."""

    def run(text, *arguments, typed=""):
        def main():
            sys.stdout = sys.stderr = open("said", "w", 1)
            sys.stdin = open("typed")
            run_script.Commands.__init__.__defaults__ = (sys.stdin, None)
            os.environ["HOME"] = os.getcwd()  # for Mininet's history
            return run_script.run(Path(write(text)), arguments)

        Path("typed").write_text(typed)
        return lab.run(main), Path("said").read_text()

    return run


@pytest.fixture
def read(write):
    """Returns the Graph of a script, and what the user is told."""

    def run(text, **parameters):
        with pytest.warns(Notice) as said:
            graph = catalog.build(write(text), **parameters)
        return graph, "\n".join(str(each.message) for each in said)

    return run
