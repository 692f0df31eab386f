"""A topology-aware target lies outside a group of g nodes with probability 1/g."""

from random import Random

import pytest

from agents.api import CREATED, Deliver, MessageId, Send, Store, View
from agents.options import OptionError
from agents.parts.retention import KINDS, RumourOptions
from agents.protocols.topology_aware import LocalRumour, TopologyAware, shells
from tests.fixed_random import FixedRandom

VIEW = View(1, (range(4), range(8)))
THREE_LEVELS = View(17, (range(16, 20), range(12, 24), range(36)))
SUBNET = [16, 18, 19]
SITE = [12, 13, 14, 15, 20, 21, 22, 23]
OTHER_SITES = [*range(12), *range(24, 36)]


@pytest.mark.parametrize(
    ("view", "uniform", "candidates"),
    [
        (VIEW, 1 / 4, [0, 2, 3]),
        (VIEW, 1 / 4 - 1e-9, [4, 5, 6, 7]),
        (THREE_LEVELS, 0.999, SUBNET),
        (THREE_LEVELS, 1 / 4, SUBNET),
        (THREE_LEVELS, 1 / 4 - 1e-9, SITE),
        (THREE_LEVELS, 1 / 12, SITE),
        (THREE_LEVELS, 1 / 12 - 1e-9, OTHER_SITES),
        (THREE_LEVELS, 0.0, OTHER_SITES),
        pytest.param(View(2, (range(2, 3), range(4))), 0.999, [0, 1, 3], id="alone in its subnet"),
        pytest.param(View(2, (range(4),)), 0.0, [0, 1, 3], id="only one subnet"),
    ],
)
def test_one_number_selects_the_level_and_its_nodes_are_equally_likely(
    view: View, uniform: float, candidates: list[int]
) -> None:
    count = len(candidates)
    rng = FixedRandom(uniforms=[uniform] * count, indices=range(count))
    assert TopologyAware(view, RumourOptions(fan_out=count), rng).draw() == candidates
    assert rng.ranges == [count] * count


def test_equal_groups_are_one_level() -> None:
    view = View(2, (range(2, 3), range(4), range(4), range(8)))
    assert shells(view) == [(range(4), range(2, 3)), (range(8), range(4))]


@pytest.mark.parametrize(("replacement", "targets"), [(True, [3, 3]), (False, [3, 6])])
def test_a_repeated_target_is_drawn_again_only_without_replacement(
    replacement: bool, targets: list[int]
) -> None:
    rng = FixedRandom(uniforms=[0.9, 0.9, 0.1], indices=[2, 2, 2])
    assert TopologyAware(VIEW, RumourOptions(replacement=replacement), rng).draw() == targets


def test_each_target_of_a_multicast_has_its_own_level() -> None:
    node = TopologyAware(VIEW, RumourOptions(), FixedRandom(uniforms=[0.9, 0.1], indices=[0, 0]))
    assert node.multicast(b"news", 0.0) == [Deliver(MessageId(1, 1)), Store(CREATED, b"1")]
    copy = LocalRumour(1, 1, hop=0, round=3, body=b"\0\1news")
    assert node.on_round(3, 3.0) == [Send(0, copy), Send(4, copy)]


def test_a_received_rumor_is_delivered_and_kept() -> None:
    node = TopologyAware(VIEW, RumourOptions(), Random(1))
    assert not node.is_gossiping()
    assert node.on_message(LocalRumour(2, 1, body=b"\0\4"), 3, 0.0) == [Deliver(MessageId(2, 1))]
    assert node.is_gossiping()


def test_the_rounds_of_gossip_depend_on_all_nodes_and_not_on_the_subnet() -> None:
    """ceil(2 ln 35) = 8."""
    node = TopologyAware(THREE_LEVELS, RumourOptions(), Random(1))
    assert node.hold(MessageId(0, 1), b"news", 0.0) == [Deliver(MessageId(0, 1))]
    assert [len(node.on_round(k, k)) for k in range(1, 10)] == [2] * 8 + [0]


def test_the_coin_is_tossed_with_the_random_numbers_of_the_node() -> None:
    rng = FixedRandom(uniforms=[0.9, 0.9, 0.49], indices=[0, 1])
    node = TopologyAware(VIEW, RumourOptions(retention="coin"), rng)
    node.multicast(b"", 0.0)
    assert len(node.on_round(1, 1.0)) == 1


@pytest.mark.parametrize("retention", KINDS)
def test_the_protocol_stops_unless_it_keeps_rumors_forever(retention: str) -> None:
    options = RumourOptions(retention=retention)
    assert TopologyAware.stops_by_itself(options) == (retention != "forever")


def test_the_fan_out_is_limited_to_the_other_nodes() -> None:
    TopologyAware.check(RumourOptions(fan_out=7), 8)
    with pytest.raises(OptionError, match="fan_out=8: with 8 nodes"):
        TopologyAware.check(RumourOptions(fan_out=8), 8)
