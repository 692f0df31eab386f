"""`testbed shell`: what a user types, pastes and brings, on networks of a few hosts."""

from __future__ import annotations

import os
import pty
import re
import subprocess
import sys
import time
from collections.abc import Callable
from pathlib import Path
from subprocess import PIPE, STDOUT

import pytest

from tests.lateness import assert_in_time
from tests.terminals import reads

pytestmark = [pytest.mark.long, pytest.mark.network]

SCRIPT = """
import sys
from mininet.cli import CLI
from mininet.link import Link, TCLink
from mininet.log import info, setLogLevel
from mininet.net import Mininet
from mininet.node import Node, OVSKernelSwitch, RemoteController

class LinuxRouter(Node):
    def config(self, **params):
        super().config(**params)
        self.cmd("sudo sysctl -w net.ipv4.ip_forward=1")

def main():
    net = Mininet(controller=RemoteController, switch=OVSKernelSwitch, link=TCLink)
    c0 = net.addController("c0", ip="127.0.0.1", port=6633)
    r = net.addHost("r", cls=LinuxRouter, ip="10.0.1.1/24")
    s1 = net.addSwitch("s1", failMode="standalone", protocols="OpenFlow13")
    h1 = net.addHost("h1", ip="10.0.1.2/24", defaultRoute="via 10.0.1.1")
    h2 = net.addHost("h2", ip="10.0.2.2/24", defaultRoute="via 10.0.2.1")
    net.addLink(h1, s1)
    net.addLink(s1, r)
    Link(r, h2)
    net.build()
    c0.start()
    s1.start([c0])
    r.cmd("ip addr add 10.0.2.1/24 dev r-eth1")
    print("arguments", sys.argv[1:])
    CLI(net)
    END

if __name__ == "__main__":
    setLogLevel("output")
    main()
"""
TOPO = """
from mininet.topo import Topo

class Two(Topo):
    def build(self):
        self.addLink(self.addHost("left"), self.addHost("right"))
"""
OURS = """
from topologies.graph import Router, Shape, topology

@topology
def build() -> Shape:
    edge = Router("r1", 1, "r0")
    return [Router("r0", 0, None), edge], [edge]
"""


def piped(text: str, *words: str) -> subprocess.CompletedProcess[str]:
    """`testbed shell` with these arguments, and the text as its standard input."""
    command = [sys.executable, "-m", "testbed", "shell", *words]
    return subprocess.run(
        command, input=text, stdout=PIPE, stderr=STDOUT, text=True, timeout=120, check=False
    )


def test_a_command_that_fails_ends_neither_shell_nor_network() -> None:
    said = piped(
        "source /nonexistent\nlink r0 r1 down\niperf h1 h4\nx h9\nlink r0 r1 up\n"
        "h1 ping -c1 h4\nh1 echo still here\n",
        *("two_subnets", "--nodes", "4"),
    )
    assert "*** source: /nonexistent: No such file or directory" in said.stdout
    assert "*** iperf: " in said.stdout
    assert "1 received" in said.stdout
    assert "still here" in said.stdout
    assert said.returncode == 0


def test_a_terminal_without_a_display_points_to_attach(monkeypatch) -> None:
    monkeypatch.delenv("DISPLAY", raising=False)
    said = piped("xterm h1\ngterm h1\nx h1 xeyes\n", "two_subnets", "--nodes", "2")
    assert said.stdout.count("run `testbed attach h1` in another terminal") == 3


def test_a_level_in_two_words_gets_its_spelling() -> None:
    said = piped("loss 0.5 level 2\n", "two_subnets", "--nodes", "2")
    assert "write a level as one word: `loss 0.5 level2`" in said.stdout


def test_a_netem_command_works_or_names_the_alternatives() -> None:
    netem = "h1 tc qdisc replace dev h1-eth0 root netem loss 10%\nh1 tc qdisc\n"
    said = piped(netem + "h1 tc qdisc add dev lo root unheard\n", "two_subnets", "--nodes", "2")
    assert said.stdout.count("set loss with `loss 10% NODE`") == ("qdisc netem" not in said.stdout)


def test_source_takes_a_path_with_a_space(tmp_path: Path) -> None:
    (path := tmp_path / "my commands").write_text("py 1000 + 234\n")
    spellings = path, f'"{path}"', str(path).replace(" ", r"\ ")
    said = piped("".join(f"source {each}\n" for each in spellings), "two_subnets", "--nodes", "2")
    assert said.stdout.count("1234\n") == 3


def test_static_arp_leaves_out_the_entries_that_cannot_be_set(tmp_path: Path) -> None:
    (script := tmp_path / "mine.py").write_text(
        "from mininet.cli import CLI\nfrom mininet.net import Mininet\n"
        "net = Mininet(controller=None, autoStaticArp=True)\nswitch = net.addSwitch('s1')\n"
        "for n, ip in enumerate(['10.1.1.1/24', '10.1.2.1/24', None, '10.1.1.2/24'], 1):\n"
        "    net.addLink(net.addHost(f'h{n}', ip=ip), switch)\n"
        "net.start()\nCLI(net)\nnet.stop()\n"
    )
    said = piped("h1 ip neigh\n", str(script))
    assert re.findall(r"([\d.]+) dev .* PERMANENT", said.stdout) == ["10.1.1.2"], said.stdout


def test_lines_from_a_file_are_all_commands() -> None:
    said = piped("h1 ping -c1 h2\nh2 echo second\nh1 echo third", "two_subnets", "--nodes", "2")
    assert re.findall("received|second|third", said.stdout) == ["received", "second", "third"]


