"""The load of the core, which is one router or several.

The kernel counts each run of the agents as a batch of its own; a program's runs share a batch. A
packet counts where it leaves the core, unless the next router returns it. If it leaves through
several interfaces, as a multicast does, it counts once for each.
"""

from collections.abc import Mapping
from typing import Any

import numpy as np
import pandas as pd

from testbed.analysis.metrics import metric
from testbed.analysis.queries import networks, outcomes, program_runs, spread, streams
from testbed.analysis.queries.by_run import get_run_column
from testbed.analysis.queries.load import added_load, core_counts, single_runs
from testbed.analysis.queries.played_faults import count_started_hosts
from testbed.analysis.queries.program_runs import is_idle_batch
from testbed.analysis.queries.spread import compute_rounds_to_reach, find_last_infection_ns
from testbed.records.tables import RunTables


@metric(
    unit="packets per period and multicast",
    of="batch",
    words="core load",
    axis_unit="packets per round",
    shown_in={"rounds": 60},
)
def core_packets_per_round(tables: RunTables) -> pd.Series[float]:
    """Packets that the core forwards in all directions, even onto a lossy or congested link.

    They are averaged while the message spreads, or in a saturated run while all hosts gossip. A
    program's packets may carry several multicasts at once, so they are counted for each period
    alone. Missing for a stream, and outside `window_rounds`. A run that is shorter than a round
    counts as one round.
    """
    return _divide_by_rounds(tables, "core_packets")


def _divide_by_rounds(tables: RunTables, column: str) -> pd.Series[float]:
    batches = tables.batches
    rounds = np.maximum(batches["rounds"] * batches["runs"], single_runs.compute_min_rounds(tables))
    rates: pd.Series[float] = batches[column] / rounds
    return rates.where(
        ~streams.is_stream_batch(tables)
        & ~is_idle_batch(tables)
        & outcomes.is_in_rate_window(tables)
    )


@metric(unit="bytes per period and multicast", of="batch")
def core_bytes_per_round(tables: RunTables) -> pd.Series[float]:
    """Bytes of the packets in `core_packets_per_round`, including IP headers.

    Missing also for older runs.
    """
    return _divide_by_rounds(tables, "core_bytes")


@metric(
    unit="Mbit per second",
    of="batch",
    words="core load",
    head="core Mbit/s",
    shown_as="Mbit/s",
    axis_unit="Mbit/s",
)
def core_mbit_per_second(tables: RunTables) -> pd.Series[float]:
    """Mean core load in Mbit/s, summed over all directions and including IP headers.

    This is `core_bytes_per_round` over the length of a round, or in a stream
    `core_bytes_per_second`.
    """
    round_s = tables.batches["cell"].map(tables.runs.groupby("cell")["round_s"].mean())
    bytes_per_second = core_bytes_per_round.compute(tables) / round_s.astype(float)
    if streams.has_streams(tables):
        bytes_per_second = bytes_per_second.fillna(core_bytes_per_second.compute(tables))
    return 8e-6 * bytes_per_second


@metric(
    unit="Mbit per second",
    traced=True,
    words="peak traffic to the core",
    head="peak Mbit/s sent",
    shown_as="Mbit/s",
    axis_unit="Mbit/s",
    kind="peak",
)
def core_peak_mbit_per_second(tables: RunTables) -> pd.Series[float]:
    """Load that hosts offer to the core in the run's busiest round, summed over all directions.

    This comes from the senders' traces, so packets that are lost before the core count too.
    A run's last round counts as a whole one, so a run of only a round or two can have a higher
    mean. Missing without a core, over TCP, and for protocols that send to groups.
    """
    return 8e-6 * core_counts.compute_peak_bytes(tables) / get_run_column(tables, "round_s")


