"""Gossip on a network that a script or the prompt controls."""

from __future__ import annotations

import math
import os
import re
import shutil
import signal
import subprocess
import sys
import time
import warnings
from pathlib import Path

import pytest
from mininet.node import Node
from mininet.topo import SingleSwitchTopo
from mininet.topolib import TreeTopo

import testbed
from agents.protocols.push import Push
from testbed.emulator import Topo
from testbed.emulator.routing import neighbour_tables
from testbed.emulator.shaping.shaper import Shaper
from testbed.errors import Notice
from tests.lateness import Late
from tests.network.live.test_shell import SCRIPT, piped

pytestmark = [pytest.mark.long, pytest.mark.network, pytest.mark.filterwarnings("ignore:.* late")]

ROOT = Path(__file__).parents[3]
ROUND_S = 0.02
LIBEDIT = """
import errno, readline

def reject(path):
    raise OSError(errno.EINVAL, "Invalid argument")

readline.read_history_file = reject
"""


def totals(gossip: testbed.Gossip) -> dict[str, int]:
    gossip.stop()
    return gossip.counts().groupby("name")["packets"].last().to_dict()


class Campus(Topo):
    """Two subnets, whose hosts take turns in their numbers."""

    def build(self) -> None:
        core = self.addRouter("r0")
        lans = [self.addSwitch(name) for name in ("s1", "s2")]
        for lan in lans:
            self.addLink(core, lan)
        for number in range(16):
            self.addLink(self.addHost(f"h{number + 1}"), lans[number % 2])


class OwnRouter(Node):
    def config(self, **params):
        super().config(**params)
        self.cmd("echo 1 > /proc/sys/net/ipv4/ip_forward")


class Unrouted(Topo):
    """Two routers in a row, which know nothing of each other's subnet."""

    def build(self) -> None:
        for n in 1, 2:
            router = self.addNode(f"r{n}", cls=OwnRouter, ip=f"10.0.{n}.1/24")
            host = self.addHost(f"h{n}", ip=f"10.0.{n}.2/24", defaultRoute=f"via 10.0.{n}.1")
            self.addLink(host, router)
        self.addLink("r1", "r2", params1={"ip": "10.0.9.1/24"}, params2={"ip": "10.0.9.2/24"})


def test_missing_routes_are_named_when_gossip_starts(start_network) -> None:
    net = start_network(Unrouted)
    with pytest.warns(Notice, match="there is no route from h1 to h2.*add the routes"):
        net.start_gossip("push", fan_out=1).stop()
    net["r1"].cmd("ip route add 10.0.2.0/24 via 10.0.9.2")
    net["r2"].cmd("ip route add 10.0.1.0/24 via 10.0.9.1")
    with warnings.catch_warnings():
        warnings.filterwarnings("error", "no route")
        assert net.start_gossip("push", fan_out=1).multicast("h1").wait().reached == 2


@pytest.mark.ci_cases(1)
@pytest.mark.quiet
@pytest.mark.parametrize(("topology", "size"), [("two_subnets", {"nodes": 16}), (Campus, {})])
def test_the_core_has_the_load_of_theory(start_network, topology, size) -> None:
    net, counted = start_network(topology, **size), 0
    for protocol, crossing in ("push", 8 / 15), ("topology_aware", 1 / 8):
        gossip = net.start_gossip(protocol, round_s=ROUND_S)
        assert gossip.multicast("h1").wait().reached == 16
        deviation = math.sqrt(32 * crossing * (1 - crossing) / 40)
        assert gossip.core_load(40) == pytest.approx(32 * crossing, abs=6 * deviation)
        counted += totals(gossip)["r0"]
    assert counted == net.forwarded(protocol="udp")
    assert net.start_gossip("rmtp").multicast("h2").wait().reached == 16  # by IP multicast


def test_wait_names_the_missing_hosts_and_can_go_on(start_network) -> None:
    net = start_network("two_subnets", nodes=6)
    gossip = net.start_gossip("push", round_s=ROUND_S)
    net.set_loss(1, "h3")
    gossip.kill("h4", net["h5"])
    gossip.kill(["h4"])
    with pytest.warns(Notice, match="3 of 4 hosts .* missing: h3$"):
        spread = gossip.multicast("h1").wait()
    assert (spread.missing, spread.rounds) == (["h3"], math.inf)
    net.set_loss(0)
    assert 40 < spread.wait(30).rounds == spread.arrivals()["round"].max()
    for call, message in [
        (lambda: gossip.multicast("h4"), "h4 was killed"),
        (lambda: gossip.kill("r0"), "unknown host r0"),
        (lambda: spread.wait(-1), "timeout_s=-1"),
        (lambda: net.start_gossip("pusj"), "did you mean"),
        (lambda: net.start_gossip("push", fanout=3), "did you mean fan_out"),
        (lambda: net.start_gossip("push", round_s=0), "round_s = 0"),
    ]:
        with pytest.raises(testbed.UsageError, match=message):
            call()
    assert gossip.multicast().wait(30).reached == 4
    net.stop()
    assert not [*Path("/run").glob("testbed-*")]


