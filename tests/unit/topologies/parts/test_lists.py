"""Parameters of a topology that are lists."""

from collections.abc import Sequence
from typing import Annotated

import pytest

from topologies.graph import Domain, GraphError, Router, topology
from topologies.parts.parameters import describe, fill


def make_build(hint, default, received):
    @topology
    def build(levels: hint = default):
        received.append(levels)
        return [Router("r0")], [Router("r0")]

    return build


@pytest.mark.parametrize(
    ("hint", "default", "text", "value"),
    [
        (Sequence[float], (0.2, 0.05), "0.1,0", (0.1, 0)),
        (list[int], [2, 3], "4", [4]),
        (list[str] | None, None, "a,b", ["a", "b"]),
        (tuple[float, ...], (), "[0.5]", (0.5,)),
        (float | Sequence[float], (0.1, 0.2), "0.5", 0.5),
        (list[tuple[int, int]], [(1, 2)], "[[3, 4]]", [(3, 4)]),
        (list[list[int]] | None, None, "[[3, 4]]", [[3, 4]]),
        (list, [[1, 2]], "[[3], [4]]", [[3], [4]]),
        (list, [1], "2,0.5", [2, 0.5]),
    ],
)
def test_a_build_gets_its_list_as_declared(hint, default, text, value):
    received = []
    build = make_build(hint, default, received)
    for given in ({}, {"levels": describe(build)[1].parse(text)}):
        values = fill(build, given)
        hash(values["levels"])
        build(**values)
    assert received == [default, value]


def test_the_domain_holds_for_each_item():
    build = make_build(Annotated[list[float], Domain(0, 1)], [0.2], [])
    with pytest.raises(GraphError, match=r"each item a number from 0 to 1 \(default \[0.2\]\)"):
        build(levels=[0.1, 2])
