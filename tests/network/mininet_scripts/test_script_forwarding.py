"""An experiment keeps the forwarding of a script, or rejects the script."""

from __future__ import annotations

import re
import shutil
import warnings

import pytest

import testbed
from tests import packages
from tests.network.random_routes import START, captured, predicted, script
from topologies import catalog
from topologies.graph import GraphError

pytestmark = [pytest.mark.long, pytest.mark.network]

TRIANGLE = """
join("h1", "r1", "10.0.1.1", "10.0.1.2")
join("h2", "r2", "10.0.2.1", "10.0.2.2")
join("r1", "r2", "10.0.8.1", "10.0.8.2", 100)
join("r1", "r2", "10.0.9.1", "10.0.9.2", 1)
join("r1", "r3", "10.0.13.1", "10.0.13.2", 40)
join("r3", "r2", "10.0.32.1", "10.0.32.2", 40)
join("r3", "r4", "10.0.34.1", "10.0.34.2")  # no packet passes r4
via = "ip route add default via 10.0.{}".format
start(h1=[via(1.2)], h2=[via(2.2)], r1=[via(9.2)], r2=[via(9.1)], r3=[via(32.2)])
net["r1"].cmd(via(13.2), "table 7")
"""
DIRECT, AROUND = [["r1", "r2"], 1], [["r1", "r3", "r2"], 80]


@pytest.fixture
def read(tmp_path):
    def graph_and_notices(text, **parameters):
        if text is not None:  # otherwise the last reading is used again
            (tmp_path / "mine.py").write_text(text)
        with warnings.catch_warnings(record=True, action="always") as notices:
            graph = catalog.build(str(tmp_path / "mine.py"), **parameters)
        return graph, "\n".join(str(each.message) for each in notices)

    return graph_and_notices


@pytest.mark.ci_cases(1)
@pytest.mark.parametrize("seed", range(2))
def test_each_path_is_the_one_that_real_datagrams_take_in_the_shell(read, tmp_path, seed):
    assert predicted(read(script(seed))[0]) == captured(tmp_path / "mine.py")


@pytest.mark.ci_cases(1)
@pytest.mark.parametrize(
    ("command", "paths", "notice"),
    [
        ("rule add from 10.0.1.1 table 7", [AROUND], "parallel links that no route uses (r1-r2)"),
        ("route add 10.0.2.1 via 10.0.8.2", [[["r1", "r2"], 100]], "(link2 in r1-r2)"),
        (
            "rule add to 10.0.2.1 ipproto udp table 7",
            [AROUND],
            "that the agents do not use (r1)",
        ),
        ("route add blackhole 10.0.2.1", [DIRECT], "the missing route from h1 to h2"),
        (
            "route add 10.0.2.1 nexthop via 10.0.9.2 nexthop via 10.0.13.2",
            [DIRECT, AROUND],
            "multipath routes (r1",
        ),
    ],
)
def test_a_route_changes_only_its_own_direction(read, command, paths, notice):
    text = f"{START}{TRIANGLE}net['r1'].cmd('ip {command}')"
    graph, notices = read(text, approximate="blackhole" in command)
    assert predicted(graph)["h1 h2"] in paths
    assert predicted(graph)["h2 h1"] == [["r2", "r1"], 1]
    assert graph.nodes == 2
    assert notice in notices
    assert "; ".join(graph.left_out) == notices.partition("ignored: ")[2].split("\n")[0]


def test_a_router_with_one_link_is_no_member(read):
    graph, notices = read(f"""{START}
join("r1", "s1", "10.0.1.254", None, 20)
for n in range(1, 5):
    join(f"h{{n}}", "s1", f"10.0.{{n % 2}}.{{n}}")
gateways = {{f"h{{n}}": [f"ip route add default via 10.0.{{n % 2}}.254"] for n in range(1, 5)}}
start(r1=["ip addr add 10.0.0.254/24 dev r1-0"], **gateways)
""")
    assert (graph.nodes, len(graph.subnets)) == (4, 2)
    assert [predicted(graph)[pair] for pair in ("h1 h2", "h1 h3")] == [[["r1"], 40], [[], 0]]
    assert "ignored" not in notices


def test_a_host_keeps_all_links_that_its_packets_take(read):
    graph, _ = read(f"""{START}
for n in (1, 2, 3):
    join(f"h{{n}}", "s1", f"10.0.0.{{n}}", None, 10)
join("h1", "h2", "10.0.1.1", "10.0.1.2", 70)
start(h1=["ip route add 10.0.0.2 via 10.0.1.2"])
""")
    assert [predicted(graph)[pair][1] for pair in ("h1 h2", "h2 h1", "h1 h3")] == [70, 20, 20]


