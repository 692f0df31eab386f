"""On hosts, the links of each level lose their own share of the packets."""

from __future__ import annotations

from itertools import permutations

import pytest

import testbed
from tests.agreement import levels
from tests.network.traffic import Sockets
from tests.tiers import first_seeds

pytestmark = [pytest.mark.network, pytest.mark.in_lab, pytest.mark.long]

DATAGRAMS = 100
"""Of each pair of hosts."""


@pytest.mark.ci_cases(1)
@pytest.mark.parametrize("seed", first_seeds(2, of=10))
def test_packet_counts_match_the_cumulative_loss_of_the_levels(seed: int) -> None:
    hierarchy = levels.generate(seed)
    with testbed.Network("hierarchy", **hierarchy.parameters) as net:
        net.staticArp()
        sockets = Sockets(net, net.graph)
        sockets.send([*permutations(range(hierarchy.hosts), 2)], count=DATAGRAMS)
        sockets.close()
        counts = {each.name: net.forwarded(each.name, protocol="udp") for each in net.graph.routers}
    counts |= {f"h{node + 1}": count for node, count in enumerate(sockets.received)}
    assert levels.implausible(hierarchy, DATAGRAMS, counts) == []
    swapped = hierarchy._replace(losses=hierarchy.losses[::-1])
    assert levels.implausible(swapped, DATAGRAMS, counts)


@pytest.mark.filterwarnings("ignore::testbed.errors.Notice")
def test_a_network_from_a_file_takes_the_fields_of_a_level_as_a_table(tmp_path) -> None:
    (file := tmp_path / "links.csv").write_text("source,target\nc,a\nc,b\n")
    net = testbed.Network(file, core="c", level1={"loss_ratio": 0.2})
    assert [link.up.loss_ratio for link in net.graph.links] == [0.2, 0.2]
    assert net._live_state.origin.built.parameters["level1"] == "loss_ratio=0.2"
