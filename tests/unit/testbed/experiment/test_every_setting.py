"""Each parameter of a topology, a link or a fault takes effect, or is refused or named as left out.

The tests walk the catalogs, so a new parameter fails here until it has a value to try.
"""

import json
import warnings
from dataclasses import fields, replace

import pandas as pd
import pytest

from agents import registry
from testbed import experiment
from testbed.cli import main
from testbed.errors import Notice, UsageError
from testbed.evaluation.rows import cell_summary
from testbed.experiment import faults
from testbed.experiment.faults import sampling, weather
from testbed.experiment.faults.kinds import KINDS, WHEN
from testbed.simulator.events.engine import Simulation
from testbed.simulator.events.fault_injector import SimulatedFaultInjector
from testbed.simulator.events.unicast_paths import Network
from topologies import catalog
from topologies.graph import PERFECT, Graph, Impairment, Router, topology

pytestmark = pytest.mark.long

OWN_DELAYS = """
from topologies.graph import Impairment, Router, topology

@topology
def build():
    edges = [Router(f"r{n}", 1, "r0", Impairment(delay_ms=10 * n)) for n in (1, 2)]
    return [Router("r0", 0, None), *edges], edges
"""
TRIED = {
    "hosts": 64,
    "hosts_per_subnet": 8,
    "weights": "s1=3",
    "loss_ratio": 0.2,
    "loss": "per_link",
    "link_loss_ratio": 0.3,
    "access_delay_ms": 3,
    "core_delay_ms": 3,
    "lan": "switched",
    "grouping": "subnets",
    "links": "h1 delay_ms=7",
    "host_classes": "20% rate_mbit=5",
    "routing": "direct",
    "spines": 3,
    "leaves": 3,
    "k": 6,
    "subnets": 3,
    "depth": 3,
    "fan_out": 3,
    "branches": "2x3",
    "level1": "delay_ms=7",
    "neighbours": 20,
    **dict.fromkeys(("access", "access_up", "core", "core_up"), "duplicate_ratio=0.1"),
}
FIELDS = {
    "loss_ratio": 0.3,
    "burst_packets": 8,
    "bad_loss_ratio": 0.9,
    "good_loss_ratio": 0.01,
    "delay_ms": 9,
    "jitter_ms": 2,
    "jitter_distribution": "normal",
    "jitter_correlation": 0.5,
    "reorder_ratio": 0.1,
    "duplicate_ratio": 0.1,
    "corrupt_ratio": 0.1,
    "rate_mbit": 10,
    "queue_packets": 5,
}
COMPANY = "loss_ratio=0.2,burst_packets=4,delay_ms=5,jitter_ms=1"
"""Fields without which others are refused."""


@pytest.mark.parametrize("name", catalog.names())
def test_each_parameter_of_a_topology_changes_the_network(name):
    for parameter in catalog.arguments(name):
        if parameter.name == "grouping" and name not in ("chain", "fat_tree", "hierarchy"):
            continue  # the others have no level between a subnet and all hosts
        if parameter.name == "weights" and name in ("grid", "random_geometric"):
            continue  # they have one subnet
        base = {"loss_ratio": 0.1} | ({} if parameter.name == "hosts_per_subnet" else {"hosts": 40})
        key = "level0" if (name, parameter.name) == ("ring", "level1") else parameter.name
        changed = base | {key: TRIED[parameter.name]}  # all routers of a ring are its core
        assert catalog.build(name, **changed) != catalog.build(name, **base), parameter.name


@pytest.mark.parametrize("field", [field.name for field in fields(Impairment)])
@pytest.mark.parametrize("key", ["access", "access_up", "core", "core_up", "level1", "links"])
def test_each_field_reaches_a_link_that_sets_another_one(key, field):
    own = Impairment(rate_mbit=1) if field == "delay_ms" else Impairment(delay_ms=30)

    @topology
    def build():
        edge = Router("r1", 1, "r0", own)
        return [Router("r0", 0, None), edge], [edge]

    graph = build(**{key: f"{'r1 ' * (key == 'links')}{COMPANY},{field}={FIELDS[field]}"})
    way = graph.hosts[0].send if key.startswith("access") else graph.links[0].up
    assert getattr(way, field) == FIELDS[field]


