"""Scripts for Mininet: their `tc`, their arguments, and the network that an experiment gets.

The tests `test_tc_*` also run on a kernel with netem, see tests/vm/test_netem.py.
"""

from __future__ import annotations

import os
import pwd
import re
import shutil
from functools import partial
from pathlib import Path
from tempfile import NamedTemporaryFile, TemporaryDirectory

import pytest
from mininet.link import TCLink
from mininet.node import OVSSwitch
from mininet.topo import SingleSwitchTopo

import testbed
from testbed import experiment
from testbed.emulator import lab
from testbed.emulator.kernel import namespaces, nfqueue
from testbed.emulator.shell import discarded_writes
from testbed.errors import Notice, UsageError
from tests.network.mininet_scripts.samples import IMPORTS, LAN, STAR, pings
from tests.network.weather import problem
from topologies import catalog
from topologies.graph import GraphError, Impairment

pytestmark = [pytest.mark.network, pytest.mark.filterwarnings("ignore::testbed.errors.Notice")]


@pytest.mark.long
def test_sudo_runs_its_command_or_says_why_not(shell):
    forms = """
for form in ["", "-E", "-u root", "-Hnuroot", "--user=root --", "-p 'pass: ' -S", "-k"]:
    assert h1.cmd("sudo", form, "A='b c' sh -c 'echo $A $1' - -u") == "b c -u\\r\\n", form
for form in "-i", "-s":
    assert h1.cmd("sudo", form, "ulimit -n").strip().isdecimal(), form
    assert h1.cmd("A=1 sudo", form, "echo '$A' 'b;  *'") == "1 b;  *\\r\\n", form
    assert h1.cmd("sudo", form, "A='b c' printenv A") == "b c\\r\\n", form
assert h1.cmd("sudo -v; sudo -s; echo echo a | sudo -s; sudo -D / pwd").split() == ["a", "/"]
assert h1.cmd("sudo -b sleep 600; sudo false; echo $?").split() == ["1"]
print("user", h1.cmd("sudo -u nobody id -un 2>/dev/null").strip())
for form in "-u absent", "--chroot /", "A=1 -u nobody":
    h1.cmd("sudo", form, "touch not >/dev/null 2>&1")
"""
    status, said = shell(LAN % "" + forms)
    assert status == 0, said
    assert ("user nobody" in said) != (
        "ran as root, because this lab cannot switch to nobody" in said
    )
    if os.geteuid() == 0 and "4294967295" in Path("/proc/self/uid_map").read_text():
        assert "user nobody" in said
    assert "mine.py: sudo: not run: unknown user absent: touch not" in said
    assert "mine.py: sudo: not run, because -u is not a program" in said
    assert "mine.py: sudo: not run, because an option is not supported in a lab: --chroot" in said
    assert not Path("not").exists()


@pytest.mark.long
def test_a_script_knows_its_caller_as_under_sudo(shell, read, monkeypatch):
    monkeypatch.delenv("SUDO_UID", raising=False)
    script = f"""
caller = [os.environ[f"SUDO_{{name}}"] for name in ("USER", "UID", "GID")]
assert caller == {[pwd.getpwuid(os.getuid()).pw_name, str(os.getuid()), str(os.getgid())]}
open("log", "w").close()
os.chown("log", int(caller[1]), int(caller[2]))
"""
    assert shell(script + LAN % "")[0] == 0
    assert read(script + LAN % "")[0].nodes == 2


@pytest.mark.long
def test_tc_cuts_a_link_however_it_is_called(shell):
    ways = """
CUT = "tc qdisc add dev %s root netem loss 100%%"
open("cut.sh", "w").write(CUT % "$1")
for node, way in [
    (h1, lambda cut: h1.cmd("true;", cut, "2>&1")),
    (h1, h1.pexec),
    (h1, lambda cut: h1.popen(cut.replace("qdisc add", "q a")).wait()),
    (h1, lambda cut: h1.cmd("sudo sh cut.sh h1-eth0")),
    (h1, lambda cut: h1.cmd("echo", cut[3:], "| tc -batch -")),
    (s1, os.system),
    (s1, quietRun),
    (s1, lambda cut: subprocess.run(["/sbin/tc", *cut.split()[1:]], env={})),
]:
    intf = link.intf1 if node is h1 else link.intf2
    way(CUT % intf)
    ping(0.2)
    node.cmd("tc qdisc del dev", intf, "root")
    ping(20)
"""
    status, said = shell(LAN % "" + ways)
    assert (status, pings(said)) == (0, ["lost", "arrives"] * 8), said


