"""One wait for a whole path gives the times that its links give one after the other."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Any, cast

import pytest

from testbed.emulator.kernel.nfqueue import FORWARD, PREROUTING, HeaderQueue
from testbed.emulator.shaping.backend import ports
from testbed.emulator.shaping.path_queue_process import Paths, find_throttled_subnets
from testbed.emulator.shaping.path_queues import supports
from topologies import two_subnets

MS = 1_000_000


class Arrivals(list[int]):
    """Stands for a queue, and notes the numbers of the released packets."""

    __hash__ = object.__hash__  # type: ignore[assignment]

    def release(self, ids: Sequence[bytes]) -> None:
        self.extend(id[0] for id in ids)


def play(sends: list[tuple[int, int, int]], **links: Any) -> tuple[list[int], list[int]]:
    """Returns when each packet passes the routers, and when it arrives, in ms. `sends` are
    (ms, sender, receiver). A packet takes 10 ms at 1 Mbit/s."""
    graph = two_subnets.build(hosts=4, **links)
    paths, entrance, last = Paths(graph, 1), Arrivals(), Arrivals()
    routed: dict[int, int] = {}
    arrived: dict[int, int] = {}

    def enter(number: int, hook: int, queue: Arrivals) -> None:
        sent_ms, *ends = sends[number]
        header = (1236).to_bytes(4, "big") + bytes(8)
        header += b"".join(graph.host(node).address.packed for node in ends)
        paths.enter(sent_ms * MS, hook, (cast(HeaderQueue, queue), bytes([number]), header))

    for number, (ms, _, _) in enumerate(sends):
        if find_throttled_subnets(graph):
            enter(number, PREROUTING, entrance)
        else:
            routed[number] = ms
            enter(number, FORWARD, last)
    for ms in range(100):
        paths.advance(ms * MS)
        while entrance:
            routed[entrance[0]] = ms
            enter(entrance.pop(0), FORWARD, last)
        paths.advance(ms * MS)
        arrived = dict.fromkeys(last, ms) | arrived
    return [routed[each] for each in sorted(routed)], [arrived[each] for each in sorted(arrived)]


def arrivals_ms(sends: list[tuple[int, int, int]], **links: Any) -> list[int]:
    return play(sends, **links)[1]


def test_routers_see_a_packet_when_its_senders_link_has_carried_it() -> None:
    times = play([(0, 0, 2)] * 3, access="rate_mbit=1", core_delay_ms=2)
    assert times == ([10, 20, 30], [24, 34, 44])


def test_delays_add_up_along_the_path() -> None:
    links = {"access_delay_ms": 1, "core_delay_ms": 10, "core_up": "delay_ms=30"}
    assert arrivals_ms([(0, 0, 1), (0, 0, 2)], **links) == [2, 42]


def test_a_packet_that_has_passed_the_kernels_losses_is_only_delayed() -> None:
    links = {"access_up": "loss_ratio=0.9,delay_ms=1", "core": "loss_ratio=0.9,delay_ms=10"}
    assert arrivals_ms([(0, 0, 1), (0, 0, 2)], **links) == [1, 21]


def test_packets_for_different_routers_share_their_senders_rate() -> None:
    assert arrivals_ms([(1, 0, 2), (0, 0, 1), (0, 3, 1)], access_up="rate_mbit=1") == [20, 10, 10]


def test_a_later_packet_from_nearby_gets_the_receivers_link_first() -> None:
    assert arrivals_ms([(0, 2, 0), (5, 1, 0)], access="rate_mbit=1", core_delay_ms=5) == [35, 25]


@pytest.mark.parametrize(
    ("links", "expected"),
    [
        ({"loss_ratio": 0.1, "core": "rate_mbit=5,jitter_ms=1"}, True),
        ({"link_loss_ratio": 0.1}, True),
        ({"access_up": "loss_ratio=0.1"}, True),
        ({"link_loss_ratio": 0.1, "access_up": "rate_mbit=5"}, False),
        ({"access_up": "loss_ratio=0.1", "core": "jitter_ms=1"}, False),
        ({"core": "loss_ratio=0.1,burst_packets=3"}, False),
        ({"access": "duplicate_ratio=0.1"}, False),
        ({"access": "corrupt_ratio=0.1"}, False),
        ({"core": "queue_packets=5"}, False),
        ({"lan": "switched"}, False),
    ],
)
def test_other_impairments_keep_a_queue_on_each_link(links: dict[str, Any], expected: bool) -> None:
    graph = two_subnets.build(hosts=4, access_delay_ms=1, **links)
    assert supports(graph, list(ports(graph))) is expected
