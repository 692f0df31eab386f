"""How fast and how correctly nodes notice that another node is dead or back.

A node that is away itself is no witness. The metrics are missing if the nodes do not report who is
in the group.
"""

import pandas as pd

from agents.parts.membership_notes import FAILED, JOINED, LEFT
from testbed.analysis.metrics import metric
from testbed.analysis.queries.protocols import membership
from testbed.records.tables import RunTables


@metric(
    unit="seconds",
    needs=membership.has_reporters,
    words="time until all hosts detect a failure",
    live_words="time until all live hosts detect a failure",
)
def seconds_to_conviction(tables: RunTables) -> pd.Series[float]:
    """Time from a node's death until all correct nodes have reported it.

    A node that a partition cuts off counts as dead for the other side. A node that takes it for
    dead already needs no time. This is the mean over the deaths of a run. It is infinite if a node
    has not reported one when the run ends; see `noticed`.
    """
    return membership.compute_seconds_until_all_report(tables, FAILED)


@metric(
    unit="ratio of (node, death) pairs",
    needs=membership.has_reporters,
    words="failures reported",
    shown_in={"members": 20, "detectors": 50},
    better="more",
)
def noticed(tables: RunTables) -> pd.Series[float]:
    """Fraction of the expected failure reports that correct nodes actually made.

    A report counts only until the node is back. A later one is among the `false_convictions`.
    """
    return membership.summarize_detections(tables)["share"]


@metric(
    unit="seconds",
    needs=membership.has_reporters,
    words="time to the first failure report",
    shown_in={"detectors": 30},
)
def seconds_to_first_notice(tables: RunTables) -> pd.Series[float]:
    """Time from a node's death until the first node has reported it.

    It is 0 if a node takes it for dead already. This is the mean over the reported deaths of a run.
    """
    return membership.summarize_detections(tables)["first_s"]


@metric(
    unit="seconds",
    needs=membership.has_reporters,
    words="time to the last failure report",
    shown_as="second{s}",
    shown_in={"members": 30, "detectors": 40},
)
def seconds_to_last_notice(tables: RunTables) -> pd.Series[float]:
    """Time from a node's death to the last report of it, even if some nodes never report it.

    It equals `seconds_to_conviction` if all nodes reported it. This is the mean over the deaths of
    a run.
    """
    return membership.summarize_detections(tables)["seconds"]


@metric(
    unit="seconds",
    needs=membership.has_reporters,
    words="time until all hosts detect a departure",
    live_words="time until all live hosts detect a departure",
    shown_in={"detectors": 47},
)
def seconds_to_goodbye(tables: RunTables) -> pd.Series[float]:
    """Time from a node's graceful departure until all correct nodes have reported it.

    This is the mean over the goodbyes of a run. It is infinite if a node never reports one.
    """
    return membership.compute_seconds_until_all_report(tables, LEFT)


@metric(unit="seconds", needs=membership.has_reporters, shown_in={"members": 40})
def seconds_to_return(tables: RunTables) -> pd.Series[float]:
    """Time from the return of a dead, absent or cut-off node until all correct nodes report it.

    After a partition, only nodes that had taken it for dead must report it.

    This is the mean over the restarts of a run. It is infinite if a node never reports one.
    """
    return membership.compute_seconds_until_all_report(tables, JOINED)


@metric(
    unit="convictions",
    needs=membership.has_reporters,
    shown_as="false conviction{s} per run",
    axis_unit="per run",
    shown_in={"members": 50},
    better="less",
)
def false_convictions(tables: RunTables) -> pd.Series[float]:
    """Failure reports by correct nodes about a node that is running or has left gracefully."""
    return membership.count_false_convictions(tables)


@metric(
    unit="convictions per node and hour",
    needs=membership.has_reporters,
    words="false convictions",
    head="false per host-hour",
    shown_as="false conviction{s} per host-hour",
    axis_unit="per host-hour",
    shown_in={"detectors": 60},
    better="less",
)
def false_conviction_rate(tables: RunTables) -> pd.Series[float]:
    """`false_convictions` per correct node and hour of uptime.

    One mistake that spreads to five nodes counts five times. Those before the run do not count.
    A paused node does not run, and it is no mistake to take it for dead.
    """
    hours = membership.sum_host_seconds(tables)["correct"] / 3600
    return membership.count_false_convictions(tables, from_ns=0) / hours


@metric(
    unit="convictions",
    needs=membership.has_reporters,
    axis_unit="per run",
    shown_in={"detectors": 52},
)
def true_convictions(tables: RunTables) -> pd.Series[float]:
    """Failure reports by correct nodes about a node that is dead or unreachable.

    With `pause_convictions` and `false_convictions`, these are all failure reports. It is missing
    if no run of the cell has such a node.
    """
    return membership.count_convictions_during(tables, "true")


@metric(
    unit="convictions",
    needs=membership.has_reporters,
    words="convictions of paused hosts",
    shown_as="conviction{s} of paused hosts per run",
    axis_unit="per run",
    shown_in={"detectors": 54},
)
def pause_convictions(tables: RunTables) -> pd.Series[float]:
    """Failure reports by correct nodes about a node that is paused at that moment.

    Such a report is neither due nor false. It is missing if no run of the cell has a pause.
    """
    return membership.count_convictions_during(tables, "pause")


@metric(
    unit="ratio of (node, pause) pairs", needs=membership.has_reporters, words="pauses reported"
)
def pause_noticed(tables: RunTables) -> pd.Series[float]:
    """Fraction of correct nodes that declared a paused node dead before it resumed.

    It is missing under the fault `slow`, whose pauses are short turns.
    """
    return membership.summarize_detections(tables, pauses=True)["share"]


@metric(
    unit="seconds",
    needs=membership.has_reporters,
    words="time to declare a paused host failed",
    shown_as="second{s}",
    shown_in={"detectors": 45},
)
def seconds_to_pause_notice(tables: RunTables) -> pd.Series[float]:
    """Time from the start of a pause to the last report of it as a failure.

    This is the mean over the reported pauses of a run.
    """
    return membership.summarize_detections(tables, pauses=True)["seconds"]
