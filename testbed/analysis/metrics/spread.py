"""Metrics of one multicast: how many nodes it reaches, how fast, and with how many messages.

Correct nodes are those that are up and connected at the end of the run. Times are missing for runs
in which every node is a source. Shares and times are missing if no multicast was sent.
"""

from typing import Any

import numpy as np
import pandas as pd
from numpy.typing import NDArray

from testbed.analysis.metrics import Metric, metric
from testbed.analysis.queries import outcomes, spread, streams
from testbed.analysis.queries.by_run import (
    count_per_run,
    get_run_column,
    look_up_runs,
    select_event_columns,
)
from testbed.analysis.queries.program_runs import mask_runs_without_period
from testbed.analysis.queries.spread import (
    compute_rounds_to_reach,
    compute_seconds_to_reach,
    count_ever_reached,
    count_reached,
    find_last_infection_ns,
    is_not_stream,
    tabulate_delays,
)
from testbed.records.tables import RunTables


def _has_spread_time(tables: RunTables) -> pd.Series[bool]:
    """Returns, for each run, whether the time to reach the nodes is defined. It is if a multicast
    was sent, and at least one node is correct."""
    return outcomes.has_multicast(tables) & (get_run_column(tables, "survivors") > 0)


@metric(
    unit="periods",
    needs=spread.has_single_multicast,
    words="time to reach half the hosts",
    live_words="time to reach half the live hosts",
    shown_in={"rounds": 10},
    if_missed="infinite",
)
def rounds_to_half(tables: RunTables) -> pd.Series[float]:
    """Time until half of the correct nodes have the multicast; infinite if that never happens.

    Half of an odd number is rounded up. A restarted node counts from its first delivery.
    """
    return mask_runs_without_period(tables, compute_rounds_to_reach(tables, 0.5)).where(
        _has_spread_time(tables)
    )


@metric(
    unit="periods",
    needs=spread.has_single_multicast,
    words="time to reach all hosts",
    live_words="time to reach all live hosts",
    shown_as="round{s}",
    shown_in={"rounds": 20, "programs": 30},
    if_missed="infinite",
)
def rounds_to_all(tables: RunTables) -> pd.Series[float]:
    """Time until all correct nodes have the multicast; infinite if the run missed one.

    If it is infinite, the metric `censored` says whether the run was stopped at its time limit, and
    `died_out` whether the multicast had stopped spreading.
    """
    return mask_runs_without_period(tables, compute_rounds_to_reach(tables, 1.0)).where(
        _has_spread_time(tables)
    )


@metric(
    unit="periods",
    needs=spread.has_single_multicast,
    words="time from half of the hosts to all",
    live_words="time from half of the live hosts to all",
    head="rounds from half to all",
    shown_as="round{s}",
    if_missed="infinite",
)
def rounds_second_half(tables: RunTables) -> pd.Series[float]:
    """Time from reaching half of the correct nodes to reaching all; infinite if one is missed."""
    to_half, to_all = (_read_or_compute(tables, each) for each in (rounds_to_half, rounds_to_all))
    return to_all - to_half.where(np.isfinite(to_all), 0.0)


@metric(
    unit="seconds",
    needs=spread.has_single_multicast,
    words="time to reach half the hosts",
    live_words="time to reach half the live hosts",
    head="ms to half",
    shown_as="ms",
    shown_in={"programs": 10},
    if_missed="infinite",
)
def seconds_to_half(tables: RunTables) -> pd.Series[float]:
    """The same as `rounds_to_half`, in seconds. It also applies to programs that have no rounds."""
    return compute_seconds_to_reach(tables, 0.5).where(_has_spread_time(tables))


@metric(
    unit="seconds",
    needs=spread.has_single_multicast,
    words="time to reach all hosts",
    live_words="time to reach all live hosts",
    head="ms to all",
    shown_as="ms",
    shown_in={"at_once": 40, "programs": 20},
    if_missed="infinite",
)
def seconds_to_all(tables: RunTables) -> pd.Series[float]:
    """The same as `rounds_to_all`, in seconds. It also applies to programs that have no rounds."""
    return compute_seconds_to_reach(tables, 1.0).where(_has_spread_time(tables))


@metric(
    unit="ratio of nodes",
    words="hosts missed",
    live_words="live hosts missed",
    shown_in={"rounds": 30, "at_once": 10, "programs": 40},
    better="less",
    kind="delivery_share",
)
def residue(tables: RunTables) -> pd.Series[float]:
    """Fraction of correct nodes that lack the multicast at the end.

    [Demers et al. 1987, 1.4]. Missing for a stream, which has `delivery_ratio`.
    """
    shares = 1.0 - count_reached(tables) / get_run_column(tables, "survivors")
    return shares.where(is_not_stream(tables) & outcomes.has_multicast(tables))


@metric(unit="ratio of nodes", better="more", kind="delivery_share")
def coverage(tables: RunTables) -> pd.Series[float]:
    """Fraction of correct nodes that have the multicast at the end: 1 - `residue`."""
    return (1.0 - _read_or_compute(tables, residue)).round(12)


@metric(unit="ratio of nodes", words="hosts reached", better="more", kind="delivery_share")
def reach(tables: RunTables) -> pd.Series[float]:
    """Fraction of all nodes that ever had the multicast, including nodes that failed later.

    An epidemic that dies out early has reached almost nobody [Harris 1963]. Under faults this is
    not 1 - `residue`, which looks at correct nodes only. Missing for a stream.
    """
    shares = count_ever_reached(tables) / get_run_column(tables, "nodes")
    return shares.where(is_not_stream(tables) & outcomes.has_multicast(tables))


