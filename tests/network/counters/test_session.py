"""Agents, routers and books of a session, on real networks."""

from __future__ import annotations

import os
import re
import signal
import time
from collections import Counter
from collections.abc import Callable
from dataclasses import replace
from pathlib import Path

import pytest

from agents import registry
from testbed import machine
from testbed.collector.reader import Collector
from testbed.emulator.hosts.session import Session
from testbed.emulator.shaping.nfqueue import Nfqueue
from testbed.experiment.plan.start_command import StartCommand
from testbed.experiment.plan.void_reasons import VoidReason
from tests import kernel_features
from tests.network.capture import Ring, Tcpdump
from tests.unit.topologies.trees import campus, read
from topologies import two_subnets
from topologies.graph import Graph
from topologies.links.impairments import Impairment
from topologies.model.elements import link_device

pytestmark = [pytest.mark.long, pytest.mark.network, pytest.mark.in_lab]

PUSH = 0x10


def read_core(session: Session):
    return Collector(session, session.graph, session.graph.numbers).read_core_total()


def make_command(run: int, sources: list[int] | str = "all", round_s: float = 0.1) -> StartCommand:
    options = {"fan_out": 2, "retention": "forever"}
    return StartCommand(run, run, "push", options, "free", round_s, sources, payload_bytes=64)


def spread(session: Session, seconds: float) -> None:
    """Lets two multicasts that every node has run for a while."""
    session.start([make_command(1), make_command(2)])
    session.wait_until(time.monotonic() + seconds)
    session.stop([1, 2])


def run_until(session: Session, run: int, is_done: Callable[[], bool]) -> None:
    """Runs a multicast that every node has, until a condition is met."""
    session.start([make_command(run)])
    deadline = time.monotonic() + 60  # against hangs only
    while not is_done():
        assert time.monotonic() < deadline
        session.wait_until(time.monotonic() + 0.05)
    session.stop([run])


def test_core_counts_equal_an_independent_capture_to_the_packet(tmp_path: Path) -> None:
    graph = two_subnets.build(hosts=16, loss_ratio=0.2)
    with Session(graph, ["push"], tmp_path) as session:
        core = session.net.get(graph.core.name).netns
        rings = [Ring(core, link_device(link, "upper")) for link in graph.links]
        spread(session, 1.5)
        report = session.finish()
        counts = read_core(session).core
        seen = [datagram.type for ring in rings for datagram in ring.read()]
        assert sum(ring.lost() for ring in rings) == 0
    assert report.errors == []
    counted: Counter[int] = Counter()
    for count in counts:
        counted[count.type] += count.packets
    assert counted[PUSH] > 200
    assert counted == Counter(seen)


@pytest.mark.ci_cases(1)
@pytest.mark.skipif(os.getuid() != 0, reason="tcpdump cannot change its user in a user's lab")
@pytest.mark.parametrize(
    ("graph", "least"),
    [(two_subnets.build(hosts=16), 200), (read(campus(loss=20), "campus"), 50)],
    ids=["two_subnets", "campus"],
)
def test_core_counts_equal_tcpdump_to_the_packet(tmp_path: Path, graph: Graph, least: int) -> None:
    trace = tmp_path / "trace"
    trace.mkdir()
    with Session(graph, ["push"], trace) as session:
        core = session.net.get(graph.core.name).netns
        dumps = [
            Tcpdump(core, link_device(link, "upper"), tmp_path / link.lower, "udp")
            for link in graph.links
            if link.upper == graph.core.name
        ]
        spread(session, 1.5)
        report = session.finish()
        counts = read_core(session).core
        seen = sum((dump.stop() for dump in dumps), Counter())
    assert report.errors == []
    assert sum(seen.values()) > least
    assert seen == Counter({PUSH: sum(count.packets for count in counts)})


