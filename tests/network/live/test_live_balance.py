"""The balance of packets in live gossip: undeclared losses void runs, and declared ones do not."""

from __future__ import annotations

import json
import re
import threading
import time
from pathlib import Path

import pytest

import testbed
from agents.address_table import PORT
from testbed.emulator import Topo
from testbed.emulator.shaping import Shaper
from testbed.errors import Notice
from testbed.live import pace, packet_balance
from tests.network.counters.test_conservation import SABOTAGES, sabotage
from tests.network.live.test_shell import piped
from tests.tiers import further

pytestmark = [
    pytest.mark.network,
    pytest.mark.late,  # with such short rounds they may be; no test here needs a verdict
    pytest.mark.filterwarnings(
        "ignore:.* late", "ignore:.*miss", "ignore:.*excluded from the analysis"
    ),
    pytest.mark.filterwarnings("ignore:no verdict"),
]

ROUND_S = 0.1
EVERY_THIRD = f"udp dport {PORT} numgen inc mod 3 == 0"
PLACES = {"s1 to r1": "between r1 and h1, h2", "r2 to s2": "between r2 and h3, h4"}
"""A live balance does not tell the two directions of a subnet apart."""


@pytest.fixture(autouse=True)
def in_own_folder(tmp_path: Path, monkeypatch) -> None:
    monkeypatch.chdir(tmp_path)


@pytest.fixture
def quick_alarm(monkeypatch) -> None:
    monkeypatch.setattr(packet_balance, "_READINGS", 2)


def save(gossip: testbed.Gossip) -> testbed.Result:
    return gossip.save("mine", claims=[], plots=False)


def start(net: testbed.Network, **settings: object) -> testbed.Gossip:
    return net.start_gossip("push", fan_out=3, round_s=ROUND_S, seed=1, **settings)


class Line(Topo):
    def build(self, **of_core_links: object) -> None:
        core = self.addRouter("r0")
        for side in 1, 2:
            self.addLink(self.addRouter(f"r{side}"), core, **of_core_links)
            self.addLink(self.addSwitch(f"s{side}"), f"r{side}")
            for number in 2 * side - 1, 2 * side:
                self.addLink(self.addHost(f"h{number}"), f"s{side}")


@pytest.mark.thorough
@pytest.mark.parametrize(
    ("node", "hook", "match", "place"),
    [
        *(pytest.param(*each, marks=pytest.mark.long) for each in SABOTAGES[:2]),
        *(further(*each) for each in SABOTAGES[2:-1]),
        SABOTAGES[-1],
    ],
)
@pytest.mark.usefixtures("quick_alarm")
def test_each_sabotage_of_experiments_voids_a_script_too(start_network, node, hook, match, place):
    net = start_network("two_subnets", nodes=4, loss_ratio=0.2)
    sabotage(net, node, hook, match.replace("@th,64,8 2", "numgen inc mod 3 == 0"))
    gossip = start(net)
    with pytest.warns(
        Notice, match=f"runs: .*{PLACES.get(place, place)}.*: .* are unaccounted for"
    ):
        gossip.measure_load(5)
    tables = save(gossip).tables
    assert tables.runs["reasons"].str.contains("are unaccounted for").all()
    assert not tables.health["ok"] and "are unaccounted for" in tables.health["unexplained"][0]


@pytest.mark.thorough
@pytest.mark.usefixtures("quick_alarm")
def test_only_the_runs_that_lost_packets_are_void(start_network) -> None:
    for drops in False, True:
        net = start_network("two_subnets", nodes=4 + 2 * drops)
        if drops:
            sabotage(net, "h1", "output", "udp dport 53")  # no datagram of the agents
            sabotage(net, "r0", "forward", EVERY_THIRD)
        # With 6 hosts and 4 distinct targets, each rumor crosses r0 at least 4 times, and is hit.
        gossip = net.start_gossip("push", fan_out=3 + drops, replacement=False, round_s=ROUND_S)
        gossip.multicast().wait(30)
        save(gossip)  # perhaps too early for the balance to know
        gossip.core_load(3)
        gossip.measure_spread(1)
        runs = save(gossip).runs
    assert [*runs["reasons"].str.contains("are unaccounted for")] == [False] * 3 + [True] * 3


