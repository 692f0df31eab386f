"""Push draws its targets from all other nodes, and sends each rumor until its retention ends."""

from random import Random

import pytest

from agents.api import CREATED, Deliver, MessageId, Send, Store, View
from agents.options import OptionError
from agents.parts.retention import KINDS, RumourOptions
from agents.protocols.push import Push, PushRumour
from tests.fixed_random import FixedRandom

VIEW = View(5, (range(4, 8), range(16)))
OTHERS = [0, 1, 2, 3, 4, 6, 7, 8, 9, 10, 11, 12, 13, 14, 15]


def test_every_other_node_is_one_of_fifteen_equally_likely_targets() -> None:
    rng = FixedRandom(indices=range(15))
    assert Push(VIEW, RumourOptions(fan_out=15), rng).draw() == OTHERS
    assert rng.ranges == [15] * 15


def test_a_target_may_repeat_by_default() -> None:
    assert Push(VIEW, RumourOptions(), FixedRandom(indices=[9, 9])).draw() == [10, 10]


def test_without_replacement_no_target_repeats_in_a_round() -> None:
    node = Push(VIEW, RumourOptions(fan_out=15, replacement=False), Random(1))
    assert sorted(node.draw()) == OTHERS


def test_a_multicast_is_delivered_at_once_and_sent_in_the_next_round() -> None:
    node = Push(VIEW, RumourOptions(), FixedRandom(indices=[0, 14]))
    assert node.multicast(b"news", 0.0) == [Deliver(MessageId(5, 1)), Store(CREATED, b"1")]
    copy = PushRumour(5, 1, hop=0, round=3, body=b"\0\1news")
    assert node.on_round(3, 3.0) == [Send(0, copy), Send(15, copy)]


def test_a_received_rumor_is_delivered_and_forwarded() -> None:
    node = Push(VIEW, RumourOptions(fan_out=1), FixedRandom(indices=[7]))
    received = PushRumour(2, 1, hop=3, body=b"\0\4news")
    assert node.on_message(received, 9, 0.0) == [Deliver(MessageId(2, 1))]
    assert node.on_round(1, 1.0) == [Send(8, PushRumour(2, 1, hop=4, round=1, body=b"\0\5news"))]


def test_a_node_among_16_gossips_for_6_rounds() -> None:
    """ceil(2 ln 15) = 6."""
    node = Push(VIEW, RumourOptions(), Random(1))
    assert not node.is_gossiping()
    assert node.hold(MessageId(0, 1), b"news", 0.0) == [Deliver(MessageId(0, 1))]
    for k in range(1, 7):
        assert node.is_gossiping()
        assert len(node.on_round(k, k)) == 2
    assert not node.is_gossiping()


def test_the_coin_is_tossed_with_the_random_numbers_of_the_node() -> None:
    rng = FixedRandom(indices=[0, 1], uniforms=[0.49])
    node = Push(VIEW, RumourOptions(retention="coin"), rng)
    node.multicast(b"", 0.0)
    assert len(node.on_round(1, 1.0)) == 1


@pytest.mark.parametrize("retention", KINDS)
def test_push_stops_unless_it_keeps_rumors_forever(retention: str) -> None:
    assert Push.stops_by_itself(RumourOptions(retention=retention)) == (retention != "forever")


def test_the_fan_out_is_limited_to_the_other_nodes() -> None:
    Push.check(RumourOptions(fan_out=15), 16)
    with pytest.raises(OptionError, match="fan_out=16: with 16 nodes"):
        Push.check(RumourOptions(fan_out=16), 16)
