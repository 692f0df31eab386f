"""A user's `@topology` file that is run as a script starts, or says how."""

from __future__ import annotations

import subprocess
import sys
from pathlib import Path

import pytest

from testbed.emulator import topology_files
from topologies import catalog, script

MINE = """
from topologies import graph

@graph.topology
def build():
    only = graph.Router("r", 0, None)
    return [only], [only]
"""


@pytest.mark.parametrize("program", ["", "print(build(hosts=3).nodes)"])
def test_only_a_file_without_a_program_gets_the_hint(tmp_path: Path, program: str) -> None:
    file = tmp_path / "my net.py"
    file.write_text(MINE + program)
    command = [sys.executable, file.name]
    done = subprocess.run(command, cwd=tmp_path, capture_output=True, text=True, check=True)
    assert ("testbed shell './my net.py'" in done.stderr) == (not program)
    assert (
        topology_files.find_mininet_script(str(file)) is None
    )  # so that command opens its network


def test_a_changed_copy_builds_its_own_network(tmp_path: Path, monkeypatch) -> None:
    monkeypatch.setattr(script, "enter_environment", lambda *_: None)
    copy = tmp_path / "star.py"
    copy.write_text((catalog.FOLDER / "star.py").read_text().replace("] = 4)", "] = 3)"))
    graph, _ = script.ready(str(copy), ["--hosts", "12"])
    assert (graph.nodes, len(graph.subnets)) == (12, 3)