@pytest.mark.long
def test_vanished_datagrams_are_located_in_a_topo_with_other_traffic(start_network) -> None:
    net = start_network(Line(loss=10, delay="5ms"))
    sabotage(net, "r0", "forward", f"ip daddr {net['h4'].IP()} {EVERY_THIRD}")
    sender = net.socket("h1")
    net.socket("h2").bind(("", 5000))
    gossip = start(net)
    spread = gossip.multicast()
    for _ in range(100):
        sender.sendto(b"other", (net["h2"].IP(), 5000))
    time.sleep(10 * ROUND_S)
    spread.stop()
    assert re.search(
        r"(^|; )r0 to r2: \d+ datagrams are unaccounted for", save(gossip).runs["reasons"][0]
    )


@pytest.mark.thorough
def test_datagrams_of_another_program_void_the_runs(start_network) -> None:
    net = start_network("two_subnets", nodes=4)
    gossip = start(net)
    spread = gossip.multicast()
    net.socket("h2").sendto(b"\0", (net["h3"].IP(), PORT))
    spread.wait(30).stop()
    assert "1 datagrams have no known sender" in save(gossip).runs["reasons"][0]


@pytest.mark.ci_cases(2)
@pytest.mark.long
@pytest.mark.parametrize(
    ("topology", "parameters", "payload_bytes"),
    [
        ("two_subnets", {"nodes": 4, "loss_ratio": 0.3}, 4000),
        (Line, {"loss": 20, "delay": "30ms"}, 64),
        (Line, {"bw": 0.5, "max_queue_size": 3}, 1200),
    ],
)
def test_declared_losses_faults_and_other_traffic_are_no_alarm(
    start_network, topology, parameters, payload_bytes
) -> None:
    net = start_network(topology, **parameters)
    gossip = start(net, payload_bytes=payload_bytes)
    sender, done = net.socket("h1"), threading.Event()
    gossip.multicast().wait(30)

    def send_other_traffic() -> None:
        while not done.wait(0.02):
            sender.sendto(b"other", (net["h4"].IP(), 5000))

    gossip.partition("s1")
    gossip.multicast().wait(5 * ROUND_S)
    gossip.heal()
    gossip.kill("h2")
    gossip.multicast().wait(30)
    gossip.restart()
    (thread := threading.Thread(target=send_other_traffic)).start()
    gossip.multicast().wait(30)
    done.set()
    thread.join()
    gossip.stop()
    assert save(gossip).tables.health["unexplained"] == []


@pytest.mark.thorough
@pytest.mark.parametrize("has_rule", [False, True])
def test_ip_multicast_is_not_checked_and_must_meet_no_firewall(start_network, has_rule, capsys):
    net = start_network("two_subnets", nodes=4)
    if has_rule:
        sabotage(net, "h4", "input", EVERY_THIRD)
    gossip = net.start_gossip("pbcast", round_s=ROUND_S)
    gossip.multicast().wait(30)
    (result := save(gossip)).show()
    assert result.tables.health["unexplained"][-1].startswith("not checked: lost packets of pbcast")
    assert "not checked" in capsys.readouterr().out
    assert not any("not checked" in reason for reason in result.tables.health["reasons"])
    assert (
        "firewall rules may have dropped packets at h4" in result.runs["reasons"][0]
    ) == has_rule


@pytest.mark.thorough
def test_losses_at_a_link_that_is_down_are_not_checked(start_network) -> None:
    net = start_network("two_subnets", nodes=4)
    gossip = start(net)
    net.configLinkStatus("r0", "r2", "down")
    gossip.multicast().wait(5 * ROUND_S)
    (line,) = save(gossip).tables.health["unexplained"]
    assert line == "not checked: lost packets of push, because a link was down"


@pytest.mark.thorough
@pytest.mark.long
def test_the_prompt_shows_a_rumor_that_loses_packets_and_says_where() -> None:
    rule = "h4 nft 'add table ip t; add chain ip t c { type filter hook input priority 0; }; "
    rule += f"add rule ip t c {EVERY_THIRD} drop'"
    said = piped(
        f"{rule}\ngossip push fan_out=3 round_s=0.05 retention=rounds\nrumor h1\nrumor stop\nwatch",
        "two_subnets",
        "--nodes",
        "4",
    )
    assert "reached 4 of 4 hosts" in said.stdout
    assert "h4, arriving" in said.stdout


