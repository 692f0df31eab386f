"""A user's file is a topology: what it may hold, and what an experiment makes of it."""

from __future__ import annotations

import json
import re
import subprocess
import sys
from collections.abc import Callable
from pathlib import Path

import pytest

import testbed
from testbed import experiment
from testbed.analysis.queries import networks
from testbed.emulator.shell import reading
from testbed.errors import UsageError
from topologies import catalog
from topologies.model.errors import GraphError

pytestmark = [pytest.mark.long, pytest.mark.filterwarnings("ignore::testbed.errors.Notice")]

Write = Callable[[str], str]

TOPO = """
from mininet.topo import Topo

class Office(Topo):
    def build(self, floors=2, loss=0, name="x"):
        self.addSwitch("r", dpid="9")
        for floor in range(floors):
            switch = self.addSwitch(f"s{floor}")
            self.addLink("r", switch)
            for desk in "ab":
                self.addLink(self.addHost(f"h{floor}{desk}"), switch, loss=loss)
"""
BY_HAND = """
import sys
from mininet.log import setLogLevel
from mininet.net import Mininet
from mininet.node import Controller, OVSKernelSwitch

def run():
    net = Mininet(controller=Controller, switch=OVSKernelSwitch)
    net.addController("c0")
    r = net.addHost("r", ip="10.1.0.254/24")
    r.cmd("sysctl net.ipv4.ip_forward=1")
    for name in ("h1", "h2"):
        host = net.addHost(name)
        link = net.addLink(host, r)
    net.start()
    raise AssertionError("the network was not started")

if __name__ == "__main__":
    setLogLevel("info")
    run()
"""
OURS = """
from topologies.graph import Impairment, Router, Shape, topology

@topology
def build(dear: int = 2) -> Shape:
    edges = [Router(f"r{n}", 1, "r0", Impairment(loss_ratio=n / 10)) for n in range(1, dear + 1)]
    return [Router("r0", 0, None), *edges], edges
"""


@pytest.fixture
def write(tmp_path: Path) -> Write:
    def file(text: str) -> str:
        path = tmp_path / "mine.py"
        path.write_text(text)
        return str(path)

    return file


def test_a_topo_has_its_own_size_and_parameters(write: Write) -> None:
    name = write(TOPO)
    assert catalog.find_fixed_size(name, {"floors": 3}) == 6
    graph = catalog.build(name, floors=3, loss=50, core="r")
    assert [host.name for host in graph.hosts] == ["h0a", "h0b", "h1a", "h1b", "h2a", "h2b"]
    assert {host.send.loss_ratio for host in graph.hosts} == {0.5}
    with pytest.raises(GraphError, match="nodes = 5: mine has 4 hosts; omit nodes"):
        catalog.build(name, hosts=5)
    with pytest.raises(GraphError, match="floors = 'many': give a whole number"):
        catalog.parse(name, {"floors": "many"})


def test_topos_for_mn_are_found_and_chosen(write: Write) -> None:
    name = write(
        TOPO + "topos = {'two': lambda: Office(2), 'three': lambda: Office(3)}\ncore = 'r'"
    )
    assert (
        catalog.find_fixed_size(name, {}),
        catalog.find_fixed_size(name, {"which": "three"}),
    ) == (4, 6)
    with pytest.raises(GraphError, match="which = 'tow': no such Topo; did you mean two"):
        catalog.build(name, which="tow")


def test_a_script_is_read_up_to_its_network(write: Write) -> None:
    graph = catalog.build(write(BY_HAND), approximate=True)
    assert (graph.core.name, [host.name for host in graph.hosts]) == ("r", ["h1", "h2"])


def test_a_network_that_starts_without_main_is_read_too(write: Write) -> None:
    started = "from testbed.emulator import Network\nNetwork(topo=Office(3)).start()\nraise OSError"
    assert catalog.find_fixed_size(write(TOPO + started), {"approximate": True}) == 6


def test_routers_of_our_topo_are_routers(write: Write) -> None:
    text = TOPO.replace("mininet.topo", "testbed.emulator.network").replace(
        'addSwitch("r", dpid="9")', 'addRouter("r")'
    )
    graph = catalog.build(write(text))
    assert (graph.core.name, [host.name for host in graph.hosts][::3]) == ("r", ["h0a", "h1b"])


def test_a_file_with_our_decorator_grows(write: Write) -> None:
    name = write(OURS)
    assert catalog.find_fixed_size(name, {}) is None
    graph = catalog.build(name, hosts=9, dear=3)
    assert (graph.name, graph.nodes) == ("mine", 9)
    assert [link.down.loss_ratio for link in graph.links] == [0.1, 0.2, 0.3]


