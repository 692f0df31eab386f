"""The metrics of arrival time and coverage for each subnet, from the stored deliveries.

Each metric keeps its definition in `testbed.analysis.metrics`, but covers only the hosts of one
subnet. Times still count from the multicast, wherever its source is.
"""

import math
from typing import Any

import numpy as np
import pandas as pd

from testbed.analysis.queries import arrival_times, spread, streams
from testbed.records.tables import RunTables
from topologies.graph import Graph

_PERCENTILES = {f"seconds_to_p{percent}": percent for percent in (50, 95, 99)}
TIMES_TO_RECEIVERS = ("t_ave", "t_last", "seconds_to_arrival", "seconds_to_last")
"""The times that cover only the hosts that were reached."""
METRICS = (
    *TIMES_TO_RECEIVERS,
    *("rounds_to_half", "rounds_to_all", "seconds_to_half", "seconds_to_all", *_PERCENTILES),
    *("residue", "coverage", "reach", "reached_all", "delivery_ratio"),
    *("hosts_missed", "hosts_reached"),
)
_KEY = ["run", "subnet"]


def tabulate_metrics(tables: RunTables, runs: pd.DataFrame, graph: Graph) -> pd.DataFrame:
    """Returns a row for each of the `runs` of one cell and each subnet, indexed by both.

    The columns are those `METRICS` that apply to the kind of run, and the subnet's numbers of
    `hosts`, of `correct` hosts and of `sources`. A value is NaN if no delivery was due in the
    subnet. A time is infinite if the deliveries that it needs did not happen.
    """
    subnet_of_host = np.array([host.subnet for host in graph.hosts])
    sizes = pd.Series(subnet_of_host).value_counts(sort=False)
    index = pd.MultiIndex.from_product([runs["run"], sizes.index], names=_KEY)
    table = pd.DataFrame({"hosts": np.tile(sizes.to_numpy(), len(runs))}, index)

    def select(frame: pd.DataFrame) -> pd.DataFrame:
        own = frame[frame["run"].isin(runs["run"])]
        return own.assign(subnet=subnet_of_host[own["host"].to_numpy(int)])

    faulty = runs[["run", "faulty"]].explode("faulty").dropna().rename(columns={"faulty": "host"})
    table["correct"] = table["hosts"] - _count(select(faulty), index)
    sources = tables.deliveries[["run", "origin"]].drop_duplicates()
    table["sources"] = _count(select(sources.rename(columns={"origin": "host"})), index)
    run_numbers = index.get_level_values("run")
    round_s = runs.set_index("run")["round_s"].reindex(run_numbers).to_numpy(float)
    multicasts = arrival_times.count_multicasts(tables).reindex(run_numbers).to_numpy()
    due = table["correct"] * multicasts
    if (runs["kind"] == "stream").all():
        sent = streams.tabulate_multicasts(tables).rename(columns={"origin": "host"})
        own_multicasts = _count(select(spread.select_correct_nodes(tables, sent)), index)
        _add_stream_metrics(table, select(streams.tabulate_delays(tables)), due - own_multicasts)
        table["hosts_reached"] = _count(select(streams.find_complete_hosts(tables)), index)
        table["hosts_missed"] = table["correct"] - table["hosts_reached"]
    else:
        first = select(spread.tabulate_delays(tables))
        _add_spread_metrics(table, tables, first, select(spread.tabulate_lasting_delays(tables)))
        table["seconds_to_half"] = table["rounds_to_half"] * round_s
        table["seconds_to_all"] = table["rounds_to_all"] * round_s
    table["seconds_to_last"] = table["t_last"] * round_s
    arrivals = select(arrival_times.tabulate_arrivals(tables))
    table["seconds_to_arrival"] = arrivals.groupby(_KEY)["seconds"].mean()
    table["seconds_to_arrival"] = _mark_unreached(table["seconds_to_arrival"], due)
    for name, percent in _PERCENTILES.items():
        table[name] = _select_nth(arrivals, "seconds", -(-percent * due // 100))
    return table[~np.isnan(multicasts)]


def _add_spread_metrics(
    table: pd.DataFrame, tables: RunTables, first: pd.DataFrame, lasting: pd.DataFrame
) -> None:
    """Adds the metrics of single multicasts. `first` has each host's first delivery, and `lasting`
    the first one that it did not forget in a restart."""
    correct = table["correct"]
    table["t_ave"] = _mark_unreached(first.groupby(_KEY)["delay"].mean(), table["hosts"])
    table["t_last"] = _mark_unreached(lasting.groupby(_KEY)["delay"].max(), table["hosts"])
    table["reach"] = _count(first, table.index) / table["hosts"]
    first, lasting = (spread.select_correct_nodes(tables, each) for each in (first, lasting))
    table["rounds_to_half"] = _select_nth(first, "delay", (correct + 1) // 2)
    table["rounds_to_all"] = _select_nth(lasting, "delay", correct)
    table["hosts_reached"] = _count(lasting, table.index)
    table["hosts_missed"] = correct - table["hosts_reached"]
    table["residue"] = table["hosts_missed"] / correct
    table["coverage"] = table["hosts_reached"] / correct
    table["reached_all"] = (table["hosts_missed"] == 0).astype(float).where(correct > 0)


def _add_stream_metrics(table: pd.DataFrame, deliveries: pd.DataFrame, due: pd.Series[Any]) -> None:
    """Adds the metrics of streams, whose `deliveries` exclude each multicast's source."""
    longest = deliveries.groupby([*_KEY, "origin", "sequence"])["delay"].max()
    table["t_ave"] = _mark_unreached(deliveries.groupby(_KEY)["delay"].mean(), due)
    table["t_last"] = _mark_unreached(longest.groupby(_KEY).mean(), due)
    table["delivery_ratio"] = _count(deliveries, table.index) / due


def _count(rows: pd.DataFrame, index: pd.Index[Any]) -> pd.Series[int]:
    return rows.groupby(_KEY).size().reindex(index, fill_value=0)


def _mark_unreached(times: pd.Series[float], due: pd.Series[Any]) -> pd.Series[float]:
    """Returns a time for each run and subnet, which is infinite if deliveries were `due` and none
    happened. Otherwise a mean would omit the worst runs."""
    return times.reindex(due.index).fillna(math.inf).where(due > 0)


def _select_nth(rows: pd.DataFrame, column: str, ranks: pd.Series[Any]) -> pd.Series[float]:
    """Returns the n-th smallest value of a column for each run and subnet. `ranks` has each n,
    counted from 1."""
    ordered = rows.sort_values(column)
    wanted = ranks.reindex(pd.MultiIndex.from_frame(ordered[_KEY])).to_numpy()
    nth = ordered[ordered.groupby(_KEY).cumcount() + 1 == wanted]
    return _mark_unreached(nth.set_index(_KEY)[column], ranks)
