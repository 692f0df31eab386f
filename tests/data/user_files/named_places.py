"""Looks up where the names of a network from a file lie, and which links `links` has impaired."""

import json
from pathlib import Path

import testbed  # noqa: F401
from topologies import catalog

graph = catalog.build("./five_sites.csv", hosts=10, core="b", links="h9 delay_ms=7")
(slow,) = (host for host in graph.hosts if host.receive.delay_ms)
figures = {subnet.name: "abcde".index(subnet.router) for subnet in graph.subnets}
figures["slow_site"] = "abcde".index(graph.router_of(slow).name)
Path("figures.json").write_text(json.dumps(figures))
