"""Tests of testbed.emulator.hosts.fault_injector: what a player asks of its session, and in which
order."""

from __future__ import annotations

import time
from collections.abc import Iterable, Iterator
from contextlib import contextmanager
from types import SimpleNamespace
from typing import Any, cast

import pytest

from testbed.emulator.hosts import kernel_counts
from testbed.emulator.hosts.fault_injector import FaultInjector
from testbed.emulator.hosts.session import Session
from testbed.experiment.faults import Fault
from testbed.experiment.faults.kinds import KINDS, Kind
from testbed.experiment.faults.sampling import FaultSampler
from testbed.experiment.faults.weather import Row
from testbed.experiment.plan.void_reasons import LATE, VoidReason
from testbed.records.fidelity.unplanned_loss import UnplannedLoss
from topologies import two_subnets
from topologies.graph import Graph


class Recorder:
    """Answers any call with nothing, and notes its name."""

    def __init__(self, said: list[str]) -> None:
        self._said = said

    def __getattr__(self, name: str) -> Any:
        return lambda *_, **__: self._said.append(name)


class FakeSession(Recorder):
    """A session without a network."""

    def __init__(self, graph: Graph) -> None:
        self.said: list[str] = []
        super().__init__(self.said)
        self.graph = graph
        self.multicast = self.virtual_clock_driver = None
        self.unplanned_loss = UnplannedLoss(graph)
        self.ready: set[int] = set()
        self.host_processes = Recorder([])
        self.detours = Recorder([])

    def now_ns(self) -> int:
        return time.monotonic_ns()


def ended(fault: Fault) -> list[str]:
    """What is asked of the session when the fault has been played and all is undone."""
    graph = two_subnets.build(hosts=2)
    timeline = FaultSampler([fault], graph, 0.1, 10).draw(1)
    session = FakeSession(graph)
    player = FaultInjector(cast(Session, session), [fault], timeline, 0.1)
    player.begin()
    session.said.clear()
    player.end()
    return session.said


@pytest.mark.parametrize(
    ("fault", "waits"),
    [
        (Fault("weather", at_s=0.0, profile=(Row(0.0, "h1", (("rate_mbit", 0.05),)),)), True),
        (Fault("clock_step", at_s=0.0, nodes=(1,), seconds=1.0), False),
    ],
)
def test_packets_delayed_by_weather_are_drained_before_the_next_runs(
    fault: Fault, waits: bool
) -> None:
    said = ended(fault)
    assert ("wait_until_idle" in said) == waits
    if waits:
        assert said.index("impair") < said.index("wait_until_idle")


@pytest.mark.parametrize(
    ("late_s", "said"), [(0.039, ""), (0.045, "step weather of fault 0 45 ms late, limit 40 ms")]
)
def test_a_step_that_is_done_too_late_is_named(
    monkeypatch: pytest.MonkeyPatch, late_s: float, said: str
) -> None:
    """Late by a tenth of the round of 0.4 s, its own duration included; the one before is not."""
    rows = (Row(0.0, "h1", (("loss_ratio", 0.5),)), Row(1.0, "h1", (("loss_ratio", 0.1),)))
    fault = Fault("weather", at_s=0.0, profile=rows)
    graph = two_subnets.build(hosts=2)
    session = FakeSession(graph)
    timeline = FaultSampler([fault], graph, 0.4, 10).draw(1)
    now_ns = 5_000_000_000
    monkeypatch.setattr(time, "monotonic_ns", lambda: now_ns)
    player = FaultInjector(cast(Session, session), [fault], timeline, 0.4)
    player.begin()
    player.start_ns = now_ns + 100_000_000
    assert session.said == ["impair"] and not player.lateness_error
    now_ns = player.start_ns + round((1 + late_s) * 1e9)
    player.advance()
    assert session.said == ["impair", "impair"]
    assert player.lateness_error == (VoidReason(said, LATE) if said else None)


