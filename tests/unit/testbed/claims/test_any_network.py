"""The predicted load and time, and the verdicts on them, beyond two equal subnets."""

from __future__ import annotations

import math
from collections import Counter
from dataclasses import replace
from itertools import pairwise, permutations
from pathlib import Path
from random import Random
from typing import Any

import pandas as pd
import pytest

import testbed
from agents import registry
from testbed import claims
from testbed.analysis.queries import cell_conditions
from testbed.analysis.queries.conditions import Conditions
from testbed.analysis.queries.load import loads
from testbed.analysis.stats import estimates
from testbed.analysis.theory.network_load import network_load
from testbed.analysis.theory.network_time import sample_rounds_to_all
from testbed.analysis.theory.target_laws import NESTED, UNIFORM, target_probabilities
from testbed.claims.rules.predicted_time import reference_time
from testbed.experiment import defaults, file_reader
from testbed.records.tables import RunTables
from testbed.simulator.oracles import reference
from testbed.summary.verdicts import wording
from testbed.verdicts import selection, size_series
from testbed.verdicts.predicted_load import LAWS, predicted_load
from testbed.verdicts.verdict import NOT_RUN, REFUTED, VERIFIED, Verdict
from tests import meshes
from tests.tiers import first_seeds
from tests.unit.testbed.claims.test_assumptions import simulated
from topologies import catalog
from topologies.graph import Edge, Graph, Impairment, Mesh, Router, Site

pytestmark = pytest.mark.long


def hierarchy(seed: int) -> Mesh:
    """One core, two in a row, or two side by side (cycles); up to three levels below them; unequal
    subnets, some at inner routers; and its own loss on each direction of a link."""
    rng = Random(seed)

    def link() -> Impairment:
        return Impairment(loss_ratio=rng.choice([0, 0, 0.05, 0.3]), delay_ms=rng.choice([1, 20]))

    core = ["c1", "c2"] if seed % 3 else ["c1"]
    routers, pairs, sites = [*core], [("c1", "c2")] * (seed % 3 == 1), []

    def branch(parents: list[str], levels: int) -> None:
        routers.append(name := f"r{len(routers)}")
        pairs.extend((parent, name) for parent in parents)
        if not levels or rng.random() < 0.2:
            sites.append(Site(name, rng.randint(1, 3), receive=link(), send=link()))
        for _ in range(rng.randint(1, 2) if levels else 0):
            branch([name], levels - 1)

    for place in range(rng.randint(2, 4)):
        branch(core if seed % 3 == 2 else [core[place % len(core)]], rng.randint(0, 2))
    edges = [Edge(a, b, link(), link()) for a, b in pairs]
    return Mesh([*map(Router, routers)], edges, sites, core, "hops")


def setting_for(mesh: Mesh, folder: Path) -> str:
    (folder / "mine.py").write_text(
        "from topologies.graph import Edge, Impairment, Mesh, Router, Site, topology\n"
        f"@topology\ndef build():\n    return {mesh!r}\n"
    )
    return f"topology={folder / 'mine.py'}"


def judged(*tables: RunTables, **replacements: str) -> dict[str, Verdict]:
    rows = claims.judge(["C11", "C12"], tables, replacements)
    return {f"{row.claim} {row.part}": row for row in rows}


def test_core_load_of_a_lossy_hierarchy_matches_a_worked_example() -> None:
    graph = catalog.build("hierarchy", hosts=16, link_loss_ratio=0.1)
    assert network_load(graph, UNIFORM, 2).core == pytest.approx(16 * 2 * 8 / 15 * 0.81)
    assert network_load(graph, NESTED, 2).core == pytest.approx(2 * 2 * 0.81)


@pytest.mark.parametrize("law", [UNIFORM, NESTED])
@pytest.mark.parametrize("seed", range(7))
def test_the_load_is_the_sum_over_all_pairs_of_hosts(law: str, seed: int) -> None:
    graph = Graph.connect(hierarchy(seed), 15, lan="switched" if seed % 2 else "routed")
    if seed == 6:
        graph = replace(meshes.with_random_paths(meshes.ring(15, ms=1)), core_routers=("B",))
    sums: Any = Counter()
    for a, b in permutations(range(graph.nodes), 2):
        packets = target_probabilities(law, a, graph.groups(a))[b] * (
            1 - graph.hosts[a].send.loss_ratio
        )
        for (came, here), (_, there) in pairwise(pairwise(["", *graph.path(a, b), ""])):
            sums[here] += packets
            sums[here, there] += packets
            if graph.hosts[a].subnet != graph.hosts[b].subnet:
                sums["core"] += packets * (here in graph.cores and there not in graph.cores)
            sums["core"] -= packets * (here not in graph.cores and {came, there} <= graph.cores)
            packets *= 1 - graph.link(here, there).leaving(here).loss_ratio if there else 1
    load = network_load(graph, law, 1)
    for place, packets in [("core", load.core), *load.routers.items(), *load.links.items()]:
        assert packets == pytest.approx(sums[place]), place


