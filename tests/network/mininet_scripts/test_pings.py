"""`pingall` on a graph runs in parallel, and gives the results of Mininet's own loop."""

from __future__ import annotations

import re
import signal
from typing import Any

import mininet.net
import pytest

import testbed
from testbed.emulator.network import pings
from tests import packages
from tests.network.mininets import single

pytestmark = [pytest.mark.long, pytest.mark.network, pytest.mark.in_lab]


@pytest.fixture
def printed(monkeypatch: pytest.MonkeyPatch) -> list[str]:
    texts: list[str] = []
    monkeypatch.setattr(mininet.net, "output", texts.append)
    monkeypatch.setattr(pings, "output", texts.append)
    return texts


@pytest.mark.ci_cases(1)
@pytest.mark.parametrize("senders", [1, 3, 64])
@pytest.mark.parametrize("method", ["ping", "pingFull"])
def test_output_and_results_are_mininets(
    method: str, senders: int, printed: list[str], monkeypatch: pytest.MonkeyPatch
) -> None:
    def observe(ping: Any, *arguments: Any) -> tuple[Any, str]:
        printed.clear()
        result = ping(*arguments)
        if method == "pingFull":
            result = [(one, other, figures[:2]) for one, other, figures in result]
        return result, re.sub(r"\d+\.\d+", "RTT", "".join(printed))

    monkeypatch.setattr(pings, "_MOST_SENDERS", senders)
    with testbed.Network("two_subnets", nodes=4) as net:
        net["h2"].cmd(f"ip route add unreachable {net['h3'].IP()}")
        net.set_loss(1, "h4")
        for hosts in None, [net["h3"], net["h1"], net["h3"]]:
            ours = observe(getattr(net, method), hosts, "0.1")
            assert ours == observe(getattr(mininet.net.Mininet, method), net, hosts, "0.1")
            assert ("h1 -> h2 h3 X \n" if hosts is None else "h1 -> h3 h3 \n") in ours[1]


def test_replies_on_long_paths_are_not_lost() -> None:
    with testbed.Network("two_subnets", nodes=2, access_delay_ms=300, core_delay_ms=300) as net:
        assert net.pingAll() == 0
        assert net.pingAll(timeout=0.2) == 100


def test_the_hosts_may_be_any_collection() -> None:
    with testbed.Network("two_subnets", nodes=2) as net:
        assert net.ping(set(net.hosts), timeout=60) == 0


def test_a_timeout_that_is_no_number_is_ignored() -> None:
    with testbed.Network("two_subnets", nodes=2, loss_ratio=1) as net:
        assert net.pingAll("h1") == 100


@pytest.fixture
def inetutils(tmp_path, monkeypatch):
    monkeypatch.setenv("PATH", f"{packages.unpacked('inetutils-ping', tmp_path)}/bin", prepend=":")


def test_the_ping_of_inetutils_loses_only_what_the_network_loses(inetutils) -> None:
    with testbed.Network("two_subnets", nodes=2, core_delay_ms=1) as net:
        assert net.pingAll() == 0
        assert all(rtt[1] == 1 and rtt[3] >= 2 for *_, rtt in net.pingAllFull())
        with pytest.raises(testbed.TestbedError, match=r"ping failed: .*invalid value"):
            net.pingAll(timeout="0.5")
        net["h1"].cmd("ip route del default")
        assert net.pingAll() == 100


def test_a_ping_that_was_not_sent_is_not_lost() -> None:
    with single(3) as net:
        net["h3"].intf().ip = None
        assert net.pingAll() == 0
        for host in net.hosts:
            host.cmd("PATH=/nowhere")
        with pytest.raises(testbed.TestbedError, match="install iputils-ping"):
            net.pingAll()


def plan(net: Any, measures_rtt: bool = False) -> tuple[float, int] | None:
    ways = pings._read_impairments(net)
    return None if ways is None else pings._plan(net, ways, measures_rtt)


def test_the_wait_and_the_order_follow_the_links() -> None:
    with testbed.Network("two_subnets", nodes=2, loss_ratio=0.2) as net:
        link = net["h1"].intf()
        assert plan(net) == plan(net, measures_rtt=True) == (1, 64)
        link.config(delay="100ms", jitter="10ms")
        assert plan(net) == (pytest.approx(1.28), 64)
        link.config(bw=1)
        assert (plan(net), plan(net, measures_rtt=True)) == ((10, 64), (10, 1))
        link.config(bw=1, max_queue_size=5)
        assert plan(net) == (10, 1)


def test_other_networks_keep_mininets_loop() -> None:
    with single() as net:
        assert plan(net) is None
    with testbed.Network("two_subnets", nodes=2) as net:
        net.addLink("h1", "h2")
        assert plan(net) is None
    with testbed.Network("two_subnets", nodes=2) as net:
        assert net["h1"].cmd("tc qdisc replace dev h1-eth0 root pfifo limit 1") == ""
        assert plan(net) is None


def test_an_interrupt_ends_all_pings(monkeypatch: pytest.MonkeyPatch) -> None:
    loops = []
    popen = pings.Popen
    monkeypatch.setattr(pings, "Popen", lambda *a, **k: loops.append(popen(*a, **k)) or loops[-1])

    def interrupt_at_first_answer(text: str) -> None:
        if text == "h2 ":
            raise KeyboardInterrupt

    monkeypatch.setattr(mininet.net, "output", interrupt_at_first_answer)
    with testbed.Network("two_subnets", nodes=4) as net:
        net.set_loss(1, "h4")
        with pytest.raises(KeyboardInterrupt):
            net.pingAll(timeout=600)
        assert [loop.returncode for loop in loops] == [-signal.SIGKILL] * 4
