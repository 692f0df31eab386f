"""Tests of testbed.emulator.routing.addressing without a kernel: which subnets, addresses and
routes."""

from __future__ import annotations

from ipaddress import IPv4Interface, IPv4Network
from types import SimpleNamespace
from typing import Any

import pytest

from testbed.emulator.routing.addressing import (
    Subnet,
    assign_addresses,
    compute_routes,
    find_subnets,
)
from testbed.errors import UsageError

BASE = IPv4Network("10.0.0.0/8")


def links(*pairs: str) -> list[Any]:
    """Links such as "r1-r2" or "r1-r2:5", with a metric. Equal names are the same node."""
    made = []
    for pair in pairs:
        names, _, metric = pair.partition(":")
        ends = []
        for name in names.split("-"):
            end = End(name, metric)
            ends.append(end)
        made.append(SimpleNamespace(intf1=ends[0], intf2=ends[1]))
    return made


class End:
    def __init__(self, node: str, metric: str) -> None:
        self.node, self.params = node, {"igp_metric": metric}

    def __repr__(self) -> str:
        return f"{self.node}-eth"


def names(subnet: Subnet) -> str:
    return " ".join(end.node for end in subnet.interfaces)


def test_switches_join_their_links_to_one_subnet() -> None:
    found = find_subnets(
        links("h1-s1", "r1-r2", "s1-s2", "s2-r1", "h2-s2", "s3-s4"), ["s1", "s2", "s3", "s4"]
    )
    assert [names(subnet) for subnet in found] == ["h1 r1 h2", "r1 r2"]


def test_hosts_have_the_first_addresses_and_routers_the_last() -> None:
    found = find_subnets(links("h1-s1", "r1-s1", "h2-s1", "r2-s1"), ["s1"])
    assign_addresses(found, BASE, ["r1", "r2"])
    assert [str(found[0].chosen[end]) for end in found[0].interfaces] == [
        *("10.0.0.1/24", "10.0.0.254/24", "10.0.0.2/24", "10.0.0.253/24")
    ]


@pytest.mark.parametrize(("hosts", "length"), [(2, 24), (254, 24), (255, 23), (511, 22)])
def test_a_subnet_is_as_large_as_its_hosts_need(hosts: int, length: int) -> None:
    found = find_subnets(links(*(f"h{n}-s1" for n in range(hosts))), ["s1"])
    assign_addresses(found, BASE, [])
    assert found[0].prefix == IPv4Network(f"10.0.0.0/{length}")
    assert len(set(found[0].chosen.values())) == hosts


def test_a_chosen_address_sets_its_subnet_and_is_not_given_twice() -> None:
    found = find_subnets(links("h1-s1", "h2-s1", "r1-s1", "r1-h3"), ["s1"])
    second, third = found[0].interfaces[1:]
    found[0].chosen = {second: IPv4Interface("10.0.0.1/28")}
    assign_addresses(found, BASE, ["r1"])
    assert str(found[0].chosen[third]) == "10.0.0.14/28"
    assert str(found[0].chosen[found[0].interfaces[0]]) == "10.0.0.2/28"
    assert str(found[1].prefix) == "10.0.1.0/24"  # 10.0.0.0/24 overlaps


def test_impossible_addresses_are_an_error() -> None:
    found = find_subnets(links("h1-h2"), [])
    one, other = found[0].interfaces
    found[0].chosen = {one: IPv4Interface("10.0.0.1/24"), other: IPv4Interface("10.0.1.1/24")}
    with pytest.raises(UsageError, match=r"h1-eth is in .* no router between them"):
        assign_addresses(found, BASE, [])
    found = find_subnets(links("h1-h2", "h3-h4"), [])
    with pytest.raises(UsageError, match=r"ipBase = 10\.0\.0\.0/24: too small for 2 subnets"):
        assign_addresses(found, IPv4Network("10.0.0.0/24"), [])
    found = find_subnets(links("h1-s1", "h2-s1", "h3-s1"), ["s1"])
    found[0].chosen = {found[0].interfaces[0]: IPv4Interface("10.0.0.1/30")}
    with pytest.raises(UsageError, match=r"h3-eth: 10\.0\.0\.0/30 has no address left"):
        assign_addresses(found, BASE, [])


def test_routes_are_the_cheapest_and_none_leads_to_a_subnet_of_the_router() -> None:
    routers = ["r1", "r2", "r3"]
    found = find_subnets(links("r1-r2:10", "r1-r3:2", "r3-r2:3", "r2-h1:1"), [])
    assign_addresses(found, BASE, routers)
    assert {str(each.prefix): str(each.via) for each in compute_routes(found, routers, "r1")} == {
        "10.0.2.0/24": "10.0.1.253",
        "10.0.3.0/24": "10.0.1.253",
    }
