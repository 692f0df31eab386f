"""A claim that a user's own network does not fit is named with what it assumes."""

from __future__ import annotations

from testbed.runner.notes import describe_user_networks
from topologies import catalog
from topologies.formats import manifest_json

CHOSEN = ["push_latency", "topology_aware"]


def test_assumptions_that_a_network_does_not_meet_are_said() -> None:
    graph = catalog.build("star", hosts_per_subnet=(3, 2, 1, 1))
    cell = {
        "topology": "mine",
        "protocol": "topology_aware",
        "network": manifest_json.to_text(graph),
    }
    claim, network = describe_user_networks([cell, cell], CHOSEN, {"C1"})
    assert claim.startswith(
        "C12 was not tested here. It assumes:\n  - the network has at least two subnets"
    )
    assert network == "mine: hosts: 3 at r1, 2 at r2, 1 at r3, 1 at r4"
    assert [*describe_user_networks([{**cell, "protocol": "push"}], CHOSEN, {"C1"})] == [network]


def test_nothing_is_said_about_shipped_topologies() -> None:
    assert not [
        *describe_user_networks(
            [{"topology": "star", "protocol": "push", "network": ""}], CHOSEN, set()
        )
    ]
