"""Tests of testbed.emulator.counters.routers without a kernel: names, rules, and recorded
listings."""

from __future__ import annotations

import json
from pathlib import Path
from typing import Any

import pytest

from testbed.emulator.counters.routers import (
    CountersError,
    device_names,
    format_port_table,
    format_table,
    parse_counters,
    parse_ports,
    parse_traffic,
)
from tests.unit.testbed.emulator.shaping.fakes import graph_of
from topologies.links.impairments import PERFECT

RECORDED = Path(__file__).parents[4] / "recorded" / "nftables"
"""Listed by libnftables 1.0.6 after 30 datagrams of three types."""


def recorded(name: str) -> list[dict[str, Any]]:
    objects: list[dict[str, Any]] = json.loads((RECORDED / f"{name}.json").read_text())
    return objects


def test_devices_are_named_by_where_they_lead() -> None:
    graph = graph_of(PERFECT)
    assert device_names(graph, "r0") == {"d-r1": "r1", "d-r2": "r2"}
    assert device_names(graph, "r1") == {"br-s1": "s1", "up": "up"}


def test_the_keys_of_a_listing_are_read() -> None:
    assert parse_traffic(recorded("traffic")) == [
        ("br-s1", "br-s1", 0, 8, 288),
        ("br-s1", "br-s1", 1, 6, 216),
        ("br-s1", "br-s1", 2, 6, 216),
        ("up", "br-s1", 0, 4, 144),
        ("up", "br-s1", 1, 3, 108),
        ("up", "br-s1", 2, 3, 108),
    ]


def test_the_totals_of_a_listing_are_read() -> None:
    assert parse_counters(recorded("traffic")) == {"datagrams": 30, "pings": 0, "others": 0}


def test_the_ports_of_a_listing_are_read() -> None:
    assert parse_ports(recorded("ports"), "offered_udp") == {"p0": 20, "p1": 10}
    assert parse_ports(recorded("ports"), "offered_other") == {"p0": 0, "p1": 0}


def test_an_empty_set_has_no_elements() -> None:
    assert parse_traffic([{"set": {"name": "traffic"}}]) == []


def test_a_listing_of_another_form_is_an_error() -> None:
    with pytest.raises(CountersError, match="set traffic: cannot parse the output of nftables"):
        parse_traffic([{"set": {"name": "traffic", "elem": [{"elem": {"val": "eth0"}}]}}])


def test_only_the_given_port_is_counted_by_type() -> None:
    assert "udp dport 9000 goto keyed" in format_table(keys=256, port=9000)
    assert "size 256;" in format_table(keys=256, port=9000)


def test_a_router_without_hosts_counts_no_ports() -> None:
    assert "hook" not in format_port_table([])


def test_no_key_has_a_raw_byte_of_the_payload() -> None:
    """nftables 1.0.2, of Ubuntu 22.04, refuses such a concatenation."""
    keys = [line for line in format_table(256, 9000, ["up"]).splitlines() if " . " in line]
    assert keys and not any("@th" in key for key in keys)
