"""A topology file draws from the experiment's seed."""

from __future__ import annotations

import json
import random
from pathlib import Path

import numpy as np
import pytest
from mininet.topo import Topo

import testbed
from testbed.records import run_directory
from testbed.records.checkpoints import Checkpoints
from topologies import catalog
from topologies._hooks import OTHER_DRAWS

pytestmark = [
    pytest.mark.network,
    pytest.mark.long,
    pytest.mark.filterwarnings("ignore::testbed.errors.Notice"),
]

BUILD = """import random, numpy
from topologies.graph import Impairment, Router, topology

@topology
def build(unused: int = 0):
    link = Impairment(delay_ms=random.random() + numpy.random.rand())
    routers = [Router("r0", level=0), Router("r1", level=1, parent="r0", link=link)]
    return routers, routers
"""
SMALL = {"protocol": "push", "topology": "./mine.py", "nodes": 4, "repeats": 2, "plots": False}


@pytest.fixture(autouse=True)
def _write_topology(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    Path("mine.py").write_text(BUILD)


def simulate(**settings):
    return testbed.simulate("latency", **SMALL | settings).run_dir


def read_networks(folder):
    manifests = (json.loads(path.read_text()) for path in folder.rglob("manifest.json"))
    cells = [cell for manifest in manifests for cell in manifest["experiment"]["cells"]]
    assert all(OTHER_DRAWS in cell["left_out"] for cell in cells)
    return {cell["network"] for cell in cells}


def test_cells_sweeps_and_extensions_share_the_draws_of_a_seed():
    before = random.getstate(), np.random.get_state()[1].tolist()
    first = simulate(unused=[1, 2])
    simulate(unused=[1, 2], extend=first, repeats=3)
    seed = run_directory.load(first).manifest["seed"]
    testbed.sweep("latency", {"unused": [3, 4]}, simulate=True, seed=seed, workers=1, **SMALL)
    assert len(read_networks(Path("results"))) == 1
    assert read_networks(simulate(seed=seed + 1)) != read_networks(first)
    assert before == (random.getstate(), np.random.get_state()[1].tolist())


def test_a_resumed_run_finds_its_seed(monkeypatch):
    add = Checkpoints.add

    def interrupt(*args, **params):
        add(*args, **params)
        raise KeyboardInterrupt

    with monkeypatch.context() as patch:
        patch.setattr(Checkpoints, "add", interrupt)
        for seed in (5, 6):
            with pytest.raises(KeyboardInterrupt):
                simulate(unused=[1, seed], seed=seed)
    resumed = simulate(unused=[1, 5], resume=True)
    assert resumed.name.endswith("-5") and len(read_networks(resumed)) == 1


def test_the_class_of_a_topo_draws_from_the_seed():
    class Star(Topo):
        def build(self):
            random.seed()
            switch = self.addSwitch("s1")
            for n in range(4):
                self.addLink(self.addHost(f"h{n}"), switch, delay=f"{random.random()}ms")

    first, again, other = (read_networks(simulate(topology=Star, seed=n)) for n in (1, 1, 2))
    assert first == again != other


def test_seeding_and_the_macs_of_mininet_are_no_draws():
    Path("plain.py").write_text(
        "import random, mininet.topo\nrandom.seed(1)\ntopos = {'a': mininet.topo.MinimalTopo}"
    )
    assert catalog.build("./plain.py").left_out == ()


def test_a_lossy_link_does_not_shift_later_draws():
    Path("script.py").write_text("""import random, sys
from mininet.link import TCLink
from mininet.net import Mininet
net = Mininet(link=TCLink)
switch = net.addSwitch("s1")
net.addLink(net.addHost("h1"), switch, loss=int(sys.argv[1]))
net.addLink(net.addHost("h2"), switch, delay=f"{random.random()}ms")
net.start()
""")
    plain, lossy = (catalog.build("./script.py", arguments=loss) for loss in "05")
    assert plain.hosts[1].send == lossy.hosts[1].send
