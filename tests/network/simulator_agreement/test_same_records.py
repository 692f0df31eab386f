"""With `clock = skip`, a seed gives the same records on hosts each time, and in the simulator."""

from __future__ import annotations

from pathlib import Path
from random import Random

import pytest

from agents import registry
from testbed import experiment
from testbed.analysis.queries.same_records import RecordComparison, compare_records
from testbed.experiment import Experiment
from testbed.progress import Progress
from testbed.records import run_directory
from testbed.records.tables import COLUMNS, RunTables
from testbed.runner import emulation, simulation
from tests.tiers import further

pytestmark = [pytest.mark.network, pytest.mark.in_lab, pytest.mark.long]

RING = """
[grid]
protocol = ["push", "push_pull"]
topology = ["ring"]
nodes = [12]
loss_ratio = [0.1]

[topology.ring]
access = "delay_ms=20,jitter_ms=10,jitter_distribution=pareto,reorder_ratio=0.1"
core = "delay_ms=40,jitter_ms=5,loss_ratio=0.1"

[run]
clock = "skip"
round_s = 0.2
repeats = 2
"""
RESTART = 'kind = "kill"\nnodes = 3\nat_round = 1.5\nfor_rounds = 2'
PARTITION = 'kind = "partition"\nsets = ["s1"]\nat_round = 2\nfor_rounds = 1'
STREAM = ("kind=stream", "messages=4", "interval_s=0.2")

MESH = """
from topologies.graph import Edge, Impairment, Mesh, Router, Site, topology

@topology
def build() -> Mesh:
    return Mesh({routers}, {edges}, {sites}, core=["r0"])
"""


def on_ring(folder: Path, *settings: str, faults: tuple[str, ...] = ()) -> Experiment:
    path = folder / "ring.toml"
    path.write_text(RING + "".join(f"\n[[faults]]\n{fault}\n" for fault in faults))
    return experiment.load(str(path), settings=settings)


def on_hosts(loaded: Experiment, folder: Path, seed: int = 1) -> RunTables:
    path = emulation.emulate(loaded, seed=seed, folder=folder, progress=Progress())
    return run_directory.load(path)


def compare(loaded: Experiment, folder: Path, twin: Experiment | None = None) -> RecordComparison:
    hosts = on_hosts(loaded, folder)
    assert not hosts.health["reasons"] and not hosts.runs["voided"].any()
    path = simulation.simulate(twin or loaded, seed=1, folder=folder, progress=Progress())
    comparison = compare_records(hosts, run_directory.load(path))
    assert comparison.runs == len(hosts.runs) and comparison.records > 10 * comparison.runs
    return comparison


@pytest.mark.thorough
def test_hosts_equal_the_simulator_with_loss_jitter_a_restart_and_a_partition(tmp_path):
    assert not compare(on_ring(tmp_path, faults=(RESTART, PARTITION)), tmp_path).differences


@pytest.mark.thorough
def test_a_loss_of_a_tenth_of_a_percent_more_is_a_difference(tmp_path):
    """Some 12,000 datagrams meet the loss, so a dozen get another fate."""
    settings = ["protocol=push_pull", "nodes=32", "repeats=30", "clock=skip"]
    half, more = (
        experiment.load("latency", settings=[*settings, f"loss_ratio={ratio}"])
        for ratio in (0.5, 0.501)
    )
    assert 0 < len(compare(half, tmp_path, twin=more).differences) < 30


def test_a_seed_repeats_all_tables_and_another_seed_does_not(tmp_path):
    loaded = on_ring(tmp_path, faults=(RESTART, PARTITION))
    first, again, other = (on_hosts(loaded, tmp_path, seed) for seed in (1, 1, 2))
    assert [name for name in COLUMNS if not getattr(first, name).equals(getattr(again, name))] == []
    assert not first.deliveries.equals(other.deliveries)