@pytest.mark.thorough
def test_switches_count_each_multicast_apart(start_network) -> None:
    net = start_network(TreeTopo(2, 2))
    for switch in net.switches:  # it forgets at once which hosts it has heard from
        assert not switch.cmd(f"ip link set {switch} type bridge ageing_time 0")
    gossip = net.start_gossip("centralized", mode="fire_and_forget", core="s1")
    assert net["h1"].cmd("ip -4 neigh").count("PERMANENT") == 3
    assert [gossip.multicast(host).wait().core_packets for host in ("h1", "h2")] == [2, 2]
    assert totals(gossip).items() >= {"s2": 6, "s2->s1": 4, "s1->s3": 4, "s3->s1": 0}.items()
    net.set_loss(1)
    gossip = net.start_gossip("push", core="s1")
    gossip.multicast()
    assert "from several rumors" in str(gossip.multicast())


@pytest.mark.thorough
def test_a_count_is_for_the_time_of_one_rumor_or_says_otherwise(start_network) -> None:
    net = start_network("two_subnets", nodes=4, lan="switched")
    gossip = net.start_gossip("push", round_s=ROUND_S)
    net.set_loss(1, ["h3"])
    with pytest.warns(Notice, match="missing: h3"):
        spread = gossip.multicast().wait()
    packets_at_deadline = spread.core_packets
    gossip.kill("h3")
    assert spread.core_packets < packets_at_deadline
    net.set_loss(1)
    before = net.forwarded()
    both = [gossip.multicast(), gossip.multicast()]
    with pytest.warns(Notice, match="the load includes 2 rumors"):
        gossip.core_load(20)
    gossip.stop()
    assert min(each.core_packets for each in both) > 0
    assert sum(each.core_packets for each in both) <= net.forwarded() - before


def test_a_change_of_loss_is_recorded_before_its_effect(start_network, monkeypatch) -> None:
    net = start_network("two_subnets", nodes=4, loss_ratio=1)
    gossip = net.start_gossip("push", round_s=ROUND_S)
    spread = gossip.multicast()
    # The rumor spreads while the new loss is read back from the kernel.
    monkeypatch.setattr(Shaper, "check", lambda _: time.sleep(20 * ROUND_S))
    net.set_loss(0)
    _, first_round, *_ = sorted(spread.wait(30).arrivals()["round"])
    (change,) = gossip._state.controller.monitor.changes
    change_round = spread._rumor.run.round_of(change.time_ns)
    assert change_round > 0
    if change_round >= first_round:
        raise Late(f"recorded in round {change_round}, but acted in round {first_round}", ROUND_S)


class Broken(Push):
    def on_round(self, k, now):
        raise KeyError("mine")


@pytest.mark.thorough
def test_late_and_failed_agents_are_reported(start_network) -> None:
    net = start_network("two_subnets", nodes=4, loss_ratio=1)
    gossip = net.start_gossip("push", round_s=ROUND_S)
    spread = gossip.multicast()
    for number in signal.SIGSTOP, signal.SIGCONT:
        os.kill(gossip._state.controller.monitor.session.host_processes.pids[0], number)
        time.sleep(0.2)
    net.set_loss(0)
    with pytest.warns(Notice, match=r"agents were up to \d{3,}\.\d ms late, limit 2 ms"):
        assert spread.wait(30).late
    with pytest.raises(testbed.TestbedError, match=r"the agent of h\d failed: .*KeyError"):
        net.start_gossip(Broken).multicast().wait()


def test_an_agent_by_hand_needs_its_subnets_behind_a_router(start_network) -> None:
    net = start_network("two_subnets", nodes=4)
    peers = ",".join(host.IP() for host in net.hosts)

    def first_line(*words: str) -> bytes:
        command = [sys.executable, "-m", "agents", "--node", "0", "--peers", peers, "--protocol"]
        with net["h1"].popen([*command, *words], stderr=subprocess.STDOUT) as agent:
            line = agent.stdout.readline()
            agent.kill()
        return line

    assert b"needs to know the subnets" in first_line("topology_aware")
    assert b"ready" in first_line("topology_aware", "--subnets", "2,2")
    assert b"ready" in first_line("push")


@pytest.mark.parametrize("kind", ["topology", "script"])
def test_a_history_file_that_readline_rejects_is_left_alone(kind, tmp_path, monkeypatch) -> None:
    (tmp_path / "sitecustomize.py").write_text(LIBEDIT)
    (history := tmp_path / ".mininet_history").write_text("nodes\n")
    (script := tmp_path / "mine.py").write_text(SCRIPT.replace("END", "net.stop()"))
    monkeypatch.setenv("HOME", str(tmp_path))
    monkeypatch.setenv("PYTHONPATH", str(tmp_path), prepend=os.pathsep)
    monkeypatch.setenv("TESTBED_OVS", "0")
    assert "42" in piped("py 6 * 7\n", str(script) if kind == "script" else "two_subnets").stdout
    assert history.read_text() == "nodes\n"


