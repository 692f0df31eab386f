"""Metrics of a run's outcome: which hosts are counted, why it ended, and how long it was measured.

The hosts that are reached, missed, dead and cut off at the end of a run add up to N.
"""

import pandas as pd

from testbed.analysis.metrics import metric
from testbed.analysis.queries import outcomes
from testbed.records.tables import RunTables


@metric(unit="nodes", better="more")
def hosts_reached(tables: RunTables) -> pd.Series[float]:
    """Correct nodes that have every multicast at the end, the source included.

    A node that has forgotten a single multicast in a restart must get it again. In a stream, each
    delivery counts for good.
    """
    return outcomes.tabulate_outcomes(tables)["reached"]


@metric(unit="nodes", better="less", live_words="live hosts missed")
def hosts_missed(tables: RunTables) -> pd.Series[float]:
    """Correct nodes that are missing a multicast at the end, although they are not cut off."""
    return outcomes.tabulate_outcomes(tables)["missed"]


@metric(unit="nodes")
def hosts_dead(tables: RunTables) -> pd.Series[float]:
    """Nodes that are killed, have left, are paused or drop payloads at the end."""
    return outcomes.tabulate_outcomes(tables)["dead"]


@metric(unit="nodes", axis_unit="per run")
def hosts_cut_off(tables: RunTables) -> pd.Series[float]:
    """Nodes that are up at the end, but have no path from a source.

    In a stream, only those that lack a multicast.
    """
    return outcomes.tabulate_outcomes(tables)["cut_off"]


@metric(unit="nodes")
def hosts_paused(tables: RunTables) -> pd.Series[float]:
    """Nodes among `hosts_dead` that are only paused."""
    return outcomes.tabulate_outcomes(tables)["paused"]


@metric(unit="nodes")
def hosts_dropping(tables: RunTables) -> pd.Series[float]:
    """Nodes in `hosts_dead` that are running but do not forward payloads."""
    return outcomes.tabulate_outcomes(tables)["dropping"]


@metric(unit="multicasts")
def multicasts_sent(tables: RunTables) -> pd.Series[float]:
    """Multicasts that were actually sent; a dead source sends none."""
    return outcomes.tabulate_outcomes(tables)["multicasts"]


@metric(unit="ratio of runs", better="less", kind="run_share")
def censored(tables: RunTables) -> pd.Series[float]:
    """1 if the run hit its time limit while the multicast could still spread, otherwise 0.

    Its infinite times then mean more than `run_rounds`.
    """
    return outcomes.tabulate_outcomes(tables)["censored"]


@metric(unit="ratio of runs", better="less", kind="run_share")
def died_out(tables: RunTables) -> pd.Series[float]:
    """1 if the multicast stopped spreading before it reached all nodes, otherwise 0."""
    return outcomes.tabulate_outcomes(tables)["died_out"]


@metric(unit="periods")
def run_rounds(tables: RunTables) -> pd.Series[float]:
    """Length of the run from its first multicast."""
    return outcomes.tabulate_outcomes(tables)["rounds"]


@metric(unit="periods")
def window_rounds(tables: RunTables) -> pd.Series[float]:
    """Length of the window over which per-round rates are measured; 0 if there are no such rates.

    There are none if the runs of a cell are shorter than a round on average. A saturated run is
    measured from the end of its warm-up until all nodes fall silent, for over twice as long as in
    any earlier pause. A single multicast whose protocol has stopped is measured until its last
    message.
    """
    return outcomes.tabulate_outcomes(tables)["window_rounds"]


@metric(unit="faults")
def faults_unplayed(tables: RunTables) -> pd.Series[float]:
    """Faults that had not begun when the run ended."""
    return outcomes.tabulate_outcomes(tables)["faults_unplayed"]


@metric(unit="bytes")
def backlog_bytes(tables: RunTables) -> pd.Series[float]:
    """Total bytes still queued on the senders' own links when the run ends."""
    return outcomes.tabulate_outcomes(tables)["backlog_bytes"]
