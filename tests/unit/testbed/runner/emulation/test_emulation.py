"""What an emulation makes of its gates: whose runs are voided, with no network at all."""

from __future__ import annotations

from itertools import count
from types import SimpleNamespace
from typing import Any, cast

import pandas as pd
import pytest

from testbed import experiment
from testbed.emulator.hosts.fault_injector import FaultInjector
from testbed.emulator.hosts.session import Session
from testbed.experiment import Cell
from testbed.experiment.faults.timeline import Timeline
from testbed.experiment.plan.batches import Batch
from testbed.experiment.plan.run_records import RunRecord, plan_runs
from testbed.experiment.plan.start_command import SessionReport
from testbed.experiment.plan.void_reasons import LATE, VoidReason
from testbed.progress import Plain, Progress
from testbed.runner.emulation import networks
from testbed.runner.emulation.duration import estimate_runs_s
from testbed.runner.emulation.load_control import ATTEMPTS
from testbed.runner.emulation.networks import Emulation
from testbed.runner.emulation.workloads import Workloads

LATENCY = experiment.load("latency", settings=["nodes=8", "protocol=push"])
GRAPH = LATENCY.cells[0].graph()


def emulation() -> Emulation:
    return Emulation(LATENCY, 1, Progress(), 0)


def workloads(tables: Emulation, session: Any = None) -> Workloads:
    return Workloads(
        session or SimpleNamespace(graph=GRAPH),
        tables,
        tables.load_controller,
        Progress(),
        experiment=LATENCY,
        seed=1,
        network_id=0,
        idle_s=5,
    )


def runs(*, first: int, round_s: float) -> list[RunRecord]:
    return list(plan_runs(1, count(first), 0, LATENCY.cells[0], 2, round_s))


def test_late_links_void_only_the_runs_of_their_batch() -> None:
    """Of two batches on one network the second is late, by more than a tenth of its round."""
    lateness = iter([4.0, 25.0])
    shaping = SimpleNamespace(late_ms=lambda: next(lateness))
    session = cast(Session, SimpleNamespace(graph=GRAPH, shaping=shaping, program=None))
    early, late = runs(first=1, round_s=0.2), runs(first=3, round_s=0.2)
    mine = emulation()
    for each in (early, late):
        workloads(mine, session)._void_if_links_late(each)
    assert mine.load_controller._links_late_ratio == 25 / 200
    assert [each.void_reasons for each in early] == [[], []]
    assert [each.void_reasons for each in late] == [
        [VoidReason("packets 25 ms late at p99, limit 20 ms", LATE)]
    ] * 2


@pytest.mark.parametrize("late", [None, VoidReason("step kill of fault 0 45 ms late", LATE)])
def test_a_step_that_came_late_voids_every_run_of_its_batch(late: VoidReason | None) -> None:
    batch = Batch(Timeline((), (0,), {}, {}, {}), runs(first=1, round_s=0.4))
    player: Any = SimpleNamespace(windows=[], unplugged={3}, lateness_error=late, executed_steps=[])
    mine = emulation()
    faulty = cast(Cell, SimpleNamespace(faults=["a kill"]))
    workloads(mine)._record_faults(faulty, batch, cast(FaultInjector, player))
    assert [each.void_reasons for each in batch.run_records] == [[late] if late else []] * 2
    assert mine.pending.unplugged_nodes == {1: {3}, 2: {3}}


def test_a_stopped_agent_voids_only_the_affected_runs() -> None:
    mine = emulation()
    mine.run_records = runs(first=1, round_s=0.4)
    stopped = VoidReason("the agent of h3 was stopped")
    mine._void_reported_runs(0, SessionReport([], {}, {2: stopped}))
    assert [each.void_reasons for each in mine.run_records] == [[], [stopped]]
    mine._void_reported_runs(0, SessionReport(["a datagram is unexplained", "another"], {}))
    assert [each.void_reasons[-1].text for each in mine.run_records] == [
        "a datagram is unexplained"
    ] * 2


def test_a_long_delay_by_late_runs_is_reported_once_for_all_experiments(capsys) -> None:
    first, cell = Emulation(LATENCY, 1, Plain(), 0), LATENCY.cells[0]
    second = Emulation(LATENCY, 1, Plain(), 0, first.load_controller)
    first._report_delay(cell, 600)  # slow, but no run was late
    first.discard(cell, {1})
    first._report_delay(cell, estimate_runs_s(cell) + 100)
    assert capsys.readouterr().err == ""
    second.load_controller.learn(1.0, 0.1, 1.0)
    for _ in range(2):
        second._report_delay(cell, estimate_runs_s(cell) + 80)
    (line,) = capsys.readouterr().err.splitlines()
    assert line.endswith("has cost 3 minutes so far. With --set clock=skip, no run is late.")


