"""A process of agents sleeps until the next timer that still counts."""

from __future__ import annotations

import os
import socket
from collections.abc import Iterator
from pathlib import Path
from types import SimpleNamespace

import pytest

from agents.address_table import AddressTable
from agents.api import CancelTimer, SetTimer
from agents.runtime import shared_process
from agents.runtime.shared_process import REPORT_DELAY_NS, TIMERS_PER_COMMAND_POLL, SharedProcess
from agents.runtime.warm_up import WarmUp
from tests.outlet import AT, SECOND, World


@pytest.fixture
def process(tmp_path: Path) -> Iterator[SharedProcess]:
    channel, runner = socket.socketpair(socket.AF_UNIX, socket.SOCK_SEQPACKET)
    hosts = AddressTable.make(["127.0.0.1", "127.0.0.2"])
    with channel, runner:
        process = SharedProcess(channel, hosts, str(tmp_path), 0, WarmUp([]))
        yield process
        process.close()
    os.close(process.own_netns)


@pytest.fixture
def world(process: SharedProcess, tmp_path: Path) -> World:
    """A run with its timers in the process. Its first round is due after a second."""
    world = World(tmp_path / "2.trace")
    world.timer_heap = process.timer_heap
    return world


@pytest.mark.parametrize(
    ("then", "due_s"),
    [(SetTimer("b", 0.5), 0.25), (SetTimer("a", 0.5), 0.5), (CancelTimer("a"), 1.0)],
)
def test_a_replaced_or_cancelled_timer_wakes_nobody(
    process: SharedProcess, world: World, then: SetTimer | CancelTimer, due_s: float
) -> None:
    world.protocol.answers["start"] = [SetTimer("a", 0.25), then]
    world.until(0)
    assert process._next_due_ns() == AT + round(due_s * SECOND)


def test_the_timers_of_a_stopped_run_are_discarded_a_few_at_a_time(
    process: SharedProcess, world: World
) -> None:
    world.protocol.answers["start"] = [
        SetTimer(str(name), 0.5) for name in range(TIMERS_PER_COMMAND_POLL)
    ]
    world.until(0)
    world.run.stop(AT)
    assert process._next_due_ns() == AT + SECOND
    assert process._next_due_ns() == 0


def test_the_loop_rearms_its_timer_when_the_next_deadline_changes(
    process: SharedProcess, world: World, monkeypatch: pytest.MonkeyPatch
) -> None:
    world.protocol.answers["start"] = [SetTimer("a", 0.5)]
    world.until(0)
    events = [
        lambda: None,
        lambda: world.run._set_timer("b", AT + SECOND // 4),
        lambda: world.run.pending_timers.pop("b"),
        lambda: None,
        lambda: process.report({"is": "ready", "node": 0}),
        process._flush_reports,
        lambda: setattr(process, "exiting", True),
    ]
    sleeps_s = []

    def poll(*_: object) -> list[tuple[int, int]]:
        sleeps_s.append((process._timer._at_ns - AT) / SECOND)
        events.pop(0)()
        return []

    monkeypatch.setattr(shared_process, "monotonic_ns", lambda: AT)
    monkeypatch.setattr(process, "epoll", SimpleNamespace(poll=poll))
    process.serve()
    assert sleeps_s == [0.5, 0.5, 0.25, 0.5, 0.5, REPORT_DELAY_NS / SECOND, 0.5]