@pytest.mark.long
def test_tc_changes_and_deletes_the_queue_of_a_tclink(shell):
    steps = """
h1.cmd("tc qdisc add dev h1-eth0 root netem loss 100%"); ping(20)
h1.cmd("tc qdisc change dev h1-eth0 root netem loss 100%"); ping(0.2)
print(h1.cmd("tc qdisc show"))
link.intf1.config(bw=10, loss=100); ping(0.2)
h1.cmd("tc qdisc change dev h1-eth0 parent 5:1 handle 10: netem delay 1ms"); ping(20)
link.intf1.config(loss=100); ping(0.2)
h1.cmd("tc qdisc del dev h1-eth0 root"); ping(20)
"""
    status, said = shell(LAN % "delay='1ms'" + steps)
    assert (status, pings(said)) == (0, ["arrives", "lost", "lost", "arrives", "lost", "arrives"])
    assert "mine.py: line 19: `tc qdisc add dev h1-eth0 root netem loss 100%` failed" in said
    assert re.search("qdisc netem 10: dev h1-eth0 root .*loss 100%", said)


@pytest.mark.long
def test_tc_at_the_prompt_works_and_never_ends_the_shell(shell):
    add = "h1 tc qdisc add dev h1-eth0 root netem"
    typed = f"{add} lose 100%\n{add} loss 100%\n"
    status, said = shell(LAN % "" + "ping(20); CLI(net); ping(0.2)", typed=typed)
    assert (status, pings(said)) == (0, ["arrives", "lost"]), said


@pytest.mark.long
def test_tc_sets_the_links_of_an_experiment(read):
    commands = """
h1.cmd("tc qdisc change dev h1-eth0 parent 5:1 netem loss 50% limit 7")
h1.cmd("tc class change dev h1-eth0 classid 5:1 htb rate 2mbit")
h2.cmd("tc qdisc add dev h2-eth0 root handle 1: netem delay 3ms")
os.system("tc qdisc show")
h2.popen("tc qdisc add dev h2-eth0 parent 1:1 tbf rate 1mbit burst 9k limit 2m")
"""
    graph, said = read(LAN % "bw=10, delay='5ms', loss=25" + commands)
    assert [way for host in graph.hosts for way in (host.send, host.receive)] == [
        Impairment(loss_ratio=0.5, rate_mbit=2, queue_packets=7),
        Impairment(loss_ratio=0.25, rate_mbit=10, delay_ms=5),
        Impairment(rate_mbit=1, delay_ms=3),
        Impairment(),
    ]
    assert "the earlier loss or delay of links (h1-eth0)" in said


@pytest.mark.long
def test_tc_that_an_experiment_cannot_have_is_refused(write):
    command = "h1.cmd('tc qdisc add dev h1-eth0 root netem loss 10% 25%')"
    with pytest.raises(GraphError, match="`loss 10% 25%`: remove the correlation"):
        catalog.build(write(LAN % "" + command))


@pytest.mark.long
def test_nodes_and_links_are_found_however_they_are_made(read):
    graph, said = read("""
net = Mininet(link=partial(TCLink, loss=50))
s1 = net.addSwitch("s1")
for n in (1, 2):
    net.addHost(f"h{n}", ip=f"10.0.1.{n}/24", defaultRoute="via 10.0.1.9")
for host in net.hosts:
    net.addLink(host, s1)
net.addHost("r1", ip="10.0.1.9/24"), net.addHost("h3", ip=None)
r1, h3 = net.get("r1", "h3")
Link(r1, s1)
last = TCLink(h3, r1, 0, 1, params2={"ip": "10.0.2.9/24"})
net.start()
r1.cmd("sysctl net.ipv4.ip_forward=1")
h3.cmd("ip addr add 10.0.2.7/24 dev h3-eth0; ip route add default via 10.0.2.9")
last.intf2.config(loss=20)
CLI(net)
open("afterwards", "w")
""")
    found = (
        "3 hosts, 1 router, 1 switch, 20 to 50% loss on 3 links; read when the script opened the "
        "CLI"
    )
    assert said.endswith(found)
    assert [str(host.address) for host in graph.hosts] == ["10.0.1.1", "10.0.1.2", "10.0.2.7"]
    assert (graph.path_loss(0, 2), graph.path_loss(2, 0)) == pytest.approx((0.6, 0.5))
    assert not Path("afterwards").exists()


@pytest.mark.thorough
def test_a_topo_has_the_arguments_that_its_script_gives(read):
    script = STAR + "if __name__ == '__main__': Mininet(Star(int(sys.argv[1]), 30)).start()"
    assert "4 hosts, 1 switch, 30% loss on 4 links" in read(script, arguments="4")[1]
    assert "3 hosts, 1 switch, no loss" in read(script, arguments="3", loss=0)[1]
    with pytest.raises(GraphError, match=r"main program failed .*pass its arguments"):
        read(script)
    said = read(script, approximate=True)[1]
    assert "ignored: its main program (mine.py: line 15: IndexError" in said


