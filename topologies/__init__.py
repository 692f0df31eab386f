"""Networks as data. Each topology is a file, which `catalog` finds by its name.

Four files are not topologies: `graph` defines the network and everything that a topology imports,
`catalog` builds one by its name, `mn` offers them to stock Mininet, and `script` runs one as a
script. `parts/` contains the components of a graph, and `formats/` reads and writes graphs.
"""

from typing import TYPE_CHECKING

from agents._imports import lazy_exports
from topologies import _moved  # noqa: F401 - makes old names work

__all__ = [
    "Domain",
    "Edge",
    "Graph",
    "GraphError",
    "Impairment",
    "Mesh",
    "Router",
    "Shape",
    "Site",
    "build",
    "names",
    "topology",
]

if TYPE_CHECKING:
    from topologies.catalog import build, names
    from topologies.graph import (
        Domain,
        Edge,
        Graph,
        GraphError,
        Impairment,
        Mesh,
        Router,
        Shape,
        Site,
        topology,
    )
else:
    __getattr__ = lazy_exports(__name__, __all__, "graph", "catalog")
