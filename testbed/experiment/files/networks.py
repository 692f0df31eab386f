"""Loads topologies from GraphML, GML, JSON, a CSV file of links or round-trip times, or a networkx
graph.

They have the parameters of all topologies. Each assumption about the data is a `Notice`, and is
stored with the network.
"""

import os
import re
import warnings
from collections.abc import Callable, Sequence
from dataclasses import replace
from functools import lru_cache, wraps
from pathlib import Path
from typing import Annotated, Any, Literal

from testbed.errors import Notice
from testbed.experiment.files import spreadsheet, text
from topologies import catalog
from topologies.formats import limits, networkx_graph, node_link, pair_lists, round_trips
from topologies.formats.attributes import join_few
from topologies.graph import (
    Domain,
    Graph,
    GraphError,
    Mesh,
    Routing,
    Site,
    topology,
)
from topologies.model.weights import CONFLICT, parse_weights
from topologies.parameters.signature import OptionalDomain, Parameter, describe

_Weights = Annotated[
    str,
    Domain(
        help="relative number of hosts at each router (default 1), such as Paris=3,Rome=2 or "
        "*=0,eu*=1"
    ),
]
_Component = Annotated[
    Literal["all", "largest"],
    OptionalDomain(
        help="if the network is not connected, all rejects it, and largest keeps its largest part"
    ),
]


def load_builder(name: str) -> Callable[..., Graph]:
    """Returns the `build` function of the network in a data file. Raises GraphError."""
    path = text.user_path(name).absolute()
    if not os.path.isfile(path):
        raise GraphError(f"topology {name}: no such file; check the path")
    return _read_cached(path, path.stat().st_mtime_ns, catalog.get_cache_version(str(path)))


@lru_cache(maxsize=16)
def _read_cached(path: Path, _changed_ns: int, _reading: int) -> Callable[..., Graph]:
    notes: list[str] = []
    plain = text.unpacked_name(path)
    try:
        match plain.suffix.lower():
            case ".csv" | ".tsv":
                table = text.read(path)
                pair_lists.check_size(cells for _, cells in spreadsheet.split_rows(table)[1])
                graph = round_trips.read(spreadsheet.iterate_rows(table), notes)
            case ".gml":
                graph = networkx_graph.parse_gml(text.read(path))
            case ".graphml" | ".xml":
                graph = networkx_graph.parse_graphml(text.read(path))
            case ".json":
                graph = node_link.parse_node_link(text.read(path))
            case _:
                raise GraphError(limits.UNKNOWN_FORMAT)
        mesh = replace(networkx_graph.read(graph, notes), name=plain.stem)
    except OSError as error:
        raise GraphError(f"{path.name}: {error.strerror}; make the file readable") from None
    except ValueError as error:
        raise GraphError(f"{path.name}: {error}") from None
    return _make_builder(mesh, notes, networkx_graph.list_detached_nodes(graph), path.name)


def make_networkx_builder(graph: Any) -> Callable[..., Graph]:
    """Returns the `build` function of a networkx graph. Raises GraphError."""
    notes: list[str] = []
    name = make_graph_name(graph)
    mesh = replace(networkx_graph.read(graph, notes), name=name)
    return _make_builder(mesh, notes, networkx_graph.list_detached_nodes(graph), name)


def parameters() -> tuple[Parameter, ...]:
    """Returns the parameters of every network from a file or from networkx."""
    return describe(_make_builder(Mesh((), ()), (), (), ""))


def make_graph_name(graph: Any) -> str:
    """Returns a networkx graph's name in a form that is safe as a file name."""
    return "_".join(re.findall(r"\w+", str(graph.name)))[:60] or "graph"


def _make_builder(
    mesh: Mesh, notes: Sequence[str], detached: Sequence[str], source: str
) -> Callable[..., Graph]:
    """Issues each of `notes` as a notice about `source`, and returns a `build` function for the
    mesh, which lacks the `detached` nodes of that source."""
    for note in notes:
        warnings.warn(f"{source}: {note}", Notice, stacklevel=1)
    if detached:
        notes = [*notes, f"only the largest part is used, without {join_few(detached)}"]

    @topology
    def build(
        weights: _Weights = "",
        routing: Routing = mesh.routing,
        component: _Component = "all",
    ) -> Mesh:
        if detached and component != "largest":
            raise GraphError(
                f"{source}: {join_few(detached)} have no path to the other {len(mesh.routers)} "
                "routers; add a link, or set component=largest to omit them"
            )
        if mesh.routing == "direct":
            if routing == "delay":
                raise GraphError(
                    f"routing = 'delay': {mesh.name} already specifies end-to-end delays between "
                    "regions; remove the routing setting"
                )
            routing = "direct"  # between regions, this is also the path with the fewest hops
        return replace(mesh, sites=_apply_weights(mesh, weights), routing=routing)

    @wraps(build)
    def check_and_build(**values: Any) -> Graph:
        if values.get("weights") and values.get("hosts_per_subnet"):
            raise GraphError(CONFLICT)
        return replace(build(**values), assumptions=tuple(notes))

    return check_and_build


def _apply_weights(mesh: Mesh, weights: str) -> list[Site]:
    sites = {site.router: site for site in mesh.sites or ()}
    titles = {router.name: router.title for router in mesh.routers}
    for name, weight in parse_weights(weights, titles, "router").items():
        sites[name] = replace(sites[name], weight=weight)
    return [*sites.values()]
