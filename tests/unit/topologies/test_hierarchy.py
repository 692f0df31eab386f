"""The routers, subnets and groups of a hierarchy, and the limits of its parameters."""

import pytest

from topologies import catalog, hierarchy
from topologies.graph import GraphError


def test_the_groups_of_a_hierarchy_have_a_level_a_router_level() -> None:
    graph = hierarchy.build(hosts=18, depth=2, fan_out=3)
    assert graph.groups(7) == (range(6, 8), range(6, 12), range(18))


def test_a_chain_of_routers_adds_no_groups() -> None:
    graph = hierarchy.build(hosts=4, depth=5, fan_out=1)
    assert graph.groups(1) == (range(4),)


def test_a_hierarchy_has_hosts_in_its_leaves_only_from_left_to_right() -> None:
    graph = hierarchy.build(depth=2, fan_out=2, hosts_per_subnet=[1, 2, 3, 4])
    assert [router.name for router in graph.children("r0")] == ["r1", "r2"]
    assert [router.name for router in graph.children("r2")] == ["r5", "r6"]
    assert [(s.router, len(graph.hosts_of(s.name))) for s in graph.subnets] == [
        ("r3", 1),
        ("r4", 2),
        ("r5", 3),
        ("r6", 4),
    ]
    assert graph.path(0, 9) == ("r3", "r1", "r0", "r2", "r6")
    assert graph.path(1, 0) == ("r4", "r1", "r3")


def test_a_hierarchy_of_too_many_subnets_is_refused_before_it_is_made() -> None:
    with pytest.raises(
        GraphError, match=r"depth = 20, fan_out = 10: 10\^20 subnets exceed the limit of 65536"
    ):
        catalog.build("hierarchy", depth=20, fan_out=10)


def test_branches_give_each_level_its_fan_out() -> None:
    graph = hierarchy.build(hosts=48, branches="2x3x2")
    assert (len(graph.routers), len(graph.subnets)) == (21, 12)
    assert [len(group) for group in graph.groups(0)] == [4, 8, 24, 48]
    assert hierarchy.build(branches="3x3", depth=2, fan_out=3) == hierarchy.build(36, 2, 3, 4)


@pytest.mark.parametrize(
    ("values", "message"),
    [
        ({"branches": "2x3x2", "depth": 2}, "depth = 2 contradicts branches = 2x3x2"),
        ({"branches": "2x3", "fan_out": 2}, "fan_out = 2 contradicts branches = 2x3"),
        ({"branches": "2,3"}, "joined by x, such as 2x3x2"),
        ({"branches": "2x0"}, "a positive integer for each level"),
        ({"branches": "999x999"}, "at most 31 levels and 65536 subnets"),
    ],
)
def test_wrong_branches_are_rejected(values: dict[str, object], message: str) -> None:
    with pytest.raises(GraphError, match=message):
        catalog.build("hierarchy", **values)


def test_routers_are_named_level_by_level_and_siblings_are_adjacent() -> None:
    graph = hierarchy.build(branches="2x3")
    assert [(router.name, router.level, router.parent) for router in graph.routers] == [
        ("r0", 0, None),
        *[(name, 1, "r0") for name in ("r1", "r2")],
        *[(name, 2, "r1") for name in ("r3", "r4", "r5")],
        *[(name, 2, "r2") for name in ("r6", "r7", "r8")],
    ]


def test_the_default_has_16_hosts_in_4_subnets() -> None:
    graph = hierarchy.build()
    assert (len(graph.hosts), len(graph.subnets), len(graph.routers)) == (16, 4, 7)


@pytest.mark.parametrize("values", [{"depth": 2, "fan_out": 3}, {"branches": "3x3"}])
def test_the_limit_of_subnets_is_inclusive(values: dict[str, object], monkeypatch) -> None:
    monkeypatch.setattr(hierarchy, "MOST_LEAVES", 9)
    assert len(hierarchy.build(**values).subnets) == 9
    monkeypatch.setattr(hierarchy, "MOST_LEAVES", 8)
    with pytest.raises(GraphError, match=r"limit of 8;| 8 subnets"):
        hierarchy.build(**values)


def test_branches_may_have_31_levels() -> None:
    assert len(hierarchy.build(branches="1x" * 30 + "1").routers) == 32
    with pytest.raises(GraphError, match="at most 31 levels"):
        hierarchy.build(branches="1x" * 31 + "1")
