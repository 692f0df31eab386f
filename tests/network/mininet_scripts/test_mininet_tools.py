"""Tests of Mininet's tools on these classes (bandwidth, the command line), and of mixed classes.

The facts are those of mininet/test/test_walkthrough.py (what the CLI's commands do) and
test_hifi.py (bandwidth of a TCLink).
"""

from __future__ import annotations

import contextlib
import io
import os
import re
import shutil
import socket
import sys
from pathlib import Path
from typing import Any

import pytest
from mininet import cli, log, topo
from mininet import link as stock_links
from mininet import net as stock_net
from mininet import node as stock_nodes
from mininet import nodelib as stock_switches

from testbed.emulator.kernel import namespaces
from testbed.emulator.network import Bridge, Host, Intf, Link, Network, Node, Router
from testbed.emulator.network.iperf import iperf
from testbed.errors import TestbedError
from tests.network.mininets import single
from topologies import two_subnets

pytestmark = [pytest.mark.long, pytest.mark.network, pytest.mark.in_lab]


def type_into(net: Network, *lines: str) -> str:
    """What Mininet's CLI answers to these lines."""
    printed = io.StringIO()
    handler = log.StreamHandlerNoNewline(printed)
    log.lg.addHandler(handler)
    log.setLogLevel("output")
    script = Path(f"/tmp/cli-{os.getpid()}-{id(net)}")
    script.write_text("\n".join(lines) + "\n")
    try:
        with contextlib.redirect_stdout(printed), open(os.devnull) as nothing:
            cli.CLI(net, stdin=nothing, script=str(script))
    finally:
        script.unlink()
        log.lg.removeHandler(handler)
    return printed.getvalue()


# Tests and command line


def test_bandwidth_is_measured() -> None:
    """Mininet 2.3's own waits for ever for a line that iperf 2.1 does not print."""
    with single() as net:
        server, client = net.iperf(seconds=1)
        assert re.fullmatch(r"[\d.]+ .bits/sec", server) and re.fullmatch(
            r"[\d.]+ .bits/sec", client
        )
        asked, heard, sent = net.iperf(l4Type="UDP", udpBw="2M", fmt="k", seconds=1, port=5002)
        assert asked == "2M"
        # No closer, for a busy machine: the rate that iperf keeps is not what is tested.
        assert 0 < float(heard.split()[0]) < 4000
        assert heard.endswith(" Kbits/sec") and sent.endswith(" Kbits/sec")


def test_a_udp_client_reports_the_rate_that_it_sent() -> None:
    with single() as net:
        drop = "udp dport 5001 numgen inc mod 2 == 1 drop"
        chain = f"chain in {{ type filter hook input priority 0; {drop}; }}"
        assert net["h2"].cmd(f"nft 'table ip half {{ {chain}; }}'") == ""
        _, heard, sent = net.iperf(l4Type="UDP", udpBw="1M", fmt="k", seconds=1)
    assert float(sent.split()[0]) > 1.5 * float(heard.split()[0])


def test_iperf_to_a_host_that_cannot_be_reached_is_an_error() -> None:
    with single() as net:
        net.configLinkStatus("s1", "h1", "down")
        with pytest.raises(TestbedError, match=r"h1: iperf to h2 reports no rate: .*ping"):
            net.iperf(seconds=1)


def drop_at(host: Any, match: str) -> None:
    rules = f"table ip t {{ chain c {{ type filter hook input priority 0; {match} drop; }}; }}"
    assert host.cmd(f"nft '{rules}'") == ""


