"""The TCP of a program's hosts has the congestion control of the experiment, not of the machine."""

from __future__ import annotations

import socket
from pathlib import Path
from types import SimpleNamespace
from typing import Any

import pytest

from testbed import experiment
from testbed.emulator.hosts import tcp_congestion
from testbed.emulator.kernel import namespaces
from testbed.emulator.network import Network
from testbed.errors import UsageError
from testbed.progress import Progress
from testbed.records import run_directory
from testbed.runner import emulation
from tests.network.programs.test_programs import short_idle_times  # noqa: F401
from topologies import catalog

pytestmark = [pytest.mark.long, pytest.mark.network, pytest.mark.in_lab]


def in_use(one: Any, other: Any) -> set[str]:
    """The congestion controls at both ends of a new connection."""
    with namespaces.in_netns(other.netns):
        server = socket.create_server((other.IP(), 0))
    with namespaces.in_netns(one.netns):
        client = socket.create_connection(server.getsockname(), timeout=30)
    with server, client, server.accept()[0] as accepted:
        option = socket.IPPROTO_TCP, socket.TCP_CONGESTION, 16
        return {end.getsockopt(*option).rstrip(b"\0").decode() for end in (client, accepted)}


@pytest.mark.parametrize("lan", ["routed", "switched"])
def test_connections_have_it_also_after_a_link_was_down(lan: str) -> None:
    graph = catalog.build("two_subnets", hosts=4, lan=lan)
    with Network(graph) as net:
        first, near, far, _ = net.hosts
        for name in "reno", "cubic":
            tcp_congestion.set_algorithm(net, graph, name)
            assert in_use(first, near) == in_use(first, far) == {name}
        tcp_congestion.set_algorithm(net, graph, "reno")
        tcp_congestion.set_on_routes(net, graph, "cubic")
        first.intf().ifconfig("down")
        first.intf().ifconfig("up")
        assert in_use(first, near) == in_use(first, far) == {"cubic"}


def test_local_routes_give_it_to_a_program_with_a_base_port() -> None:
    graph = catalog.build("two_subnets", hosts=2)
    with Network(graph) as net:
        host = net.hosts[0]
        tcp_congestion.set_algorithm(net, graph, "reno")
        tcp_congestion.set_on_local_routes(net, "cubic")
        loopback = SimpleNamespace(netns=host.netns, IP=lambda: "127.0.0.1")
        assert in_use(host, host) == in_use(loopback, loopback) == {"cubic"}


def test_a_program_gets_it_and_the_manifest_records_it(tmp_path: Path) -> None:
    program = tmp_path / "which.toml"
    script = "cat /proc/sys/net/ipv4/tcp_congestion_control; cat >/dev/null"
    program.write_text(f'start = ["sh", "-c", "{script}"]\n[patterns]\nready = "reno"')
    settings = [f"grid.protocol={program}", "nodes=2", "congestion_control=reno"]
    loaded = experiment.load("latency", settings=[*settings, "horizon_rounds=1"], repeats=1)
    path = emulation.emulate(loaded, seed=1, folder=tmp_path, progress=Progress())
    assert {log.read_text().split()[0] for log in path.glob("logs/*/h*.log")} == {"reno"}
    (cell,) = run_directory.load(path).manifest["experiment"]["cells"]
    assert cell["run"]["congestion_control"] == "reno"


def test_a_name_that_the_kernel_lacks_is_refused_with_the_choices(tmp_path: Path) -> None:
    program = tmp_path / "idle.toml"
    program.write_text('start = ["sleep", "99"]')
    settings = [f"grid.protocol={program}", "nodes=2", "congestion_control=cubik"]
    loaded = experiment.load("latency", settings=settings)
    with pytest.raises(UsageError, match=r"cubik: this kernel does not support it; choose .*reno"):
        emulation.emulate(loaded, seed=1, folder=tmp_path, progress=Progress())