@pytest.mark.in_lab
def test_a_lan_that_could_overflow_the_arp_table_has_entries_outside_its_limit() -> None:
    listed = subprocess.check_output(["ip", "-4", "ntable", "show", "name", "arp_cache"], text=True)
    assert f"thresh3 {neighbour_tables._read_table_limit()} " in listed
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(neighbour_tables, "_read_table_limit", lambda: 2 * 3 * 2)
        with testbed.Network(SingleSwitchTopo(3)) as net:
            assert not net["h1"].cmd("ip -4 neigh")
        with testbed.Network(SingleSwitchTopo(4)) as net:
            assert net["h1"].cmd("ip -4 neigh").count("extern_learn") == 3
            net["h2"].setMAC("02:00:00:00:aa:02")
            net["h3"].setIP("10.0.0.33/8")
            net["h1"].setARP("10.0.0.33", net["h3"].MAC())
            assert net.pingAll() == 0
            assert "aa:02 extern_learn" in net["h1"].cmd("ip neigh show 10.0.0.2")
            assert "extern_learn" in net["h2"].cmd("ip neigh show 10.0.0.33")
            assert "PERMANENT" in net["h1"].cmd("ip neigh show 10.0.0.33")


def test_the_prompt_gossips_and_changes_links(tmp_path: Path) -> None:
    dialogue = {
        "rumor": "type `gossip push` first",
        "py net.forwarded()": "0\n",
        "gossip centralized mode=fire_and_forget": "centralized on 4 hosts",
        "kill h2": "3 of 4",
        "rumor h1": r"1/1 +2/2 +3/3 .*\n.* 2 packets through the core",
        "counters": r"(?s)\nr0 +2 +\d+ +(\S+)\n.*r0->r2 +2 .*\ncore r0: \1 packets per round\n$",
        f"plot {tmp_path}/new/a.svg": "saved",
        "links": "r0:d-r1<->r1:up",
        "loss 30": "0.3 or 30%",
        "py h1.intf().config(loss=100)": "up",
        "h1 ping -c1 -W0.2 h4": " 0 received",
        "py h1.intf().config(delay='100ms')": "up",
        "h1 ping -c1 h4": r"time=\d{3}",
        "loss 100% r0 r1": "100%",
        "loss 0": "100% loss: r0->r1, r1->r0",
        "h2 ping -c1 -W0.2 h4": " 0 received",
    }
    greeting, *answers, _ = piped("\n".join(dialogue), "two_subnets", "--nodes", "4").stdout.split(
        "mininet> "
    )
    assert "gossip, rumor" in greeting
    for pattern, answer in zip(dialogue.values(), answers, strict=True):
        assert re.search(pattern, answer), answer
    assert "centralized from h1" in (tmp_path / "new/a.svg").read_text()


def test_the_prompt_of_a_mininet_script_gossips(tmp_path: Path, monkeypatch) -> None:
    monkeypatch.setenv("TESTBED_OVS", "0")
    (script := tmp_path / "mine.py").write_text(SCRIPT.replace("END", "net.stop()"))
    typed = "gossip centralized mode=fire_and_forget\nrumor\npy h2.intf().config(loss=5)\n"
    output = piped(typed, str(script)).stdout
    assert "with 1 packet through the core" in output
    assert "h2-eth0: does not support loss" in output


@pytest.mark.thorough
@pytest.mark.late  # with such short rounds they may be
def test_the_examples_run_under_the_python_of_the_system(testbed_lab, tmp_path: Path) -> None:
    """As one script, with smaller sizes and shorter rounds."""
    names = ("latency", "core_load", "loss")
    scripts = ((ROOT / f"examples/{name}.py").read_text() for name in names)
    text = re.sub(r"round_s=[\d.]+", "round_s=0.05", "".join(scripts))
    (tmp_path / "small.py").write_text(re.sub(r"= \((\d+, [\d.]+), .*\), \d+", r"= (\1), 2", text))
    (tmp_path / "testbed.py").symlink_to(ROOT / "examples/testbed.py")
    python = shutil.which("python3", path=os.defpath) or sys.executable
    caller = 0 if Path("/proc/self/uid_map").read_text().split()[2] == "1" else 1000
    sudo = os.environ | {"SUDO_UID": str(caller), "SUDO_GID": str(caller)}
    subprocess.run([python, "small.py"], cwd=tmp_path, env=sudo, check=True)
    assert {path.lstat().st_uid for path in (tmp_path / "results").rglob("*")} == {caller}
    runs = [len(testbed.load(tmp_path / f"results/my_{name}").runs) for name in names]
    assert runs == [4, 4, 4]
    assert not (tmp_path / "__pycache__").exists()
