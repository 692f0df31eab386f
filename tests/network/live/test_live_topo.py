"""A Mininet `Topo` in virtual time."""

import ast
from math import sqrt
from pathlib import Path

import mininet.link
import pytest

import testbed
from testbed.errors import UsageError

pytestmark = [
    pytest.mark.long,
    pytest.mark.network,
    pytest.mark.filterwarnings("ignore:Campus. "),
]

EXAMPLE = Path(testbed.__file__).parents[1] / "examples/campus.py"


def load_campus() -> type:
    """Returns the example's `Topo`, without running its loop."""
    module = ast.parse(EXAMPLE.read_text())
    module.body = [each for each in module.body if isinstance(each, ast.ImportFrom | ast.ClassDef)]
    exec(compile(module, EXAMPLE, "exec"), names := {})
    return names["Campus"]


def test_the_campus_has_the_loads_of_a_calculation(start_network, tmp_path) -> None:
    """The core counts a packet when it leaves c1 and c2, after links that lose 1%, 2% and 5%.
    With push, 8 hosts send 6 packets each, and 4 of their 7 peers are beyond the core. With
    topology-aware gossip, 6 packets leave each of the two halves."""
    net = start_network(load_campus()(8), clock="skip", link=mininet.link.TCLink)
    surviving, rounds = 0.99 * 0.98 * 0.95, 150
    for protocol, crossing in ("push", 8 * 6 * 4 / 7), ("topology_aware", 2 * 6):
        gossip = net.start_gossip(protocol, fan_out=6, core=["c1", "c2"], seed=1)
        fraction = crossing * surviving / 48
        error = sqrt(48 * fraction * (1 - fraction) / rounds)
        assert gossip.measure_load(rounds) == pytest.approx(48 * fraction, abs=4 * error)
    result = gossip.save(claims=[], results=tmp_path, plots=False)
    assert not result.runs["voided"].any()
    assert result.cells[["topology", "clock"]].to_numpy().tolist() == [["Campus", "skip"]]
    measured_loss = str([network_id["link_loss"] for network_id in result.tables.manifest["boots"]])
    assert "level 2" in measured_loss and "level 3" not in measured_loss
    levels = result.routers.groupby("level")["router"].agg(sorted).tolist()
    assert levels == [["c1", "c2"], ["d0", "d1"], ["a0", "a1", "a2", "a3"]]


def test_what_only_mininet_can_build_needs_real_time() -> None:
    with pytest.raises(UsageError, match="the Mininet option autoSetMacs needs real time"):
        testbed.Network(load_campus()(8), clock="skip", autoSetMacs=True)
    with pytest.raises(UsageError, match="built node by node needs real time"):
        testbed.Network(clock="skip")