def test_a_link_keeps_the_fields_that_it_sets():
    common = Impairment(loss_ratio=0.1, burst_packets=4, delay_ms=5)
    own = [Impairment(delay_ms=30), Impairment(loss_ratio=1), PERFECT]
    routers = [Router("r0", 0, None), *(Router(f"e{n}", 1, "r0", own[n]) for n in range(3))]
    graph = Graph.grow("x", routers, [(edge.name, 1) for edge in routers[1:]], across=common)
    dead = Impairment(loss_ratio=1, delay_ms=5)
    assert [link.up for link in graph.links] == [replace(common, delay_ms=30), dead, PERFECT]


@pytest.mark.parametrize(
    "settings",
    [
        ["topology=./own.py", "core_delay_ms=50"],
        ["core=delay_ms=20", "core_delay_ms=50"],
        ["access=burst_packets=5"],
        ["links=r1"],
    ],
)
def test_an_impairment_that_changes_no_link_is_named(settings, tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    (tmp_path / "own.py").write_text(OWN_DELAYS)
    with pytest.warns(
        Notice, match=f"{settings[-1].partition('=')[0]} = .*has no effect on any link"
    ):
        experiment.load("latency", settings=["nodes=8", "loss_ratio=0", *settings])


@pytest.mark.filterwarnings("error")
def test_bursts_that_only_some_cells_have_are_no_warning():
    settings = ["nodes=8", "loss_ratio=0,0.2", "access=burst_packets=5"]
    cells = experiment.load("latency", settings=settings, protocols=["push"]).cells
    assert [cell.graph().hosts[0].receive.burst_packets for cell in cells] == [None, 5]


OF_FAULTS = {
    "at_s": (1.0, 2.0),
    "at_round": (1.0, 2.0),
    "at_infected": (0.2, 0.4),
    "between_rounds": ([1, 2], [3, 4]),
    "each_round": (0.2, 0.4),
    "for_s": (2.0, 3.0),
    "for_rounds": (2.0, 3.0),
    "nodes": (2, 3),
    "sets": ([2], [3]),
    "within": ("s1", "s2"),
    "source": ("excluded", "included"),
    "router": ("r1", "r2"),
    "link": ("r0-r1", "r1-r2"),
    "reroute_s": (0.0, 0.1),
    "share": (0.3, 0.6),
    "period_s": (0.5, 1.0),
    "leave_ratio": (0.5, 0.9),
    "away_rounds": (1.0, 2.0),
}
AMOUNTS = {"seconds": 1.0, "bit": 1, "loss_ratio": 0.5, "profile": "day.csv"}
"""The drivers read these, and the router of a loss, from the fault. No timeline shows them."""


@pytest.fixture
def day(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    (path := tmp_path / "day.csv").write_text("time_s,link,delay_ms\n0,core,5\n")
    return path


def drawn(table):
    """The timeline of a fault; None if it is refused, or if a warning says what is left out."""
    graph = catalog.build("ring" if "link" in table else "two_subnets")
    with warnings.catch_warnings():
        warnings.simplefilter("error", Notice)
        try:
            made = faults.parse("test", [table])
            run = {"round_s": 1.0, "horizon_rounds": 20}
            sampling.check(made, graph, kind="dissemination", concurrent=1, **run)
        except UsageError, Notice:
            return None
    return sampling.FaultSampler(made, graph, **run).draw(1, source=0)


@pytest.mark.parametrize("kind", KINDS)
def test_each_field_of_a_fault_changes_its_timeline(kind, day):
    record = KINDS[kind]
    needed = {name: AMOUNTS.get(name) or OF_FAULTS[name][0] for name in record.needs}
    unseen = {*AMOUNTS, *(() if record.of_links else ["router"])}
    for name in (name for name in record.fields if name not in unseen):
        base = {"kind": kind, **needed, **({} if name in WHEN else {"at_s": 1.0})}
        places = [{}]
        if "nodes" in record.fields and name not in ("router", "link"):
            places = [{"link": "r0-r1"} if name == "reroute_s" else {"nodes": 2}]
        if name == "within":
            key = "sets" if "sets" in record.fields else "nodes"
            named = ("all", [0, 7], "s1", "source")
            places += [{}, *({key: [each] if key == "sets" else each} for each in named)]
        for number, place in enumerate(places):
            one, other = (drawn(base | place | {name: value}) for value in OF_FAULTS[name])
            assert (one is None and number > 0) or one != other, (name, place)


def simulated(table, protocol="push", **parameters):
    """The events of a run with this fault."""
    graph, made = catalog.build("two_subnets", **parameters), faults.parse("test", [table])
    options = {"retention": "forever", "fan_out": 4} if protocol == "push" else {}
    run = Simulation(Network(graph), registry.load(protocol), options, seed=1, round_s=1.0)
    timeline = sampling.FaultSampler(made, graph, 1.0, 20).draw(1)
    SimulatedFaultInjector(run, made, timeline, seed=1, source=0).begin()
    run.advance(20 * 10**9)
    assert not run.failures
    return run.recorder.finish()[0].tobytes()


WITNESS = """
from agents.api import Note
from agents.protocols import push

class Witness(push.Push):
    bit = -1

    def flip(self, bit):
        self.bit = bit

    def on_round(self, k, now):
        return [Note("now", now), Note("bit", self.bit), *super().on_round(k, now)]
"""


@pytest.mark.parametrize(
    ("table", "other"),
    [
        ({"kind": "clock_step", "nodes": 2, "seconds": 1}, {"seconds": 2}),
        ({"kind": "flip", "nodes": 2, "bit": 1}, {"bit": 2}),
        ({"kind": "loss", "nodes": "all", "loss_ratio": 0.1}, {"loss_ratio": 0.9}),
        ({"kind": "loss", "router": "r1", "loss_ratio": 1}, {"router": "r2"}),
    ],
)
def test_each_field_that_no_timeline_shows_changes_the_run(table, other, tmp_path):
    (witness := tmp_path / "witness.py").write_text(WITNESS)
    one, same, changed = (
        simulated({"at_s": 0, **table, **change}, str(witness)) for change in ({}, {}, other)
    )
    assert one == same != changed


@pytest.mark.parametrize("field", [field.name for field in fields(Impairment)])
def test_each_field_of_weather_changes_the_run(field, day):
    slow = f"{COMPANY},rate_mbit=0.001" if field == "queue_packets" else COMPANY
    found = set()
    for name, value in (("delay_ms", 5), (field, FIELDS[field])):
        day.write_text(f"time_s,link,{name}\n0,access,{value}\n")
        found.add(simulated({"kind": "weather", "at_s": 0, "profile": day.name}, access=slow))
    assert len(found) == 2


def test_each_class_of_links_has_weather_of_its_own(day):
    found, links = set(), [*weather.CLASSES, "h1", "h1>", "r0>r1", "r1>r0"]
    for link in links:
        day.write_text(f"time_s,link,loss_ratio\n0,{link},0.3\n")
        found.add(simulated({"kind": "weather", "at_s": 0, "profile": day.name}))
    assert len(found) == len(links)


@pytest.mark.thorough
def test_cells_that_differ_in_the_topology_have_names_of_their_own(tmp_path, capfd):
    asked = ["latency", "--protocol", "push", "--repeats", "2", "--results", str(tmp_path)]
    asked += ["--set", "nodes=9", "--set", "topology=hierarchy", "--set", "topology.fan_out=2,3"]
    assert main(["simulate", *asked, "--set", "protocol.fan_out=1,2", "--no-plots", "--json"]) == 0
    found = json.loads(capfd.readouterr().out)
    assert cell_summary.make_row_labels(found["summary"]) == [
        f"push (fan_out = {b}, topology.fan_out = {below})" for b in (1, 2) for below in (2, 3)
    ]
    runs = pd.read_parquet(f"{found['run_dir']}/runs.parquet").drop_duplicates("cell")
    assert [json.loads(text)["fan_out"] for text in runs["parameters"]] == [2, 3, 2, 3]
    trial = [{**row, "trial": 0} for row in found["summary"][:2]]
    assert cell_summary.label_sweep_rows(trial) == [
        f"push (topology.fan_out = {below})" for below in (2, 3)
    ]


def test_a_field_that_is_set_twice_gets_a_list_as_its_remedy() -> None:
    remedy = r"""only delay_ms=5 is used; .* 'core=\["delay_ms=1","delay_ms=5"\]'"""
    with pytest.warns(Notice, match=remedy):
        experiment.load("latency", settings=["nodes=4", 'core="delay_ms=1,delay_ms=5"'])
