"""Rejects network files that are too large. The checks raise GraphError, and come before any slow
parser."""

from __future__ import annotations

import re
from itertools import islice

from topologies.graph import MOST_ROUTERS, GraphError

MOST_REGIONS = 400
"""So many regions have 79,800 links."""
MOST_EDGES = MOST_REGIONS**2

_ELEMENTS = {
    "GML": (r"#.*", r"node\s*\[", r"edge\s*\[", r"source\s+(\d+)\s+target\s+\1\s"),
    "GraphML": (r"(?s)<!--.*?(-->|\Z)", r"<node\b", r"<edge\b", r'source=("[^"]*") target=\1'),
}
"""Patterns of a comment, a node, an edge and a self-loop. They may miss some, because the parsed
graph is checked again."""


def check_regions(regions: int) -> None:
    if regions > MOST_REGIONS:
        raise GraphError(
            f"has more than {MOST_REGIONS} regions, and each pair needs a link; remove some"
        )


def check_graph(nodes: int, edges: int) -> None:
    if nodes > MOST_ROUTERS:
        raise GraphError(f"has more than {MOST_ROUTERS:,} nodes; give 1 to {MOST_ROUTERS:,}")
    if edges > MOST_EDGES:
        raise GraphError(f"has more than {MOST_EDGES:,} edges; remove some")


UNKNOWN_FORMAT = (
    "this format is not supported; save it as GraphML, GML, networkx's node-link JSON, a Python "
    "file for Mininet, or a .csv of links with the header "
    "source,target,delay_ms,loss_ratio,rate_mbit"
)


def check_text(kind: str, text: str) -> None:
    """Raises GraphError if a text of the `kind` "GML" or "GraphML" has too many nodes, edges or
    regions. It only counts them, because parsing takes a second for each megabyte."""
    comment, *patterns = _ELEMENTS[kind]
    text = re.sub(comment, "", text)
    nodes, edges, loops = (
        sum(1 for _ in islice(re.finditer(pattern, text), MOST_EDGES + 1)) for pattern in patterns
    )
    check_graph(nodes, edges)
    if "latency" in text:  # Shadow gives each region a self-loop
        check_regions(loops)
