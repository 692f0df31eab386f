"""A setting of the testbed that is newer than its first version takes no name from a user."""

from pathlib import Path

import pytest

from testbed import experiment
from testbed.errors import Notice, UsageError
from testbed.experiment import experiment_file
from topologies import catalog

PROTOCOL = """
from dataclasses import dataclass
from agents.options import option
from agents.protocols.push import Push

@dataclass(frozen=True)
class Options(Push.Options):
    {name}: int = option(1, help="the user's")

class Mine(Push):
    Options = Options
"""
NEWER = [
    *(name for name in experiment_file.RUN if name not in experiment_file._FIRST_SETTINGS),
    *(each.name for each in catalog.parameters("two_subnets")),
    "level2",
]


def load(folder: Path, name: str, *settings: str) -> experiment.Cell:
    (file := folder / "mine.py").write_text(PROTOCOL.format(name=name))
    return experiment.load("latency", protocols=[str(file)], settings=["nodes=8", *settings]).cells[
        0
    ]


@pytest.mark.parametrize("name", NEWER)
def test_a_bare_name_means_the_option_of_the_user(name: str, tmp_path: Path) -> None:
    with pytest.warns(Notice, match=f"{name} means the option of mine.py"):
        cell = load(tmp_path, name, f"{name}=7")
    usual = load(tmp_path, name)
    assert (cell.options[name], cell.run, cell.parameters) == (7, usual.run, usual.parameters)


def test_the_setting_keeps_its_full_name(tmp_path: Path) -> None:
    cell = load(tmp_path, "check_ms", "run.check_ms=7")
    assert (cell.options["check_ms"], cell.run.check_ms) == (1, 7)


def test_a_name_of_the_first_version_needs_its_table(tmp_path: Path) -> None:
    with pytest.raises(UsageError, match=r"could be run\.rounds or protocol\.rounds"):
        load(tmp_path, "rounds", "rounds=7")
