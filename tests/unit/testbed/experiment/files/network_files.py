"""Writes network files, and measures the networks that are read from them."""

import json
from itertools import pairwise

import networkx as nx
import pandas as pd
import pytest

FORMATS = ("csv", "gml", "graphml", "json")


def write_links(suffix, *links):
    """The text of a file with these links, each of them (source, target, attributes)."""
    if suffix == "csv":
        return pd.DataFrame({"source": a, "target": b, **own} for a, b, own in links).to_csv()
    graph = nx.MultiGraph()
    graph.add_edges_from(links)
    if suffix == "json":
        return json.dumps(nx.node_link_data(graph, edges="links"))
    return "\n".join(nx.generate_gml(graph) if suffix == "gml" else nx.generate_graphml(graph))


def between(graph, a, b):
    """The delay and the loss from a host at one router to a host at another."""
    here, there = (graph.hosts_of(graph.subnets_of(end)[0].name) for end in (a, b))
    here, there = here[0], there[1]
    path = graph.path(here.node, there.node)
    ways = [here.send, there.receive, *(graph.link(*hop).leaving(hop[0]) for hop in pairwise(path))]
    found = sum(way.delay_ms for way in ways), graph.path_loss(here.node, there.node)
    return pytest.approx(found, rel=1e-4)
