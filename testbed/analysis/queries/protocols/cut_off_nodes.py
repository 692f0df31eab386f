"""Streams in which nodes are killed: which other nodes are cut off, and for how long.

A tree begins to repair itself when a node asks another one to be its parent. A node is *cut off* if
it delivers none of the multicasts that are sent between the first kill of the run and that moment,
or the end of the run. The nodes that should be cut off follow from the node numbers alone, because
the group forms a complete K-ary tree that begins at the source. So the protocol is not asked.
"""

import json
import math
from typing import Any

import pandas as pd

from agents.parts.tree_messages import TreeAttach
from testbed.analysis.queries import faults, message_types, streams
from testbed.analysis.theory import k_ary_tree
from testbed.records.tables import RunTables


def find_first_kills(tables: RunTables) -> dict[int, tuple[int, tuple[int, ...]]]:
    """Returns the time of the first kill of each run, in nanoseconds from its start, and the nodes
    that it hit."""
    victims = {}
    for timeline in tables.manifest.get("timelines", ()):
        steps = [s for s in timeline.get("played") or timeline["steps"] if s["do"] == "kill"]
        for run in timeline["runs"] if steps else ():
            step = steps[0]
            at_ns = step["at_ns"] if "at_ns" in step else round(step["at_s"] * 1e9)
            victims[run] = (int(at_ns), tuple(step["nodes"]))
    return victims


def kills_source(tables: RunTables, runs: pd.DataFrame) -> pd.Series[bool]:
    """Returns, for each of these runs, whether it has a fault `kill` that is aimed at the
    source."""
    hit = {
        cell: any(fault.kind == "kill" and fault.nodes == "source" for fault in its)
        for cell, its in faults.read_faults_by_cell(tables).items()
    }
    return runs["cell"].map(lambda cell: hit.get(cell, False)).astype(bool)


def select_multicasts_before_kill(tables: RunTables) -> pd.DataFrame:
    """Returns the multicasts of streams that were sent before the first kill of their run, or in a
    run without one."""
    sent = streams.tabulate_multicasts(tables)
    at = {run: at_ns for run, (at_ns, _) in find_first_kills(tables).items()}
    return sent[sent["sent_ns"] < sent["run"].map(at).fillna(math.inf)]


def select_rows_before_kill(tables: RunTables, frame: pd.DataFrame) -> pd.DataFrame:
    """Returns the rows of a frame that belong to multicasts sent before the first kill."""
    if streams.select_streams(tables).empty:
        return frame.iloc[:0]
    names = pd.MultiIndex.from_frame(
        select_multicasts_before_kill(tables)[streams.NAME].astype("int64")
    )
    keys = pd.MultiIndex.from_frame(frame[streams.NAME].astype("int64"))
    return frame[keys.isin(names)]


def find_repair_starts(tables: RunTables) -> dict[int, float]:
    """Returns, by run, the time in ns at which a node first asked another to be its parent after
    the kill; infinite if none did."""
    at = {run: at_ns for run, (at_ns, _) in find_first_kills(tables).items()}
    events = tables.events
    asked = events[
        (events["event"] == "send")
        & (events["type"].isin(message_types.find_type_numbers(tables, TreeAttach)))
    ]
    asked = asked[asked["time_ns"] >= asked["run"].map(at).astype(float)]
    first = asked.groupby("run")["time_ns"].min()
    return {run: float(first.get(run, math.inf)) for run in at}


def tabulate_tree_cuts(tables: RunTables) -> pd.DataFrame:
    """Returns a row for each run of a K-ary tree with a kill: run, below, cut, wrong, multicasts,
    until_s.

    `below` counts the nodes below the victims, and `cut` the nodes that were cut off. `wrong`
    counts nodes that are in only one of these two sets, and nodes that never get a multicast which
    they should get. `multicasts` is the number of multicasts sent until the tree began to repair
    itself, `until_s` seconds after the kill.
    """
    killed, until = find_first_kills(tables), find_repair_starts(tables)
    sent, pairs = streams.tabulate_multicasts(tables), streams.tabulate_first_deliveries(tables)
    rows = []
    for _, run in streams.select_streams(tables).iterrows():
        options = json.loads(str(run["options"]))
        multicasts = sent[sent["run"] == run["run"]]
        if run["run"] in killed and options.get("tree") == "kary" and len(multicasts):
            own = pairs[pairs["run"] == run["run"]]
            when = killed[run["run"]], until[run["run"]]
            rows.append(
                {"run": run["run"], **_measure_tree_cut(run, options["k"], multicasts, own, *when)}
            )
    return pd.DataFrame(rows, columns=["run", "below", "cut", "wrong", "multicasts", "until_s"])


def _measure_tree_cut(
    run: pd.Series[Any],
    arity: int,
    sent: pd.DataFrame,
    pairs: pd.DataFrame,
    kill: tuple[int, tuple[int, ...]],
    until_ns: float,
) -> dict[str, float]:
    at_ns, victims = kill
    origin, nodes = int(sent["origin"].iloc[0]), int(run["nodes"])
    below = find_nodes_below_victims(nodes, arity, origin, victims)
    others = set(range(nodes)) - set(victims) - {origin}
    after = sent[(sent["sent_ns"] >= at_ns) & (sent["sent_ns"] < until_ns)]
    came = pairs[pairs["sequence"].isin(after["sequence"])]
    in_time = came[came["sent_ns"] + came["delay_s"] * 1e9 < until_ns]
    cut = others - set(in_time["host"])
    whole = came.groupby("host").size() == len(after)
    lacking = others - below - set(whole[whole].index)
    return {
        "below": len(below),
        "cut": len(cut),
        "wrong": len((cut ^ below) | lacking),
        "multicasts": len(after),
        "until_s": (until_ns - at_ns) / 1e9,
    }


def find_nodes_below_victims(
    nodes: int, arity: int, origin: int, victims: tuple[int, ...]
) -> set[int]:
    """Returns the nodes below the victims in the tree of an origin, without the victims."""
    subtree = {
        (origin + place) % nodes
        for victim in victims
        for place in k_ary_tree.list_descendants(nodes, arity, (victim - origin) % nodes)
    }
    return subtree - set(victims)