def test_the_topology_on_the_page_about_networks_works(write: Write) -> None:
    page = Path(__file__).parents[3] / "docs" / "guides" / "networks.md"
    code = re.findall(r"```python\n(.*?)```", page.read_text(), re.DOTALL)[0]
    graph = catalog.build(write(code), hosts=8, buildings=4)
    assert [link.up.loss_ratio for link in graph.links] == [0, 0.2, 0, 0]


@pytest.mark.parametrize(
    ("text", "message"),
    [
        ("x = 1", "mine.py: neither creates a network nor defines a Topo"),
        ("import nothing", "mine.py: line 1: ModuleNotFoundError: No module named 'nothing'"),
        ("print('usage: N')\nexit(3)", 'line 2: SystemExit: 3, after "usage: N"; pass its arg'),
        ("x = (", r"mine.py: line 1: SyntaxError: '\(' was never closed"),
        (TOPO.replace("floors=2", "floors"), "Office: missing .*'floors'; write Office,FLOORS"),
        (TOPO.replace('"r", switch', "rooter, switch"), "mine.py: line 9: NameError: .*'rooter'"),
        (
            TOPO.replace('"r"', '"borderrouter"'),
            "borderrouter: .* 17 characters, but Linux allows 15",
        ),
        (OURS.replace("n / 10", "n / 0"), "mine.py: line 6: ZeroDivisionError"),
        (OURS.replace("n / 10", "exit(0)"), "mine.py: line 6: SystemExit: 0"),
        ("print 'lost'", "mine.py: line 1: this is Python 2 .*2to3"),
        ("\0".join("x = 1"), "mine.py: is UTF-16, .*save it as UTF-8"),
    ],
)
def test_a_file_without_a_topology_is_refused(write: Write, text: str, message: str) -> None:
    with pytest.raises(GraphError, match=message):
        catalog.build(write(text))


@pytest.mark.thorough
def test_an_experiment_uses_the_hosts_of_the_topo(write: Write) -> None:
    name = write(TOPO)
    loaded = experiment.load("latency", settings=[f"topology={name}", "topology.floors=2,3"])
    assert [(cell.protocol, cell.nodes) for cell in loaded.cells] == [
        *(("push", 4), ("push", 6)),
        *(("topology_aware", 4), ("topology_aware", 6)),
    ]
    with pytest.raises(UsageError, match="nodes = 5: mine has 4"):
        experiment.load("latency", settings=[f"topology={name}", "nodes=5"])


def test_two_topologies_of_one_name_are_refused(tmp_path: Path) -> None:
    (tmp_path / "star.py").write_text(OURS)
    with pytest.raises(UsageError, match=r"star and .*star.py are both called star; rename a file"):
        experiment.load("latency", settings=[f"topology=star,{tmp_path}/star.py", "nodes=8"])


