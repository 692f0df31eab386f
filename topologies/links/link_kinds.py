"""Names the kinds of link that results use to report where packets are lost."""

from __future__ import annotations

from topologies.model.link_levels import group_links_by_level
from topologies.model.tree import Tree

SENDERS = "senders' links"
RECEIVERS = "receivers' links"


def classify_router_links(network: Tree) -> dict[str, str]:
    """Returns the kind of each link between two routers, such as "level 1 links", by the link's
    name. The levels are those of the settings `level1`, `level2`, ..., and in their order."""
    kinds: dict[str, str] = {}
    for level, names in sorted(group_links_by_level(network).items()):
        kinds |= dict.fromkeys(names, f"level {level} links")
    nodes = "switches" if all(router.switch for router in network.routers) else "routers"
    rest = f"other links between {nodes}" if kinds else f"links between {nodes}"
    for link in network.links:
        kinds.setdefault(link.name, rest)
    return kinds
