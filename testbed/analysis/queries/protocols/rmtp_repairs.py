"""Who repairs RMTP's losses: the receiver's nearest designated receiver, or another node.

The designated receiver (DR) of a group of nodes is the source if it is a member, and otherwise the
first member. A DR gets its own repairs from the DR of the next larger group. This module derives
the DRs from the network and does not rely on the protocol.
"""

from collections.abc import Iterator

import pandas as pd

from agents.protocols.rmtp import RmtpRepair
from testbed.analysis.queries import message_types, networks
from testbed.records.tables import RunTables
from topologies.graph import Graph


def compute_designated_share(tables: RunTables) -> pd.Series[float]:
    """Returns, for each run, the share of repairs that came from the nearest designated receiver.
    Only the first copy counts. NaN for a run in which no repair arrives."""
    events = tables.events
    repairs = events[
        events["type"].isin(message_types.find_type_numbers(tables, RmtpRepair))
        & (events["event"] == "receive")
    ].merge(tables.runs[["run", "cell"]], on="run")
    shares = [pd.Series(dtype=float)]
    for cell in tables.manifest["experiment"].get("cells", ()) if len(repairs) else ():
        of_cell = repairs[repairs["cell"] == cell["index"]]
        law = dict(_find_nearest_designated(networks.rebuild_graph(cell))) if len(of_cell) else {}
        expected = [law.get(pair) for pair in zip(of_cell["host"], of_cell["origin"], strict=True)]
        shares.append((of_cell["peer"] == expected).groupby(of_cell["run"]).mean())
    by_run: pd.Series[float] = pd.concat(shares).reindex(tables.runs["run"]).astype(float)
    return by_run


def _find_nearest_designated(graph: Graph) -> Iterator[tuple[tuple[int, int], int]]:
    """Yields ((node, source), the node's nearest designated receiver) for each node and source."""
    nodes = range(len(graph.hosts))
    groups = [graph.groups(node) for node in nodes]
    for node in nodes:
        for source in nodes:
            above = (source if source in group else group.start for group in groups[node])
            yield (node, source), next((dr for dr in above if dr != node), node)
