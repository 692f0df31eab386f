"""Experiments whose result must not depend on the kernel's backend, or on other runs."""

from __future__ import annotations

import time
from pathlib import Path

import pytest

from testbed import experiment
from testbed.emulator.hosts.session import Session
from testbed.emulator.kernel.nft import Nft
from testbed.emulator.routing import neighbour_tables
from testbed.emulator.shaping import Shaper, choose, netem
from testbed.errors import Notice, UsageError
from testbed.experiment.plan.start_command import StartCommand
from testbed.progress import Progress
from testbed.records import run_directory
from testbed.runner.emulation import emulate
from topologies import two_subnets

pytestmark = [pytest.mark.long, pytest.mark.network, pytest.mark.in_lab]


def gossip(session: Session) -> list[str]:
    """Lets all hosts send 100 datagrams or more. Returns the errors."""
    options = {"fan_out": 4, "retention": "forever"}
    session.start([StartCommand(1, 1, "push", options, "free", 0.1, "all", payload_bytes=1000)])
    deadline = time.monotonic() + 60
    while sum(host.sent for host in session._accounting.read_kernel_counts().hosts.values()) < 100:
        assert time.monotonic() < deadline
        session.wait_until(time.monotonic() + 0.1)
    session.stop([1])
    return session.finish().errors


@pytest.mark.ci_cases(1)
@pytest.mark.parametrize(
    "links",
    [
        {"access": "rate_mbit=0.5,queue_packets=2", "core": "rate_mbit=0.5,queue_packets=2"},
        {"access": "corrupt_ratio=0.5", "core": "corrupt_ratio=0.5"},
    ],
    ids=["full queues", "corruption"],
)
def test_losses_that_the_experiment_asks_for_void_no_run(links: dict, tmp_path: Path) -> None:
    with Session(two_subnets.build(hosts=6, **links), ["push"], tmp_path) as session:
        assert gossip(session) == []
        hosts = session._accounting.read_kernel_counts().hosts.values()
    assert sum(host.read for host in hosts) < sum(host.sent for host in hosts)


def test_a_switched_lan_needs_neither_arp_nor_flooding(tmp_path: Path) -> None:
    graph = two_subnets.build(hosts=8, lan="switched", access_delay_ms=5, loss_ratio=0.3)
    with Session(graph, ["push"], tmp_path) as session:
        assert gossip(session) == []  # flooded copies would come from nowhere
        for node, neighbours in (("h1", 4), ("r1", 5)):
            entries = session.net[node].cmd("ip -4 neigh").splitlines()
            assert [entry.split()[-1] for entry in entries] == ["PERMANENT"] * neighbours


def drop_at_all_hosts(session: Session) -> None:
    for host in session.net.hosts:
        nft = Nft(host.netns)
        nft.change("table ip t {\nchain c {\ntype filter hook input priority 0; drop\n}\n}\n")
        nft.close()


def test_a_loss_at_many_places_is_one_error(tmp_path: Path) -> None:
    with Session(two_subnets.build(hosts=5), ["push"], tmp_path) as session:
        drop_at_all_hosts(session)
        (error,) = gossip(session)
    assert "datagrams are unaccounted for" in error and error.endswith("more in other counts)")


def test_a_lan_that_keeps_arp_is_named_as_a_likely_cause(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(neighbour_tables, "_MOST", 2)
    graph = two_subnets.build(hosts=6, lan="switched")
    with (
        pytest.warns(Notice, match="uses dynamic ARP"),
        Session(graph, ["push"], tmp_path) as session,
    ):
        drop_at_all_hosts(session)
        (error,) = gossip(session)
    assert "arriving: the counts differ" in error and "gc_thresh3" in error


def test_a_lan_whose_arp_netem_would_delay_is_rejected(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(neighbour_tables, "_MOST", 2)
    graph = two_subnets.build(hosts=6, lan="switched", access_delay_ms=1)
    monkeypatch.setattr(netem, "KIND", choose(graph).name)  # this kernel may lack netem
    with (
        pytest.warns(Notice, match="uses dynamic ARP"),
        pytest.raises(UsageError, match="split it into LANs"),
        Session(graph, ["push"], tmp_path),
    ):
        pass


@pytest.mark.thorough
def test_with_bursts_each_run_has_the_links_to_itself(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    redrawn_ns = []
    monkeypatch.setattr(Shaper, "redraw_states", lambda _: redrawn_ns.append(time.monotonic_ns()))
    settings = ["protocol=push", "nodes=2", "loss_ratio=0.1", "access=burst_packets=2"]
    loaded = experiment.load("latency", settings=[*settings, "round_s=0.3"], repeats=3)
    runs = run_directory.load(emulate(loaded, seed=1, folder=tmp_path, progress=Progress())).runs
    assert len(runs) == 3
    for stop_ns, start_ns in zip(
        sorted(runs["stop_ns"]), sorted(runs["start_ns"])[1:], strict=False
    ):
        assert any(stop_ns < each < start_ns for each in redrawn_ns)
