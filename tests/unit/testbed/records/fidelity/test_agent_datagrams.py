"""The tally of the agents' datagrams, on which the balance of live gossip rests."""

import numpy as np
import pytest

from agents.trace import DTYPE, Event
from testbed.records.fidelity.agent_datagrams import DatagramTally


@pytest.mark.parametrize("read", [Event.receive, Event.duplicate, Event.drop])
def test_an_earlier_receipt_does_not_hide_a_later_loss(read) -> None:
    """The traces are read in pieces, so the first piece after a restart has earlier records."""
    tally = DatagramTally(nodes=2)
    records = np.zeros(5, DTYPE)
    records["event"] = Event.send, read, Event.send, read, Event.send
    records["time_ns"] = tally.since_ns + np.array([-2, -1, 1, 2, 3])
    tally.add(records, np.array([0, 1, 0, 1, 0], np.int32))
    assert tally.sent.tolist() == [2, 0]
    assert tally.received.tolist() == [0, 1]
    assert tally.surplus == -1