def test_iperf_gives_up_on_a_server_that_never_answers(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(sys.modules[iperf.__module__], "_CLIENT_PATIENCE_S", 0)
    with single() as net:
        drop_at(net["h2"], "tcp dport 5001")
        with pytest.raises(TestbedError, match=r"no result within 1 s.*use iperfudp"):
            net.iperf(seconds=1)


def test_iperf_reports_what_arrived_before_tcp_stalled() -> None:
    with single() as net:
        drop_at(net["h2"], "tcp dport 5001 quota over 50 kbytes")
        server, _ = net.iperf(seconds=1, fmt="k")
        assert 0 < float(server.split()[0]) < 50 * 8.2


@pytest.mark.parametrize("protocol", ["TCP", "UDP"])
def test_iperf_blames_the_port_only_if_it_is_taken(protocol: str) -> None:
    with single() as net:
        if protocol == "UDP":
            drop_at(net["h2"], "udp dport 5001")
            with pytest.raises(TestbedError, match="the final datagrams did not arrive"):
                net.iperf(l4Type=protocol, seconds=1)
        with namespaces.in_netns(net["h2"].netns):
            other = socket.socket(
                type=socket.SOCK_DGRAM if protocol == "UDP" else socket.SOCK_STREAM
            )
        with other, pytest.raises(TestbedError, match=r"h2: .* port 5001: .*already in use"):
            other.bind(("", 5001))
            if protocol == "TCP":
                other.listen()
            net.iperf(l4Type=protocol, seconds=1)


def test_a_network_works_without_mnexec_until_a_host_uses_popen(
    monkeypatch: pytest.MonkeyPatch, tmp_path: Path
) -> None:
    for program in ("grep", "env", "bash"):
        (tmp_path / program).symlink_to(str(shutil.which(program)))
    monkeypatch.setenv("PATH", str(tmp_path))
    monkeypatch.setattr(stock_nodes.Node, "isSetup", False)
    with single() as net:
        assert net["h1"].cmd("echo hello") == "hello\r\n"
        with pytest.raises(TestbedError, match=r"h1: no mnexec; install .* mininet"):
            net["h1"].popen("true")


def test_the_command_line_works_on_a_graph() -> None:
    with Network(two_subnets.build(hosts=2)) as net:
        said = type_into(
            net,
            "nodes",
            "net",
            "dump",
            "links",
            "intfs",
            "h1 ping -c1 h2",
            "pingall",
            "py h1.IP()",
            "px net.addHost('h9')",
            "link r0 r1 down",
            "h1 ping -c1 -W1 h2",
            "link r0 r1 up",
            "pingpair",
        )
        assert "h1 h2 r0 r1 r2" in said
        assert "r1 br-s1:  up:d-r1 p0:h1-eth0" in said
        assert f"<Host h1: h1-eth0:{net['h1'].IP()} pid={net['h1'].pid}>" in said
        assert "h1-eth0<->p0 (OK OK)" in said
        assert "r0: d-r1,d-r2" in said
        assert said.count(" 0% packet loss") == 1
        assert said.count("0% dropped (2/2 received)") == 2
        assert f"{net['h1'].IP()}\n" in said
        assert "100% packet loss" in said
        assert "h9" in net


def test_a_network_is_a_mapping_of_names_to_nodes() -> None:
    with Network(two_subnets.build(hosts=2)) as net:
        assert list(net) == ["h1", "h2", "r0", "r1", "r2"]
        assert len(net) == 5
        assert "r1" in net and "x" not in net
        assert net.get("h1", "r1") == [net["h1"], net["r1"]]
        assert [isinstance(node, Router) for node in net.values()] == [False] * 2 + [True] * 3


def test_the_classes_are_mininets() -> None:
    with Network(two_subnets.build(hosts=2)) as net:
        assert isinstance(net, stock_net.Mininet)
        assert isinstance(net["h1"], stock_nodes.Host)
        assert isinstance(net["r1"], stock_nodes.Node)
        assert isinstance(net.links[0], stock_links.Link)
        assert isinstance(net["h1"].intf(), stock_links.Intf)
        assert issubclass(Bridge, stock_nodes.Switch)
        assert isinstance(net["h1"], Node)


# With stock classes


@pytest.mark.parametrize("replaced", ["host", "link", "switch", "intf"])
def test_each_class_works_with_stock_ones(replaced: str) -> None:
    stock = {
        "host": stock_nodes.Host,
        "link": stock_links.Link,
        "switch": stock_switches.LinuxBridge,
        "intf": stock_links.Intf,
    }
    with single(**{replaced: stock[replaced]}) as net:
        assert net.pingAll() == 0
        net.configLinkStatus("h1", "s1", "down")
        net.configLinkStatus("h1", "s1", "up")
        assert net.pingAll() == 0
    assert os.listdir("/sys/class/net") == ["lo"]


@pytest.mark.parametrize("ours", ["host", "link", "switch", "intf"])
def test_each_class_works_alone_among_stock_ones(ours: str) -> None:
    params = {
        "host": stock_nodes.Host,
        "link": stock_links.Link,
        "switch": stock_switches.LinuxBridge,
        "intf": stock_links.Intf,
    } | {ours: {"host": Host, "link": Link, "switch": Bridge, "intf": Intf}[ours]}
    net = stock_net.Mininet(topo=topo.SingleSwitchTopo(2), controller=None, **params)
    assert net.run(net.pingAll) == 0


def test_a_stock_link_moves_its_interfaces_into_these_nodes() -> None:
    with single() as net:
        link = stock_links.Link(net["h1"], net["h2"], fast=False)
        assert net["h1"].intfNames() == ["h1-eth0", "h1-eth1"]
        assert "h2-eth1" in net["h2"].cmd("ls /sys/class/net")
        link.delete()


def test_tc_links_limit_the_bandwidth() -> None:
    """As test_hifi.py, with bw=5; less is a busy machine's. Delay and loss need sch_netem."""
    with single(link=stock_links.TCLink) as net:
        for host in net.hosts:
            host.intf().config(bw=5)
        server, _ = net.iperf(fmt="m", seconds=3)
        assert 1 <= float(server.split()[0]) <= 6