class Played:
    """An emulation whose runs begin a round apart and last three. Timers of some are late."""

    def __init__(
        self, protocol: str, *late: set[int], lossless: bool = True, late_s: float = 0.09
    ) -> None:
        """`late` are the places of the late runs in each batch."""
        loaded = experiment.load(
            "latency", settings=["nodes=8", f"protocol={protocol}"], repeats=40
        )
        self.cell = loaded.cells[0]
        self.emulation = Emulation(loaded, 1, Progress(), 0)
        self.batches: list[Batch] = []
        self.cells: list[Cell] = []
        self.forgiven = 0
        self._late = iter(late)
        self._lossless = lossless
        self._late_ns = 1e9 * late_s

    def play(self) -> None:
        mine: Any = self.emulation
        mine.read_events = self._read
        session: Any = SimpleNamespace(
            graph=GRAPH,
            trace=None,
            program=self.cell if self.cell.protocol == "serf" else None,
            mark_losses=lambda: None,
            read_cpu_time_s=lambda: 0.0,
            discard_losses=self._discard_losses,
            lossless=lambda: self._lossless,
        )
        retries = mine._make_retries(session, 0)
        retries._workloads.run_multicasts = self._spread
        retries.run_cell(self.cell)

    def seeds(self) -> list[int]:
        return sorted(each.start_command.seed for each in self.emulation.run_records)

    def _discard_losses(self) -> None:
        self.forgiven += 1

    def _spread(self, cell: Cell, batch: Batch, round_s: float) -> None:
        for place, each in enumerate(batch.run_records):
            each.start_ns = int(place * round_s * 1e9)
            each.stop_ns = each.start_ns + int(3 * round_s * 1e9)
        self.emulation.run_records += batch.run_records
        self.batches.append(batch)
        self.cells.append(cell)

    def _read(self, *_: object) -> pd.DataFrame:
        late = next(self._late, set())
        ticks = pd.DataFrame({"run": self.batches[-1].runs, "event": "tick", "value": 1e6})
        ticks.loc[ticks.index.isin(late), "value"] = self._late_ns
        found = ticks.assign(time_ns=1, host=0, reason=0, origin=0, sequence=0)
        self.emulation.pending.events.append(found)
        return found


def test_runs_of_a_program_that_began_in_a_busy_moment_are_repeated_with_their_seeds() -> None:
    """Timers are late when multicasts 14 to 16 have just begun. Those of the 10 periods before the
    first one are disturbed, too."""
    mine = Played("serf", {13, 14, 15})
    mine.play()
    kept = {each.start_command.run for each in mine.emulation.run_records}
    assert kept == {*range(1, 5), *range(17, 41), *range(41, 53)}
    assert mine.seeds() == sorted(each.start_command.seed for each in mine.batches[0].run_records)
    assert len({*mine.seeds()}) == 40 and mine.emulation.pending.repeated_cells == 1
    assert [cell.run.concurrent for cell in mine.cells] == [None, 2]


def test_only_runs_that_were_under_way_in_a_busy_moment_are_repeated() -> None:
    """Runs 21 to 23 are late. Runs 19 and 20 were still under way, and run 18 had just ended."""
    mine = Played("push", {20, 21, 22})
    mine.play()
    assert [len(batch.run_records) for batch in mine.batches] == [40, 5]
    kept = {each.start_command.run for each in mine.emulation.run_records}
    assert kept == {*range(1, 19), *range(24, 41), *range(41, 46)}
    assert {*pd.concat(mine.emulation.pending.events)["run"]} == kept
    assert mine.seeds() == sorted(each.start_command.seed for each in mine.batches[0].run_records)
    assert len({*mine.seeds()}) == 40 and mine.forgiven == 0


@pytest.mark.parametrize(("late", "lossless"), [({*range(0, 40, 2)}, True), ({20, 21, 22}, False)])
def test_a_cell_is_repeated_whole_if_most_runs_were_disturbed_or_datagrams_got_lost(
    late: set[int], lossless: bool
) -> None:
    mine = Played("push", late, lossless=lossless)
    mine.play()
    assert [len(batch.run_records) for batch in mine.batches] == [40, 40]
    assert {each.start_command.run for each in mine.emulation.run_records} == {*range(41, 81)}
    assert (
        mine.batches[1].run_records[0].start_command.round_s
        > mine.batches[0].run_records[0].start_command.round_s
    )
    assert mine.forgiven == 1


def test_a_machine_that_stays_busy_ends_the_attempts() -> None:
    mine = Played("push", *[{*range(40)}] * 9, late_s=1.0)
    mine.play()
    assert len(mine.batches) == ATTEMPTS
    assert len(mine.emulation.run_records) == 40


@pytest.mark.parametrize(
    ("settings", "per_link"),
    [
        ("core=rate_mbit=1", True),
        ("core_up=rate_mbit=1", True),
        ("core=delay_ms=1", False),
        ("core=rate_mbit=7 access_up=rate_mbit=1", True),
        ("core=rate_mbit=8 access_up=rate_mbit=1", False),
    ],
)
def test_a_rate_that_hosts_can_exceed_is_applied_per_link(settings: str, per_link: bool) -> None:
    cells = experiment.load("latency", settings=["nodes=8", *settings.split()]).cells
    assert networks._needs_delay_per_link(cells[0].graph(), cells) == per_link