def test_agents_that_keep_sending_cause_an_error_and_no_crash(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("testbed.emulator.hosts.accounting.DRAIN_S", 0.3)
    with Session(two_subnets.build(hosts=4), ["push"], tmp_path) as session:
        session.start(
            [make_command(1, round_s=0.02)]
        )  # no glance of 50 ms falls between two rounds
        session.wait_until(time.monotonic() + 0.5)
        session.wait_until_idle()
        session.stop([1])
        report = session.finish()
    (error,) = report.errors
    assert "agents were still sending" in error


def test_counters_balance_under_loss(tmp_path: Path) -> None:
    with Session(two_subnets.build(hosts=8, loss_ratio=0.5), ["push"], tmp_path) as session:
        assert session.net["h1"].cmd("ip -6 addr") == "", "IPv6 would add packets of its own"
        spread(session, 0.5)
        report = session.finish()
    assert report.errors == []
    lost = report.facts["loss"]["0.5"]
    # Beside the datagrams, loss meets a few IGMP reports that a new bridge sends.
    assert lost["offered"] >= report.facts["datagrams"] > 50
    assert 0 < lost["dropped"] < lost["offered"]


def test_a_loss_ratio_other_than_the_requested_one_causes_an_error(tmp_path: Path) -> None:
    with Session(two_subnets.build(hosts=8, loss_ratio=0.5), ["push"], tmp_path) as session:
        spread(session, 0.8)
        # The kernel keeps 0.5, which the books explain; but the harness is to have asked for 0.2.
        session.shaping.wanted = {
            key: replace(port, impairment=Impairment(loss_ratio=0.2))
            for key, port in session.shaping.wanted.items()
        }
        (error,) = session.finish().errors
    assert error.startswith("configured loss 0.2, measured 0.")


def test_counters_balance_when_every_link_has_a_delay(tmp_path: Path) -> None:
    graph = two_subnets.build(hosts=6, access_delay_ms=40, core_delay_ms=60, access="jitter_ms=9")
    with Session(graph, ["push"], tmp_path, seed=3) as session:
        assert session.shaping.backend != "none"
        run_until(session, 1, lambda: read_core(session).core_packets > 20)
        report = session.finish()
    late = [each for each in report.errors if "late at p99" in each]  # the machine's doing
    assert [each for each in report.errors if each not in late] == []
    assert report.facts["datagrams"] > 20


def test_datagrams_refused_by_a_router_are_reported_as_unplanned_loss(tmp_path: Path) -> None:
    with Session(two_subnets.build(hosts=4), ["push"], tmp_path) as session:
        spread(session, 0.3)
        session.wait_until_idle()
        session.net.get("r1").cmd("ip route del default")
        run_until(session, 3, lambda: refused(session) > 1)
        (error,) = session.finish().errors
    assert re.match(
        r"s1 to r1: (\d+) datagrams were lost unexpectedly \(at most \1 rejected by r1\)",
        error,
    )


def refuse(session: Session, run: int) -> None:
    """Has r1 refuse what goes to the other subnet in a run."""
    r1 = session.net.get("r1")
    route = r1.cmd("ip route show default").strip()
    r1.cmd("ip route del default")
    before = refused(session)
    run_until(session, run, lambda: refused(session) > before + 1)
    session.wait_until_idle()
    r1.cmd(f"ip route add {route}")


def refused(session: Session) -> int:
    return session._accounting.read_kernel_counts().routers["r1"].refused


def test_losses_before_a_trial_count_and_losses_during_it_do_not(
    tmp_path: Path,
) -> None:
    with Session(two_subnets.build(hosts=4), ["push"], tmp_path) as session:
        refuse(session, 3)
        before = refused(session)
        session.mark_losses()
        refuse(session, 4)
        session.discard_losses()
        assert 0 < before < refused(session)
        (error,) = session.finish().errors
    assert error.startswith(f"s1 to r1: {before} datagrams were lost")


def test_losses_count_again_once_a_downed_link_is_back_up(tmp_path: Path) -> None:
    with Session(two_subnets.build(hosts=4), ["push"], tmp_path) as session:
        session.unplanned_loss.unplugged.add("r1")
        refuse(session, 5)
        session.mark_links_up()
        before = refused(session)
        refuse(session, 6)
        session.mark_links_up()
        after = refused(session)
        (error,) = session.finish().errors
    assert 0 < before < after
    assert error.startswith(f"s1 to r1: {after - before} datagrams were lost")


def test_a_queue_process_that_dies_voids_the_run(tmp_path: Path) -> None:
    graph = two_subnets.build(hosts=4, access_delay_ms=5)
    if kernel_features.has_backend("netem"):
        pytest.skip("netem delays here, and not the queue process")
    with Session(graph, ["push"], tmp_path) as session:
        session.start([make_command(1)])
        backend = session.shaping._backend
        assert isinstance(backend, Nfqueue) and backend.pid is not None
        os.kill(backend.pid, signal.SIGKILL)
        deadline = time.monotonic() + 10
        deaths: list[VoidReason] = []
        while not deaths and time.monotonic() < deadline:
            session.wait_until(time.monotonic() + 0.01)
            deaths = session.deaths()
        assert "exited with status -9, so its hosts are disconnected" in deaths[0].text
        session.stop([1])
        errors = session.finish().errors
    assert any("queue process" in each for each in errors)


def test_each_core_gets_the_requested_agent_processes_in_separate_sessions(
    tmp_path: Path,
) -> None:
    graph = two_subnets.build(hosts=64)
    with Session(graph, ["push"], tmp_path, processes_per_core=2) as session:
        pids = [*session.host_processes.pids.values()]
        assert len(pids) == min(graph.nodes, 2 * machine.count_processors())
        assert [os.getsid(pid) for pid in pids] == pids
        spread(session, 0.5)
        assert session.finish().errors == []


def test_an_agent_that_is_killed_is_reported_and_replaced(tmp_path: Path) -> None:
    with Session(two_subnets.build(hosts=4), ["push"], tmp_path) as session:
        session.start([make_command(1)])
        session.host_processes.kill(2, signal.SIGKILL)
        deadline = time.monotonic() + 10
        deaths: list[VoidReason] = []
        while not deaths and time.monotonic() < deadline:
            session.wait_until(time.monotonic() + 0.01)
            deaths = session.deaths()
        session.stop([1])
        assert [death.text for death in deaths] == ["the agent of h3 died (SIGKILL)"]
        session.start([make_command(2, sources=[0])])
        reached: Counter[int] = Counter()
        while reached[2] < 4 and time.monotonic() < deadline:
            reached.update(run for run, _ in session.infections(0.05))
        session.stop([2])
        assert reached[2] == 4
        assert session.finish().errors == []


def test_counters_detect_datagrams_of_another_program(tmp_path: Path) -> None:
    with Session(two_subnets.build(hosts=4), ["push"], tmp_path) as session:
        h1, h2 = session.net.get("h1", "h2")
        h1.cmd(f"echo garbage > /dev/udp/{h2.IP()}/9000")
        errors = session.finish().errors
    assert "another program" in "\n".join(errors), errors


@pytest.mark.thorough
def test_runs_of_an_agent_that_somebody_stopped_are_void_and_the_others_go_on(
    tmp_path: Path,
) -> None:
    with Session(two_subnets.build(hosts=4), ["push"], tmp_path, agents="process") as session:
        session.start([make_command(1)])
        session.wait_until(time.monotonic() + 0.3)
        session.stop([1])
        session.wait_until(time.monotonic() + 0.2)
        session.start([make_command(2), make_command(3)])
        os.kill(session.host_processes.pids[2], signal.SIGSTOP)
        session.stop([2])  # over before it is seen that h3 stands still
        deadline = time.monotonic() + 10
        deaths: list[VoidReason] = []
        while not deaths and time.monotonic() < deadline:
            session.wait_until(time.monotonic() + 0.01)
            deaths = session.deaths()
        assert [death.text for death in deaths] == [
            "the agent of h3 was stopped by a signal (SIGSTOP?)"
        ]
        session.stop([3])
        session.start([make_command(4, sources=[0])])  # the new agent of h3 may not be there yet
        reached = set()
        while len(reached) < 4 and time.monotonic() < deadline:
            reached |= {node for run, node in session.infections(0.05) if run == 4}
        assert len(reached) == 4
        assert session.deaths() == []
        session.stop([4])
        os.kill(session.host_processes.pids[1], signal.SIGSTOP)  # while the session ends
        report = session.finish()
    assert report.errors == []
    assert {*report.void_runs} - {4} == {2}  # h2 may have heard of the end of run 4 or not
    assert report.void_runs[2] == deaths[0]


@pytest.mark.parametrize("agents", ["shared", "process"])
def test_a_crew_that_dies_while_its_queue_is_full_is_reported_and_replaced(
    tmp_path: Path, agents: str
) -> None:
    with Session(two_subnets.build(hosts=4), ["push"], tmp_path, agents=agents) as session:
        pid = session.host_processes._drivers[0].process.pid
        os.kill(pid, signal.SIGSTOP)
        deaths: list[VoidReason] = []

        def full() -> None:
            if not deaths:
                os.kill(pid, signal.SIGKILL)
                os.waitid(os.P_PID, pid, os.WEXITED | os.WNOWAIT)
            deaths.extend(session.deaths())

        while not deaths:
            session.host_processes.send({"do": "clock", "ahead_s": 0.0}, [0], full)
        assert "h1" in deaths[0].text
        assert "died (SIGKILL)" in deaths[0].text
        session.await_ready(range(4))
        assert session.ready == {0, 1, 2, 3}


def test_an_error_that_is_read_late_voids_its_own_run_and_not_the_next(tmp_path: Path) -> None:
    file = tmp_path / "broken.py"
    source = re.sub(r" +TYPE = .*\n", "", registry.load("push").path.read_text())
    file.write_text(source.replace("id, store_action = self.new_id()", "raise RuntimeError"))
    with Session(two_subnets.build(hosts=4), ["push", str(file)], tmp_path) as session:
        session.start([replace(make_command(1, [0]), protocol=str(file))])
        session.start([make_command(2, [0])])
        reached, deadline = [], time.monotonic() + 10
        while len(reached) < 4 and time.monotonic() < deadline:
            reached += session.infections(0.05)
        session.stop([1])
        assert session.deaths() == []
        session.stop([2])
        report = session.finish()
    assert [*report.void_runs] == [1] and "RuntimeError" in report.void_runs[1].text


def test_busy_agents_get_more_time_to_prepare_a_run(tmp_path, monkeypatch):
    with Session(two_subnets.build(hosts=4), ["push"], tmp_path) as session:
        monkeypatch.setattr(
            session.host_processes, "compute_start_lead_s", lambda nodes, runs: 100.0 * runs
        )

        def measure_lead(run):
            return round((session.start([make_command(run)]) - session.now_ns()) / 100e9)

        assert [measure_lead(1), measure_lead(2)] == [1, 2]
        session.stop([1, 2])
        assert measure_lead(3) == 1
        session.stop([3])
