"""Scripts with OpenFlow rules and controllers behave in `testbed shell` as their rules say."""

from __future__ import annotations

import re
import shutil
import sys
from pathlib import Path

import pytest

from testbed.emulator.shell import openflow_use
from tests import packages
from tests.network.live.test_shell import piped

pytestmark = [pytest.mark.long, pytest.mark.network]

LEARNING = f"{sys.executable} {Path(__file__).parents[2]}/data/learning_switch.py"
SCRIPT = """
from functools import partial
from mininet.cli import CLI
from mininet.link import TCLink
from mininet.net import Mininet
from mininet.node import Controller, RemoteController
from mininet.topo import SingleSwitchTopo

net = Mininet(SingleSwitchTopo(3), autoSetMacs=True, {options})
net.start()
h1, h2, h3, s1 = net.get("h1", "h2", "h3", "s1")
{rules}
CLI(net)
print("h2", " 1 received" in h1.cmd("ping -c1 -w8", h2.IP()))
print("h3", " 1 received" in h1.cmd("ping -c1 -W.5", h3.IP()))
print(h1.cmd("LC_ALL=C timeout 3 bash -c ': </dev/tcp/10.0.0.2/9'"))
print(s1.dpctl("dump-flows"))
net.stop()
"""
DROP = 's1.cmd("sudo ovs-ofctl add-flow s1 priority=65535,ip,nw_dst=10.0.0.3,actions=drop")'


@pytest.fixture(scope="module")
def usr(tmp_path_factory: pytest.TempPathFactory) -> Path:
    folder = tmp_path_factory.mktemp("ovs")
    for name in ("common", "switch", "testcontroller"):
        packages.unpacked(f"openvswitch-{name}", folder)
    return folder / "usr"


