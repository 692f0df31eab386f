"""Metrics of the total load of all routers. A plot can break it down by router or by level."""

import numpy as np
import pandas as pd

from testbed.analysis.metrics import metric
from testbed.analysis.queries.load import loads
from testbed.analysis.queries.load.router_groups import MEASURES
from testbed.records.tables import RunTables


@metric(
    unit="packets per period and run",
    of="batch",
    words="router load",
    head="packets per round, sum of all routers",
    shown_as="packet{s} per round summed over all routers",
    axis_unit="packets per round",
)
def router_packets_per_round(tables: RunTables) -> pd.Series[float]:
    """Packets forwarded, summed over all routers; `testbed show --by router` lists each router.

    Missing for older runs, and outside `window_rounds`.
    """
    return _sum_router_loads(tables, "router_packets_per_round")


@metric(
    unit="bytes per period and run",
    of="batch",
    words="router load",
    head="bytes per round, sum of all routers",
    shown_as="byte{s} per round summed over all routers",
    axis_unit="bytes per round",
)
def router_bytes_per_round(tables: RunTables) -> pd.Series[float]:
    """Bytes of the packets in `router_packets_per_round`, including IP headers."""
    return _sum_router_loads(tables, "router_bytes_per_round")


@metric(
    unit="packets per multicast",
    of="batch",
    words="router load",
    head="packets per multicast, sum of all routers",
    shown_as="packet{s} per multicast summed over all routers",
    axis_unit="packets per multicast",
    cost=True,
)
def router_packets_per_multicast(tables: RunTables) -> pd.Series[float]:
    """Packets that the routers forward per multicast, summed over all routers.

    Missing for older and for saturated runs.
    """
    return _sum_router_loads(tables, "router_packets_per_multicast")


def _sum_router_loads(tables: RunTables, name: str) -> pd.Series[float]:
    values = np.full(len(tables.batches), np.nan)
    for load in loads.read_cell_loads(tables, "router"):
        values[load.batches] = MEASURES[name](load).sum(axis=1)
    return pd.Series(values, tables.batches.index)