@pytest.mark.parametrize("replacement", [True, False])
@pytest.mark.parametrize("law", [UNIFORM, NESTED])
def test_both_references_agree_on_equal_subnets(law: str, replacement: bool) -> None:
    graph = catalog.build("star", hosts=16, loss_ratio=0.2)
    ours = estimates.mean(sample_rounds_to_all(graph, law, 2, replacement, 1.0, 4000))
    drawn = reference.sample(
        16, 2, topology_aware=law == NESTED, subnets=4, replacement=replacement, loss_ratio=0.2
    )
    other = estimates.mean(drawn.rounds_to_all)
    assert abs(ours.value - other.value) < 4 * math.hypot(ours.se, other.se)


@pytest.mark.thorough
@pytest.mark.parametrize("seed", first_seeds(3, of=50))  # each kind of core, and each LAN
def test_the_simulator_agrees_on_a_generated_hierarchy(tmp_path: Path, seed: int) -> None:
    """Five standard errors, because all seeds together compare thousands of counts. Every fifth
    hierarchy has enough sizes for the verdicts on growth."""
    sizes = [12, 32] if seed % 5 else [4, 8, 16, 32, 64]
    lan = "lan=switched" if seed % 2 else "lan=routed"
    network = setting_for(hierarchy(seed), tmp_path), f"nodes={sizes}", lan
    full = simulated(tmp_path, "core_load", *network, "rounds=100")
    for kind in loads.KINDS:
        cells = [*loads.read_cell_loads(full, kind)]
        assert len(cells) == 2 * len(sizes)
        for cell in cells:
            load = predicted_load(cell_conditions.read_conditions(full)[cell.cell])
            assert load is not None
            if kind == "router":
                rates = [load.routers[name] for name in cell.names("router")]
            else:
                ends = zip(cell.names("source"), cell.names("target"), strict=True)
                rates = [load.links[each] for each in ends]
            expected = cell.values("rounds").sum(axis=0) * rates
            assert (abs(cell.values("packets").sum(axis=0) - expected) <= 5 * expected**0.5).all()
    spread = simulated(tmp_path, "latency", *network, repeats=12)
    rows = claims.judge(["C1", "C11", "C12", "C22", "backbone"], [full, spread])
    assert [(row.claim, row.part) for row in rows if row.verdict == REFUTED] == []
    measured = {row.part for row in rows if math.isfinite(row.measured)}
    assert measured >= {"constant", "load: constant", "time: constant"}
    assert seed % 5 or measured >= {"form", "time: form"}


@pytest.mark.thorough
@pytest.mark.parametrize("seed", first_seeds(1, of=3))
def test_the_reference_has_the_simulators_time(tmp_path: Path, seed: int) -> None:
    network = setting_for(hierarchy(seed), tmp_path)
    tables = simulated(tmp_path, "latency", network, "nodes=20", "round_s=0.05", repeats=300)
    for protocol, law in LAWS.items():
        (arm,) = selection.select_dissemination_arms([tables], protocol)
        ours, theirs = reference_time(arm, 20, law), estimates.mean(arm.values("rounds_to_all", 20))
        assert abs(ours.value - theirs.value) < 4 * math.hypot(ours.se, theirs.se)


@pytest.mark.thorough
def test_one_size_gets_its_constants_and_a_line_on_growth(tmp_path: Path) -> None:
    leaves = [f"r{number}" for number in range(8)]
    edges = [Edge(c, leaf, Impairment(loss_ratio=0.1)) for c in ("c1", "c2") for leaf in leaves]
    mesh = Mesh([*map(Router, ["c1", "c2", *leaves])], edges, [*map(Site, leaves)], "c1,c2")
    network = setting_for(mesh, tmp_path)
    rows = judged(simulated(tmp_path, "core_load", network, "nodes=12", "rounds=1000"))
    assert rows["C11 constant"].verdict == rows["C12 load: constant"].verdict == VERIFIED
    for part in ("C11 form", "C12 load: form"):
        assert rows[part].verdict == NOT_RUN and "enough sizes" in rows[part].assumption


