"""The prompt's summary of the load by level."""

from __future__ import annotations

import pandas as pd

from testbed.live.prompt.progress_tables import format_level_rows
from topologies import catalog


def format_rows(topology: str, **parameters: object) -> list[str]:
    """Each router forwards as many packets per round as its number says."""
    graph = catalog.build(topology, **parameters)
    rates = {router.name: float(router.name[1:]) for router in graph.routers} | {"r0->r1": 99.0}
    return format_level_rows(graph, pd.Series(rates, name="per round"))


def test_each_level_has_the_mean_and_the_largest_load_of_its_routers() -> None:
    _, _, *rows, note = format_rows("hierarchy", branches="2x3")
    expected = ["0 1 0.0 0.0", "1 2 1.5 2.0", "2 6 5.5 8.0"]
    assert [" ".join(row.split()) for row in rows] == expected
    assert "within their subnets" in note


def test_routers_do_not_forward_within_a_switched_subnet() -> None:
    assert "within" not in format_rows("hierarchy", branches="2x3", lan="switched")[-1]


def test_eight_routers_get_no_summary() -> None:
    assert not format_rows("star", subnets=7)