@pytest.mark.long
def test_a_value_reaches_the_constructor_of_a_topo(read):
    script = """
class Old(Topo):
    def __init__(self, loss=0):
        Topo.__init__(self)
        self.addLink(self.addHost("h1"), self.addSwitch("s1"), loss=loss)
        self.addLink(self.addHost("h2"), "s1")
if __name__ == "__main__": Mininet(Old(), link=TCLink).start()
"""
    assert "30% loss on 1 link" in read(script, loss=30)[1]


MAIN = """
if __name__ == "__main__":
    net = Mininet(Star(3))
    net.start()
    net["h1"].cmd("tc qdisc add dev h1-eth0 root netem loss 30%")
"""


@pytest.mark.ci_cases(1)
@pytest.mark.long
@pytest.mark.parametrize(
    "topo",
    [
        STAR + "topos = {'t': lambda k=4: Star(k)}",
        "class Star(SingleSwitchTopo): pass",
        "class Star(SingleSwitchTopo):\n def __init__(self, k=2): super().__init__(k)",
    ],
    ids=["lambda", "subclass", "constructor"],
)
def test_a_value_keeps_the_main_program(read, topo):
    assert "4 hosts, 1 switch, 30% loss on 1 link" in read(topo + MAIN, k=4)[1]


@pytest.mark.long
def test_a_value_that_the_main_program_cannot_take_is_named(read):
    topo = STAR + "topos = {'t': lambda k=1: Star(2 * k)}"
    graph, said = read(topo + MAIN, k=2)
    assert graph.nodes == 4 and "ignored: its main program" in said
    assert "ignored: topology.k" in read(topo + LAN % "", k=2)[1]


@pytest.mark.long
def test_arguments_that_a_script_does_not_read_are_named(read):
    script = STAR + "topos = {'star': Star}" + MAIN
    assert "ignored: the arguments 'star,5'" in read(script, arguments="star,5")[1]
    parser = "import argparse; argparse.ArgumentParser().parse_known_args()"
    assert "ignored" not in read(parser + script, arguments="star,5")[1]


@pytest.mark.long
def test_a_chosen_topo_gets_the_arguments_unless_the_file_reads_them(read):
    script = STAR + MAIN.replace("Star(3)", "Star(int(sys.argv[1]))")
    assert read(script, which="Star", arguments="5")[0].nodes == 5
    assert read("seed = sys.argv[1:]" + script, which="Star", arguments="5")[0].nodes == 2


@pytest.mark.long
def test_arguments_reach_a_topo_as_with_mn(shell, write):
    topos = STAR + "topos = {'small': lambda size: Star(size), 'large': Star}"
    assert "small: 3 hosts" in shell(topos, "3")[1]
    assert "large: 4 hosts" in shell(topos, "--topo", "large,size=4")[1]
    settings = [f"topology={write(topos)}", "topology.arguments=large,3,0.5"]
    graph = experiment.load("latency", settings=settings).cells[0].graph()
    assert [host.send.loss_ratio for host in graph.hosts] == [0.005] * 3


@pytest.mark.long
@pytest.mark.parametrize("wait", ["time.sleep(600)", "h1.cmd('sleep 600')"])
def test_a_long_measurement_is_not_waited_for(wait, read):
    graph, said = read(LAN % "" + wait, wait_s=0.5)
    assert "cut off at the limit of 0.5 s after net.start()" in graph.left_out[0]
    assert (
        "read after 0.5 s\nmine.py: ignored: everything that the script does after mine.py: line 18"
    ) in said


@pytest.mark.ci_cases(1)
@pytest.mark.long
@pytest.mark.parametrize("wait", ["time.sleep(1)", "h1.cmd('sleep 1')"])
def test_a_script_that_changes_a_link_after_the_time_limit_is_rejected(wait, write):
    name = write(LAN % "cls=TCLink" + f"{wait}\nlink.intf1.config(loss=50)\nCLI(net)")
    with pytest.raises(GraphError, match=r"line 19 changes a link, .*\(raise topology\.wait_s\)"):
        catalog.build(name, wait_s=0.3)
    assert catalog.build(name, wait_s=5).path_loss(0, 1) == 0.5


@pytest.mark.long
def test_a_rejected_script_is_not_said_to_be_approximated(write):
    name = write(LAN % "" + "h1.cmd('ip route flush all')")
    with pytest.warns(Notice) as said, pytest.raises(GraphError, match="there is no route"):
        catalog.build(name)
    assert "approximated" not in "".join(str(each.message) for each in said)
    with pytest.warns(Notice, match="approximated"):
        catalog.build(name, approximate=True)


