"""Metrics of the load on the busiest router and the busiest link.

They are chosen once for a cell, by their mean. The highest count of each single round would mostly
measure chance. Among many that carry the same, the highest mean is still a little too high.
"""

import numpy as np
import pandas as pd

from testbed.analysis.metrics import metric
from testbed.analysis.queries.load import loads
from testbed.records.tables import RunTables


@metric(
    unit="packets per period and run",
    of="batch",
    words="busiest router",
    head="at busiest router",
    axis_unit="packets per round",
)
def busiest_router_packets_per_round(tables: RunTables) -> pd.Series[float]:
    """Packets that the router with the highest mean load forwards, including local traffic.

    Missing for older runs, and outside `window_rounds`.
    """
    return _list_busiest_loads(tables, "router")


@metric(
    unit="packets per period and run",
    of="batch",
    words="busiest link",
    head="on busiest link",
    axis_unit="packets per round",
)
def busiest_link_packets_per_round(tables: RunTables) -> pd.Series[float]:
    """Packets on the link between routers with the highest mean load, in both directions.

    Missing for older runs, and outside `window_rounds`.
    """
    return _list_busiest_loads(tables, "link")


@metric(unit="packets per multicast", of="batch", cost=True)
def busiest_router_packets_per_multicast(tables: RunTables) -> pd.Series[float]:
    """Packets that the router with the highest mean load forwards per multicast.

    Missing for older and for saturated runs.
    """
    return _list_busiest_loads(tables, "router", "per_multicast")


@metric(
    unit="packets per multicast",
    of="batch",
    words="busiest link",
    axis_unit="packets per multicast",
    cost=True,
)
def busiest_link_packets_per_multicast(tables: RunTables) -> pd.Series[float]:
    """Packets per multicast on the link with the highest mean load, in both directions.

    Missing for older and for saturated runs.
    """
    return _list_busiest_loads(tables, "link", "per_multicast")


def _list_busiest_loads(
    tables: RunTables, kind: loads.Kind, column: str = "rates"
) -> pd.Series[float]:
    values = np.full(len(tables.batches), np.nan)
    for rates in loads.find_busiest(tables, kind)[column]:
        values[[*rates]] = [*rates.values()]
    return pd.Series(values, tables.batches.index)
