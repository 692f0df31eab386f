"""Deliveries of programs: which multicast they belong to, and when they took place."""

from __future__ import annotations

from pathlib import Path
from types import SimpleNamespace

import numpy as np
import pandas as pd
import pytest

from agents.runtime.shared_trace import DTYPE, SharedTrace
from agents.trace import Event
from testbed.emulator.programs.deliveries import Multicast, Runs
from testbed.records.events import read_events
from testbed.runner.emulation.program_sessions import explain_missing_reports
from testbed.runner.emulation.tables import has_reports

START_COMMAND = {
    "run": 1,
    "sources": [0],
    "messages": 1,
    "settle": False,
    "interval_s": 0.0,
    "warm_up_s": 0.0,
    "payload_bytes": 0,
}


class Told:
    """One run with one multicast of node 0, and the events that it left."""

    def __init__(self, path: Path, **settings: bool) -> None:
        self._path = path / "runs.journal"
        self._journal = SharedTrace(self._path)
        self.runs = Runs(self._journal, 3, lambda report: None, **settings)
        (self.multicast,) = self.runs.begin(START_COMMAND, 0)
        self.runs.tell(self.multicast, 10)

    def events(self, event: Event) -> list[tuple[int, int]]:
        """The node and the time of each event of that kind."""
        self._journal.close()
        rows = np.fromfile(self._path, dtype=np.dtype(DTYPE))
        return [(int(row["node"]), int(row["time_ns"])) for row in rows if row["event"] == event]


@pytest.fixture
def told(tmp_path: Path) -> Told:
    return Told(tmp_path, renames=True)


def test_a_delivery_counts_although_the_id_of_the_system_gets_known_later(told: Told) -> None:
    """The others may have a multicast before the command that sent it has ended."""
    told.runs.deliver(2, "7d6a", 30)
    told.runs.deliver(1, "other", 31)
    told.runs.rename(told.multicast, "7d6a", 40)
    told.runs.deliver(1, "7d6a", 50)
    assert told.events(Event.deliver) == [(0, 30), (2, 30), (1, 50)]


def test_a_delivery_that_is_both_polled_and_printed_is_no_duplicate(told: Told) -> None:
    id = told.multicast.id
    told.runs.deliver(1, id, 20, asked=True)
    for at_ns in (30, 40, 50):
        told.runs.deliver(1, id, at_ns)
    told.runs.deliver(1, id, 60, asked=True)
    assert told.events(Event.note) == [(1, 40), (1, 50)]


def test_no_multicast_id_is_a_substring_of_another() -> None:
    ids = [Multicast(run, 1, sequence, 0, 0).id for run in (1, 11) for sequence in (1, 11)]
    assert not any(one in other for one in ids for other in ids if one != other)


@pytest.mark.parametrize(("delivered_ns", "sent_ns"), [(15, 15), (900, 20)])
def test_the_multicast_time_does_not_hide_a_wait_at_the_source(
    told: Told, delivered_ns: int, sent_ns: int
) -> None:
    told.runs.accept(told.multicast, 20)
    told.runs.deliver(0, told.multicast.id, delivered_ns)
    assert told.events(Event.multicast) == [(0, sent_ns)]


def test_a_source_delivers_when_it_accepts_the_multicast_and_not_at_the_echo(told: Told) -> None:
    told.runs.accept(told.multicast, 20)
    told.runs.deliver(1, told.multicast.id, 50)
    told.runs.deliver(0, told.multicast.id, 90)  # an echo
    assert told.events(Event.deliver) == [(0, 20), (1, 50)]


@pytest.mark.parametrize("is_silent", [True, False])
def test_only_a_silent_source_has_a_multicast_that_nobody_reports(told: Told, is_silent) -> None:
    for node in (1,) if is_silent else (0, 1):
        told.runs.deliver(node, told.multicast.id, 50)
    (lost,) = told.runs.begin({**START_COMMAND, "run": 2}, 100)
    told.runs.tell(lost, 100)
    told.runs.accept(lost, 100)
    told.runs.end([2])
    assert ((0, 100) in told.events(Event.deliver)) == is_silent


def test_a_source_that_prints_only_echoes_is_silent(told: Told) -> None:
    for node in (1, 0):
        told.runs.deliver(node, told.multicast.id, 50)
    (lost,) = told.runs.begin({**START_COMMAND, "run": 2}, 100)
    told.runs.tell(lost, 100)
    told.runs.accept(lost, 100)
    told.runs.end([2])
    assert (0, 100) in told.events(Event.deliver)


def test_an_id_that_is_printed_again_names_no_further_multicast(told: Told) -> None:
    (second,) = told.runs.begin({**START_COMMAND, "run": 2}, 0)
    for each in (told.multicast, second):
        told.runs.await_id(each)
    for node, id in ((1, "x"), (0, "a"), (0, "a"), (0, "b")):
        told.runs.assign_id(node, id, 20)
    assert [told.runs.get_program_id(each) for each in (told.multicast, second)] == ["a", "b"]


def test_a_silent_source_has_a_lost_multicast_before_any_has_spread(told: Told) -> None:
    told.runs.accept(told.multicast, 20)
    told.runs.end([1])
    assert told.events(Event.deliver) == [(0, 10)]


@pytest.mark.parametrize("matches", [True, False])
def test_a_credited_source_does_not_hide_that_no_line_matches(tmp_path: Path, matches) -> None:
    told = Told(tmp_path)
    told.runs.accept(told.multicast, 20)
    told.runs.deliver(1, told.multicast.id if matches else "other", 50)
    told.runs.end([1])
    assert told.events(Event.deliver)
    events, _ = read_events(tmp_path, pd.DataFrame({"run": [1], "start_ns": [0]}))
    assert has_reports(events) == matches


@pytest.mark.parametrize("is_impaired", [True, False])
def test_loss_is_a_possible_cause_if_nobody_reports(is_impaired: bool) -> None:
    program = SimpleNamespace(speaks="", promises_deliveries=True)
    why = explain_missing_reports(program, is_impaired)
    assert "the pattern `delivered`" in why and ("loss" in why) == is_impaired