@pytest.mark.thorough
@pytest.mark.usefixtures("quick_alarm")
@pytest.mark.parametrize(
    ("lost_in", "void"),
    [("rumor", [True, False]), ("late count", [False, False]), ("repetition", [True, True])],
)
def test_a_repeated_count_forgets_only_its_own_losses(start_network, monkeypatch, lost_in, void):
    gossip = start(start_network("two_subnets", nodes=4))
    stages = ["rumor", "late count", "repetition"]

    def end_stage(*_: object) -> bool:
        """Returns whether the count was late."""
        stage = stages.pop(0)
        with gossip._state.controller.monitor.lock:
            gossip._state.controller.monitor.datagrams.sent[0] += 1000 * (stage == lost_in)
        return stage == "late count"

    monkeypatch.setattr(pace, "select_runs_to_repeat", end_stage)
    gossip.multicast().wait(30)
    end_stage()
    gossip.core_load(2)
    assert [*save(gossip).runs["reasons"].str.contains("are unaccounted for")] == void


@pytest.mark.thorough
@pytest.mark.usefixtures("quick_alarm")
def test_what_links_lost_during_an_alarm_excuses_no_later_loss(start_network, monkeypatch) -> None:
    monkeypatch.setattr(packet_balance, "_PAUSE_S", 30 * ROUND_S)  # the links lose about 120 in it
    gossip = start(start_network("two_subnets", nodes=4, loss_ratio=0.5))
    spread = gossip.multicast().wait(30)
    for vanished, end_period in (1000, gossip._state.controller.balance.check), (60, spread.stop):
        with gossip._state.controller.monitor.lock:
            gossip._state.controller.monitor.datagrams.sent[0] += vanished
        end_period()
        assert "are unaccounted for" in gossip._state.controller.balance._checks[-1].error


@pytest.mark.long
def test_copies_from_before_a_repeated_count_are_no_alarm(start_network, monkeypatch) -> None:
    gossip = start(start_network("two_subnets", nodes=4, access="duplicate_ratio=0.5"))
    spread = gossip.multicast().wait(30)
    session = gossip._state.controller.monitor.session
    read_hosts = session.read_hosts

    def read_hosts_late() -> object:
        time.sleep(3 * ROUND_S)  # the links were read before, and make about 20 copies meanwhile
        return read_hosts()

    monkeypatch.setattr(session, "read_hosts", read_hosts_late)
    gossip._state.controller.balance.discard()
    spread.stop()
    assert gossip._state.controller.balance._checks[-1].error == ""


@pytest.mark.thorough
def test_links_that_lose_another_share_than_asked_void_the_runs(start_network, monkeypatch) -> None:
    counted = Shaper.by_ratio
    gossip = start(start_network("two_subnets", nodes=4, loss_ratio=0.2))
    monkeypatch.setattr(Shaper, "by_ratio", lambda self, **how: {0.99: counted(self, **how)[0.2]})
    gossip.measure_load(5)
    assert "configured loss 0.99," in save(gossip).runs["reasons"][0]


INVENTOR = '''"""Delivers a second multicast with each one."""
from agents.api import Deliver, MessageId
from agents.protocols.push import Push

class Inventor(Push):
    """Push, with deliveries that nobody sent."""

    def on_message(self, message, sender, now):
        invented = Deliver(MessageId(message.origin, message.sequence + 77))
        done = [*super().on_message(message, sender, now)]
        return done + [invented] * any(isinstance(action, Deliver) for action in done)
'''


@pytest.mark.long
def test_a_delivery_that_nobody_sent_voids_the_run_of_a_script(start_network) -> None:
    Path("inventor.py").write_text(INVENTOR)
    gossip = start_network("two_subnets", nodes=4).start_gossip("./inventor.py", round_s=ROUND_S)
    gossip.multicast().wait(30)
    assert "which nobody sent" in save(gossip).runs["reasons"][0]


@pytest.mark.thorough
def test_a_report_does_not_vouch_for_packets_that_were_not_checked(start_network) -> None:
    gossip = start_network("two_subnets", nodes=4).start_gossip("pbcast", round_s=ROUND_S)
    gossip.multicast().wait(30)
    run_dir = save(gossip).run_dir
    health = json.loads((run_dir / "health.json").read_text())
    (run_dir / "health.json").write_text(json.dumps(health | {"ok": True}))  # even if it was late
    page = testbed.load(run_dir).report().read_text()
    assert "Not checked: lost packets" in page and "every datagram is accounted for" not in page
