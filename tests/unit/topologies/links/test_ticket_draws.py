"""Links that hash tickets have the wanted loss and delay, and draw independently."""

from itertools import islice

import numpy as np
import pytest

from topologies.graph import Impairment
from topologies.links import ticket_draws
from topologies.links.link_model import LOST

COUNT = 20_000


def tickets(sender: int) -> list[int]:
    return list(islice(ticket_draws.generate_tickets(1, sender, 0), COUNT))


def losses(port: str, sender: int, ratio: float) -> np.ndarray:
    link = ticket_draws.HashedLink(port, Impairment(loss_ratio=ratio))
    return np.array([link.pass_ns(ticket) == LOST for ticket in tickets(sender)])


@pytest.mark.parametrize("ratio", [0.02, 0.5, 1.0])
def test_a_link_loses_its_ratio(ratio):
    deviation = (ratio * (1 - ratio) / COUNT) ** 0.5
    assert losses("r0>r1", 0, ratio).mean() == pytest.approx(ratio, abs=4 * deviation)


def test_links_senders_and_successive_datagrams_are_independent():
    first = losses("r0>r1", 0, 0.5)
    for other in losses("r1>r0", 0, 0.5), losses("r0>r1", 1, 0.5), np.roll(first, 1):
        assert abs(np.corrcoef(first, other)[0, 1]) < 4 / COUNT**0.5


def test_jitter_and_reordering_have_their_distributions():
    wanted = Impairment(delay_ms=20, jitter_ms=2, jitter_distribution="normal", reorder_ratio=0.25)
    link = ticket_draws.HashedLink("h1", wanted)
    delays_ms = np.array([link.pass_ns(ticket) for ticket in tickets(0)]) / 1e6
    delayed = delays_ms[delays_ms > 0]
    assert len(delayed) / COUNT == pytest.approx(0.75, abs=0.013)
    assert (delayed.mean(), delayed.std()) == pytest.approx((20, 2), abs=0.07)
