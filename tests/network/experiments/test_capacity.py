"""A network that the machine cannot hold is rejected before anything is built."""

import resource
from pathlib import Path
from unittest.mock import Mock

import pytest

from testbed import control_groups, experiment
from testbed.emulator.network import Network, bulk_build
from testbed.errors import UsageError
from testbed.progress import Progress
from testbed.records import run_directory
from testbed.runner import emulation
from topologies import two_subnets

pytestmark = [pytest.mark.long, pytest.mark.network, pytest.mark.in_lab]


def emulate(folder: Path, *settings: str) -> Path:
    latency = experiment.load("latency", settings=["protocol=push", "repeats=1", *settings])
    return emulation.emulate(latency, seed=1, folder=folder, progress=Progress())


def test_a_network_needs_memory_for_each_node(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(control_groups, "free_bytes", lambda: 300_000_000)
    monkeypatch.setattr(bulk_build, "make", Mock(side_effect=AssertionError))
    message = r"two_subnets with 1,000 hosts needs about 0\.381 GB of memory, but only 0\.3 GB are"
    with pytest.raises(UsageError, match=message):  # 1,003 nodes of 380 kB
        Network(two_subnets.build(hosts=1000)).build()


@pytest.mark.parametrize(
    ("settings", "needed_gb"),
    [
        # 503 nodes of 380 kB, and 500 hosts x 12 rounds x 5 events of 130 bytes.
        (["nodes=8,500"], 0.195),
        # 203 nodes, the events of 200 hosts, and 200 processes of 700 kB.
        (["nodes=8,200", "agents=process"], 0.219),
    ],
)
def test_an_experiment_checks_its_largest_network_before_it_builds_the_first(
    settings: list[str], needed_gb: float, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(control_groups, "free_bytes", lambda: 100_000_000)
    monkeypatch.setattr(bulk_build, "make", Mock(side_effect=AssertionError))
    with pytest.raises(UsageError, match=f"needs about {needed_gb} GB of memory"):
        emulate(tmp_path, *settings)
    assert not [*tmp_path.iterdir()]


def test_the_open_files_that_the_message_asks_for_suffice(tmp_path: Path) -> None:
    settings = "nodes=200", "clock=skip", "loss_ratio=0.1"
    needed = 200 + 3 * 6 + 256
    resource.setrlimit(resource.RLIMIT_NOFILE, (needed, needed))
    tables = run_directory.load(emulate(tmp_path, *settings))
    assert [*tables.runs["voided"]] == [False]
    resource.setrlimit(resource.RLIMIT_NOFILE, (needed - 1, needed - 1))
    with pytest.raises(UsageError, match=f"needs {needed} open files, but the limit is 473"):
        emulate(tmp_path, *settings)
