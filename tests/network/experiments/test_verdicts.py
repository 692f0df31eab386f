"""From real packets to verdicts: wrong protocols are refuted, starved runs are not judged."""

from __future__ import annotations

import os
import signal
import subprocess
import sys
import time
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from pathlib import Path
from typing import Any

import pytest

from testbed import claims, experiment
from testbed.analysis.metrics import per_run
from testbed.analysis.stats import estimates
from testbed.emulator.hosts.session import Session
from testbed.progress import Progress
from testbed.records import run_directory
from testbed.records.tables import RunTables
from testbed.runner.emulation import emulate, expected_s
from testbed.runner.emulation.load_control import LoadController
from testbed.verdicts.verdict import INCONCLUSIVE, REFUTED, Verdict
from tests.lateness import assert_healthy

pytestmark = [pytest.mark.long, pytest.mark.network, pytest.mark.in_lab]

GENTLE = ("run.round_s=0.3", "run.datagrams_per_s=5000")
"""What a machine that is busy with other things can still keep up with."""

UNIFORM = '''"""A topology-aware protocol that forgot the topology: it picks uniformly."""

from agents.parts import targets
from agents.protocols.topology_aware import LocalRumour, TopologyAware


class Forgetful(TopologyAware):
    """Draws every target from everyone."""

    MESSAGES = (LocalRumour,)

    def draw(self):
        me = range(self.view.me, self.view.me + 1)
        return targets.pick_many(self.rng, self.view.everyone, me, self.options.fan_out, True)
'''

SILENT = '''"""A push that falls silent after its first round."""

from agents.protocols.push import Push, PushRumour


class Silent(Push):
    """Sends in its first round only."""

    MESSAGES = (PushRumour,)

    def on_round(self, k, now):
        return super().on_round(k, now) if k == 1 else ()
'''


def run(
    folder: Path, name: str, *settings: str, nice: int = 0, protocol: str = "push"
) -> RunTables:
    loaded = experiment.load(name, settings=settings, protocols=[protocol])
    path = emulate(loaded, seed=1, folder=folder, progress=Progress(), nice=nice)
    return run_directory.load(path)


def verdict_of(tables: RunTables, claim: str, part: str) -> Verdict:
    (row,) = [v for v in claims.judge([claim], [tables]) if v.part == part]
    return row


@pytest.mark.thorough
def test_a_topology_aware_that_picks_uniformly_refutes_c12(tmp_path: Path) -> None:
    wrong = tmp_path / "topology_aware.py"
    wrong.write_text(UNIFORM)
    settings = ("grid.nodes=[8,16,32,64,128]", "run.rounds=20", *GENTLE)
    tables = run(tmp_path, "core_load", *settings, protocol=str(wrong))
    row = verdict_of(tables, "C12", "load: constant")
    assert row.verdict == REFUTED, row.reasons
    assert row.measured > 10 * row.predicted