@pytest.mark.ci_cases(2)
@pytest.mark.long
@pytest.mark.parametrize(
    "command",
    ["-s qdisc show", "qdisc change dev s1-eth1 root netem loss 5%", "qdisc show dev s1-eth1"],
)
def test_a_link_that_is_removed_during_a_call_of_tc_does_not_end_the_script(shell, command):
    steps = f"""
from testbed.emulator.shell import tc_emulation
exists = tc_emulation.Device.exists
def exists_for_the_last_time(device):
    tc_emulation.Device.exists = exists
    found = exists(device)
    net.delLink(link)
    return found
tc_emulation.Device.exists = exists_for_the_last_time
os.system("tc {command}")
print("continued")
"""
    status, said = shell(LAN % "loss=1" + steps)
    assert (status, "continued" in said) == (0, True), said


@pytest.mark.long
def test_the_prompt_takes_a_host_with_a_hyphen_in_its_name(shell):
    script = (LAN % "").replace('"h1"', '"link-1"').replace('"h2"', '"web-2"') + "CLI(net)"
    shell(script, typed="link-1 ping -c1 -W20 web-2 > answer\n")
    assert "1 received" in Path("answer").read_text()


@pytest.mark.long
def test_neither_the_time_before_the_start_nor_short_commands_count(read):
    script = (LAN % "").replace("net.start()", "net.build(); time.sleep(0.6); net.start()")
    commands = """
end = time.monotonic() + 1
while time.monotonic() < end:
    h1.cmd("ip route")
h1.cmd("tc qdisc add dev h1-eth0 root netem loss 50%")
"""
    graph, _ = read(script + commands, wait_s=0.5)
    assert (graph.hosts[0].send.loss_ratio, graph.left_out) == (0.5, ())


@pytest.mark.long
def test_starting_all_switches_starts_the_time_limit(read):
    script = (LAN % "").replace("net.start()", "net.build(); s1.start([])")
    assert "read after 0.2 s" in read(script + "time.sleep(600)", wait_s=0.2)[1]


@pytest.mark.long
def test_a_cpu_limit_stops_a_script_but_is_no_part_of_its_topology(read, shell):
    script = "from mininet.node import CPULimitedHost\n"
    script += PAIR % ("cls=CPULimitedHost, cpu=0.5", "")
    assert "CPU limits (h1)" in read(script)[1]
    status, said = shell(script)
    assert status == 2 and "h1: cpu = 0.5" in said


@pytest.mark.long
def test_parts_of_a_script_left_out_of_the_experiment_are_named(read):
    more = """
net.addHost("alone"), net.addController("c1", RemoteController)
h1.cmd("nft add table ip mine"), os.system("ovs-ofctl del-flows s1")
raise KeyError("result")
"""
    graph, said = read(LAN % "bw=1, enable_red=True" + more, approximate=True)
    assert "the rest of the script, after KeyError in mine.py: line 21" in graph.left_out
    for part in ("(alone)", "(c1:", "rules (h1)", "ovs-ofctl", "KeyError", "enable_red"):
        assert part in said.partition("ignored")[2]


@pytest.mark.ci_cases(1)
@pytest.mark.long
@pytest.mark.parametrize("module", ["topologies", "testbed", "topologies.topo"])
def test_a_script_s_own_module_wins_over_ours(module, shell, read):
    file = Path(module.replace(".", "/") + ".py")
    file.parent.mkdir(exist_ok=True)
    file.write_text(IMPORTS + STAR)
    script = f"from {module} import Star\nprint(len(Mininet(Star(3)).hosts), 'nodes')"
    assert "3 nodes" in shell(script)[1]
    assert read(script)[0].nodes == 3


@pytest.mark.long
def test_the_fields_of_an_impairment_are_taken(read):
    graph, _ = read(LAN % "loss_ratio=0.2, burst_packets=4, delay_ms=5, queue_packets=30")
    wanted = Impairment(loss_ratio=0.2, burst_packets=4, delay_ms=5, queue_packets=30)
    assert graph.hosts[0].send == wanted


@pytest.mark.long
def test_numbers_that_mininet_takes_are_taken(read):
    graph, _ = read(LAN % "loss=0.00005, delay='10MS', jitter='5.ms', bw=0, max_queue_size=88.2")
    wanted = Impairment(loss_ratio=0.00005 / 100, delay_ms=10, jitter_ms=5, queue_packets=88)
    assert graph.hosts[0].send == wanted


