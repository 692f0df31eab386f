"""Large messages, checks and queues for whole paths on hosts: every datagram is accounted for."""

from __future__ import annotations

import time
from dataclasses import replace
from pathlib import Path
from typing import Any

import pandas as pd
import pytest

from agents.large_messages import packets
from testbed.emulator.hosts.session import Session
from testbed.emulator.shaping import backend_choice, path_queues
from testbed.emulator.shaping.nfqueue import Nfqueue
from testbed.experiment.plan.start_command import StartCommand
from testbed.records.events import read_events
from tests.network.simulator_agreement.test_wide_area import both
from topologies import two_subnets

pytestmark = [pytest.mark.long, pytest.mark.network, pytest.mark.in_lab]

ONCE = {"mode": "fire_and_forget"}  # on a slow machine, acknowledgements would come too late
START_COMMAND = StartCommand(1, 1, "centralized", ONCE, "free", 5.0, [0], payload_bytes=100_000)


def spread(session: Session, reached: int, **changes: Any) -> int:
    """Starts a run, and waits until so many nodes have its multicast. Returns the start."""
    start_ns = session.start([replace(START_COMMAND, **changes)])
    deadline = time.monotonic() + 30
    while reached > 0:
        assert time.monotonic() < deadline
        reached -= len(session.infections(0.1))
    return start_ns


@pytest.mark.ci_cases(1)
@pytest.mark.parametrize(
    ("agents", "whole_paths"), [("shared", True), ("shared", False), ("process", False)]
)
def test_copies_of_a_large_message_leave_in_turn_and_are_checked(
    tmp_path: Path, agents: str, whole_paths: bool
) -> None:
    """A copy takes 85 ms on the uplink, and the sender's socket has room for only one."""
    graph = two_subnets.build(hosts=4, access_up="rate_mbit=10", access_delay_ms=20)
    with Session(
        graph, ["centralized"], tmp_path, agents=agents, whole_paths=whole_paths
    ) as session:
        start_ns = spread(session, 4, check_ms=200)
        report = session.finish()
    assert report.errors == []
    events, _ = read_events(tmp_path, pd.DataFrame({"run": [1], "start_ns": [start_ns]}))
    sent, received = (events[events["event"] == kind] for kind in ("send", "receive"))
    assert list(map(packets, sent["bytes"])) == list(map(packets, received["bytes"])) == [75] * 3
    assert report.facts["datagrams"] == 3 * 75
    for copies, time_ns in enumerate(sorted(received["time_ns"]), 1):
        assert time_ns / 1e6 >= 85 * copies + 40 + 200


def test_the_balance_holds_if_nodes_die_while_they_send_receive_and_check(tmp_path: Path) -> None:
    graph = two_subnets.build(hosts=4, access_up="rate_mbit=2")
    with Session(graph, ["centralized"], tmp_path) as session:
        start_ns = spread(session, 1, check_ms=10_000)
        session.wait_until(start_ns / 1e9 + 0.6)
        session.kill(range(4))
        session.revive(range(4))
        session.await_ready(range(4))
        assert session.finish().errors == []


def test_queues_for_whole_paths_lose_packets_at_the_receivers_link(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(backend_choice, "BACKENDS", (Nfqueue(),))
    monkeypatch.setattr(path_queues, "ROOM_BYTES", 20 << 20)  # several queues at each router
    graph = two_subnets.build(hosts=8, loss_ratio=0.3, core_delay_ms=5)
    with Session(graph, ["centralized"], tmp_path, whole_paths=True) as session:
        spread(session, 1)
        report = session.finish()
        assert session.infections(0) == []
    assert report.errors == []
    assert report.facts["whole_paths"]
    loss = report.facts["loss"]["0.3"]
    assert loss["offered"] == 7 * 75
    assert loss["dropped"] == pytest.approx(0.3 * 7 * 75, abs=47)  # fails once in 100,000 runs


RING = """
[grid]
protocol = "gossipsub"
topology = "ring"
nodes = 4
[topology.ring]
subnets = 4
core_delay_ms = 10
access_up = "rate_mbit=1"
[run]
round_s = 2.0
payload_bytes = 30000
repeats = 2
"""


@pytest.mark.thorough
def test_a_run_begins_when_the_copies_of_the_last_one_have_arrived(tmp_path: Path) -> None:
    """The last node of a run passes two copies on, each of which takes its uplink for 257 ms."""
    on_hosts, _ = both(tmp_path, RING)
    assert on_hosts.health["unexplained"] == []
    first, second = on_hosts.runs.sort_values("start_ns").to_dict("records")
    last_ns = on_hosts.deliveries.query(f"run == {first['run']}")["time_ns"].max()
    assert second["start_ns"] - first["start_ns"] - last_ns > 2 * 257e6