@pytest.mark.thorough
def test_the_parts_of_a_long_cell_are_independent_runs(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("testbed.runner.emulation.retries.LOAD_INTERVAL_S", 1.0)
    settings = ("nodes=16", "run.rounds=60", "run.concurrent=2", "run.round_s=0.2")
    tables = run(tmp_path, "core_load", *settings)
    batches = tables.batches.groupby("batch")
    assert len(batches) == 6 * 2  # two multicasts at once need 30 rounds, which take 6 s
    assert (batches["runs"].first() * batches.size()).sum() == 60
    assert tables.runs["seed"].is_unique


@pytest.mark.thorough
def test_a_push_that_stops_after_one_round_refutes_c1(tmp_path: Path) -> None:
    """tests/mutants refutes C1 by missed hosts in simulation."""
    wrong = tmp_path / "push.py"
    wrong.write_text(SILENT)
    settings = ("grid.nodes=[8,16,32,64,128]", "run.repeats=30", "run.horizon_rounds=12")
    tables = run(tmp_path, "latency", *settings, *GENTLE, protocol=str(wrong))
    row = verdict_of(tables, "C1", "form")
    assert row.verdict == REFUTED, row.reasons
    assert "reach" in row.reasons[0]


@contextmanager
def busy_loops(count: int) -> Iterator[None]:
    """Processes that want a processor each, all the time."""
    command = [sys.executable, "-I", "-S", "-c", "while True: pass"]
    loops = [subprocess.Popen(command) for _ in range(count)]
    try:
        yield
    finally:
        for loop in loops:
            loop.kill()
            loop.wait()


@pytest.mark.thorough
@pytest.mark.late
def test_starved_agents_make_the_claim_inconclusive(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """The agents get no CPU time for the first two rounds, however fast the machine is."""
    start = Session.start

    def start_and_starve(session: Session, *arguments: Any, **keywords: Any) -> int:
        start_ns = start(session, *arguments, **keywords)
        pids = {*session.host_processes.pids.values()}
        for pid in pids:
            assert os.getpriority(os.PRIO_PROCESS, pid) == 19
            os.kill(pid, signal.SIGSTOP)
        time.sleep(max(0, start_ns - session.now_ns()) / 1e9 + 1)
        for pid in pids:
            os.kill(pid, signal.SIGCONT)
        return start_ns

    monkeypatch.setattr(Session, "start", start_and_starve)
    # Further attempts are just as late.
    monkeypatch.setattr("testbed.runner.emulation.late_runs.ATTEMPTS", 2)
    settings = ("grid.nodes=[16]", "run.rounds=4", "run.round_s=0.5", "run.concurrent=4")
    tables = run(tmp_path, "core_load", *settings, nice=19)
    assert tables.health["ok"] is False
    row = verdict_of(tables, "C11", "constant")
    assert row.verdict == INCONCLUSIVE
    assert "voided" in " ".join(row.reasons)


@pytest.mark.thorough
@pytest.mark.quiet
def test_busy_loops_at_equal_priority_leave_the_runs_judged(tmp_path: Path) -> None:
    """The testbed sets the pace, as for a user who gives no round."""
    with busy_loops(len(os.sched_getaffinity(0))):
        tables = run(tmp_path, "core_load", "grid.nodes=[128]", "run.rounds=16")
    assert_healthy(tables)
    assert not tables.runs["voided"].any()


def rounds_to_all(folder: Path, concurrent: int, repeats: int) -> Sequence[float]:
    settings = ("grid.nodes=[16]", f"run.repeats={repeats}", f"run.concurrent={concurrent}")
    tables = run(folder, "latency", *settings, "run.round_s=0.1")
    assert_healthy(tables)
    times = per_run(tables)
    return list(times.loc[~times["voided"], "rounds_to_all"])


@pytest.mark.thorough
@pytest.mark.quiet
def test_multicasts_at_once_have_the_times_of_multicasts_alone(tmp_path: Path) -> None:
    """60 against 300 runs: a shift of half a standard deviation is found with probability 0.8."""
    alone = rounds_to_all(tmp_path / "alone", concurrent=1, repeats=60)
    together = rounds_to_all(tmp_path / "together", concurrent=20, repeats=300)
    assert len(alone) > 50 and len(together) > 250
    assert estimates.compare_distributions(alone, together) > 1e-5


class Counted(Progress):
    def __init__(self) -> None:
        self.expected, self.done = 0.0, 0.0

    def expect(self, seconds: float) -> None:
        self.expected += seconds

    def advance(self, seconds: float) -> None:
        self.done += seconds


@pytest.mark.thorough
@pytest.mark.parametrize("name", ["latency", "core_load"])
def test_the_progress_bar_ends_with_the_work_at_a_slow_pace(name: str, tmp_path: Path) -> None:
    pace, counted = LoadController(), Counted()
    pace.datagrams_per_s = 1000
    loaded = experiment.load(name, settings=("nodes=8", "repeats=10", "rounds=10"))
    counted.expect(sum(map(expected_s, loaded.cells)))
    emulate(loaded, seed=1, folder=tmp_path, progress=counted, load_controller=pace)
    assert counted.done == pytest.approx(counted.expected)