@pytest.mark.long
def test_an_error_in_the_shell_is_one_line(shell):
    assert shell("1 / 0") == (1, "mine.py: line 9: ZeroDivisionError: division by zero\n")


@pytest.mark.long
def test_our_fan_out_is_lowered_for_two_hosts_and_the_user_s_is_not(write):
    settings = [f"topology={write(STAR)}"]
    with pytest.warns(Notice, match="fan_out is lowered from 2 to 1, because mine has 2 hosts"):
        cells = experiment.load("latency", settings=settings).cells
    assert [cell.options["fan_out"] for cell in cells] == [1, 1]
    with pytest.raises(UsageError, match="fan_out=2"):
        experiment.load("latency", settings=[*settings, "fan_out=2"], reread=False)


@pytest.mark.long
def test_a_script_is_read_without_the_programs_of_mininet(read, monkeypatch, tmp_path):
    for name in ("sh", "bash", "env", "stty", "mount", "unshare", "setsid", "nsenter", "grep"):
        Path(name).symlink_to(shutil.which(name))
    monkeypatch.setenv("PATH", str(tmp_path))
    monkeypatch.setattr(lab.init_process, "complete_environment", lambda: None)
    graph, said = read(LAN % "bw=3" + "net.pingAll(), h1.cmd('ifconfig'), h1.pexec('route')")
    assert graph.hosts[0].send.rate_mbit == 3
    assert "ignored: its calls of ifconfig, route" in said


@pytest.mark.long
def test_python_takes_a_topo_with_its_classes(tmp_path):
    topo = SingleSwitchTopo(3, sopts={"cls": OVSSwitch})
    topo.addLink(topo.addHost("deaf"), "s1", cls=partial(TCLink, params2={"loss": 100}))
    with pytest.warns(Notice, match="SingleSwitchTopo: 4 hosts, 1 switch, 100% loss on 1 link"):
        result = testbed.simulate("latency", topology=topo, repeats=2, seed=1, results=tmp_path)
    received = result.access_links.query("source == 's1'").groupby("target")["packets"].sum()
    assert [*received.index[received == 0]] == ["deaf"]
    assert re.search(r"busiest links with \w+, .*:( \w+-s1 [\d.]+,?){4}", "".join(result.notes))


CHANGES = """
here = os.path.dirname(__file__)
open("emptied", "w").close()
os.remove(f"{here}/removed")
os.rename("renamed", "new")
subprocess.run(f"echo 0 >> {here}/appended", shell=True, check=True)
assert open("new").read() + open("appended").read() == "42420\\n"
"""
FILES = dict.fromkeys(("appended", "emptied", "removed", "renamed"), "42")


def data_files():
    return {file.name: file.read_text() for file in Path().iterdir() if not file.suffix}


@pytest.mark.long
def test_reading_a_script_changes_no_file_but_the_shell_does(write, shell):
    for name, text in FILES.items():
        Path(name).write_text(text)
    script = CHANGES + LAN % "" + "h1.cmd('echo 0 > of_host')"
    with pytest.warns(Notice, match=r"changes to files \(appended, emptied, new, of_host, removed"):
        assert catalog.build(write(script)).nodes == 2
    assert data_files() == FILES
    shell(script)
    assert data_files().items() >= {"emptied": "", "new": "42", "appended": "420\n"}.items()


@pytest.mark.long
def test_a_script_can_log_into_a_tmp_with_a_mount_below_it(write):
    def read():
        namespaces.mount("tmpfs", folder, "tmpfs")
        return catalog.build(write(f"open({log.name!r}, 'a').write('1')\n" + LAN % "")).nodes

    with TemporaryDirectory(dir="/tmp") as folder, NamedTemporaryFile(dir="/tmp") as log:
        assert (lab.call(read), log.read()) == (2, b"")


@pytest.mark.long
def test_custom_overrides_the_options_of_a_link_as_in_mininet(write):
    script = """
from mininet.link import TCLink
from mininet.util import custom
class Net(Topo):
    def build(self):
        switch = self.addSwitch("s1")
        self.addLink(self.addHost("h1"), switch)
        self.addLink(self.addHost("h2"), switch, cls=custom(TCLink, loss=50), loss=10)
"""
    assert catalog.build(write(script)).path_loss(0, 1) == 0.5


@pytest.mark.long
def test_a_router_whose_class_fails_still_forwards(write):
    script = """
from mininet.node import Node
class Plain(Node):
    def config(self, **params):
        super().config(**params)
        self.cmd("echo 1 > /proc/sys/net/ipv4/ip_forward")
class Broken(Plain):
    def config(self, **params): open("r2.conf")
class Net(Topo):
    def build(self):
        self.addLink(self.addHost("h1"), self.addNode("r1", cls=Plain))
        self.addLink(self.addHost("h2"), self.addNode("r2", cls=Broken))
        self.addLink("r1", "r2")
"""
    assert catalog.build(write(script), approximate=True).nodes == 2


