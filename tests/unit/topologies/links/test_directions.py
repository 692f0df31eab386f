"""The names in the setting `links`."""

import pytest

from topologies import catalog
from topologies.graph import GraphError
from topologies.links.directions import LinkNames, map_impairments


def build(**settings):
    """r0 is above r1 and r2. The subnet s1 at r1 has h1 and h2, and s2 at r2 has h3 and h4."""
    return catalog.build("two_subnets", hosts=4, **settings)


@pytest.mark.parametrize(
    ("name", "lossy"),
    [
        ("r1", "r0>r1 r1>r0"),
        ("r1-r0", "r0>r1 r1>r0"),
        ("r1>r0", "r1>r0"),
        ("r0>r1", "r0>r1"),
        ("h3", "h3>r2 r2>h3"),
        ("r2>h3", "r2>h3"),
        ("h3>r2", "h3>r2"),
        ("s2", "h3>r2 h4>r2 r2>h3 r2>h4"),
        ("r2>s2", "r2>h3 r2>h4"),
        ("s2>r2", "h3>r2 h4>r2"),
    ],
)
def test_a_name_impairs_only_its_directions(name, lossy) -> None:
    impairments = map_impairments(build(links=f"{name} loss_ratio=0.5"))
    found = sorted(">".join(ends) for ends, each in impairments.items() if each.loss_ratio == 0.5)
    assert found == lossy.split()
    assert sum(not each.perfect for each in impairments.values()) == len(found)


@pytest.mark.parametrize("name", ["r1>r2", "h1>r2", "r0>s1", "h1>h2", "r1>", ">r1", "r0>r1>h1"])
def test_a_direction_needs_adjacent_nodes(name) -> None:
    with pytest.raises(GraphError, match=f"'{name}' is no direction between adjacent nodes"):
        build(links=f"{name} loss_ratio=0.5")


def test_a_valid_name_needs_no_search_for_similar_ones(monkeypatch) -> None:
    """That search reads all links, and a setting may have an entry for each host."""
    names = LinkNames(build())
    monkeypatch.delattr("difflib.get_close_matches")
    assert all(map(names.has_name, ["r1", "r0-r1", "r1>r0", "s2", "r2>h3", "s2>r2"]))


def test_a_later_entry_overrides_only_its_direction() -> None:
    graph = build(links="r1 loss_ratio=0.2,delay_ms=3; r1>r0 loss_ratio=0.5")
    link = graph.link("r0", "r1")
    assert (link.down.loss_ratio, link.up.loss_ratio, link.up.delay_ms) == (0.2, 0.5, 3)
    assert "the later entry 'r1>r0 loss_ratio=0.5' overrides" in graph.overrides[0]


def test_values_get_the_fewest_names() -> None:
    values = {("r0", "r1"): {"a": 1, "b": 2}, ("r1", "r0"): {"a": 1}}
    values |= {("r2", "h3"): {"a": 1}, ("r2", "h4"): {"a": 1}, ("h1", "r1"): {"a": 3}}
    assert LinkNames(build()).name_values(values) == {
        "r0-r1": {"a": 1},
        "r0>r1": {"b": 2},
        "r2>s2": {"a": 1},
        "h1>r1": {"a": 3},
    }
