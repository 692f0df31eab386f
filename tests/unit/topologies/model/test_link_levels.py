"""Each level of a network has its own impairments."""

from __future__ import annotations

from dataclasses import replace

import pytest

from topologies import catalog, fat_tree, leaf_spine, ring, script, star
from topologies.graph import Edge, Graph, GraphError, Impairment, Mesh, Router, impaired, topology
from topologies.links.precedence import Layer
from topologies.model import link_levels


def lossy(graph: Graph) -> dict[str, float]:
    assert all(link.up.loss_ratio == link.down.loss_ratio for link in graph.links)
    return {link.name: link.up.loss_ratio for link in graph.links if link.up.loss_ratio}


def test_a_topology_has_the_new_parameters_only_if_they_are_given() -> None:
    usual = catalog.fill("hierarchy", {"level1": ""}, only_used=True)
    given = catalog.fill("hierarchy", {"branches": 12, "level7.delay_ms": 5.0}, only_used=True)
    assert usual.keys() ^ given.keys() == {"depth", "fan_out", "branches", "level7"}
    assert (given["branches"], given["level7"]) == ("12", "delay_ms=5")
    assert catalog.fill("hierarchy", given, only_used=True) == given


@pytest.mark.parametrize(
    ("name", "values", "message"),
    [
        (
            "hierarchy",
            {"level3": "delay_ms=1"},
            "level3: .* core r0; choose one of level1 to level2",
        ),
        ("leaf_spine", {"level2": "delay_ms=1"}, "counted from the 2 routers of its core"),
        ("star", {"level0": "delay_ms=1"}, "level0: .* core r0; choose level1$"),
        ("ring", {"level1": "delay_ms=1"}, "level1: ring has no links .*; choose level0$"),
        ("star", {"level1": "delay=1"}, "level1: unknown impairment 'delay'; .*delay_ms"),
        ("star", {"level1.loss_ratio": 20}, r"level1\.loss_ratio = 20: give a number from 0 to 1"),
        ("star", {"access.delay_ms": "1,loss_ratio=1"}, r"access\.delay_ms = .*: give a number"),
    ],
)
def test_a_wrong_setting_is_refused_with_the_valid_choices(name, values, message) -> None:
    with pytest.raises(GraphError, match=message):
        catalog.build(name, **values)


def test_a_network_without_a_core_has_no_levels() -> None:
    with pytest.raises(GraphError, match=r"level1: star has no core from .*; name one, .* core=r0"):
        impaired(replace(star.build(), core_routers=()), "", level1="delay_ms=1")


def test_the_script_impairs_only_the_paths_through_the_level() -> None:
    command = "--branches 2x3x2 --hosts 48 --level1 loss_ratio=0.2 --level3.delay-ms 20"
    values, _ = script._parse("hierarchy", command.split())
    graph = catalog.build("hierarchy", **values)
    assert lossy(graph) == {"r0-r1": 0.2, "r0-r2": 0.2}
    assert (graph.path_loss(0, 47), graph.path_loss(0, 23)) == (pytest.approx(0.36), 0)
    assert sum(link.up.delay_ms == link.down.delay_ms == 20 for link in graph.links) == 12


def test_a_level_overrides_all_links_and_yields_to_single_ones() -> None:
    graph = star.build(
        subnets=2,
        core="loss_ratio=0.1,delay_ms=3",
        level1="loss_ratio=0.2",
        links="r2 loss_ratio=0.4",
    )
    assert [link.up for link in graph.links] == [
        Impairment(ratio, delay_ms=3) for ratio in (0.2, 0.4)
    ]
    assert "where both set loss_ratio, `level1` overrides `core`" in graph.overrides


def test_levels_count_from_the_core_and_level_0_is_within_it() -> None:
    levels = {"level0": "loss_ratio=0.1", "level1": "loss_ratio=0.2", "level2": "loss_ratio=0.3"}
    graph = ring.build(subnets=7, core="r1,r2", **levels)
    expected = {"r1-r2": 0.1, "r2-r3": 0.2, "r0-r1": 0.2, "r3-r4": 0.3, "r0-r6": 0.3}
    assert lossy(graph) == lossy(impaired(ring.build(subnets=7, core="r1,r2"), "", **levels))
    assert lossy(graph) == expected


@topology
def hub_with_rim() -> Mesh:
    """All routes between the rim's routers pass the hub, unless its links are slower."""
    rim = [f"r{number}" for number in range(6)]
    edges = [Edge("hub", name, Impairment(delay_ms=1)) for name in rim]
    edges += [Edge(rim[place - 1], rim[place], Impairment(delay_ms=5)) for place in range(6)]
    return Mesh([*map(Router, ["hub", *rim])], edges)


@pytest.mark.parametrize("build", [hub_with_rim, fat_tree.build, leaf_spine.build])
def test_a_level_changes_neither_core_nor_groups(build) -> None:
    usual = build(core_up="jitter_ms=1")
    slow = build(core_up="jitter_ms=1", level1="delay_ms=900")
    assert replace(slow, links=usual.links) == usual
    for before, after in zip(usual.links, slow.links, strict=True):
        at_core = {"delay_ms": 900} if usual.cores & {before.upper, before.lower} else {}
        assert (after.up, after.down) == (
            replace(before.up, **at_core),
            replace(before.down, **at_core),
        )


def test_a_topology_keeps_its_own_parameter_of_the_name_of_a_level() -> None:
    @topology
    def build(level1: int = 1):
        leaves = [Router(f"leaf{number}", 2, "middle") for number in range(level1)]
        return [Router("top"), Router("middle", 1, "top"), *leaves], leaves

    graph = build(level1=2, level2="loss_ratio=0.5", core="top")
    assert lossy(graph) == {"leaf0-middle": 0.5, "leaf1-middle": 0.5}


def test_routers_and_links_are_grouped_by_their_hops_from_the_core() -> None:
    """The ring's link r2-r3 joins two routers of level 2, and belongs to no level."""
    graph = ring.build(subnets=5, core="r0")
    assert link_levels.group_routers_by_level(graph) == [{"r0"}, {"r1", "r4"}, {"r2", "r3"}]
    links = link_levels.group_links_by_level(graph)
    assert {level: {*names} for level, names in links.items()} == {
        1: {"r0-r1", "r0-r4"},
        2: {"r1-r2", "r3-r4"},
    }


def test_each_link_of_a_level_gets_a_general_layer() -> None:
    layers = link_levels.make_level_layers(star.build(subnets=2), {"level1": "delay_ms=20"})
    layer = Layer("`level1`", {"delay_ms": 20}, general=True)
    assert layers == {"r0-r1": layer, "r0-r2": layer}


def test_a_network_of_one_router_has_no_levels() -> None:
    @topology
    def one_router():
        return [Router("r0")], [Router("r0")]

    with pytest.raises(GraphError, match=r"level1: .* has no link between two routers"):
        one_router(level1="delay_ms=1")