@pytest.mark.long
def test_a_file_beside_a_mount_is_not_changed_either(write):
    """No overlay can lie on such a folder."""

    def read():
        Path("mounted").mkdir()
        namespaces.mount("tmpfs", "mounted", "tmpfs")
        for name in ("data", "mounted/data"):
            Path(name).write_text("42")
        catalog.build(write(LAN % "" + "os.system('rm data mounted/data')"))
        return [Path(name).read_text() for name in ("data", "mounted/data")]

    assert lab.call(read) == ["42", "42"]


@pytest.mark.long
def test_a_folder_that_vanishes_while_a_script_is_read_is_no_error(write, monkeypatch, tmp_path):
    list_folders = discarded_writes._find_mount_free_folders
    monkeypatch.setattr(
        discarded_writes,
        "_find_mount_free_folders",
        lambda *args: [*list_folders(*args), tmp_path / "gone"],
    )
    assert catalog.build(write(LAN % "")).subnets


@pytest.mark.ci_cases(2)
@pytest.mark.long
@pytest.mark.parametrize(
    "use",
    [
        "class Net(Topo):\n    def build(self):\n        add(self, Broken)",
        "net = Mininet(host=partial(Broken))\nadd(net, None)\nnet.start()",
    ],
)
@pytest.mark.parametrize(
    "method",
    [
        "def config(self, **params): open('r1.conf')",
        "def __init__(self, name, **params): sys.exit('no r1.conf')",
        "def __init__(self, name, needed, **params): pass",
    ],
)
def test_a_node_class_that_fails_is_replaced_by_a_plain_one(write, method, use):
    script = f"""
from mininet.node import Host
class Broken(Host):
    {method}
def add(net, cls):
    switch = net.addSwitch("s1")
    for name in ("h1", "h2", "h3"):
        net.addLink(net.addHost(name, cls=cls), switch)
{use}
"""
    with pytest.raises(GraphError, match="the node class Broken failed"):
        catalog.build(name := write(script))
    with pytest.warns(Notice, match="ignored: the node class Broken, which is replaced by a stand"):
        assert catalog.build(name, approximate=True).nodes == 3


SEND = """
import json
for node in (h1, h2):
    node.cmd("sysctl net.ipv6.conf.all.disable_ipv6=1")

def send(datagrams):
    # In portions, so that no buffer on the way overflows. Each frame has 100 bytes.
    for _ in range(datagrams // 100):
        before = counted()
        h1.cmd("for n in {1..100}; do printf %58s > /dev/udp/10.0.0.2/9; done")
        wait_for(lambda: counted() >= before + 100)

def wait_for(condition):
    deadline = time.monotonic() + 60
    while not condition():
        assert time.monotonic() < deadline, h1.cmd("tc -s qdisc")

def counted():
    netem = json.loads(h1.pexec("tc -s -j qdisc show dev h1-eth0")[0])[-1]
    assert netem["kind"] == "netem"
    return netem["packets"] + netem["drops"] + netem["qlen"]
"""
COUNTERS = r"Sent (\d+) bytes (\d+) pkt \(dropped (\d+),.*\s+backlog (\w+) (\d+)p"


@pytest.mark.thorough
@pytest.mark.long
def test_tc_has_netem_s_default_limit_and_counters(shell):
    steps = """
for command, datagrams in [
    ("add dev h1-eth0 root netem loss 100%", 100),
    ("change dev h1-eth0 root netem delay 200s", 1100),
    ("del dev h1-eth0 root", 0),
    ("add dev h1-eth0 root netem delay 1ms", 100),
]:
    h1.cmd("tc qdisc", command)
    send(datagrams)
    wait_for(lambda: "1ms" not in command or " 100 pkt" in h1.cmd("tc -s qdisc show dev h1-eth0"))
    print(h1.cmd("tc -s qdisc show dev h1-eth0"))
"""
    _, output = shell(LAN % "" + SEND + steps)
    assert re.findall(COUNTERS, output) == [
        ("0", "0", "100", "0b", "0"),
        ("0", "0", "200", "100000b", "1000"),
        ("0", "0", "0", "0b", "0"),
        ("10000", "100", "0", "0b", "0"),
    ], output