@pytest.fixture
def installed(usr: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("PATH", f"{usr}/bin:{usr}/sbin:{usr}/lib/openvswitch-switch", prepend=":")
    monkeypatch.setenv("LD_LIBRARY_PATH", ":".join(map(str, usr.glob("lib/*-linux-*"))))
    monkeypatch.setenv("OVS_PKGDATADIR", f"{usr}/share/openvswitch")


def shell(folder: Path, options: str, rules: str = "", typed: str = "", status: int = 0) -> str:
    (folder / "mine.py").write_text(SCRIPT.format(options=options, rules=rules))
    done = piped(typed, str(folder / "mine.py"))
    assert done.returncode == status, done.stdout
    assert "Connection refused" in done.stdout, done.stdout  # TCP has right checksums
    return done.stdout


@pytest.mark.thorough
def test_rules_decide_and_links_keep_their_options(installed, tmp_path: Path) -> None:
    rules = "for a in 1, 2: s1.dpctl('add-flow', f'in_port={a},actions=output:{3 - a}')"
    options = "controller=None, link=partial(TCLink, delay='10ms', bw=5)"
    said = shell(tmp_path, options, rules, "h1 ping -c1 h2\nsh tc class show dev s1-eth1\n")
    assert "h2 True\nh3 False" in said and "rate 5Mbit" in said
    assert float(re.findall(r"time=([\d.]+) ms", said)[0]) >= 39


@pytest.mark.thorough
def test_a_new_rule_beats_the_default_controller_at_once(installed, tmp_path: Path) -> None:
    said = shell(tmp_path, "", f"print(h1.cmd('ping -c3 -i.1 -w8 10.0.0.3'))\n{DROP}")
    assert "from 10.0.0.3" in said and "h2 True\nh3 False" in said and "idle_timeout=60" in said
    assert re.search(r"n_packets=[01],.*actions=drop", said)


@pytest.mark.ci_cases(1)
@pytest.mark.parametrize(
    ("controller", "typed"),
    [
        (f"partial(Controller, command='env', cargs='{LEARNING} %d')", ""),
        ("RemoteController", f"c0 {LEARNING} 6653 &\n"),
    ],
    ids=["own", "remote"],
)
def test_a_learning_switch_installs_its_flows(installed, tmp_path, controller, typed) -> None:
    said = shell(tmp_path, f"controller={controller}", typed=f"{typed}py net.waitConnected()\n")
    assert "h2 True\nh3 False" in said and ("outside the lab" in said) == bool(typed)
    assert re.search(r'priority=77,\S*dl_dst=[0:]*2 actions=output:("s1-eth)?2', said)


@pytest.mark.thorough
def test_a_topo_takes_the_controller_and_switch_of_mn(installed, tmp_path: Path) -> None:
    file = tmp_path / "topo.py"
    file.write_text("from mininet.topo import LinearTopo\ntopos = {'two': lambda: LinearTopo(2)}")
    words = "--controller=remote,port=6633", "--switch", "ovs,protocols=OpenFlow13"
    ping = "h1 ping -c1 -W1 h2\n"
    typed = f"{ping}dpctl add-flow -O OpenFlow13 actions=normal\nh1 ip neigh flush all\n{ping}"
    said = piped(f"{typed}py s1.protocols\n", str(file), "--", *words).stdout
    assert re.findall(r"(\d) received", said) == ["0", "1"], said
    assert "127.0.0.1:6633" in said and "ignored" not in said and "OpenFlow13\n" in said


def test_switches_beyond_the_default_controller_forward(installed, tmp_path, monkeypatch) -> None:
    monkeypatch.setenv("TESTBED_OVS", "1")
    file = tmp_path / "topo.py"
    file.write_text("from mininet.topo import LinearTopo\ntopos = {'row': lambda: LinearTopo(17)}")
    said = piped("h1 ping -c1 -w8 h17\n", str(file)).stdout
    assert "s17 acts as a learning switch" in said and "bytes from 10.0.0.17" in said, said


BURSTS = """
import os, signal, socket, time
from pathlib import Path
from testbed.emulator.kernel.namespaces import in_netns

net.staticArp()
s1.dpctl("add-flow", "actions=normal")
daemon = int(Path("/run/openvswitch/ovs-vswitchd.pid").read_text())
with in_netns(h1.netns):
    sender = socket.socket(type=socket.SOCK_DGRAM)
for count in 150, 9000:
    os.kill(daemon, signal.SIGSTOP)
    for _ in range(count):
        sender.sendto(bytes(1000), (h2.IP(), 9))
    os.kill(daemon, signal.SIGCONT)
    h1.cmd("ping -c1 -w20", h2.IP())
    print("arrived", h2.cmd("awk '/^Udp: [0-9]/{print $3}' /proc/net/snmp"))
"""


def test_a_burst_arrives_or_is_counted(installed, tmp_path: Path) -> None:
    said = shell(tmp_path, "controller=None", BURSTS, status=1)
    small, both = map(int, re.findall(r"arrived (\d+)", said))
    counted = sum(int(n.replace(",", "")) for n in re.findall(r"([\d,]+) from s1-eth1", said))
    assert small == 150  # the default buffer holds 93
    assert counted and 0 <= both + counted - 9150 < 10  # pings and IPv6 are dropped, too
    assert "no effect" not in said and "tunnel" not in said


@pytest.mark.long
def test_the_send_buffer_is_large_before_the_first_frame(installed, tmp_path: Path) -> None:
    rules = "print(s1.cmd('ss -0amn; ip link')); s1.dpctl('add-flow', 'actions=normal')"
    said = shell(tmp_path, "controller=None", rules)
    default = int(Path("/proc/sys/net/core/wmem_default").read_text())
    assert [int(size) > default for size in re.findall(r",tb(\d+)", said)] == [True] * 4, said
    assert "spare" not in said


QUEUE = "qos=@q -- --id=@q create qos type=linux-htb queues:1=@a -- --id=@a create queue"


@pytest.mark.ci_cases(1)
@pytest.mark.parametrize(
    ("setting", "words"),
    [
        ("interface s1-eth1 ingress_policing_rate=2000", "s1-eth1: ingress policing"),
        (f"port s1-eth2 {QUEUE} other-config:max-rate=2000000", "set_queue and"),
    ],
)
def test_a_setting_without_effect_stops_the_script(installed, tmp_path, setting, words) -> None:
    rules = f"s1.vsctl('set {setting}'); print('measured')"
    (tmp_path / "mine.py").write_text(SCRIPT.format(options="", rules=rules))
    done = piped("", str(tmp_path / "mine.py"))
    assert (done.returncode, done.stdout.count(words)) == (1, 1), done.stdout
    assert "measured" not in done.stdout


def test_settings_at_the_prompt_and_tunnels_are_named_once(installed, tmp_path: Path) -> None:
    rules = 's1.vsctl("add-port s1 v1 -- set interface v1 type=vxlan options:remote_ip=127.0.0.2")'
    said = shell(
        tmp_path, "", rules, "sh ovs-vsctl set interface s1-eth1 ingress_policing_rate=9\n"
    )
    for words in ("s1-eth1: ingress policing", "v1: in userspace, a tunnel"):
        assert said.count(words) == 1, said


@pytest.mark.parametrize(
    ("rule", "status"),
    [(DROP, 2), (DROP.replace("ofctl", 'of" + "ctl'), 1)],
    ids=["seen", "hidden"],
)
def test_a_rule_stops_the_script_without_open_vswitch(tmp_path: Path, rule, status) -> None:
    if status == 2 and shutil.which("ovs-vswitchd"):
        pytest.skip("Open vSwitch is installed")
    text = SCRIPT.format(options="", rules=f"{rule}; print('measured')")
    (tmp_path / "mine.py").write_text(text.replace("s1.dpctl", "print"))
    done = piped("", str(tmp_path / "mine.py"))
    assert done.returncode == status and "measured" not in done.stdout, done.stdout
    assert re.search("needs Open vSwitch.*(openvswitch-switch|OVS=1).*OVS=0", done.stdout)


def test_queries_do_not_stop_the_script_without_open_vswitch(tmp_path: Path) -> None:
    if shutil.which("ovs-vswitchd"):
        pytest.skip("Open vSwitch is installed")
    queries = "s1.cmd('ovs-vsctl show; ovs-ofctl -O OpenFlow13 dump-flows s1')"
    assert "ovs-vsctl show: no output without" in shell(tmp_path, "", queries)


def test_linux_bridges_can_be_chosen_despite_rules(tmp_path: Path, monkeypatch) -> None:
    monkeypatch.setenv("TESTBED_OVS", "0")
    said = shell(tmp_path, "", DROP, "sh ovs-vsctl show\n")
    assert "ovs-ofctl: no effect with TESTBED_OVS=0" in said
    assert "ovs-vsctl: no effect" in said and "h3 True" in said


@pytest.mark.parametrize(
    ("text", "uses"),
    [
        ('"Try ovs-ofctl."\nfrom mininet.node import RemoteController\nController("c0")', []),
        ("from mininet.node import RemoteController as C", ["RemoteController"]),
        ("class POX(node.Controller): pass", ["the controller POX"]),
        ("net.addController('c0', command='pox')", ["a controller's command"]),
        ("os.system(f'sh {here}/rules.sh')", ["ovs-ofctl"]),
        ("from helper import vlans", ["vsctl"]),
        ("s.dpctl('show'); s.dpctl('del-flows')", ["dpctl", "dpctl show"]),
        ("run('ovs-vsctl show; ovs-vsctl del-br s1')", ["ovs-vsctl", "ovs-vsctl show"]),
        ("print 'Python 2'", []),
    ],
)
def test_the_need_is_found_also_beside_the_script(tmp_path: Path, text, uses) -> None:
    files = {"a.py": text, "rules.sh": "ovs-ofctl del-flows s1", "helper.py": "import a\ns.vsctl()"}
    for name, content in files.items():
        (tmp_path / name).write_text(content)
    assert openflow_use.find_uses(tmp_path / "a.py") == uses