@metric(
    unit="packets per period",
    of="batch",
    words="core load without multicasts",
    axis_unit="packets per round",
    kind="cost",
)
def idle_core_packets_per_round(tables: RunTables) -> pd.Series[float]:
    """Packets that the core router forwards while no multicast is being sent.

    Programs talk to each other all the time. Missing for protocols, which are silent then.
    """
    packets: pd.Series[float] = tables.batches["core_packets"] / tables.batches["rounds"]
    return packets.where(is_idle_batch(tables))


@metric(
    unit="packets per multicast",
    of="batch",
    words="core load",
    head="core packets per multicast",
    shown_as="packet{s} per multicast through the core",
    axis_unit="packets per multicast",
    shown_in={"programs": 50},
    cost=True,
)
def added_core_packets(tables: RunTables) -> pd.Series[float]:
    """Core packets that a multicast adds to the background traffic.

    A program is counted until its traffic is back at the idle rate. Missing if its load is not
    measurable beside the idle traffic, and for streams and saturated runs.
    """
    batches = tables.batches
    packets = np.where(
        program_runs.is_program_batch(tables), np.nan, batches["core_packets"].astype(float)
    )
    for cell_load in added_load.measure_at_core(tables).values():
        packets[cell_load.rows] = cell_load.packets[:, 0]
    added: pd.Series[float] = pd.Series(packets, batches.index) / batches["runs"]
    is_dissemination = batches["cell"].isin(
        tables.runs["cell"][tables.runs["kind"] == "dissemination"]
    )
    return added.where(is_dissemination & outcomes.has_multicasts_by_batch(tables))


@metric(
    unit="packets per multicast",
    of="batch",
    needs=streams.has_streams,
    words="core load",
    axis_unit="packets per planned multicast",
    cost=True,
)
def core_packets_per_message(tables: RunTables) -> pd.Series[float]:
    """Packets that the core router forwards in a stream, per scheduled multicast.

    The sum of `core_data_per_message` and `core_control_per_message`.
    """
    cells = tables.runs.drop_duplicates("cell").set_index("cell")
    planned = (
        tables.batches["cell"].map(streams.count_planned_multicasts(cells)) * tables.batches["runs"]
    )
    counted = core_packets_per_multicast.compute(tables).notna()
    return (tables.batches["core_packets"] / planned).where(counted)


@metric(
    unit="packets per multicast",
    of="batch",
    needs=streams.has_streams,
    words="core load",
    shown_as="packet{s} per multicast through the core",
    axis_unit="packets per multicast",
    cost=True,
)
def core_packets_per_multicast(tables: RunTables) -> pd.Series[float]:
    """Packets that the core router forwards in a stream, per multicast actually sent.

    They are counted from before the first packet until the network is quiet again.
    Programs are never quiet, so their packets count from the start of the stream to its end.
    Multicasts that a dead source never sent do not count.
    """
    if not streams.has_streams(tables):
        return pd.Series(np.nan, index=tables.batches.index)
    multicasts = outcomes.count_multicasts_by_batch(tables)
    packets: pd.Series[float] = tables.batches["core_packets"] / multicasts
    return packets.where(
        streams.is_stream_batch(tables) & ~is_idle_batch(tables) & (multicasts > 0)
    )


@metric(
    unit="bytes per multicast",
    of="batch",
    needs=streams.has_streams,
    words="core load",
    axis_unit="bytes per multicast",
    cost=True,
)
def core_bytes_per_message(tables: RunTables) -> pd.Series[float]:
    """Bytes that cross the core router in a stream, per scheduled multicast.

    With their IP headers. Missing for older runs.
    """
    batches = tables.batches
    cells = tables.runs.drop_duplicates("cell").set_index("cell")
    sent = batches["cell"].map(streams.count_planned_multicasts(cells)) * batches["runs"]
    counted = (
        streams.is_stream_batch(tables)
        & ~is_idle_batch(tables)
        & outcomes.has_multicasts_by_batch(tables)
    )
    return (batches["core_bytes"] / sent).where(counted)