@pytest.mark.long
def test_tc_shows_the_queue_of_a_tclink_and_leaves_it_full(shell):
    steps = """
link.intf1.config(bw=0.00001, delay="1ms", max_queue_size=50)
h1.cmd("for n in {1..300}; do printf %58s > /dev/udp/10.0.0.2/9; done")
print(h1.cmd("tc qdisc show; tc -s qdisc show dev h1-eth0"))
link.intf1.config(bw=10, delay="30ms")
print(h1.cmd("tc qdisc show"))
h1.cmd("tc qdisc add dev h1-eth0 root netem limit 100")
"""
    _, output = shell(LAN % "cls=TCLink" + SEND + steps)
    assert "qdisc netem 10: parent 5:1 limit 50 delay 1ms" in output
    htb, netem = re.findall(COUNTERS, output)
    assert htb == netem and int(netem[2]) > 0 and int(netem[4]) >= 49
    assert "qdisc netem 10: dev h1-eth0 parent 5:1 limit 1000 delay 30ms" in output
    assert re.search("limit 100` (failed|replaces htb and netem on h1-eth0)", output)


OVERFLOW = """
import signal, socket
from testbed.emulator.kernel.namespaces import in_netns
pids = (net.shaping or link.cable.shaping).pids
for pid in pids:
    os.kill(pid, signal.SIGSTOP)
with in_netns(net["h1"].netns):
    for _ in range(120):  # a queued datagram occupies its socket
        with socket.socket(type=socket.SOCK_DGRAM) as sender:
            for _ in range(50):
                sender.sendto(bytes(1000), (net["h2"].IP(), 9))
for pid in pids:
    os.kill(pid, signal.SIGCONT)
"""
OF_GRAPH = """
import testbed.emulator
from tests.network.traffic import Impairment, two_subnets
net = testbed.emulator.Network(two_subnets(4, h2=Impairment(delay_ms=1)))
net.start()
"""


@pytest.mark.ci_cases(2)
@pytest.mark.long
@pytest.mark.parametrize(
    ("start", "end"),
    [
        (LAN % "delay='1ms'", "net.stop(); print('continued')"),
        (LAN % "delay='1ms'", "print('continued')"),
        (LAN % "delay='1ms'", "for intf in link.intf1, link.intf2: intf.config(loss=0)"),
        (OF_GRAPH, "net.stop()"),
    ],
    ids=["stopped", "left running", "reconfigured", "graph"],
)
def test_packets_that_the_emulation_loses_fail_the_script(shell, monkeypatch, start, end):
    if not problem("netem"):
        pytest.skip("netem delays packets in the kernel")
    monkeypatch.setattr(nfqueue, "_BUFFER_BYTES", 1 << 16)
    status, said = shell(start + OVERFLOW + end)
    assert (status, said.count("could not keep up")) == (1, 1), said
    assert ("continued" in said) == ("continued" in end)


@pytest.mark.long
def test_tc_prints_the_options_of_netem(shell):
    steps = """
h1.cmd("tc qdisc add dev h1-eth0 root netem rate 1.5mbit reorder 25 loss 50 delay 8000 4ms")
h2.cmd("tc qdisc add dev h2-eth0 root netem duplicate 1 loss gemodel 10 40 limit 7")
print(h1.cmd("tc qdisc"), h2.cmd("tc qdisc"), h1.cmd("tc -j qdisc show dev h1-eth0"))
"""
    _, output = shell(LAN % "" + steps)
    output = re.sub(r' seed \d+|"seed":\d+,', "", output)
    assert "limit 1000 delay 8ms  4ms loss 50% reorder 25% rate 1500Kbit gap 1" in output
    assert "limit 7 loss gemodel p 10% r 40% 1-h 100% 1-k 0% duplicate 1%" in output
    assert (
        '"options":{"limit":1000,"delay":{"delay":0.008,"jitter":0.004,"correlation":0},'
        '"loss-random":{"loss":0.5,"correlation":0},"reorder":{"reorder":0.25,"correlation":0},'
        '"rate":{"rate":187500,"packetoverhead":0,"cellsize":0,"celloverhead":0},'
        '"ecn":false,"gap":1}'
    ) in output


@pytest.mark.long
def test_netem_for_one_destination_works_or_is_refused_with_another_way(shell):
    steps = """
h1.cmd("tc qdisc add dev h1-eth0 root handle 1: htb default 1")
h1.cmd("tc class add dev h1-eth0 parent 1: classid 1:3 htb rate 100mbit")
h1.cmd("tc qdisc add dev h1-eth0 parent 1:3 netem delay 50ms")
"""
    status, output = shell(LAN % "" + steps)
    refused = bool(problem("netem"))
    assert (bool(status), "a table of regions" in output) == (refused, refused)


PAIR = """
class Pair(Topo):
    def build(self):
        switch = self.addSwitch("s1")
        self.addHost("h1", %s)
        self.addLink("h1", switch, %s)
        self.addLink(self.addHost("h2"), switch)
"""