def test_lines_that_are_pasted_together_are_all_commands() -> None:
    pid, terminal = pty.fork()
    if not pid:
        command = ["-m", "testbed", "shell", "two_subnets", "--nodes", "4"]
        os.execv(sys.executable, [sys.executable, *command])
    try:
        reads(terminal, "mininet> ")
        os.write(terminal, b"h1 ping -c1 h2\nh2 ping -c1 h3\nh3 echo and $((1+2))\nh4 echo be")
        shown = reads(terminal, "be")
        assert shown.count("1 received") == 2
        assert "and 3" in shown
        os.write(terminal, b"gun\n")  # the last line was not complete
        assert "\nbegun" in reads(terminal, "mininet> ")
        # Once the shell shows a program's output, it passes typed lines to the program.
        os.write(terminal, b"h1 sh -c 'echo $((6*7)); exec sed -u s/^/got:/'\n")
        reads(terminal, "42\n")
        os.write(terminal, b"typed\n")
        assert "got:typed" in reads(terminal, "got:typed\n")
        os.write(terminal, b"\x03")
        reads(terminal, "mininet> ")
        os.write(terminal, b"gos\t topo\t round_s=60\n")
        assert "topology_aware on 4 hosts" in reads(terminal, "mininet> ")
        os.write(terminal, b"rumor\n")
        reads(terminal, "core packets\n")
        time.sleep(0.5)  # a lab takes two quick interrupts for one
        os.write(terminal, b"\x03")
        assert "Interrupt" in reads(terminal, "mininet> ")
        os.write(terminal, b"\x04")
        reads(terminal, "")
        assert os.waitstatus_to_exitcode(os.waitpid(pid, 0)[1]) == 0
    finally:
        os.close(terminal)


@pytest.fixture
def write(tmp_path: Path) -> Callable[[str], str]:
    def file(text: str) -> str:
        path = tmp_path / "mine.py"
        path.write_text(text)
        return str(path)

    return file


@pytest.mark.ci_cases(1)
@pytest.mark.parametrize("end", ["net.stop()", "raise KeyError('lost')"])
def test_a_script_for_mininet_runs_unchanged(write, end: str, monkeypatch) -> None:
    monkeypatch.setenv("TESTBED_OVS", "0")
    before = interfaces()
    said = piped("h1 ping -c2 -i0.1 h2\n", write(SCRIPT.replace("END", end)), "--", "--loss", "3")
    assert "arguments ['--loss', '3']" in said.stdout
    assert "2 received" in said.stdout
    assert (
        "mine.py: Linux bridges replace Open vSwitch, and there are no controllers" in said.stdout
    )
    assert said.returncode == (end != "net.stop()")
    assert ("KeyError: 'lost'" in said.stdout) == (end != "net.stop()")
    assert interfaces() == before


BY_HAND = """
from mininet.net import Mininet

net = Mininet()
h1, h2 = net.addHost("h1"), net.addHost("h2")
net.addLink(h1, h2)
net.start()
net.staticArp()
for verb, queue in [("add", "netem loss 100%"), ("change", "netem delay 300ms"), ("del", "")]:
    h1.cmd("sudo tc qdisc", verb, "dev h1-eth0 root", queue)
    print(h1.cmd("ping -c1 -W2", h2.IP()))
h1.cmd("tc qdisc add dev h1-eth0 root netem corrupt 5%")
print(h1.cmd("tc qdisc"))
"""


def test_a_script_s_own_netem_commands_hold_or_fail_aloud(write: Callable[[str], str]) -> None:
    said = piped("", write(BY_HAND))
    assert re.findall(r"(\d) received", said.stdout) == ["0", "1", "1"]
    delayed_ms, plain_ms = map(float, re.findall(r"time=(\S+)", said.stdout))
    assert delayed_ms >= 300
    refused, applied = "line 12: `tc qdisc add", "qdisc netem"
    assert (refused if said.returncode else applied) in said.stdout
    assert_in_time(plain_ms / 1000, 0.3)


def interfaces() -> list[str]:
    return os.listdir("/sys/class/net")


def test_a_file_with_a_topo_gets_a_command_line(write: Callable[[str], str]) -> None:
    said = piped("left ping -c1 right\n", write(TOPO))
    assert "Two: 2 hosts; exit with ^D" in said.stdout
    assert "1 received" in said.stdout


def test_a_script_with_a_network_of_the_testbed_opens_no_second_one(
    write: Callable[[str], str],
) -> None:
    own = (
        "from testbed.emulator.network import Network\nwith Network(Two()) as net: print('was up')"
    )
    said = piped("left echo again\n", write(TOPO + own))
    assert said.stdout == "was up\n"


def test_a_file_with_our_decorator_gets_its_parameters(write: Callable[[str], str]) -> None:
    said = piped("nodes\n", write(OURS), "--nodes", "3", "--set", "links=r1 loss_ratio=1")
    assert "mine: 3 hosts, 2 routers" in said.stdout


def test_switches_in_a_loop_do_not_flood_the_machine(write: Callable[[str], str]) -> None:
    ring = "".join(f"self.addLink('s{a}', 's{b}')\n        " for a, b in ((1, 2), (2, 3), (3, 1)))
    switches = "for n in (1, 2, 3): self.addSwitch(f's{n}')\n        "
    topo = TOPO.replace('self.addHost("right"))', '"s1")').replace(
        "self.addLink(", switches + ring + "self.addLink(", 1
    )
    said = piped("left echo up\n", write(topo))
    assert "mine.py: switches form a loop" in said.stdout
    assert "up" in said.stdout
