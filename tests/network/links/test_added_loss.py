"""`testbed.Network` follows the experiments' rule for a loss from two places."""

import pytest
from mininet.topo import SingleSwitchTopo

import testbed

pytestmark = [pytest.mark.network, pytest.mark.in_lab]


def test_loss_ratio_is_added_to_the_loss_of_a_topo():
    with testbed.Network(SingleSwitchTopo(2, lopts={"loss": 20}), loss_ratio=0.5) as net:
        losses = [net.links[0].cable.impairment(side).loss_ratio for side in (0, 1)]
    assert sorted(losses) == pytest.approx([0.2, 0.6])
