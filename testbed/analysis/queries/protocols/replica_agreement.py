"""Whether the replicas of a database agree, from the checksums that its nodes note (`STATE`).

Only correct nodes count: those that are up and connected at the end of the run.
"""

import math

import numpy as np
import pandas as pd
from numpy.typing import NDArray

from agents.api import STATE
from testbed.analysis.queries import notes
from testbed.analysis.queries.spread import select_correct_nodes
from testbed.records.tables import RunTables, cached_frame

Times = NDArray[np.float64]

_AT_ONCE_NS = 50e6
"""On a busy host, the note and the delivery of one update may be so far apart."""


@cached_frame
def tabulate_states(tables: RunTables) -> pd.DataFrame:
    """Returns a row for each state that a node noted, in order of time, with the columns run, host,
    time_ns and state."""
    rows = notes.named(tables.events, STATE).reindex(columns=["run", "host", "time_ns", "value"])
    return rows.rename(columns={"value": "state"}).sort_values("time_ns", kind="stable")


def _select_state_changes(tables: RunTables) -> pd.DataFrame:
    """Returns the state notes of correct nodes, without the notes that repeat the node's previous
    state, as after a restart."""
    rows = select_correct_nodes(tables, tabulate_states(tables))
    return rows[rows["state"] != rows.groupby(["run", "host"])["state"].shift()]


def find_final_states(tables: RunTables) -> pd.DataFrame:
    """Returns the state of each correct node at the end of its run, as columns run, host and
    state."""
    last = tabulate_states(tables).drop_duplicates(["run", "host"], keep="last")
    return select_correct_nodes(tables, last.loc[last["state"].notna(), ["run", "host", "state"]])


def find_intended_states(tables: RunTables) -> pd.Series[float]:
    """Returns, for each run, the state that all nodes should have in the end.

    That is the state of the source after its last update. NaN unless exactly one node wrote, and
    applied that update at once. With a total order, it waits for the other nodes first.
    """
    own = tables.deliveries[tables.deliveries["host"] == tables.deliveries["origin"]]
    writers = own.groupby("run")["host"].nunique()
    last = own.groupby(["run", "host"])["time_ns"].max().rename("until_ns").reset_index()
    of_writers = tabulate_states(tables).merge(
        last[last["run"].map(writers) == 1], on=["run", "host"]
    )
    of_writers = of_writers[of_writers["time_ns"] <= of_writers["until_ns"]]
    final = of_writers.drop_duplicates("run", keep="last").set_index("run")
    first_notes = tabulate_states(tables).drop_duplicates(["run", "host"]).groupby("run")["time_ns"]
    # If several nodes note a state before any update, the source's first note is such a one.
    begun_ns = first_notes.max().where(first_notes.size() > 1).reindex(final.index)
    unchanged = of_writers.groupby("run")["state"].nunique().reindex(final.index) == 1
    initial = unchanged & (begun_ns <= final["until_ns"])
    applied = ~initial & (final["until_ns"] - final["time_ns"] < _AT_ONCE_NS)
    return final["state"].where(applied).reindex(tables.runs["run"]).astype(float)


def count_final_states(tables: RunTables) -> pd.Series[float]:
    """Returns the number of different states of correct nodes at the end of each run; NaN if no
    state is known."""
    distinct = find_final_states(tables).groupby("run")["state"].nunique()
    return distinct.astype(float).reindex(tables.runs["run"])


def compute_outdated_share(tables: RunTables) -> pd.Series[float]:
    """Returns, by run, the share of the correct nodes that do not end in the source's state after
    its last update, 0..1."""
    wanted, last = find_intended_states(tables), find_final_states(tables)
    wrong = (last["state"] != last["run"].map(wanted)).astype(float)
    share = wrong.groupby(last["run"]).mean().reindex(tables.runs["run"])
    return share.where(wanted.notna())


def compute_rounds_to_agreement(tables: RunTables) -> pd.Series[float]:
    """Returns the periods from the last update of a run to the last change at a correct node;
    infinite if the nodes still differ then. NaN if no node has applied an update."""
    changed = _select_state_changes(tables).groupby("run")["time_ns"].max()
    own = tables.deliveries[tables.deliveries["host"] == tables.deliveries["origin"]]
    sent = own.groupby("run")["time_ns"].max()
    runs = tables.runs.set_index("run")
    since = (changed - sent).clip(lower=0) / (runs["round_s"] * 1e9)
    rounds = since.where(count_final_states(tables) == 1, math.inf)
    applied = (tabulate_states(tables).groupby("run")["state"].nunique() > 1) | (since > 0)
    return rounds.where(since.notna() & applied).reindex(runs.index)


def count_state_sequences(tables: RunTables) -> pd.Series[float]:
    """Returns how many different sequences of states the nodes of each run went through; NaN
    without any."""
    ways = _select_state_changes(tables).groupby(["run", "host"])["state"].agg(tuple)
    return ways.groupby("run").nunique().astype(float).reindex(tables.runs["run"])


def average_last_notes(tables: RunTables, name: str) -> pd.Series[float]:
    """Returns the mean over the correct nodes of each run of their last note of that name."""
    rows = notes.named(tables.events, name).reindex(columns=["run", "host", "time_ns", "value"])
    last = rows.sort_values("time_ns").drop_duplicates(["run", "host"], keep="last")
    means = select_correct_nodes(tables, last).groupby("run")["value"].mean()
    return means.reindex(tables.runs["run"]).astype(float)


def count_states_at(tables: RunTables, run: int, times_ns: Times) -> NDArray[np.int64]:
    """Returns how many different states the nodes of a run have at each of the times."""
    rows = tabulate_states(tables)
    rows = rows[rows["run"] == run]
    last = rows.pivot_table(index="time_ns", columns="host", values="state", aggfunc="last")
    distinct: NDArray[np.int64] = np.concatenate([[0], last.ffill().nunique(axis=1).to_numpy()])
    return distinct[np.searchsorted(last.index.to_numpy(), times_ns, side="right")]


def count_states_at_heal(tables: RunTables) -> pd.Series[float]:
    """Returns, by run, how many different states the replicas have when the partition ends; NaN
    without a partition."""
    distinct = {
        run: count_states_at(tables, run, np.array([step["at_s"] * 1e9]))[0]
        for timeline in tables.manifest.get("timelines", ())
        for step in reversed(timeline["steps"])
        if step["do"] == "join"
        for run in timeline["runs"]
    }
    return pd.Series(distinct, dtype=float).reindex(tables.runs["run"])


def compute_wrong_share_curve(tables: RunTables, run: int, times_ns: Times, right: float) -> Times:
    """Returns, at each of the times, the share of all nodes whose state differs from the checksum
    `right`. Faulty nodes count too."""
    rows = tabulate_states(tables)
    rows = rows[rows["run"] == run]
    wrong = (rows["state"] != right).astype(int)
    change = wrong.groupby(rows["host"]).diff().fillna(wrong)
    total = np.concatenate([[0], change.cumsum().to_numpy()])
    nodes = tables.runs.set_index("run")["nodes"][run]
    at = np.searchsorted(rows["time_ns"].to_numpy(), times_ns, side="right")
    return np.asarray(total[at] / nodes)