def test_a_class_behind_a_filter_counts_if_it_gets_all_packets_between_hosts(read):
    matches = [
        "dst 10.0.0.0/8",
        "src 10.0.0.2",
        "dst 11.0.0.0/8",
        "dst 10.0.0.1",
        "dport 80 0xffff",
    ]
    text = f"""{START}
commands = {{}}
for n, match in enumerate({matches}, 1):
    join(f"h{{n}}", "s1", f"10.0.0.{{n}}")
    dev = f"add dev h{{n}}-{{n - 1}}"
    commands[f"h{{n}}"] = [
        f"tc qdisc {{dev}} root handle 1: htb default 2",
        f"tc class {{dev}} parent 1: classid 1:1 htb rate 100kbit",
        f"tc class {{dev}} parent 1: classid 1:2 htb rate 2mbit",
        f"tc filter {{dev}} parent 1: protocol ip u32 match ip {{match}} flowid 1:1",
    ]
start(**commands)
"""
    with pytest.raises(GraphError, match="htb on h4-3 applies to only some packets"):
        read(text)
    graph, notices = read(None, approximate=True)
    assert [host.send.rate_mbit for host in graph.hosts] == [0.1, 0.1, 2, None, None], notices
    assert "queues that apply to only some packets (htb on h4-3, htb on h5-4)" in graph.left_out


ROUTED = f"""{START}
for n in (1, 2):
    join("r1", f"s{{n}}", f"10.0.{{n}}.254", None, 300_000)
    join(f"h{{n}}", f"s{{n}}", f"10.0.{{n}}.1")
net.links[-1].intf1.config(loss=50, bw=0.01)
start(**{{f"h{{n}}": [f"ip route add 10.0.0.0/16 via 10.0.{{n}}.254"] for n in (1, 2)}})
h1, h2, r1, s1 = net.get("h1", "h2", "r1", "s1")

def add_rule(node, hook, rule, family="ip"):
    chain = f"chain own {{{{ type filter hook {{hook}} priority 0; {{rule}}; }}}}"
    assert not node.cmd(f"nft 'table {{family}} own {{{{ {{chain}}; }}}}'")
"""


@pytest.mark.ci_cases(1)
@pytest.mark.parametrize(
    ("statement", "cause"),
    [
        ("r1.cmd('ip route add blackhole 10.0.2.1')", "no route, .* from h1 to h2 "),
        ("r1.cmd('sysctl net.ipv4.ip_forward=0')", "no route, .* from h1 to h2, h2 to h1"),
        ("join('h3', 'h4', '10.0.3.1', '10.0.3.2')", "no link leads from h3, h4"),
        ("add_rule(r1, 'forward', 'policy drop')", "rules drop datagrams from h1 to h2"),
        ("add_rule(h2, 'output', 'udp length > 0 drop')", "rules drop datagrams from h2 to h1"),
        ("add_rule(h1, 'input', 'ct state new drop')", "rules drop datagrams from h2 to h1"),
        ("add_rule(r1, 'forward', 'numgen inc mod 99 == 98 drop')", "rules drop datagrams"),
        ("s1.cmd('ovs-ofctl add-flow s1 actions=drop')", "`ovs-ofctl add-flow .* cannot run"),
        ("s1.dpctl('add-flow', 'actions=drop')", "`dpctl add-flow .* cannot run"),
    ],
)
def test_a_network_that_drops_the_agents_datagrams_is_rejected(read, statement, cause):
    with pytest.raises(GraphError, match=f"{cause}.*topology.approximate=true"):
        read(ROUTED + statement)
    assert read(None, approximate=True)[0].path_loss(0, 1) == 0


LAN = """
from mininet.net import Mininet
from mininet.node import Controller, RemoteController, Switch
net = Mininet()
h1, h2, s1 = net.addHost("h1"), net.addHost("h2"), net.addSwitch("s1")
one, two = (net.addLink(host, s1, bw=1).intf1 for host in (h1, h2))
net.addController("c0")
net.start()
"""
TBF = "root handle 1: tbf rate 1mbit burst 9k limit"


