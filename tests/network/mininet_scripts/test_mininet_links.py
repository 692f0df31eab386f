"""Tests of links with Mininet's options: loss, delay and bandwidth are really there.

The facts are those of mininet/test/test_hifi.py and examples/intfoptions.py. Loss is counted, and a
delay is the shortest of several, so a busy machine changes nothing.
"""

from __future__ import annotations

import functools
import itertools
import json
import os
import re
import signal
import socket
import threading
from pathlib import Path
from typing import Any

import pytest
from mininet import link as stock
from mininet import util

from testbed.emulator.kernel import raw_sockets
from testbed.emulator.kernel.namespaces import in_netns
from testbed.emulator.network import Network, TCIntf, TCLink
from testbed.errors import ShapingError, UsageError
from tests.lateness import assert_in_time
from tests.network.mininets import running_shells, single
from topologies.graph import Impairment

pytestmark = [pytest.mark.long, pytest.mark.network, pytest.mark.in_lab]


def pair(network: dict[str, Any] | None = None, **link: Any) -> Network:
    """Two hosts on a link; `with` starts them."""
    net = Network(**(network or {}))
    net.addLink(net.addHost("h1"), net.addHost("h2"), **link)
    return net


def lost(net: Network, packets: int = 1) -> int:
    """How many of h1's pings to h2 have no answer."""
    said = net["h1"].cmd(f"ping -q -f -W 1 -c {packets} {net['h2'].IP()}")
    found = re.search(r"(\d+) packets transmitted, (\d+) received", said)
    assert found, said
    return int(found[1]) - int(found[2])


def shortest_ms(net: Network) -> float:
    """The shortest round trip between h1 and h2."""
    net["h1"].cmd("ping -c 1", net["h2"].IP())  # hosts find each other
    said = net["h1"].cmd("ping -q -i 0.05 -c 8", net["h2"].IP())
    found = re.search(r"= ([\d.]+)/", said)
    assert found, said
    return float(found[1])


def assert_round_trip(net: Network, delay_ms: float, limit_ms: float) -> None:
    measured_ms = shortest_ms(net)
    assert measured_ms >= delay_ms
    assert_in_time(measured_ms / 1000, limit_ms / 1000, planned_s=delay_ms / 1000)


def arrives(net: Network, source: str, target: str) -> bool:
    """Whether a datagram does, one way."""
    with in_netns(net[target].netns):
        inbox = socket.socket(socket.AF_INET, socket.SOCK_DGRAM)
    with in_netns(net[source].netns):
        outbox = socket.socket(socket.AF_INET, socket.SOCK_DGRAM)
    with inbox, outbox:
        inbox.bind(("", 7000))
        inbox.settimeout(1)
        outbox.sendto(b"hello", (net[target].IP(), 7000))
        try:
            return inbox.recv(99) == b"hello"
        except TimeoutError:
            return False


class Derived(stock.TCLink):
    """As scripts for Mininet 2.0 are written: it calls the base by its name."""

    def __init__(self, *args: Any, **params: Any) -> None:
        stock.TCLink.__init__(self, *args, **params)


ALL = {"loss": 100}


@pytest.mark.ci_cases(6)
@pytest.mark.parametrize(
    ("network", "link"),
    [
        ({}, ALL),
        ({}, {"params1": ALL}),
        ({}, {"cls": stock.Link, **ALL}),
        ({}, {"cls": stock.TCLink, **ALL}),
        ({}, {"cls": TCLink, **ALL}),
        ({}, {"cls": Derived, **ALL}),
        ({}, {"cls": stock.TCLink, "fast": False, **ALL}),
        ({}, {"cls2": stock.TCIntf, **ALL}),
        ({"link": stock.TCLink}, ALL),
        ({"link": functools.partial(stock.TCLink, **ALL)}, {}),
        ({"link": util.custom(stock.TCLink, **ALL)}, {}),
        ({"link": util.customClass({"tc": stock.TCLink}, "tc,loss=100")}, {}),
        ({"intf": stock.TCIntf}, ALL),
        ({"intf": functools.partial(stock.TCIntf, **ALL)}, {}),
    ],
)
def test_loss_is_there_however_a_script_asks_for_it(
    network: dict[str, Any], link: dict[str, Any]
) -> None:
    with pair(network, **link) as net:
        assert lost(net) == 1


