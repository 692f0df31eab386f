"""Finds the links between routers that were offered more traffic than their rate.

A link is congested in a measurement, such as a run, if it was offered more than it could carry in
that whole time. Shorter overloads, the hosts' links and rates that a fault changes are not
examined.
"""

from collections.abc import Iterator
from dataclasses import replace
from typing import NamedTuple

import numpy as np
import pandas as pd

from testbed.analysis.queries.cell_conditions import read_conditions
from testbed.analysis.queries.conditions import Conditions
from testbed.analysis.queries.load import backlog, loads
from testbed.analysis.queries.load.link_utilization import ETHERNET_BYTES
from testbed.records.tables import RunTables
from topologies.graph import GraphError


class Overload(NamedTuple):
    """The direction of a link that exceeded its rate by the largest factor in a cell."""

    cell: int
    title: str
    link: str
    offered_mbit: float
    """The mean over the measurements in which the link was congested."""
    rate_mbit: float
    time_ratio: float
    """The fraction of the cell's time that these measurements cover."""
    longest_rounds: float
    """The longest time, in rounds, that a link of the cell needed to transmit the traffic that it
    was offered during the congested measurements of one run."""


def find_overloads(tables: RunTables) -> Iterator[Overload]:
    """Yields the worst overload of each cell that has one; nothing for an unknown topology."""
    conditions = read_conditions(tables)
    try:
        if not any(map(backlog.has_fixed_rates, conditions.values())):
            return
    except GraphError:
        return
    for load in loads.read_cell_loads(tables, "link"):
        if load.backlog_bytes().any():
            yield from _find_worst_link(tables, load, conditions[load.cell])


def _find_worst_link(
    tables: RunTables, load: loads.CellLoad, cell: Conditions
) -> Iterator[Overload]:
    ends = [*zip(load.names("source"), load.names("target"), strict=True)]
    impairments = [cell.graph.link(source, target).leaving(source) for source, target in ends]
    rate_mbit = np.array([each.rate_mbit or np.inf for each in impairments])
    # `carried` is the fraction of the offered traffic that fits through a link. Count all of it.
    offered = replace(load, carried=1.0)
    mbit = 8e-6 * (offered.values("bytes") + ETHERNET_BYTES * offered.values("packets"))
    mbit *= [1 - each.loss_ratio for each in impairments]  # a lost packet takes no time on the link
    round_s = tables.runs.loc[tables.runs["cell"] == load.cell, "round_s"].max()
    seconds = load.values("rounds") * round_s
    is_congested = (seconds > 0) & (mbit / rate_mbit > seconds)
    if not is_congested.any():
        return
    congested_s = (seconds * is_congested).sum(axis=0)
    offered_mbit = (mbit * is_congested).sum(axis=0) / np.where(congested_s, congested_s, 1)
    worst = int(np.argmax(offered_mbit / rate_mbit))
    batches = tables.batches["batch"].to_numpy()[load.batches]  # a run may have many readings
    busy_s = pd.DataFrame(mbit / rate_mbit * is_congested).groupby(batches).sum()
    yield Overload(
        cell=load.cell,
        title=f"{cell.protocol} with {cell.nodes:,} hosts",
        link=" -> ".join(cell.graph.router(name).title for name in ends[worst]),
        offered_mbit=offered_mbit[worst],
        rate_mbit=rate_mbit[worst],
        time_ratio=congested_s[worst] / seconds.sum(axis=0)[worst],
        longest_rounds=busy_s.to_numpy().max() / round_s,
    )