@pytest.mark.thorough
def test_a_load_that_grows_with_the_subnets_is_not_called_constant(tmp_path: Path) -> None:
    growing = "topology=star", "hosts_per_subnet=2", "subnets=2,4,8,16,32", "rounds=300"
    rows = judged(simulated(tmp_path, "core_load", *growing))
    load, form = rows["C12 load: constant"], rows["C12 load: form"]
    assert load.verdict == rows["C11 form"].verdict == VERIFIED
    assert rows["C11 form"].predicted == pytest.approx(1.13, abs=0.01)  # of 2 N (N-2) / (N-1)
    assert form.verdict == NOT_RUN and "2 to 32 subnets" in form.reasons[0]
    assert form.shown.startswith("the core load grows like N over 4 to 64 hosts")
    assert "O(1)" not in wording.summarize_part(load, claims.load("C12").CLAIM.parts[load.part])
    assert load.parts == 5


def test_sizes_are_joined_only_along_the_parameter_that_sets_them(tmp_path: Path) -> None:
    grid = "topology=star", "hosts_per_subnet=2", "subnets=2,3", "lan=routed,switched", "rounds=30"
    tables = simulated(tmp_path, "core_load", *grid)
    arms = size_series.join_size_series(selection.select_saturated_arms([tables], "push"))
    assert [[cell.parameters["lan"] for cell in arm.cells] for arm in arms] == [
        ["routed", "routed"],
        ["switched", "switched"],
    ]


@pytest.mark.thorough
@pytest.mark.parametrize("seed", first_seeds(1, of=3))
def test_uniform_choice_in_place_of_topology_aware_is_refuted(tmp_path: Path, seed: int) -> None:
    source = registry.load("topology_aware").path.read_text(encoding="utf-8")
    file = tmp_path / "blind.py"
    file.write_text(source.replace("    TYPE = 0x11\n", "").replace(".groups:", ".groups[-1:]:"))
    given = setting_for(hierarchy(seed), tmp_path), "nodes=64"
    full = simulated(tmp_path, "core_load", *given, "rounds=20", protocols=[str(file)])
    spread = simulated(tmp_path, "latency", *given, repeats=10, protocols=[str(file)])
    rows = judged(full, spread, topology_aware="blind")
    assert rows["C12 load: constant"].verdict == REFUTED
    assert rows["C12 load: while spreading"].verdict == REFUTED


def test_no_reference_is_drawn_for_the_huge_groups_of_a_model(tmp_path: Path) -> None:
    given: dict[str, Any] = {"engine": "counts", "timing": "sync", "nodes": [16, 2**32]}
    result = testbed.simulate(
        "latency", protocols="push", repeats=10, plots=False, results=tmp_path, seed=1, **given
    )
    (form,) = (row for row in claims.judge(["C1"], [result.tables]) if row.part == "form")
    assert "needs at least 5 sizes" in form.reasons[0]


@pytest.mark.parametrize(
    ("power", "verdict"), [(0, "supported"), (0.1, "inconclusive"), (0.3, REFUTED)]
)
def test_eight_subnets_raise_the_bounds_of_the_time_but_pass_no_power_law(
    power: float, verdict: str
) -> None:
    cells = tuple(
        Conditions("topology_aware", {}, "star", {"subnets": 8}, nodes)
        for nodes in (8, 16, 32, 64, 256)
    )
    runs = [
        {"nodes": cell.nodes, "rounds_to_all": time * cell.nodes**power}
        for cell in cells
        for time in reference.sample(
            cell.nodes, 2, runs=200, topology_aware=True, subnets=8
        ).rounds_to_all
    ]
    rows = pd.DataFrame(runs).assign(voided=False, unhealthy="", round_s=1.0)
    stated = {"evidence": "emulated", "fan_out": 2, "replacement": True, "loss_ratio": 0.0}
    arm = selection.ComparableRuns("topology_aware", stated, rows, cells=cells)
    (row,) = claims.decide_claims([claims.load("C12").assess_time(arm)])
    assert row.measured > 0.4 and row.verdict == verdict


def test_one_size_gets_the_packets_of_the_whole_series() -> None:
    tables = file_reader.read("core_load", "default")
    defaults.pool_rounds(tables)
    assert [rounds[16] for rounds in tables.run["rounds"].values()] == [2420, 3100]