def test_loss_is_as_high_as_asked_for() -> None:
    """Of 4,000 pings over 10% and 20%, 1,120 are lost, with a standard deviation of 28."""
    with pair(params1={"loss": 10}, params2={"loss": "20%"}) as net:
        assert abs(lost(net, 4000) - 1120) < 5 * 28


def test_interface_loss_applies_to_outgoing_packets() -> None:
    with pair({"autoStaticArp": True}, params1={"loss": 100}) as net:
        assert not arrives(net, "h1", "h2")
        assert arrives(net, "h2", "h1")


@pytest.mark.parametrize("switches", [0, 1, 2])
def test_delay_is_there_in_both_directions(switches: int) -> None:
    """Between two switches, too, where no host sees the packets."""
    net = Network()
    names = ["h1", *(f"s{number}" for number in range(1, switches + 1)), "h2"]
    for name in names:
        (net.addSwitch if name[0] == "s" else net.addHost)(name)
    for left, right in itertools.pairwise(names):
        net.addLink(left, right, delay="10ms")
    with net:
        wanted = 2 * 10 * (switches + 1)
        assert_round_trip(net, wanted, wanted + 10)


def test_a_delay_of_one_interface_counts_once() -> None:
    with pair(params2={"delay": "20ms"}) as net:
        assert_round_trip(net, 20, 30)


def test_options_change_while_the_network_runs() -> None:
    """An option that is left out is reset, as in Mininet."""
    with pair(cls=TCLink) as net:
        intf = net.links[0].intf1
        assert lost(net) == 0
        intf.config(loss=100)
        assert lost(net) == 1
        intf.config(delay="20ms")
        assert_round_trip(net, 20, 30)
        intf.config(delay="40ms")
        assert_round_trip(net, 40, 50)
        intf.config(loss=0)
        assert lost(net) == 0
        assert_round_trip(net, 0, 20)


def test_a_delayed_link_carries_streams() -> None:
    """Their checksums are not computed yet when the packets are on the link."""
    text = b"x" * 300_000
    with pair(delay="1ms") as net:
        with in_netns(net["h2"].netns):
            server = socket.create_server(("", 7001))
        with server:
            with in_netns(net["h1"].netns):
                client = socket.create_connection((net["h2"].IP(), 7001), timeout=30)
            with client, server.accept()[0] as there:
                there.settimeout(30)
                sender = threading.Thread(target=lambda: (client.sendall(text), client.shutdown(1)))
                sender.start()
                assert b"".join(iter(lambda: there.recv(1 << 16), b"")) == text
                sender.join()


def test_a_delayed_link_keeps_the_tags_of_frames() -> None:
    frame = bytes(10) + b"\xff" * 6 + b"\2" * 6 + bytes.fromhex("81000007 88b5") + b"text" * 12
    with pair(delay="1ms") as net:
        taps = []
        for name in ("h1", "h2"):
            with in_netns(net[name].netns):
                taps.append(raw_sockets.open_tap(f"{name}-eth0"))
        taps[0].send(frame)
        taps[1].settimeout(10)
        came = raw_sockets.read(taps[1])[0]
        while came[16:22] != frame[16:22]:  # from another sender: new hosts speak IPv6 unasked
            came = raw_sockets.read(taps[1])[0]
        assert came[10:] == frame[10:]


