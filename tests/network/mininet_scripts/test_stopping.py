"""`stop` lets the processes of `popen` write their files, and leaves none behind."""

from __future__ import annotations

import signal
import socket
import sys
from pathlib import Path
from typing import Any

import pytest
from mininet.topo import SingleSwitchTopo

from testbed import process_exit
from testbed.emulator import shaping
from testbed.emulator.kernel import bridge_hooks, namespaces
from testbed.emulator.network import Network, stopping
from tests.network.weather import need_backend
from topologies import two_subnets

pytestmark = [pytest.mark.long, pytest.mark.network, pytest.mark.in_lab]


def start(host: Any, script: str) -> Any:
    process = host.popen(["sh", "-c", script])
    assert process.stdout.readline() == b"ready\n"
    return process


@pytest.mark.parametrize("how", ["leader", "child", "suspended"])
def test_a_process_may_write_its_file(how: str, tmp_path: Path) -> None:
    on_sigterm = f"sleep 0.1; echo all >{tmp_path}/file; exit"
    script = f"trap '{on_sigterm}' TERM; echo ready; while :; do sleep 0.01; done"
    with pytest.MonkeyPatch.context() as patch, Network(two_subnets.build(2)) as net:
        patch.setattr(stopping, "GRACE_S", 600)  # a process that exits must not use it up
        process = start(net["h1"], f"({script}) & wait" if how == "child" else script)
        if how == "suspended":
            process.send_signal(signal.SIGSTOP)
    assert (tmp_path / "file").read_text() == "all\n"


@pytest.mark.parametrize("how", ["deleted", "terminated"])
def test_a_network_stops_after_an_impaired_host_is_gone(how: str) -> None:
    need_backend("nfqueue")
    graph = two_subnets.build(4, access_up="delay_ms=1")
    with Network(graph, shaped=False) as net:
        net.shaping = shaping.apply(net, graph, "nfqueue")
        if how == "deleted":
            net.delHost(net["h2"])
        else:
            net["h2"].terminate()
    assert net["h1"].ended


def test_processes_that_ignore_sigterm_are_killed_after_one_grace_period() -> None:
    periods = []

    class CountedTimeout(process_exit.ExitTimeout):
        def __init__(self, pids: Any, limit_s: float) -> None:
            super().__init__(pids, limit_s)
            periods.append(len(pids))

    with pytest.MonkeyPatch.context() as patch, Network(two_subnets.build(2)) as net:
        patch.setattr(process_exit, "ExitTimeout", CountedTimeout)
        stubborn = "trap '' TERM; echo ready; sleep 600"
        leader = start(net["h1"], stubborn)
        parent = start(net["r0"], f"({stubborn}) & wait")
    assert (leader.returncode, parent.returncode) == (-signal.SIGKILL, -signal.SIGTERM)
    assert process_exit.list_group(leader.pid) == process_exit.list_group(parent.pid) == []
    assert [count for count in periods if count] == [2]


LEAVING = """import signal, socket, sys, time
def leave(*_):
    for size in 1, 4000:  # the second datagram is fragmented
        socket.socket(type=socket.SOCK_DGRAM).sendto(bytes(size), (sys.argv[1], 9))
    open(sys.argv[2], "w").close()
    sys.exit()
signal.signal(signal.SIGTERM, leave)
connection = socket.create_connection((sys.argv[1], 7))
print("ready", flush=True)
time.sleep(600)"""


def open_socket(host: Any, kind: int, port: int) -> socket.socket:
    with namespaces.in_netns(host.netns):
        opened = socket.socket(type=kind)
    opened.bind(("", port))
    opened.settimeout(30)
    return opened


def stop_first_host(net: Network, method: str, file: Path) -> int:
    """Stops h1, checks that h2 sees a crash, and returns the exit status of h1's program."""
    host, peer = net["h1"], net["h2"]
    with (
        open_socket(peer, socket.SOCK_DGRAM, 9) as receiver,
        open_socket(peer, socket.SOCK_STREAM, 7) as server,
        open_socket(host, socket.SOCK_DGRAM, 0) as survivor,
    ):
        server.listen()
        process = host.popen([sys.executable, "-S", "-c", LEAVING, peer.IP(), str(file)])
        assert process.stdout.readline() == b"ready\n"
        with server.accept()[0] as connection:
            getattr(host, method)()
            assert connection.recv(1) == b""
        survivor.sendto(b"later", (peer.IP(), 9))
        assert receiver.recv(9) == b"later"
    return process.returncode


@pytest.mark.parametrize("method", ["stop", "terminate"])
@pytest.mark.parametrize("shape", [two_subnets.build(2), SingleSwitchTopo(2)])
def test_the_peers_of_a_stopped_host_see_a_crash(shape: Any, method: str, tmp_path: Path) -> None:
    with Network(shape) as net:
        assert stop_first_host(net, method, tmp_path / "log") == 0
    assert (tmp_path / "log").exists()


def test_a_program_gets_sigterm_on_a_machine_without_protocol_names(tmp_path: Path) -> None:
    if Path("/etc/protocols").exists():
        namespaces.mount("/dev/null", "/etc/protocols", "", namespaces.MS_BIND)
    with Network(two_subnets.build(2)) as net:
        assert stop_first_host(net, "stop", tmp_path / "log") == 0


def test_a_program_is_killed_if_its_datagrams_cannot_be_dropped(tmp_path: Path) -> None:
    with pytest.MonkeyPatch.context() as patch, Network(two_subnets.build(2)) as net:
        patch.setitem(bridge_hooks._NETDEV_HOOKS, "postrouting", "unknown")  # as before Linux 5.16
        assert stop_first_host(net, "stop", tmp_path / "log") == -signal.SIGKILL


def test_a_host_in_the_callers_namespace_adds_no_rule_there() -> None:
    with Network(SingleSwitchTopo(2, hopts={"inNamespace": False})) as net:
        process = start(net["h1"], "echo ready; sleep 600")
        net["h1"].stop()
        assert process.returncode == -signal.SIGKILL
        assert "crash" not in net["h2"].cmd("nft list ruleset")
