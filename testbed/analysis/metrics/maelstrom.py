"""The figures that Maelstrom prints for its workload `broadcast`, for a stream of any protocol.

Source: Jepsen's checker `set-full`. The stable latency of a broadcast begins when it is
acknowledged or first read, and ends with the last read that misses it. Maelstrom reads at random
nodes and times, as often as it broadcasts. Departure: the figures are computed for such reads from
the arrival times, so they have no sampling noise. If each node is read r times a second, and node i
has the value after d_i, the latency is at most t with the probability exp(-r sum max(0, d_i - t)).
With r = 2 and 24 nodes at 0.1 s, the median is 0.1 - ln(2) / 48 = 0.0856 s.
"""

from collections.abc import Callable
from typing import Any

import numpy as np
import pandas as pd

from testbed.analysis.metrics import metric
from testbed.analysis.queries import cell_conditions, notes, program_runs, streams
from testbed.analysis.queries.by_run import count_per_run, get_run_column
from testbed.analysis.queries.conditions import Conditions
from testbed.analysis.queries.spread import select_correct_nodes
from testbed.experiment.programs.note_names import ACKNOWLEDGED, FORGOTTEN, TRANSIT
from testbed.records.tables import RunTables, cached_frame
from topologies.links import impairment_effects

_NAMES = ("median_stable_latency", "max_stable_latency", "maelstrom_valid", "msgs_per_op")
_HALVINGS = 24
"""They narrow 10 s down to a microsecond."""
_HOLDING = {"pause", "slow", "weather"}
"""Faults that delay messages."""


def _is_requested(tables: RunTables) -> bool:
    """Returns whether Maelstrom's metrics are wanted: there are streams, and either a Maelstrom
    node, or a claim or column that names one of these metrics."""
    bounds = tables.manifest.get("experiment", {}).get("expect", ())
    wanted = [*(bound["metric"] for bound in bounds), *tables.manifest.get("metrics", ())]
    named = any(name in _NAMES for name in wanted)
    return streams.has_streams(tables) and (named or bool(program_runs.list_maelstrom_runs(tables)))


def _mask_unless_requested(tables: RunTables, values: pd.Series[float]) -> pd.Series[float]:
    return values.where(
        values.index.isin(streams.select_streams(tables)["run"]) & _is_requested(tables)
    )


@metric(
    unit="seconds",
    needs=_is_requested,
    head="median stable ms",
    shown_as="ms",
    shown_in={"maelstrom": 30},
)
def median_stable_latency(tables: RunTables) -> pd.Series[float]:
    """Maelstrom's median stable latency, of the multicasts that reached all correct nodes.

    It is below `median_to_last`, because a random read seldom hits the last node at the last
    moment. Missing unless the experiment has a Maelstrom node, or a claim or `--metric` names one
    of Maelstrom's figures.
    """
    return _compute_stable_latency(tables, _tabulate_stale_times(tables), np.mean)


@metric(
    unit="seconds",
    needs=_is_requested,
    head="max stable ms",
    shown_as="ms",
    shown_in={"maelstrom": 60},
)
def max_stable_latency(tables: RunTables) -> pd.Series[float]:
    """Maelstrom's maximum stable latency, as the median of what its tests would report."""
    return _compute_stable_latency(tables, _tabulate_stale_times(tables), np.prod)


@metric(
    unit="seconds",
    needs=_is_requested,
    head="lateness in median ms",
    shown_as="ms",
    shown_in={"maelstrom": 40},
)
def median_stable_lateness(tables: RunTables) -> pd.Series[float]:
    """The part of `median_stable_latency` that may be due to the testbed's own relay delay.

    It is estimated as the mean lateness of a hop, times an upper bound on the number of hops. Only
    Maelstrom nodes have it, and only if no jitter, queue, fault or TCP delays their messages.
    """
    return _estimate_lateness(tables, np.mean)


@metric(
    unit="seconds",
    needs=_is_requested,
    head="lateness in max ms",
    shown_as="ms",
    shown_in={"maelstrom": 70},
)
def max_stable_lateness(tables: RunTables) -> pd.Series[float]:
    """The part of `max_stable_latency` that may be due to the testbed's own relay delay.

    One of its hops is taken to be as late as the latest message that was timed.
    """
    return _estimate_lateness(tables, np.prod, worst=True)


@metric(
    unit="messages per operation",
    needs=_is_requested,
    words="traffic",
    shown_as="message{s} per operation",
    shown_in={"maelstrom": 20},
    cost=True,
)
def msgs_per_op(tables: RunTables) -> pd.Series[float]:
    """Maelstrom's inter-server messages per operation, where half of the operations are reads."""
    return _mask_unless_requested(tables, streams.count_exchanged_messages(tables) / 2)


@metric(unit="1 or 0", needs=_is_requested, better="more", kind="run_share")
def maelstrom_valid(tables: RunTables) -> pd.Series[float]:
    """Whether all correct nodes have every multicast at the end, as Maelstrom requires.

    A Maelstrom node must not forget a value, and must acknowledge at least one broadcast.
    """
    sent = count_per_run(tables, streams.tabulate_multicasts(tables)["run"])
    whole = (
        count_per_run(tables, _tabulate_stale_times(tables).drop_duplicates(streams.NAME)["run"])
        == sent
    )
    replied = (notes.sum_notes(tables, ACKNOWLEDGED) > 0) & (
        notes.sum_notes(tables, FORGOTTEN) <= 0
    )
    valid = whole & (replied | ~sent.index.isin(program_runs.list_maelstrom_runs(tables)))
    return _mask_unless_requested(tables, valid.astype(float))


