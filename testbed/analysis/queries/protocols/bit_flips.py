"""Measures the effect of a flipped bit in a node's replicated data: how many nodes adopt the wrong
data, and how much traffic that causes.

The right data are the data that most nodes had when the bit flipped. While right updates still
spread, a state does not tell right data from wrong, and the metric `misled` is missing.
"""

import numpy as np
import pandas as pd

from testbed.analysis.queries import played_faults
from testbed.analysis.queries.by_run import get_run_column, select_event_columns
from testbed.analysis.queries.played_faults import count_started_hosts
from testbed.analysis.queries.protocols.replica_agreement import tabulate_states
from testbed.analysis.queries.streams import is_data_event
from testbed.records.tables import RunTables, cached_frame


def find_flip_times_ns(tables: RunTables) -> pd.Series[float]:
    """Returns, by run, the time at which the first bit flipped. Runs without a flip are left
    out."""
    ends_ns = (get_run_column(tables, "stop_ns") - get_run_column(tables, "start_ns")).to_dict()
    flips = {
        run: at_ns
        for timeline in tables.manifest.get("timelines", ())
        for step in reversed(timeline["steps"])
        if step["do"] == "flip"
        for run in timeline["runs"]
        if run in ends_ns
        if (at_ns := 1e9 * played_faults.compute_step_time_s(tables, run, step)) <= ends_ns[run] + 1
    }
    return pd.Series(flips, dtype=float)


def has_flips(tables: RunTables) -> bool:
    """Returns whether a bit flipped in any run."""
    return not find_flip_times_ns(tables).empty


def find_right_state(tables: RunTables, run: int) -> float:
    """Returns the state that most nodes had when the bit flipped."""
    rows = tabulate_states(tables)
    rows = rows[(rows["run"] == run) & (rows["time_ns"] <= find_flip_times_ns(tables)[run])]
    return float(rows.drop_duplicates("host", keep="last")["state"].mode()[0])


@cached_frame
def compute_misled_shares(tables: RunTables) -> pd.DataFrame:
    """Returns the share of the nodes that ever had wrong data after the flip, as columns run and
    misled."""
    rows, nodes = tabulate_states(tables), tables.runs.set_index("run")["nodes"].to_dict()
    frames = []
    flips_ns = find_flip_times_ns(tables)
    sent_in, sent_ns = select_event_columns(tables, "multicast", "run", "time_ns")
    for run, flipped_ns in zip(flips_ns.index, flips_ns, strict=True):
        before = rows[(rows["run"] == run) & (rows["time_ns"] <= flipped_ns)]
        agreed = before.drop_duplicates("host", keep="last")["state"].nunique() == 1
        if not agreed or (sent_ns[sent_in == run] >= flipped_ns).any():
            continue
        after = rows[(rows["run"] == run) & (rows["time_ns"] > flipped_ns)]
        wrong = after[after["state"] != find_right_state(tables, run)]["host"].nunique()
        frames.append((run, wrong / nodes[run]))
    return pd.DataFrame(frames, columns=["run", "misled"])


def compute_data_rate_after_flip(tables: RunTables) -> pd.Series[float]:
    """Returns, by run, the datagrams with data that a node sends per period after the flip; NaN
    without a flip."""
    flipped_ns = find_flip_times_ns(tables)
    runs = tables.runs.set_index("run")
    events = tables.events[tables.events["run"].isin(flipped_ns.index)]
    sent = events[(events["event"] == "send") & is_data_event(tables, events)]
    sent = sent[sent["time_ns"] > sent["run"].map(flipped_ns)]
    left_ns = (runs["stop_ns"] - runs["start_ns"]) - flipped_ns.reindex(runs.index)
    periods = left_ns / (runs["round_s"] * 1e9)
    counts = sent.groupby("run").size().reindex(runs.index, fill_value=0)
    return (counts / count_started_hosts(tables) / periods).replace(np.inf, np.nan)