def test_bandwidth_and_queue_are_in_the_kernel() -> None:
    with pair(bw=3.3, max_queue_size=7, delay="1ms") as net:
        for name in ("h1", "h2"):
            assert "rate 3300Kbit" in net[name].cmd(f"tc class show dev {name}-eth0")
            queues = json.loads(net[name].cmd(f"tc -j qdisc show dev {name}-eth0"))
            assert queues[1]["kind"] == "pfifo" and queues[1]["options"] == {"limit": 7}
        net.links[0].intf1.config(bw=2, use_tbf=True)
        assert "tbf" in net["h1"].cmd("tc qdisc show dev h1-eth0")


@pytest.mark.parametrize(
    ("options", "problem"),
    [
        ({"loss": 101}, "h1-eth0: loss = 101: give a percentage from 0 to 100"),
        ({"loss": "much"}, "h1-eth0: loss = 'much': use a non-negative number"),
        ({"delay": "10hours"}, "h1-eth0: delay = '10hours': use a non-negative number"),
        ({"delay": "10 hours"}, "h1-eth0: `hours`: not supported; correct or remove it"),
        ({"bw": -1}, "h1-eth0: bw = -1: use a non-negative number"),
        ({"delay": "1ms", "max_queue_size": 0}, "h1-eth0: queue_packets = 0: give a whole number"),
    ],
)
def test_an_impossible_option_is_an_error(options: dict[str, Any], problem: str) -> None:
    net = Network()
    with pytest.raises(UsageError, match=f"^{re.escape(problem)}"):
        net.addLink(net.addHost("h1"), net.addHost("h2"), **options)
    net.addLink("h1", "h2")  # nothing is in the way
    net.stop()