def test_a_step_for_a_program_may_be_late_by_a_tenth_of_the_time_between_multicasts(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    """20 ms are nothing to a host that is dead for 12 s, whatever the program's period is."""
    fault = Fault("weather", at_s=1.0, profile=(Row(0.0, "h1", (("loss_ratio", 0.5),)),))
    graph = two_subnets.build(hosts=2)
    timeline = FaultSampler([fault], graph, 0.2, 10).draw(1)
    late = {}
    for late_s in (0.02, 0.11):
        now_ns = 5_000_000_000
        monkeypatch.setattr(time, "monotonic_ns", lambda now=now_ns: now)
        player = FaultInjector(cast(Session, FakeSession(graph)), [fault], timeline, 0.2, 1.0)
        player.begin()
        player.start_ns = now_ns
        later_ns = now_ns + round((1 + late_s) * 1e9)
        monkeypatch.setattr(time, "monotonic_ns", lambda now=later_ns: now)
        player.advance()
        late[late_s] = player.lateness_error
    assert late == {
        0.02: None,
        0.11: VoidReason("step weather of fault 0 110 ms late, limit 100 ms", LATE),
    }


def test_a_full_socket_is_excused_while_its_agent_is_stopped_and_no_longer(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    """Stopped from 1 to 2 s; a tenth of the round of 0.4 s is for working off the queue."""
    fault = Fault("pause", at_s=1.0, for_s=1.0, nodes=(0,), source="any")
    graph = two_subnets.build(hosts=2)
    session: Any = FakeSession(graph)
    overflows = 3
    session.net = SimpleNamespace(hosts=[SimpleNamespace(netns=0)])
    monkeypatch.setattr(kernel_counts, "count_overflows", lambda netns: overflows)
    now_ns = 0
    monkeypatch.setattr(time, "monotonic_ns", lambda: now_ns)
    player = FaultInjector(session, [fault], FaultSampler([fault], graph, 0.4, 10).draw(1), 0.4)
    player.begin()
    player.start_ns = 1
    excused = []
    for at_s, so_far in ((0.5, 3), (1.01, 5), (1.5, 8), (2.01, 20), (2.04, 30), (2.06, 33)):
        now_ns, overflows = round(at_s * 1e9), so_far
        player.advance()
        excused.append(session.unplanned_loss.excused)
    overflows = 90
    player.end()
    assert excused == [0, 0, 0, 0, 0, 33 - 5]
    assert session.unplanned_loss.excused == 33 - 5


class Wire(Recorder):
    """A link, its two ends in one."""

    def __init__(self, said: list[str], name: str) -> None:
        super().__init__(said)
        self.intf1 = self.intf2 = self
        self.name = name

    def ifconfig(self, state: str) -> None:
        self._said.append(f"{self.name} {state}")


def test_a_link_goes_down_while_shaping_looks_after_it_alone() -> None:
    """Nothing that takes its time lies between: it would widen the bound of what is lost."""
    fault = Fault("link_down", at_s=0.0, nodes=(0, 1), source="any")
    graph = two_subnets.build(hosts=2)
    session: Any = FakeSession(graph)
    said = session.said
    wires = [SimpleNamespace(link=Wire(said, host.name)) for host in graph.hosts]
    hosts = [SimpleNamespace(defaultIntf=lambda wire=wire: wire) for wire in wires]
    session.net, session.rules = SimpleNamespace(hosts=hosts), Recorder([])
    session.multicast = Recorder(said)

    @contextmanager
    def going_down(ports: Iterable[tuple[str, str]]) -> Iterator[None]:
        said.append(f"before {sorted(ports)}")
        yield
        said.append("after")

    session.shaping = SimpleNamespace(going_down=going_down)
    timeline = FaultSampler([fault], graph, 0.1, 10).draw(1)
    FaultInjector(session, [fault], timeline, 0.1).begin()
    assert said == [
        "withhold",
        *("before [('r1', 'p0'), ('r1', 'p0 in')]", "h1 down", "h1 down", "after"),
        *("before [('r2', 'p1'), ('r2', 'p1 in')]", "h2 down", "h2 down", "after"),
    ]


def test_an_unknown_step_is_an_error(monkeypatch):
    monkeypatch.setitem(KINDS, "vanish", Kind(("vanish",), ("at_s", "nodes")))
    with pytest.raises(ValueError, match="has no case for the step 'vanish'"):
        ended(Fault("vanish", at_s=0.0, nodes=(1,)))
