"""Several processes simulate the same tables as one."""

from __future__ import annotations

import io
import os
import shutil
import signal
import sys

import pytest
from rich.console import Console
from rich.file_proxy import FileProxy

from agents import registry
from testbed import control_groups, experiment
from testbed.child_process import ChildProcess
from testbed.progress import Progress
from testbed.runner import simulation
from testbed.runner.simulation import events, shared_state
from testbed.runner.workers.parallel import OrderedWork

pytestmark = pytest.mark.long

OWN = """
import functools, itertools, random
import numpy
from agents.protocols import push

{top}

class Own(push.Push):
    calls = []

    def on_round(self, k, now, earlier=[]):
        return super().on_round(k, now) if {condition} else []
"""


@pytest.fixture(autouse=True)
def simulated_here(monkeypatch):
    """Makes tiny experiments fork. Gives the runs that this process has simulated itself."""
    monkeypatch.setattr(events, "_SMALL_S", 0)
    monkeypatch.setattr(events, "PART_EVENTS", 300)
    runs, end = [], events.EventSimulation._finish_run

    def noted(self, record, *rest):
        runs.append(record.start_command.run)
        end(self, record, *rest)

    monkeypatch.setattr(events.EventSimulation, "_finish_run", noted)
    return runs


def files(loaded, folder, processes, progress=None, **more):
    path = simulation.simulate(
        loaded, seed=3, folder=folder, progress=progress or Progress(), processes=processes, **more
    )
    return {
        file.name: file.read_bytes() for file in (*path.glob("*.parquet"), *path.glob("logs/*"))
    }


def small(name="latency", *settings):
    return experiment.load(name, settings=["nodes=8", "repeats=4", *settings])


def own(folder, top, condition):
    (folder / "own.py").write_text(OWN.format(top=top, condition=condition))
    return small("latency", f"protocol={folder}/own.py")


@pytest.mark.thorough
@pytest.mark.parametrize(
    "asked",
    [
        ["latency", "loss_ratio=0,0.2"],
        ["half_the_nodes_die"],
        ["latency", "protocol=push", "kind=stream", "messages=2", "interval_s=0.5"],
        ["core_load"],
    ],
    ids=["cells", "faults", "streams", "saturated"],
)
def test_the_tables_are_the_same_bit_for_bit(asked, tmp_path, simulated_here):
    saturated = asked == ["core_load"]
    loaded = (
        experiment.load(*asked, settings=["nodes=8", "rounds=9"]) if saturated else small(*asked)
    )
    forked = files(loaded, tmp_path, 3)
    assert not simulated_here
    assert forked == files(loaded, tmp_path, 1)


def test_an_interrupted_simulation_goes_on_in_several_processes(tmp_path):
    class Interrupted(Progress):
        def advance(self, seconds):
            raise KeyboardInterrupt

    loaded = own(tmp_path, "", "not print(now)")
    with pytest.raises(KeyboardInterrupt) as stop:
        files(loaded, tmp_path, 2, Interrupted())
    assert "--resume" in stop.value.__notes__[0]
    assert files(loaded, tmp_path, 3, resume=True) == files(loaded, tmp_path, 1)


def test_printed_lines_keep_their_order(tmp_path, simulated_here):
    loaded = own(tmp_path, "", "not print(now)")
    forked = files(loaded, tmp_path, 2)
    assert forked["printed.txt"]
    assert not simulated_here
    assert forked == files(loaded, tmp_path, 1)


@pytest.mark.ci_cases(3)
@pytest.mark.parametrize(
    ("top", "condition"),
    [
        ("coin = random.Random(1)", "coin.random() < 0.8"),
        ("class Box: pass\nbox = Box()\nbox.coin = random.Random(1)", "box.coin.random()"),
        ("coin = functools.cache(lambda: random.Random(1))", "coin().random()"),
        ("class C:\n def __call__(_, coin=random.Random(1)): return coin.random()", "C()()"),
        ("", "numpy.random.random() < 0.8"),
        ("numbers = (n for n in itertools.count())", "next(numbers) % 5"),
        ("", "not self.calls.append(k)"),
        ("", "not earlier.append(k)"),
    ],
)
def test_a_protocol_with_state_between_runs_gets_one_process(
    top, condition, tmp_path, simulated_here
):
    files(own(tmp_path, top, condition), tmp_path, 2)
    assert simulated_here == [1, 2, 3, 4]


def test_copies_of_shipped_protocols_have_only_state_that_can_be_seen(tmp_path):
    for name in registry.names():
        copy = shutil.copy(registry.FOLDER / f"{name}.py", tmp_path / f"my_{name}.py")
        registry.load(str(copy))
        assert (
            shared_state.take_snapshot([copy]) == shared_state.take_snapshot([copy]) is not None
        ), name


def test_a_child_writes_past_the_progress_bar(monkeypatch, capfd):
    monkeypatch.setattr(sys, "stderr", proxy := FileProxy(Console(file=io.StringIO()), sys.stderr))
    child = ChildProcess(lambda: print("from the child", file=proxy))
    child.answer()
    child.end()
    assert capfd.readouterr().err == "from the child\n"


def test_little_memory_means_one_process(tmp_path, monkeypatch, simulated_here):
    monkeypatch.setattr(control_groups, "free_bytes", lambda: 10**8)  # one process takes 65 MB
    files(small(), tmp_path, 2)
    assert simulated_here == [*range(1, 9)]


def test_the_work_of_a_killed_process_is_done_by_its_parent():
    parent = os.getpid()

    def first_two(items):
        if 4 in items[:2] and os.getpid() != parent:
            os.kill(os.getpid(), signal.SIGKILL)
        return len(items[:2]), items[:2]

    work = OrderedWork(iter([range(7), range(7, 8), range(8, 20)]))
    results = [*work.run_forked(first_two, 3), *work.run_here(first_two)]
    assert [item for result in results for item in result] == [*range(20)]