@metric(
    unit="ratio of runs",
    words="runs that reached all hosts",
    live_words="runs that reached all live hosts",
    better="more",
    kind="run_share",
)
def reached_all(tables: RunTables) -> pd.Series[float]:
    """1 if all correct nodes have the multicast at the end, otherwise 0."""
    missed = _read_or_compute(tables, residue)
    return (missed == 0).astype(float).where(missed.notna())


@metric(unit="ratio of runs", words="runs that died out early", better="less", kind="run_share")
def died_early(tables: RunTables) -> pd.Series[float]:
    """1 if the multicast reached fewer than a tenth of the nodes, otherwise 0.

    An epidemic reaches almost nobody or a large part of the group [Harris 1963]. `died_out` also
    counts a multicast that has missed a single node. Missing for a stream.
    """
    reached = _read_or_compute(tables, reach)
    return (reached < 0.1).astype(float).where(reached.notna())


def _read_or_compute(tables: RunTables, other: Metric) -> pd.Series[float]:
    """Returns another metric's stored values, or else computes them. A thin run directory stores
    the metrics of its version, and has no events for newer ones."""
    name = other.compute.__name__
    return get_run_column(tables, name) if name in tables.runs else other.compute(tables)


@metric(
    unit="periods",
    words="mean time to a receiver",
    head="mean rounds to a receiver",
    mean_over="deliveries",
)
def t_ave(tables: RunTables) -> pd.Series[float]:
    """Mean delivery latency, over the nodes that the multicast reaches.

    [Demers et al. 1987, 1.4]. The source counts with a delay of 0. In a stream, this is the mean
    over all multicasts, and their sources are not counted.
    """
    mean_delays = tabulate_delays(tables).groupby("run")["delay"].mean()
    if streams.has_streams(tables):
        mean_delays = pd.concat(
            [mean_delays, streams.tabulate_delays(tables).groupby("run")["delay"].mean()]
        )
    return mask_runs_without_period(tables, mean_delays.reindex(tables.runs["run"]))


@metric(
    unit="periods",
    words="time to the last receiver",
    head="rounds to last",
    shown_as="round{s}",
    shown_in={"stream": 20},
    mean_over="multicasts",
)
def t_last(tables: RunTables) -> pd.Series[float]:
    """Delivery latency of the last node that the multicast reaches.

    [Demers et al. 1987, 1.4]. Unlike `rounds_to_all` it is finite if some nodes are never reached.
    In a stream, this is the mean over the multicasts that reached any node.
    """
    longest_delays = spread.tabulate_lasting_delays(tables).groupby("run")["delay"].max()
    if streams.has_streams(tables):
        longest_by_multicast = streams.tabulate_delays(tables).groupby(streams.NAME)["delay"].max()
        longest_delays = pd.concat([longest_delays, longest_by_multicast.groupby("run").mean()])
    return mask_runs_without_period(tables, longest_delays.reindex(tables.runs["run"]))


@metric(unit="messages", traced=True, needs=spread.has_single_multicast)
def sends_to_last_infection(tables: RunTables) -> pd.Series[float]:
    """Messages that all nodes send in total until the last correct node is infected.

    If targets are drawn uniformly, this count follows the coupon collector's distribution
    (`theory.coupon_collector`), whatever the timers, phases and fan-out. So it is a simple first
    check that a run on hosts agrees with theory.

    The count ends with the datagram that infected the last node. Further datagrams that its sender
    sent in the same instant are not counted; with a fan-out of 4 and 8 nodes they would add 7%. If
    no datagram was addressed to the last node, for example because it was sent to a group, the
    count ends at the moment of the infection. Missing for a run that left a node unreached.
    """
    last_ns = find_last_infection_ns(tables)
    last_ns = last_ns.where(np.isfinite(last_ns))
    run, time_ns, host, peer = select_event_columns(
        tables, "send", "run", "time_ns", "host", "peer"
    )
    send_indexes = np.flatnonzero(time_ns <= look_up_runs(last_ns, run))
    send_indexes = send_indexes[np.lexsort((time_ns[send_indexes], run[send_indexes]))]
    run, host, peer = run[send_indexes], host[send_indexes], peer[send_indexes]
    receiver, sender = _find_last_infection(tables, last_ns)
    infecting_sends = np.flatnonzero(
        (peer == look_up_runs(receiver, run)) & (host == look_up_runs(sender, run))
    )
    run_starts = np.searchsorted(run, run[infecting_sends])
    positions_in_run = infecting_sends - run_starts + 1.0
    counts = (
        _select_last_by_run(positions_in_run, run[infecting_sends])
        .reindex(last_ns.index)
        .fillna(count_per_run(tables, run))
    )
    return counts.where(last_ns.notna())


def _find_last_infection(
    tables: RunTables, last_ns: pd.Series[float]
) -> tuple[pd.Series[float], pd.Series[float]]:
    """Returns, by run, the receiver and the sender of the datagram that infected the last node, if
    it is recorded."""
    run, time_ns, host, peer = select_event_columns(
        tables, "receive", "run", "time_ns", "host", "peer"
    )
    is_last = time_ns == look_up_runs(last_ns, run)
    return _select_last_by_run(host[is_last], run[is_last]), _select_last_by_run(
        peer[is_last], run[is_last]
    )


def _select_last_by_run(values: NDArray[Any], runs: NDArray[Any]) -> pd.Series[float]:
    """Returns the last of the `values` of each run. `runs` has the run number of each value."""
    distinct_runs, indexes = np.unique(runs[::-1], return_index=True)
    return pd.Series(values[::-1][indexes], distinct_runs, float)
