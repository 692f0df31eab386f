"""Shares of the hosts with links of their own."""

from collections import Counter

import pytest

from topologies import star
from topologies.graph import GraphError


def test_every_subnet_has_the_mix_of_classes():
    classes = "70% up_rate_mbit=25,rate_mbit=50; 20% rate_mbit=1000"
    graph = star.build(hosts=40, access="rate_mbit=5,delay_ms=2", host_classes=classes)
    for subnet in graph.subnets:
        hosts = [host for host in graph.hosts if host.subnet == subnet.name]
        rates = Counter((host.send.rate_mbit, host.receive.rate_mbit) for host in hosts)
        assert rates == {(25, 50): 7, (1000, 1000): 2, (5, 5): 1}
        assert {host.send.delay_ms for host in hosts} == {2}


def test_a_single_link_comes_before_its_class():
    graph = star.build(host_classes="100% rate_mbit=50", links="h1 rate_mbit=1")
    assert [host.send.rate_mbit for host in graph.hosts[:2]] == [1, 50]


@pytest.mark.parametrize(
    ("text", "words"),
    [
        ("80% rate_mbit=5; 30% rate_mbit=9", "add up to 110%"),
        ("0.8 rate_mbit=5", "write a percentage and impairments"),
        ("80% rate_mbit=5, 20% rate_mbit=9", "write a percentage and impairments"),
        ("1% rate_mbit=5", "gets none of the 16 hosts"),
        ("50% rate=5", "unknown impairment 'rate'"),
    ],
)
def test_classes_that_cannot_be_made_are_refused(text, words):
    with pytest.raises(GraphError, match=words):
        star.build(host_classes=text)
