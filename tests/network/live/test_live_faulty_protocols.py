"""A script stops a protocol whose messages multiply, and rejects one that paces a placeholder."""

from pathlib import Path

import pytest

import testbed
from testbed.errors import UsageError
from tests.unit.testbed.experiment.probes.test_placeholder import PACED, PROTOCOL
from tests.unit.testbed.runner.test_preflight import FLOOD

pytestmark = [pytest.mark.network, pytest.mark.long]


@pytest.mark.thorough
def test_messages_that_multiply_end_the_gossip_in_virtual_time(start_network, tmp_path: Path):
    (file := tmp_path / "flood.py").write_text(FLOOD)
    net = start_network("star", subnets=4, nodes=4, level1={"delay_ms": 2}, clock="skip")
    gossip = net.start_gossip(str(file), seed=1)
    with pytest.raises(testbed.TestbedError, match="the messages multiply"):
        gossip.multicast("h1").wait()
        gossip.wait(rounds=3)


def test_pacing_by_the_placeholder_is_rejected(start_network, tmp_path: Path):
    (file := tmp_path / "paced.py").write_text(PROTOCOL.format(line=PACED, encodes=False))
    net = start_network("two_subnets", nodes=4)
    with pytest.raises(UsageError, match="placeholder"):
        net.start_gossip(str(file), payload_bytes=125_000)
