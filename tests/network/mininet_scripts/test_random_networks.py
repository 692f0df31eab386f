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
from topologies.file_reader_hook import OTHER_DRAWS, use_seed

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


@pytest.mark.thorough
def test_cells_sweeps_and_extensions_share_the_draws_of_a_seed():
    before = random.getstate(), np.random.get_state()[1].tolist()
    first = simulate(unused=[1, 2])
    simulate(unused=[1, 2], extend=first, repeats=3)
    seed = run_directory.load(first).manifest["seed"]
    testbed.sweep("latency", {"unused": [3, 4]}, simulate=True, seed=seed, workers=1, **SMALL)
    assert len(read_networks(Path("results"))) == 1
    assert read_networks(simulate(seed=seed + 1)) != read_networks(first)
    assert before == (random.getstate(), np.random.get_state()[1].tolist())


@pytest.mark.thorough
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


@pytest.mark.thorough
def test_the_class_of_a_topo_draws_from_the_seed():
    class Star(Topo):
        def build(self):
            random.seed()
            switch = self.addSwitch("s1")
            for n in range(4):
                self.addLink(self.addHost(f"h{n}"), switch, delay=f"{random.random()}ms")

    first, other = (simulate(topology=Star, seed=n) for n in (1, 2))
    extended = simulate(topology=Star, extend=first, repeats=3)
    assert read_networks(first) == read_networks(extended) != read_networks(other)


def build_with(delay, seed=1, **parameters):
    text = BUILD.replace("random.random() + numpy.random.rand()", delay)
    Path("mine.py").write_text(f"import time\n{text}")
    with use_seed(seed):
        return catalog.build("./mine.py", **parameters)


@pytest.mark.parametrize("generator", ["random.Random()", "numpy.random.default_rng()"])
def test_generators_without_a_seed_draw_from_the_experiments(generator):
    gap = f"abs({generator}.random() - {generator}.random())"
    first, again, other = build_with(gap), build_with(gap, unused=1), build_with(gap, seed=2)
    assert first.links == again.links != other.links
    assert first.left_out == (OTHER_DRAWS,)


def test_a_generator_keeps_its_own_seed():
    graph = build_with("random.Random(7).random() + numpy.random.RandomState(7).rand()")
    assert graph.links[0].up.delay_ms == random.Random(7).random() + np.random.RandomState(7).rand()


def test_a_seed_from_the_clock_is_named():
    (remark,) = build_with("random.seed(int(time.time())) or random.random()").left_out
    assert "cells may have different networks" in remark


def test_seeding_temporary_files_and_the_macs_of_mininet_are_no_draws():
    Path("plain.py").write_text(
        "import random, tempfile, numpy.random, mininet.topo\ntempfile.NamedTemporaryFile()\n"
        "random.seed(1)\ntopos = {'a': mininet.topo.MinimalTopo}"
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