@pytest.mark.long
def test_spellings_that_mininet_takes_are_taken(read):
    link = "delay='5ms 1ms 25% distribution normal', addr2='2:0:0:0:1:010'"
    host = read(PAIR % ("mac='2:0:0:0:0:a', ip='10.0.0.011/8'", link))[0].hosts[0]
    assert (host.mac, str(host.address)) == ("02:00:00:00:00:0a", "10.0.0.9")
    assert host.send == Impairment(delay_ms=5, jitter_ms=1, jitter_distribution="normal")
    assert "ignored: mac = '0:0:0:0:0:0' of h1" in read(PAIR % ("mac='0:0:0:0:0:0'", ""))[1]


@pytest.mark.ci_cases(1)
@pytest.mark.long
@pytest.mark.parametrize(
    ("host", "link", "message"),
    [
        ("mac='2:0:0:0:0:g'", "", "line 13: h1: mac = '2:0:0:0:0:g': write"),
        ("ip='10.0.0.08/24'", "", "line 13: h1: ip = '10.0.0.08': write"),
        ("", "params1={'ip': '10.0.0.1/33'}", "line 14: h1: ip = '10.0.0.1/33': give"),
        ("", "delay='5m'", "line 14: h1-eth0: delay = '5m': use"),
    ],
)
def test_a_wrong_value_is_named_with_its_line_and_node(host, link, message, write, shell):
    with pytest.raises(GraphError, match=message):
        catalog.build(write(PAIR % (host, link)))
    assert message in shell(PAIR % (host, link))[1]


@pytest.mark.long
def test_a_topo_takes_lists_of_any_items(read):
    topo = PAIR % ("", "delay=delays[0], loss=(losses + [0])[0]")
    topo = topo.replace("(self)", "(self, delays=('1ms', '2ms'), losses=[1, 2])")
    assert read(topo, losses=[50])[0].hosts[0].send == Impairment(loss_ratio=0.5, delay_ms=1)


@pytest.mark.long
def test_a_topo_gets_a_number_as_it_was_given_although_its_default_is_a_list(read):
    topo = (PAIR % ("", "loss=losses")).replace("(self)", "(self, losses=(1, 2))")
    assert read(topo, losses=50)[0].hosts[0].send == Impairment(loss_ratio=0.5)


TRIANGLE = """
from mininet.node import OVSSwitch

class Quick(OVSSwitch):
    def attach(self, intf):  # the kernel's shortest delay, so the tree needs 4 s instead of 30
        os.system(f"ip link set {self} type bridge forward_delay 200")
        super().attach(intf)

net = Mininet(build=False, switch=Quick)
switches = [net.addSwitch(f"s{number}") for number in (1, 2, 3)]
for at, switch in enumerate(switches):
    net.addLink(net.addHost(f"h{at + 1}"), switch)
    net.addLink(switch, switches[at - 1])
"""
PING = "print(net['h1'].cmd('ping -c1 -W1 10.0.0.2'))"
STARTS = "net.build()\nfor switch in switches: switch.start([])\n"


@pytest.mark.long
@pytest.mark.parametrize(
    "rest",
    [
        STARTS + PING,
        "net.addSwitch('s4')\n" + STARTS + "CLI(net)",
    ],
    ids=["all switches", "some switches"],
)
def test_switches_that_start_one_by_one_wait_for_the_spanning_tree(shell, rest):
    status, said = shell(TRIANGLE + rest, typed=f"py {PING}\n")
    assert (status, said.count("switches form a loop")) == (0, 1), said
    assert "1 received" in said


@pytest.mark.long
@pytest.mark.parametrize("step", ["", ".cmd('true')"], ids=["namespaces", "shells"])
def test_the_limit_of_open_files_comes_with_its_remedy(shell, step):
    script = f"""
import resource
limit = len(os.listdir("/proc/self/fd")) + 30
resource.setrlimit(resource.RLIMIT_NOFILE, (limit, limit + %d))
net = Mininet()
for number in range(32):
    net.addHost(f"h{{number}}"){step}
"""
    status, said = shell(script % 0)
    assert status == 1
    assert said.endswith("; raise the limit of open files (`ulimit -Hn`) or use fewer hosts\n")
    assert shell(script % 200)[0] == 0  # the testbed raises a soft limit itself


@pytest.mark.long
@pytest.mark.in_lab
def test_the_notices_of_a_network_point_at_the_callers_line(write):
    with pytest.warns(Notice) as notices:
        testbed.Network(write(LAN % ""))
    assert {each.filename for each in notices if each.category is Notice} == {__file__}