def test_a_tc_command_refused_by_the_kernel_raises_an_error(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    lacking = ["%s qdisc add dev %s root handle 5: nosuch"]
    with pair(cls=TCLink) as net:
        monkeypatch.setattr(TCIntf, "bwCmds", lambda *_, **__: (lacking, "root"))
        refusal = "^h1-eth0: the kernel rejected `tc qdisc add dev h1-eth0 root .* nosuch`: .*kind"
        with pytest.raises(ShapingError, match=refusal):
            net.links[0].intf1.config(bw=1)


def test_a_limit_that_the_kernel_does_not_hold_is_an_error(monkeypatch: pytest.MonkeyPatch) -> None:
    with pair(cls=TCLink) as net:
        commands, parent = net.links[0].intf1.bwCmds(bw=1)
        commands.append("%s class change dev %s parent 5:0 classid 5:1 htb rate 2Mbit")
        monkeypatch.setattr(TCIntf, "bwCmds", lambda *_, **__: (commands, parent))
        with pytest.raises(
            ShapingError, match=r"h1-eth0: requested a bandwidth of 1 Mbit/s, .* reports 2"
        ):
            net.links[0].intf1.config(bw=1)


def test_an_interface_of_a_foreign_link_says_that_it_cannot_delay() -> None:
    with single() as net:
        link = stock.Link(net["h1"], net["h2"], cls1=TCIntf)
        link.intf1.config(bw=1)
        with pytest.raises(ShapingError, match="h1-eth1: this link does not support loss or delay"):
            link.intf1.config(delay="1ms")


def test_delayed_links_of_two_networks_may_have_the_same_name(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    monkeypatch.setattr(os, "sched_getaffinity", lambda _pid: {0})  # one process relays both
    with pair(delay="1ms") as net:
        with pair(delay="1ms", loss=100) as other:
            assert (lost(net), lost(other)) == (0, 1)
        assert lost(net) == 0


def test_a_delayed_link_can_go_down_and_be_replaced() -> None:
    with pair(delay="1ms") as net:
        net.configLinkStatus("h1", "h2", "down")
        net.configLinkStatus("h1", "h2", "up")
        assert lost(net) == 0
        net.delLinkBetween(net["h1"], net["h2"])
        assert net["h1"].intfList() == net["h2"].intfList() == []
        net.addLink("h1", "h2", loss=100)
        for number in (1, 2):
            net[f"h{number}"].setIP(f"10.0.0.{number}/8")
        assert lost(net) == 1


def test_packets_that_were_not_relayed_in_time_are_an_error() -> None:
    message = r"h1-eth0-h2-eth0: the kernel dropped \d+ packets because relay could not"
    with pytest.raises(ShapingError, match=message), pair(delay="1ms") as net:
        net["h1"].cmd("ping -c 1", net["h2"].IP())
        queues = [int(pid) for pid in os.listdir("/proc") if pid.isdecimal() and _queues(pid)]
        for pid in queues:
            os.kill(pid, signal.SIGSTOP)
        net["h1"].cmd("ping -q -f -c 20000 -l 20000 -s 1400 -W 1", net["h2"].IP())
        for pid in queues:
            os.kill(pid, signal.SIGCONT)


def _queues(pid: str) -> bool:
    return "queue_process" in Path(f"/proc/{pid}/cmdline").read_text()


def test_a_stopped_network_leaves_no_process_and_no_descriptor() -> None:
    before = len(os.listdir("/proc/self/fd"))
    with pair(delay="1ms") as net:
        assert running_shells(net) > 0
    assert running_shells(net) == 0
    assert len(os.listdir("/proc/self/fd")) == before


def test_the_fields_of_an_impairment_work_as_keywords() -> None:
    with pair(loss_ratio=1.0) as net:
        assert not arrives(net, "h1", "h2")
        net["h1"].intf().config(loss_ratio=0)
        assert arrives(net, "h1", "h2")
        net["h1"].intf().config(delay_ms=5, rate_mbit=10, queue_packets=20, duplicate_ratio=0.5)
        assert net.links[0].cable.impairment(0) == Impairment(delay_ms=5, duplicate_ratio=0.5)
        queues = net["h1"].cmd("tc class show dev h1-eth0; tc qdisc show dev h1-eth0")
        assert "rate 10Mbit" in queues and "limit 20p" in queues


class _Satellite(stock.TCLink):
    def __init__(self, *args: Any, orbit_delay_ms: float, **params: Any) -> None:
        super().__init__(*args, delay=f"{orbit_delay_ms}ms", **params)


class _Radio(stock.TCIntf):
    def config(self, **params: Any) -> Any:
        return super().config(**params | {"loss": params.get("fade_loss")})


def _make_link(*nodes: Any, **params: Any) -> Any:
    return TCLink(*nodes, bw=params.get("capacity"), **params)


@pytest.mark.parametrize(
    "keywords",
    [
        {"bw": 10, "use_tbf": True, "latency_ms": 50, "speedup": 0},
        {"cls": _Satellite, "orbit_delay_ms": 1},
        {"intf": _Radio, "fade_loss": 0.001},
        {"weight": 3, "label": "lossy", "length_km": 40, "bitrate_label": "fast", "lossless": True},
        {"cls": _make_link, "capacity": 10},
    ],
    ids=["Mininet's", "link class", "interface class", "notes", "function"],
)
def test_a_keyword_that_something_takes_or_that_names_no_impairment_passes(keywords) -> None:
    with pair(**keywords) as net:
        assert net.links[0].intf1.isUp()


@pytest.mark.parametrize(
    "keywords",
    [{"latency": "5ms"}, {"params2": {"lossrate": 5}}, {"bw": 1, "max_queue": 10}],
    ids=["latency", "lossrate", "max_queue"],
)
def test_an_impairment_under_an_unknown_name_is_rejected(keywords, request) -> None:
    net = Network()
    one, other = net.addHost("h1"), net.addHost("h2")
    with pytest.raises(UsageError, match=f"{request.node.callspec.id}=.* use loss_ratio, delay_ms"):
        net.addLink(one, other, **keywords)
    assert not one.intfs and not other.intfs
    net.stop()