def test_a_file_without_its_path_is_pointed_out(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    (tmp_path / "campus.py").write_text(OURS)
    monkeypatch.chdir(tmp_path)
    with pytest.raises(
        GraphError, match=r"unknown topology 'campus'; to use the file, write ./campus"
    ):
        catalog.build("campus")


def test_a_stored_run_needs_no_file(write: Write) -> None:
    name = write(TOPO)
    loaded = experiment.load("latency", settings=[f"topology={name}"])
    Path(name).unlink()
    (cell, _) = json.loads(json.dumps(loaded.manifest()))["cells"]
    assert cell["topology"] == "mine"
    assert networks.rebuild_graph(cell) == loaded.cells[0].graph()


def test_a_router_may_have_the_name_of_mininets_controller(write: Write) -> None:
    name = write("""
from testbed.emulator import Topo

class Star(Topo):
    def build(self):
        router = self.addRouter("c0")
        for host in ("h1", "h2"):
            self.addLink(self.addHost(host), router)
""")
    assert catalog.build(name).cores == {"c0"}


SITES = """
from testbed.emulator import Topo

class Sites(Topo):
    def build(self):
        west, east = self.addRouters("west", "east")
        self.addLink(west, east)
        self.addLink(self.addHost("h1", ip="10.3.0.1/24"), west)
        self.addLink(self.addHost("h2", ip="{address}"), east)
"""


def test_an_address_that_the_kernel_rejects_is_explained(write: Write) -> None:
    with pytest.raises(GraphError, match="multicast or loopback address; choose another one"):
        catalog.build(write(SITES.format(address="224.1.0.5/24")))


@pytest.mark.parametrize("address", ["10.3.0.2/24", "10.4.0.255/24"])
def test_an_approximation_replaces_addresses_that_cannot_work(write: Write, address: str) -> None:
    name = write(SITES.format(address=address))
    with pytest.raises(GraphError, match="there is no route"):
        catalog.build(name)
    graph = catalog.build(name, approximate=True)
    assert {host.name for host in graph.hosts} == {"h1", "h2"}
    assert "its addresses (the experiment chooses others)" in graph.left_out


SIZED = """
from testbed.emulator import Topo

class Sized(Topo):
    def build(self, {parameters}):
        self.addRouter("r")
        for lan in "s1", "s2":
            self.addLink(self.addSwitch(lan), "r")
        for n in range({hosts}):
            self.addLink(self.addHost(f"h{{n}}"), f"s{{n % 2 + 1}}")
"""


def sizes_of(name: str, *settings: str) -> list[int]:
    loaded = experiment.load(
        "latency", protocols=["push"], settings=[f"topology={name}", *settings]
    )
    return [cell.graph().nodes for cell in loaded.cells]


@pytest.mark.ci_cases(2)
@pytest.mark.parametrize(
    ("parameters", "hosts", "setting"),
    [
        ("hosts=4", "hosts", "nodes=4,6"),
        ("hosts", "hosts", "nodes=4,6"),
        ("nodes=8", "nodes", "nodes=4,6"),
        ("hosts_per_lan=2", "2 * hosts_per_lan", "nodes=4,6"),
        ("hosts=8", "hosts", "topology.hosts=4,6"),
        ("core=8", "core", "topology.core=4,6"),
        ("many=None", "many or 2", "many=4,6"),
        ("more=False", "4 + 2 * more", "more=[false,true]"),
        ("share=1", "int(4 * share)", "share=1,1.5"),
    ],
)
def test_any_parameter_sizes_a_topo(
    write: Write, parameters: str, hosts: str, setting: str
) -> None:
    assert sizes_of(write(SIZED.format(parameters=parameters, hosts=hosts)), setting) == [4, 6]


def test_a_size_that_no_value_gives_is_refused(write: Write) -> None:
    name = write(SIZED.format(parameters="n=2", hosts="2 * n"))
    with pytest.raises(UsageError, match="nodes = 5: n=2 gives 4 hosts and n=3 gives 6 hosts"):
        sizes_of(name, "nodes=5")


@pytest.mark.thorough
def test_a_script_gets_piped_answers_each_time_that_it_runs(write: Write) -> None:
    name = write("LANS = int(input('How many? '))\n" + TOPO.replace("(floors)", "(LANS * floors)"))
    code = (
        "import testbed.api; from topologies import catalog; "
        f"print([catalog.build({name!r}, floors=floors).nodes for floors in (1, 2)])"
    )
    done = subprocess.run(
        [sys.executable, "-c", code], input=b"3\n", capture_output=True, check=True
    )
    assert done.stdout == b"[6, 12]\n"


@pytest.mark.thorough
def test_a_validation_reads_each_size_once(write: Write, monkeypatch: pytest.MonkeyPatch) -> None:
    name, requests = write(SIZED.format(parameters="hosts=4", hosts="hosts")), []
    read = reading.read
    monkeypatch.setattr(reading, "read", lambda request: requests.append(request) or read(request))
    monkeypatch.chdir(Path(name).parent)
    small = {"topology": name, "nodes": [4, 6], "repeats": 2, "rounds": 5}
    testbed.validate(["C1", "C11"], variant="quick", simulate=True, **small)
    assert [request.values for request in requests] == [(), (("hosts", 6),)]


def test_a_host_that_only_bridges_is_a_switch(write: Write) -> None:
    script = """
from mininet.net import Mininet
net = Mininet(controller=None)
bridge, router = net.addHost("br", ip=None), net.addHost("r", ip=None)
for lan in 1, 2:
    bridge.cmd(f"ip link add lan{lan} up type bridge")
    links = [net.addLink(bridge, router, params2={"ip": f"10.0.{lan}.9/24"})]
    for n in 1, 2:
        host = net.addHost(f"h{lan}{n}", ip=f"10.0.{lan}.{n}/24", defaultRoute=f"via 10.0.{lan}.9")
        links.append(net.addLink(bridge, host))
    for link in links:
        bridge.cmd(f"ip link set {link.intf1} master lan{lan}")
net.start()
router.cmd("echo 1 > /proc/sys/net/ipv4/ip_forward")
"""
    graph = catalog.build(write(script))
    assert (graph.cores, graph.groups(0)) == ({"r"}, (range(2), range(4)))
