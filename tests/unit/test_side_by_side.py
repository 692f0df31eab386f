"""Which worker gets which tests."""

from __future__ import annotations

import os
import subprocess
import sys
from types import SimpleNamespace
from typing import Any

import pytest

from tests import conftest
from tests.side_by_side import MAX_OTHERS, NETWORKS, SideBySide, only_networks

NETWORK = [f"tests/network/test_n.py::test_{number}" for number in range(20)]
OTHERS = [f"tests/unit/test_{file}.py::test_{number}" for file in "abcd" for number in range(5)]


class Worker:
    """A worker that runs a test when it knows what follows, as those of xdist do."""

    def __init__(self, number: int) -> None:
        self.gateway = SimpleNamespace(id=f"gw{number}")
        self.workerinput = {"workerid": f"gw{number}", "workercount": 1}
        self.collected: list[str] = []
        self.shutting_down = False
        self.sent: list[int] = []
        self.ran: list[int] = []

    def send_runtest_some(self, indices: list[int]) -> None:
        assert not self.shutting_down
        self.sent += indices

    def shutdown(self) -> None:
        self.shutting_down = True

    @property
    def ready(self) -> bool:
        return len(self.sent) > (not self.shutting_down)


def start(tests: list[str], *workers: Worker) -> Any:
    config: Any = SimpleNamespace(
        getvalue=lambda name: [f"{len(workers)}*popen"],
        option=SimpleNamespace(loadscopereorder=False),
    )
    schedule: Any = SideBySide(config)
    schedule.log = lambda *said: None
    for worker in workers:
        schedule.add_node(worker)
    for worker in workers:
        worker.workerinput["workercount"] = len(workers)
        worker.collected = [
            test for test in tests if test in NETWORK or not only_networks(worker.workerinput)
        ]
        schedule.add_node_collection(worker, worker.collected)
    schedule.schedule()
    return schedule


def play(tests: list[str], *workers: Worker) -> list[list[str]]:
    """What each worker ran, if all tests take equally long."""
    schedule = start(tests, *workers)
    while any(worker.ready for worker in workers):
        for worker in workers:
            if worker.ready:
                worker.ran.append(worker.sent.pop(0))
                schedule.mark_test_complete(worker, worker.ran[-1])
    assert schedule.tests_finished and not schedule.has_pending
    return [[worker.collected[index] for index in worker.ran] for worker in workers]


def test_tests_on_networks_run_beside_the_others_and_only_a_few_at_once() -> None:
    ran = play([*NETWORK, *OTHERS], *map(Worker, range(NETWORKS + 2)))
    assert sorted(test for tests in ran for test in tests) == sorted([*NETWORK, *OTHERS])
    assert all(tests and set(tests) <= set(NETWORK) for tests in ran[:NETWORKS])
    assert all(tests and set(tests) <= set(OTHERS) for tests in ran[NETWORKS:])


@pytest.mark.parametrize("workers", [1, NETWORKS, NETWORKS + 1])
@pytest.mark.parametrize("networks", [0, 3])
def test_any_number_of_workers_runs_all_tests_a_file_each(workers: int, networks: int) -> None:
    chosen = [*NETWORK[:networks], *OTHERS]
    ran = play(chosen, *map(Worker, range(workers)))
    assert sorted(test for tests in ran for test in tests) == sorted(chosen)
    for file in "abcd":
        assert sum(any(f"test_{file}.py" in test for test in tests) for tests in ran) == 1


def test_the_replacement_of_a_crashed_worker_finishes_the_network_tests() -> None:
    crashed, replacement = Worker(0), Worker(NETWORKS + 7)
    schedule = start(NETWORK, crashed)
    schedule.remove_node(crashed)
    schedule.add_node(replacement)
    schedule.add_node_collection(replacement, NETWORK)
    schedule.schedule()
    assert replacement.sent and not replacement.shutting_down


@pytest.mark.parametrize(("processors", "others"), [(2, 2), (192, MAX_OTHERS)])
def test_the_number_of_workers_is_limited(monkeypatch, processors: int, others: int) -> None:
    monkeypatch.setattr(conftest, "count_processors", lambda: processors)
    assert conftest.pytest_xdist_auto_num_workers() == NETWORKS + others


@pytest.mark.thorough
def test_a_worker_that_is_interrupted_after_its_session_exits_quietly(tmp_path, request) -> None:
    (tmp_path / "interrupt.py").write_text(
        "import signal\ndef pytest_unconfigure(config):\n"
        "    if hasattr(config, 'workerinput'):\n"
        "        signal.raise_signal(signal.SIGINT)\n"
        "        open(__file__ + '.done', 'w').close()\n"
    )
    test = f"{__file__}::test_the_number_of_workers_is_limited"
    command = [sys.executable, "-m", "pytest", "-n1", "-pinterrupt", "-pno:cacheprovider", test]
    environment = os.environ | {"PYTHONPATH": str(tmp_path)}
    done = subprocess.run(
        command, cwd=request.config.rootpath, env=environment, capture_output=True
    )
    assert (done.returncode, done.stderr) == (0, b"")
    assert (tmp_path / "interrupt.py.done").exists()