def test_each_part_that_would_change_the_figures_is_a_reason_for_rejection(read):
    text = f"""{LAN}
class P4(Switch): pass
net.addSwitch("s2", P4)
s1.start([RemoteController("c1")]), net.addController("c2", Controller, command="pox")
s1.dpctl("add-flow", "in_port=1,actions=output:2")
one.config(bw=1, delay="1ms", enable_ecn=True)
two.config(bw=1, use_tbf=True, latency_ms=5)
h2.cmd("tc qdisc add dev h2-eth0 ingress")
s1.cmd("tc qdisc replace dev s1-eth1 {TBF} 9k")
s1.cmd("tc qdisc add dev s1-eth2 parent 5:1 bfifo limit 3000")
1 / 0
"""
    with pytest.raises(GraphError, match=r"topology\.approximate=true") as rejection:
        read(text)
    for cause in (
        "the switch class P4",
        "the controller c2, c1 may",
        "`dpctl add-flow in_port=1",
        "enable_ecn on h1-eth0, tbf on h2-eth0, tbf on s1-eth1, bfifo on s1-eth2",
        "ingress on h2-eth0",
        "an error ended the script, whose later commands may change the network (fix mine.py",
    ):
        assert cause in str(rejection.value)
    assert read(None, approximate=True)[0].nodes == 2


def test_controllers_and_queues_that_change_no_figure_are_accepted(read):
    graph, _ = read(f"""{LAN}
net.addController("c1", Controller, port=6634)
s1.dpctl("add-flow", "actions=NORMAL"), s1.cmd("ovs-ofctl dump-flows s1")
s1.cmd("ovs-ofctl add-flow s1 actions=output:flood")
one.config(delay="1ms", enable_red=True)
two.config(bw=1, use_tbf=True, delay="1ms")
s1.cmd("tc qdisc replace dev s1-eth1 {TBF} 9k; tc qdisc add dev s1-eth1 parent 1:1 pfifo limit 7")
s1.cmd("tc qdisc replace dev s1-eth2 root bfifo limit 3000")
raise SystemExit
""")
    assert [host.receive.queue_packets for host in graph.hosts] == [7, None]


def test_a_pause_for_enter_is_no_error(read):
    graph, said = read(LAN + "input('Press Enter to stop (or Ctrl-C)')\nnet.stop()")
    assert graph.nodes == 2 and "when the script waited for Enter" in said


def test_a_question_about_the_network_needs_an_answer(read):
    with pytest.raises(GraphError, match=r"EOFError.*pipe its answers"):
        read(LAN + "one.config(loss=int(input('Loss?')))")


def test_a_topo_is_rejected_for_a_remote_controller_in_its_arguments(read):
    text = "from mininet.topo import SingleSwitchTopo\ntopos = {'two': SingleSwitchTopo}"
    with pytest.raises(GraphError, match="the controller c0 may"):
        read(text, arguments="--controller remote")


@pytest.mark.thorough
@pytest.mark.parametrize(
    "statement",
    [
        "net.addNAT(ip='10.0.1.9/24').configDefault()",
        "add_rule(r1, 'forward', 'tcp dport 80 drop; icmp type echo-request drop')",
        "r1.cmd('iptables -F; iptables -t nat -A POSTROUTING -o eth9 -j MASQUERADE')",
    ],
)
def test_rules_that_pass_the_agents_datagrams_leave_the_links_as_they_are(read, statement):
    assert read(ROUTED + statement)[0].hosts == read(ROUTED)[0].hosts


@pytest.mark.thorough
def test_rules_of_iptables_are_tested_or_their_program_is_named(read, tmp_path, monkeypatch):
    text = ROUTED + "r1.cmd('iptables -A FORWARD -p %s -j DROP')"
    if not shutil.which("iptables"):
        with pytest.raises(GraphError, match=r"cannot run \(install iptables\)"):
            read(text % "tcp")
    usr = packages.unpacked("iptables", tmp_path) / "usr"
    (libraries,) = usr.glob("lib/*-linux-*")
    (usr / "sbin/iptables").symlink_to("xtables-nft-multi")
    monkeypatch.setenv("PATH", f"{usr}/sbin", prepend=":")
    monkeypatch.setenv("LD_LIBRARY_PATH", str(libraries))
    monkeypatch.setenv("XTABLES_LIBDIR", f"{libraries}/xtables")
    assert read(f"{text % 'tcp'}\n")[0].nodes == 2
    with pytest.raises(GraphError, match="rules drop datagrams from h1 to h2"):
        read(text % "udp")


@pytest.mark.filterwarnings("ignore::testbed.errors.Notice")
def test_a_stored_result_opens_although_its_script_is_rejected(tmp_path):
    (script := tmp_path / "cut.py").write_text(ROUTED + "h1.cmd('ip route del 10.0.0.0/16')")
    options = {"topology": script, "topology.approximate": True, "repeats": 2, "plots": False}
    stored = testbed.simulate("latency", protocols="push", results=tmp_path, **options).run_dir
    manifest = stored / "manifest.json"
    text, count = re.subn(r'("approximate": ?)true', r"\1false", manifest.read_text())
    manifest.write_text(text)
    assert count and "push" in str(testbed.load(stored))