@pytest.mark.parametrize(
    "settings",
    [
        further(()),
        further(STREAM),
        ("kind=saturated", "sources=all", "rounds=40"),
        ("timing=sync", "check_ms=30"),
    ],
    ids=["one multicast", "stream", "saturated", "sync"],
)
def test_each_kind_of_run_equals_the_simulator(tmp_path, settings):
    assert not compare(on_ring(tmp_path, *settings), tmp_path).differences


@pytest.mark.ci_cases(3)
@pytest.mark.parametrize(
    ("fault", "settings"),
    [
        ('kind = "kill"\nnodes = 0.5\nat_round = 0', ()),
        ('kind = "kill"\nnodes = 3\nat_infected = 0.3\nfor_rounds = 2', ("concurrent=1",)),
        (
            'kind = "churn"\nnodes = 0.5\nleave_ratio = 0.2\naway_rounds = 1',
            ("horizon_rounds=12", "concurrent=2"),
        ),
        ('kind = "leave"\nnodes = 2\nat_round = 1\nfor_s = 4', STREAM),
        ('kind = "drop"\nnodes = 4\nat_round = 0.5\nfor_rounds = 3', ()),
        ('kind = "clock_step"\nnodes = 6\nat_round = 1\nseconds = 0.25', ("protocol=plumtree",)),
        ('kind = "loss"\nnodes = 4\nat_round = 1\nfor_rounds = 2\nloss_ratio = 1', STREAM),
        (RESTART, STREAM),
    ],
    ids=["dead", "at_infected", "churn", "leave", "drop", "clock_step", "loss", "restart"],
)
def test_each_fault_equals_the_simulator(tmp_path, fault, settings):
    assert not compare(on_ring(tmp_path, *settings, faults=(fault,)), tmp_path).differences


def test_a_drop_fault_ends_with_its_run(tmp_path):
    fault = 'kind = "drop"\nnodes = 4\nat_round = 1'
    settings = "concurrent=1", "repeats=2", "horizon_rounds=6"
    assert not compare(on_ring(tmp_path, *settings, faults=(fault,)), tmp_path).differences


OUTAGE = "at_s = 0.25\nfor_s = 0.3"
PLUG_IN = 'kind = "link_up"\nnodes = "all"\nat_s = 1'
MULTICAST = ("protocol=srm", "topology=two_subnets", "core_delay_ms=40", *STREAM)


@pytest.mark.ci_cases(1)
@pytest.mark.parametrize(
    ("faults", "settings"),
    [
        ((f'kind = "link_down"\nlink = "r0-r1"\n{OUTAGE}',), ()),
        further((f'kind = "link_down"\nnodes = 4\n{OUTAGE}',), ()),
        ((f'kind = "link_down"\nnodes = "all"\n{OUTAGE}',), STREAM),
        (('kind = "link_down"\nnodes = 3\nat_s = 0', PLUG_IN), ()),
        (('kind = "link_down"\nlink = "r0-r1"\nat_infected = 0.3',), ("concurrent=1",)),
        (('kind = "flap"\nlink = "r0-r1"\nat_s = 0\nshare = 0.5\nperiod_s = 0.1',), STREAM),
        ((f'kind = "link_down"\nnodes = 4\n{OUTAGE}',), ("protocol=push", "retention=rounds")),
        ((f'kind = "link_down"\nrouter = "r1"\n{OUTAGE}',), MULTICAST),
        ((f'kind = "link_down"\nnodes = 4\n{OUTAGE}',), MULTICAST),
    ],
    ids=["routers", "hosts", "all", "up", "for good", "flap", "quiet", "tree", "members"],
)
def test_links_that_go_down_equal_the_simulator(tmp_path, faults, settings):
    assert not compare(on_ring(tmp_path, *settings, faults=faults), tmp_path).differences


LOSS = 'kind = "loss"\nloss_ratio = 0.4\nat_round = 1\nfor_rounds = 3'


