"""The parts of a script's network that need no namespaces."""

import warnings

import pytest

from testbed.emulator.network import net
from testbed.errors import Notice
from testbed.live.network import Network
from testbed.live.network_state import NetworkState


def test_a_notice_of_the_start_points_at_the_script(monkeypatch) -> None:
    def warn(_):
        warnings.warn_explicit("a small table", Notice, net.__file__, 1)

    monkeypatch.setattr(net.Network, "start", warn)
    monkeypatch.setattr(NetworkState, "start", lambda _: None)
    network = Network.__new__(Network)
    network.graph, network._loss_to_add = None, 0.0
    with pytest.warns(Notice, match="a small table") as caught:
        network.start()
    assert caught[0].filename == __file__