@cached_frame
def _tabulate_stale_times(tables: RunTables) -> pd.DataFrame:
    """Returns how long a read would have missed a multicast at each node, as columns run, origin,
    sequence and stale_s. Only multicasts that reached all correct nodes count."""
    events = tables.events[tables.events["event"].isin(["multicast", "deliver"])]
    # For Maelstrom nodes, `value` is the time until a broadcast was known, or the lag of a read.
    shift_ns = events["value"].where(
        events["run"].isin(program_runs.list_maelstrom_runs(tables)), 0
    )
    sends = events["event"] == "multicast"
    events = events.assign(at_s=(events["time_ns"] + shift_ns.where(sends, -shift_ns)) / 1e9)
    known = events[sends].groupby(streams.NAME)["at_s"].min().rename("known_s").reset_index()
    arrivals = events[~sends].groupby([*streams.NAME, "host"])["at_s"].min().reset_index()
    arrivals = select_correct_nodes(tables, arrivals).merge(known, on=streams.NAME)
    reached = arrivals.groupby(streams.NAME)["host"].transform("size")
    arrivals = arrivals[
        reached >= arrivals["run"].map(streams.select_streams(tables).set_index("run").survivors)
    ]
    return arrivals[streams.NAME].assign(stale_s=arrivals["at_s"] - arrivals["known_s"])


def _subtract_lateness(tables: RunTables, *, worst: bool) -> pd.DataFrame:
    """Returns how long reads would have missed each multicast if the testbed had added no delay to
    messages. Runs with unknown network delays are left out. With `worst`, one hop is taken to be as
    late as the latest message."""
    stable = _tabulate_stale_times(tables).sort_values("stale_s")
    parts = [stable[:0]]
    ticks = tables.events[tables.events["event"] == "tick"]
    timers_s = (ticks.groupby("run")["value"].mean() / 1e9).to_dict()
    for run, timed in notes.named(tables.events, TRANSIT).groupby("run"):
        cell = cell_conditions.read_conditions(tables)[
            int(get_run_column(tables, "cell").to_dict()[run])
        ]
        # Only the messages on the longest paths have a known delay.
        late_s = timed["value"] - cell.longest_delay_ms / 1e3
        rows = stable[stable["run"] == run]
        if _has_fixed_delays(tables, cell) and (late_s >= 0).any() and len(rows):
            hop_s = max(timed["value"].min(), cell.longest_delay_ms / 1e3, 1e-6)
            hops = rows.groupby(streams.NAME)["stale_s"].transform(_count_max_hops, hop_s)
            # Before it is timed, a message waits for the driver, as the driver's timers do.
            each_s = late_s[late_s >= 0].mean() + timers_s.get(run, 0.0)
            extra_s = late_s.max() - late_s[late_s >= 0].mean() if worst else 0.0
            parts.append(rows.assign(stale_s=rows["stale_s"] - hops * each_s - extra_s))
    return pd.concat(parts)


def _has_fixed_delays(tables: RunTables, cell: Conditions) -> bool:
    wires = program_runs.get_programs(tables).get(cell.protocol, {}).get("wires")
    return not (
        cell.has_queues
        or impairment_effects.any_has_effect(cell.impairments, "reorders")
        or any(fault.kind in _HOLDING for fault in cell.faults)
        or (wires == "tcp" and (cell.loses_packets or cell.faults))
    )


def _count_max_hops(arrivals_s: pd.Series[float], hop_s: float) -> list[int]:
    """Returns an upper bound on the hops behind each of a multicast's sorted arrival times. One hop
    takes `hop_s`, and starts from an earlier arrival, so a long gap adds only one hop. Reads blur
    the times, so a gap of half of `hop_s` may be a hop."""
    hops, level, level_s = [], 0, arrivals_s.iloc[0]
    for at_s in arrivals_s:
        if at_s - level_s >= hop_s / 2 and round((at_s - arrivals_s.iloc[0]) / hop_s) > level:
            level, level_s = level + 1, at_s
        hops.append(level)
    return hops


def _estimate_lateness(
    tables: RunTables, combine: Callable[[Any], Any], *, worst: bool = False
) -> pd.Series[float]:
    measured = _compute_stable_latency(tables, _tabulate_stale_times(tables), combine)
    punctual = _compute_stable_latency(tables, _subtract_lateness(tables, worst=worst), combine)
    return (measured - punctual).clip(lower=0)


def _compute_stable_latency(
    tables: RunTables, stable: pd.DataFrame, combine: Callable[[Any], Any]
) -> pd.Series[float]:
    """Returns, by run, the median of a stable latency in seconds, from the stale times `stable`.
    `combine` joins the multicasts' probabilities: `np.mean` for the median latency, and `np.prod`
    for the maximum."""
    runs = streams.select_streams(tables).set_index("run")
    sources = streams.count_planned_multicasts(runs) / runs["messages"]
    reads_per_s = (sources / runs["nodes"] / runs["interval_s"].clip(lower=1e-9)).to_dict()
    latencies = {}
    for run, rows in stable.groupby("run"):
        multicast, stale_s = rows.groupby(streams.NAME).ngroup(), rows["stale_s"].to_numpy()
        low, high = 0.0, max(0.0, stale_s.max())
        for _ in range(_HALVINGS):
            middle = (low + high) / 2
            misses = reads_per_s[run] * np.bincount(multicast, (stale_s - middle).clip(min=0))
            low, high = (low, middle) if combine(np.exp(-misses)) >= 0.5 else (middle, high)
        latencies[run] = low
    return _mask_unless_requested(
        tables, pd.Series(latencies, dtype=float).reindex(tables.runs["run"])
    )
