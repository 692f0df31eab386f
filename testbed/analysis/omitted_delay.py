"""Estimates the delay that virtual time omits, because it ignores the links' rates.

That clock ignores the links' rates, so a message neither takes time to send nor waits in a queue.
The recorded sends limit that delay for one message. A time can grow by it once for each message on
the longest path of the run, where each hop may need one message of each type, such as a request
and its reply. A delayed message can also miss a round, but that loses no more time on average.
"""

import pandas as pd

from testbed import spelling
from testbed.analysis import metrics
from testbed.analysis.metrics.registry import traits
from testbed.analysis.queries import cell_conditions
from testbed.analysis.queries.by_run import get_run_column
from testbed.analysis.queries.load import link_utilization
from testbed.records.tables import RunTables, cached_frame
from topologies.graph import Graph

MAX_RATIO = 0.05
"""If the omitted delay may exceed this fraction of a time, that time is only a lower bound."""


def find_omitted_delays(tables: RunTables, metric: str, runs: pd.Series[int]) -> pd.Series[float]:
    """Returns by how much a metric may be too low in each of these runs, in the metric's unit; 0
    for a metric that is no time."""
    omitted_s = compute_omitted_seconds(tables)
    if omitted_s.any() and metric in metrics.names() and traits(metric).kind == "time":
        unit = metrics.load(metric).UNIT
        if unit == "seconds":
            return runs.map(omitted_s)
        if unit in ("rounds", "periods"):
            return runs.map(omitted_s / get_run_column(tables, "round_s"))
    return pd.Series(0.0, runs.index)


@cached_frame
def compute_omitted_seconds(tables: RunTables) -> pd.Series[float]:
    """Returns the delay that the ignored rates may have added to a time, by run."""
    cell_of_run = get_run_column(tables, "cell")
    omitted_s = pd.Series(0.0, cell_of_run.index)
    for index, cell in cell_conditions.read_conditions(tables).items():
        if not (cell.skips_idle_time and cell.link_use) or cell.run.kind == "saturated":
            continue
        runs = cell_of_run.index[cell_of_run == index]
        events = tables.events[tables.events["run"].isin(runs)]
        sends = events[events["event"] == "send"]
        round_s = float(get_run_column(tables, "round_s")[runs].min())
        hop_s = estimate_hop_s(sends, round_s, cell.graph, cell.link_use.transmission_ms)
        # A failure detector delivers nothing, and its news may pass through every host.
        hops = tables.deliveries.groupby("run")["hop"].max().reindex(runs).fillna(cell.nodes - 1)
        omitted_s[runs] = hop_s * hops.clip(lower=1)
    return omitted_s


def estimate_hop_s(
    sends: pd.DataFrame, round_s: float, graph: Graph, transmission_ms: float
) -> float:
    """Returns the delay that the rates may add to each hop of runs with these send events.
    `transmission_ms` is that of their `LinkUse`."""
    table = link_utilization.tabulate_sends(sends, round_s)
    wait_ms = link_utilization.estimate_longest_wait_ms(table, graph)
    return (transmission_ms + wait_ms) / 1000 * sends["type"].nunique()


def describe_remedy() -> str:
    return f"measure times with {spelling.spell_setting('clock', 'real')}"