@metric(
    unit="bytes per second and node",
    of="batch",
    needs=streams.has_streams,
    words="core load",
    axis_unit="bytes per second per host",
)
def core_bytes_per_node(tables: RunTables) -> pd.Series[float]:
    """`core_bytes_per_second`, divided by the number of nodes that ran."""
    hosts = count_started_hosts(tables).groupby(get_run_column(tables, "cell")).mean()
    return core_bytes_per_second.compute(tables) / tables.batches["cell"].map(hosts).astype(float)


@metric(
    unit="bytes per second",
    of="batch",
    needs=streams.has_streams,
    words="core load",
    head="B/s at core",
    axis_unit="bytes per second",
    shown_in={"detectors": 80},
)
def core_bytes_per_second(tables: RunTables) -> pd.Series[float]:
    """Bytes per second that cross the core router in a stream.

    All packets count, with their IP headers. So this is the cost of a group that is never quiet.
    Missing for older runs, and for a stream that took no time.
    """
    batches = tables.batches
    cells = tables.runs.drop_duplicates("cell").set_index("cell")
    seconds = batches["rounds"] * batches["runs"] * batches["cell"].map(cells["round_s"])
    rates: pd.Series[float] = batches["core_bytes"] / seconds
    return rates.where(streams.is_stream_batch(tables) & ~is_idle_batch(tables) & (seconds > 0))


@metric(unit="packets per multicast", of="batch", traced=True, needs=streams.has_streams, cost=True)
def core_data_per_message(tables: RunTables) -> pd.Series[float]:
    """Data packets that the core router forwards per multicast of a stream.

    The counters are read in the silence before and after the stream. Multicasts that a source
    failed to send also count. Missing for a batch that is not a stream.
    """
    return streams.count_core_per_multicast(tables, data=True).where(
        outcomes.has_multicasts_by_batch(tables)
    )


@metric(unit="packets per multicast", of="batch", traced=True, needs=streams.has_streams, cost=True)
def core_control_per_message(tables: RunTables) -> pd.Series[float]:
    """Control packets that the core router forwards per multicast of a stream.

    Counted like `core_data_per_message`.
    """
    return streams.count_core_per_multicast(tables, data=False).where(
        outcomes.has_multicasts_by_batch(tables)
    )


@metric(
    unit="datagrams per period",
    traced=True,
    needs=spread.has_single_multicast,
    words="sent between subnets",
    head="sent between subnets per round",
    axis_unit="packets per round",
    kind="cost",
)
def core_crossings_per_round(tables: RunTables) -> pd.Series[float]:
    """Datagrams sent to another subnet until the last correct node is infected.

    This comes from the senders' traces, not from the kernel. It is the core's load only in a cell
    where the core's counts confirm it. Missing for a run that left a node unreached, if the hosts'
    subnets were not recorded, and in a network with cycles or without a core. A run that is shorter
    than a round counts as one round.
    """
    last = find_last_infection_ns(tables)
    if tables.hosts.empty:
        return last * np.nan
    counts = core_counts.count_crossings(tables)["to_last"]
    periods = compute_rounds_to_reach(tables, 1.0)
    periods = periods.clip(lower=1.0).where(periods > 0)
    rates: pd.Series[float] = counts.where(np.isfinite(last)) / periods
    cells = tables.manifest.get("experiment", {}).get("cells", ())
    meshes = [cell["index"] for cell in cells if not _has_single_core(cell)]
    has_no_rates = outcomes.tabulate_outcomes(tables)["window_rounds"] == 0
    return rates.mask(has_no_rates | get_run_column(tables, "cell").isin(meshes))


def _has_single_core(cell: Mapping[str, Any]) -> bool:
    if cell.get("topology", "two_subnets") == "two_subnets":  # most cells: no need to build them
        return True
    graph = networks.rebuild_graph(cell)
    return bool(graph.cores) and graph.follows_tree
