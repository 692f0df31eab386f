"""The loss that a summary states is that between hosts, wherever packets are lost."""

from __future__ import annotations

from typing import Any

import pytest

from testbed.evaluation.rows import cell_summary
from testbed.reports.terminal import text_tables
from topologies import catalog
from topologies.formats import manifest_json


def cell(**parameters: Any) -> dict[str, Any]:
    own = catalog.fill("two_subnets", parameters, only_used=True)
    return {"topology": "two_subnets", "nodes": 8, "loss_ratio": 0.0, "parameters": own}


@pytest.mark.parametrize(
    ("parameters", "shown"),
    [
        ({}, "0"),
        ({"core_delay_ms": 5.0}, "0"),
        ({"link_loss_ratio": 0.9}, "0-0.99"),  # two links between the subnets
        ({"core": "loss_ratio=0.5"}, "0-0.75"),
        ({"links": "r1 loss_ratio=0.5"}, "0-0.5"),
        ({"access": "loss_ratio=0.5"}, "0.75"),
    ],
)
def test_losses_of_links_are_losses_between_hosts(parameters: dict[str, Any], shown: str) -> None:
    row = {"loss_ratio": 0.0, "path_loss": cell_summary.path_loss(cell(**parameters))}
    assert text_tables.format_loss(row) == shown


def test_a_stored_network_has_its_own_losses() -> None:
    graph = catalog.build("two_subnets", link_loss_ratio=0.5)
    brought = {"topology": "mine", "parameters": {}, "network": manifest_json.to_text(graph)}
    assert cell_summary.path_loss(brought) == (0, 0.75)


def test_a_group_too_large_for_a_network_has_the_loss_of_its_cell() -> None:
    assert cell_summary.path_loss({**cell(), "nodes": 2**32, "loss_ratio": 0.1}) is None
