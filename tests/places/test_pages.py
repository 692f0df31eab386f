"""The commands of the README and the tutorial, word for word, as a plain user with sudo on a
minimal Debian. Only a seed is added, to validations. No test installs anything there,
but uv downloads its Python from a local mirror. `tests/vm/test_machine.py` runs Vagrant's commands.

`pytest -s -m places tests/places/test_pages.py -k debian13` shows the end of each command's output,
and its time. Variables that begin with `TESTBED_` are passed on. The tests see the last commit.
"""

from __future__ import annotations

import re
import shutil
from collections.abc import Iterator
from pathlib import Path

import networkx
import pytest

from tests import pages
from tests.places import standalone_python
from tests.places.minimal_debian import CLONE, ROOT, Debian

pytestmark = [pytest.mark.places, pytest.mark.timeout(3600)]

SUITES = {"debian12": "bookworm", "debian13": "trixie", "python310": "bookworm"}
OWN_TESTS = ("make validate", "make test")
MENTIONED = "testbed validate limits"
"""The README names this command among its results, before the reader has set anything up."""
ACTIVATE = ". .venv/bin/activate\n"


@pytest.fixture(params=SUITES)
def debian(request: pytest.FixtureRequest, tmp_path: Path) -> Iterator[Debian]:
    debian = Debian(SUITES[request.param], tmp_path / "debian")
    if request.param == "python310":
        standalone_python.install_as_only_python(debian, "3.10")
    standalone_python.add_mirror(debian.root)
    yield debian
    shutil.rmtree(debian.root)  # a gigabyte


def follow(page: str, debian: Debian) -> None:
    sourced = ""
    steps = [*pages.steps(page)]
    assert any(step.command.startswith("testbed run") for step in steps)
    for step in steps:
        if step.command.startswith(". "):
            sourced += f"{step.command}\n"
        elif not step.command.startswith(("vagrant ", MENTIONED, *OWN_TESTS)):
            seed = f" {pages.SEED}" if step.command.startswith("testbed validate") else ""
            done = debian.attempt(sourced + step.command + seed, step.typed)
            said = done.stdout
            assert done.returncode == 0, f"{step.command}\n{said}"
            # Mininet's command line goes on after a command that failed.
            assert not re.search("command not found|Unknown command|Traceback", said)
            assert " ping " not in step.typed or "bytes from" in said


def test_the_commands_of_the_readme_and_the_tutorial_work(debian: Debian) -> None:
    follow("README.md", debian)
    follow("docs/tutorial.md", debian)


def test_the_commands_in_the_readmes_table_work_with_a_users_files(debian: Debian) -> None:
    debian.output("make setup")
    saved = {step.command: step.typed for step in pages.steps("docs/guides/programs.md")}
    program = next(command for command in saved if command.endswith(".py"))
    node = (ROOT / "tests/data/maelstrom_node.py").read_text()
    files = {
        program: saved[program],
        "cat >mine.toml": saved["cat >flood.toml"],
        "cat >my-node && chmod +x my-node": f"#!/usr/bin/env python3\n{node}",
        "cp agents/protocols/push.py mine.py": "",
        "cat >script.py": SCRIPT,
        "cat >backbone.graphml": "\n".join(networkx.generate_graphml(networkx.cycle_graph(4))),
        "cp testbed/experiment/shipped/six_regions.csv regions.csv": "",
    }
    for command, text in files.items():
        debian.output(command, text)
    for command in pages.commands_in_tables("README.md"):
        debian.output(ACTIVATE + command)


SCRIPT = """
from mininet.net import Mininet
from mininet.topo import SingleSwitchTopo

net = Mininet(SingleSwitchTopo(8))
net.start()
net.pingAll()
net.stop()
"""


def test_make_validate_judges_on_hosts(debian: Debian) -> None:
    assert "claims below hold.\nEmulated" in debian.output(pages.VALIDATE)


@pytest.mark.parametrize("debian", ["debian12"], indirect=True)
def test_hosts_judge_without_the_bridge_family(debian: Debian) -> None:
    assert "claims below hold.\nEmulated" in debian.output(
        f"TESTBED_NFT_FAMILY=netdev {pages.VALIDATE}"
    )


@pytest.mark.quiet
@pytest.mark.parametrize("debian", ["debian12"], indirect=True)
def test_make_test_is_green(debian: Debian) -> None:
    debian.output("make test")


@pytest.mark.parametrize("debian", ["python310"], indirect=True)
def test_a_python_that_cannot_be_fetched_leaves_a_command_that_fetches_it(debian: Debian) -> None:
    failed = debian.attempt("UV_PYTHON_INSTALL_MIRROR=file:///empty make setup")
    assert failed.returncode and "/usr/bin/python3 is Python 3.10" in failed.stdout
    (command,) = re.findall(r"^setup:   (\S*uv python install .*)", failed.stdout, re.M)
    debian.output(command)
    assert "fetching Python" not in debian.output("make setup")
    assert f"{CLONE}/.venv-python/" in debian.output("readlink -f .venv/bin/python")
    assert debian.output("make -s setup") == ""