@pytest.mark.ci_cases(1)
@pytest.mark.parametrize(
    ("faults", "settings"),
    [
        ((f"{LOSS}\nnodes = 8", f'{LOSS}\nrouter = "r1"'), ()),
        ((f'{LOSS}\nnodes = "all"',), MULTICAST),
        ((f"{LOSS}\nnodes = 0.5",), ("protocol=push", "nodes=70")),
        ((f'{LOSS}\nnodes = "all"',) * 8, ("protocol=push", "topology=star", "nodes=64")),
    ],
    ids=["hosts and router", "multicast", "shared seed", "many rules"],
)
def test_loss_faults_drop_the_datagrams_that_the_simulator_drops(tmp_path, faults, settings):
    assert not compare(on_ring(tmp_path, *settings, faults=faults), tmp_path).differences


@pytest.mark.thorough
def test_a_datagram_under_way_arrives_although_its_link_fails(tmp_path):
    """The path between the subnets takes 400 ms, and fails for good after 500."""
    settings = ["topology=two_subnets", "core_delay_ms=200", *STREAM]
    loaded = on_ring(tmp_path, *settings, faults=('kind = "link_down"\nrouter = "r1"\nat_s = 0.5',))
    assert not compare(loaded, tmp_path).differences
    events = on_hosts(loaded, tmp_path).events
    received = events[events["event"].isin(["receive", "duplicate"])]
    crossed_ns = received["time_ns"][(received["host"] < 6) != (received["peer"] < 6)]
    assert 0.5e9 < crossed_ns.max() < 0.9e9


@pytest.mark.thorough
def test_every_protocol_equals_the_simulator(tmp_path):
    settings = [f"protocol={','.join(registry.names())}", "topology=two_subnets"]
    settings += ["access=delay_ms=5,jitter_ms=2", "core_delay_ms=20", "loss_ratio=0.1"]
    settings += ["clock=skip", "repeats=1", "horizon_rounds=20", "max_horizon_rounds=20"]
    (tmp_path / "all.toml").write_text("[grid]\nnodes = 8\n")
    loaded = experiment.load(str(tmp_path / "all.toml"), settings=[*settings, *STREAM])
    assert len(loaded.cells) == len(registry.names())
    assert not compare(loaded, tmp_path).differences


def generate_network(rng: Random) -> str:
    """Returns a topology file: a tree of routers with some further links, all of them impaired."""

    def impairment() -> str:
        fields = f"loss_ratio={rng.choice([0, 0.02, 0.2])}, delay_ms={rng.randint(1, 60)}"
        if rng.random() < 0.5:
            distribution = rng.choice(["uniform", "normal", "pareto"])
            fields += f", jitter_ms={rng.uniform(0.1, 1):.2f}, jitter_distribution={distribution!r}"
        return f"Impairment({fields}, reorder_ratio={rng.choice([0, 0, 0.2])})"

    count = rng.randint(2, 6)
    pairs = {(rng.randrange(router), router) for router in range(1, count)}
    pairs |= {tuple(sorted(rng.sample(range(count), 2))) for _ in range(rng.randint(0, 3))}
    edges = [f"Edge('r{a}', 'r{b}', {impairment()})" for a, b in sorted(pairs)]
    homes = sorted(rng.sample(range(count), rng.randint(2, count)))
    sites = [f"Site('r{home}', receive={impairment()}, send={impairment()})" for home in homes]
    routers = [f"Router('r{router}')" for router in range(count)]
    lists = {"routers": routers, "edges": edges, "sites": sites}
    return MESH.format(**{name: f"[{', '.join(items)}]" for name, items in lists.items()})


@pytest.mark.thorough
@pytest.mark.parametrize("first", [0, further(10), further(20)])
def test_ten_generated_networks_equal_the_simulator(tmp_path, first):
    files = [tmp_path / f"net{number}.py" for number in range(10)]
    for number, file in enumerate(files, first):
        file.write_text(generate_network(Random(number)))
    settings = [f"topology={','.join(map(str, files))}", "protocol=push_pull", "nodes=12"]
    loaded = experiment.load("latency", settings=[*settings, "repeats=2", "clock=skip"])
    comparison = compare(loaded, tmp_path)
    assert comparison.runs == 20 and not comparison.differences
