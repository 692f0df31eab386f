"""Collects the results of runs in memory until they are written to a checkpoint on the disk.

The emulator and the simulator's engine `event` both use this buffer. A *batch* is a group of runs
whose packets are counted together. The *core* consists of the routers that connect the subnets.
"""

import math
from collections.abc import Iterable, Mapping, Sequence, Set
from dataclasses import asdict
from itertools import pairwise
from typing import Any

import numpy as np
import numpy.typing as npt
import pandas as pd

from testbed.analysis.queries.cell_conditions import parse_conditions
from testbed.experiment import Cell
from testbed.experiment.plan.run_records import RunRecord
from testbed.records import load_series, loads
from testbed.records.checkpoints import Checkpoints
from testbed.records.fidelity.packet_counts import Count
from testbed.records.tables import COLUMNS
from topologies.graph import Graph
lazy from testbed.collector.rows import Traffic

_BATCH_COLUMNS = (
    *("batch", "cell", "runs", "rounds", "core_packets", "first_run", "core_bytes", "idle"),
)


class RunTableBuffer:
    """Buffers the runs, networks and router counts of an experiment until the next checkpoint.

    A checkpoint holds the tables of some finished runs on the disk. An interrupted command resumes
    from its checkpoints, and the run directory is made by joining them.
    """

    def __init__(self, checkpoints: Checkpoints | None = None) -> None:
        """Finished runs are added to `checkpoints`. With None, temporary checkpoints are used,
        which last as long as this object."""
        self.checkpoints = Checkpoints() if checkpoints is None else checkpoints
        """The checkpoints, which hold the runs that have left this buffer."""
        self.run_records: list[RunRecord] = []
        """The runs since the last checkpoint."""
        self.timelines: list[dict[str, Any]] = []
        """For each batch of runs, the faults that were planned and the times at which they were
        injected."""
        self.network_entries: list[dict[str, Any]] = []
        """The manifest's entries on the networks, such as the number of nodes of each."""
        self.hosts: list[pd.DataFrame] = []
        """The rows of the table `hosts`, for each new network."""
        self.samples: list[dict[str, Any]] = []
        """The rows of the table `counters`: readings of the core's packet counters."""
        self.batches: list[dict[str, Any]] = []
        """The rows of the table `batches`: the packets that the core forwarded between two
        readings."""
        self._loads: list[loads.Measurement] = []
        """The measured traffic of all routers and links."""
        self._series: list[tuple[int, ...]] = []
        """The rows of the table `timeline`."""
        self._router_series: list[dict[str, npt.NDArray[Any]]] = []
        """The columns of the table `router_timeline`, for each batch."""
        self._checkpointed_networks = {entry["boot"] for entry in self.checkpoints.joined("boots")}
        """The serial numbers of the networks that a checkpoint already describes."""
        self._last_checkpointed_batch = self.checkpoints.last("batch", -1)

    def tables(self) -> dict[str, pd.DataFrame]:
        """Joins the tables of all checkpoints."""
        return {name: self.checkpoints.table(name) for name in COLUMNS}

    def _write_checkpoint(
        self,
        tables: Mapping[str, pd.DataFrame],
        last_run: int,
        finished_cells: Iterable[Cell],
        **metadata: Any,
    ) -> None:
        """Writes these tables as a checkpoint, and empties the buffer. `last_run` is the highest
        run number so far."""
        self.checkpoints.add(tables, **metadata, **self._take_metadata(last_run, finished_cells))

    def _take_metadata(self, last_run: int, finished_cells: Iterable[Cell]) -> dict[str, Any]:
        """Returns the metadata for a checkpoint of the buffered runs, and empties the buffer."""
        self._last_checkpointed_batch = self._get_last_batch_number()
        metadata = {
            "run": last_run,
            "batch": self._last_checkpointed_batch,
            "cells": [cell.index for cell in finished_cells],
            "boots": self.network_entries,
            "timelines": self.timelines,
        }
        self._checkpointed_networks |= {network["boot"] for network in self.network_entries}
        self.run_records, self.timelines, self.samples, self.batches = [], [], [], []
        self.network_entries, self.hosts, self._loads, self._series = [], [], [], []
        self._router_series = []
        return metadata

    def _get_last_batch_number(self) -> int:
        return int(self.batches[-1]["batch"]) if self.batches else self._last_checkpointed_batch

    def drop(self, runs: Set[int]) -> None:
        """Removes runs that will be repeated, given by their numbers. The packet counts of their
        whole batches are removed too, because an external program's packets cannot be attributed to
        single runs."""
        self.run_records = [run for run in self.run_records if run.start_command.run not in runs]
        self.timelines = [entry for entry in self.timelines if runs.isdisjoint(entry["runs"])]
        self.batches = [row for row in self.batches if runs.isdisjoint(_list_run_numbers(row))]
        kept_batches = {row["batch"] for row in self.batches}
        self.samples = [row for row in self.samples if row["batch"] in kept_batches]
        self._loads = [load for load in self._loads if load.batch in kept_batches]
        self._series = [row for row in self._series if row[0] in kept_batches]
        self._router_series = [
            columns for columns in self._router_series if columns["batch"][0] in kept_batches
        ]

    def add_network(self, network_id: int, graph: Graph, **entries: Any) -> None:
        """Records a network's hosts, and its `entries` for the manifest. The hosts are skipped if a
        checkpoint has them already."""
        if network_id not in self._checkpointed_networks:
            self.hosts.append(make_host_table(graph).assign(boot=network_id))
            entries = {"graph": graph.name, "nodes": graph.nodes, **entries}
        self.network_entries.append({"boot": network_id, **entries})

    def add_traffic(self, run_records: Sequence[RunRecord], traffic: Traffic) -> None:
        """Records the collector's counts for one batch of runs."""
        self.add_batch(run_records, traffic.core_samples, traffic.busy_ns)
        for period in traffic.periods:
            self.add_load(run_records, *period)

    def add_batch(
        self,
        run_records: Sequence[RunRecord],
        samples: Sequence[tuple[int, Sequence[Count]]],
        busy_ns: int | None = None,
    ) -> None:
        """Records the core's packet counts for one batch of runs.

        `samples` are pairs of a time, in nanoseconds from the start of the runs, and the counts at
        that time. Each interval between two samples becomes a row of `batches`. `busy_ns` is the
        mean duration of a run; with None, the runs lasted for the whole interval.
        """
        start_command = run_records[0].start_command
        run_columns = {"runs": len(run_records), "first_run": start_command.run, "idle": False}
        self._add_counts(run_records[0].cell, start_command.round_s, samples, busy_ns, run_columns)

    def add_load(
        self,
        run_records: Sequence[RunRecord],
        traffic: loads.TrafficCounts,
        length_ns: float | npt.NDArray[np.int64] | None = None,
        last_interval: int = 0,
    ) -> None:
        """Records the traffic of all routers and links for the latest batch.

        A batch may consist of several intervals; `last_interval` is the index of the last one that
        this measurement covers. `length_ns` is the time for which each run was measured; with None,
        it is the runs' mean `window_ns`.
        """
        if length_ns is None:
            length_ns = sum(record.window_ns for record in run_records) / len(run_records)
        rounds = length_ns / 1e9 * len(run_records) / run_records[0].start_command.round_s
        batch = self._get_last_batch_number()
        self._loads.append(
            loads.Measurement(run_records[0].cell, batch, last_interval, rounds, traffic)
        )

    def add_series(self, run: RunRecord, readings: Sequence[load_series.Reading]) -> None:
        """Records the load over time for the latest batch, whose first run is `run`."""
        graph, round_s = run.cell.graph(), run.start_command.round_s
        if not graph.cores:
            return
        batch = self._get_last_batch_number()
        self._series += load_series.make_rows(batch, readings, round_s)
        complete = [reading for reading in readings if reading.traffic is not None]
        if complete and load_series.records_each_router(graph):
            columns = load_series.make_router_columns(batch, complete, round_s, graph)
            self._router_series.append(columns)

    def add_idle_traffic(
        self, cell: Cell, round_s: float, samples: Sequence[tuple[int, Sequence[Count]]]
    ) -> None:
        """Records an external program's background traffic through the core, before the first
        run."""
        self._add_counts(cell, round_s, samples, None, {"runs": 1, "first_run": 0, "idle": True})

    def add_program(self, cell: Cell, run_records: Sequence[RunRecord], traffic: Traffic) -> None:
        """Records the collector's counts for one batch of an external program's runs.

        The first period contains the runs; later ones contain the traffic that follows them. Each
        period's length is divided equally among the runs. With no `run_records`, the counts are the
        program's idle traffic.
        """
        if run_records:
            self.add_batch(run_records, traffic.core_samples)
        else:
            self.add_idle_traffic(cell, cell.run.planned_round_s, traffic.core_samples)
        for period, row in zip(traffic.periods, self.batches[-len(traffic.periods) :], strict=True):
            rounds = row["rounds"]
            self._loads.append(
                loads.Measurement(cell, row["batch"], period.last_interval, rounds, period.traffic)
            )
            row["rounds"] = rounds / row["runs"]

    def _add_counts(
        self,
        cell: Cell,
        round_s: float,
        samples: Sequence[tuple[int, Sequence[Count]]],
        busy_ns: int | None,
        run_columns: Mapping[str, Any],
    ) -> None:
        """Adds a new batch: its rows of `counters`, and a row of `batches` for each interval
        between two `samples`."""
        batch_number, has_core = self._get_last_batch_number() + 1, bool(cell.graph().cores)
        self.samples += loads.make_counter_rows(samples, batch_number)
        for (from_ns, before), (until_ns, after) in pairwise(samples):
            packets = sum(count.packets for count in after) - sum(count.packets for count in before)
            byte_count = sum(count.bytes for count in after) - sum(count.bytes for count in before)
            duration_ns = until_ns - from_ns if busy_ns is None else busy_ns
            self.batches.append(
                {
                    **run_columns,
                    "batch": batch_number,
                    "cell": cell.index,
                    "rounds": duration_ns / 1e9 / round_s,
                    "core_packets": packets if has_core else math.nan,
                    "core_bytes": byte_count if has_core else math.nan,
                }
            )

    def shared_tables(self, runs: pd.DataFrame) -> dict[str, pd.DataFrame]:
        """Returns the buffered tables that the emulator and the simulator build in the same way:
        the packet counts and, if there are new networks, `hosts`. The table `runs` says which runs
        are void (excluded from the analysis); their batches are marked void too."""
        batches = pd.DataFrame(self.batches, columns=list(_BATCH_COLUMNS))
        tables = {
            "counters": pd.DataFrame(self.samples, columns=list(COLUMNS["counters"])),
            "batches": mark_void_batches(batches, runs),
            **loads.make_tables(self._loads),
        }
        if self.hosts:
            tables["hosts"] = pd.concat(self.hosts, ignore_index=True)
        if self._series:
            tables["timeline"] = pd.DataFrame(self._series, columns=list(COLUMNS["timeline"]))
        if self._router_series:
            columns = {}
            for name in COLUMNS["router_timeline"]:
                columns[name] = np.concatenate([each[name] for each in self._router_series])
            tables["router_timeline"] = pd.DataFrame(columns, copy=False)
        return tables


def make_host_table(graph: Graph) -> pd.DataFrame:
    """Returns the table `hosts` of a network."""
    return pd.DataFrame(
        {
            "node": [host.node for host in graph.hosts],
            "name": [host.name for host in graph.hosts],
            "subnet": [host.subnet for host in graph.hosts],
            "address": [str(host.address) for host in graph.hosts],
        }
    )


def is_read_each_round(cell: Cell) -> bool:
    """Returns whether counters are read in each round of a cell's runs. That is done if
    the load may change over time: in streams, and under faults at given times."""
    may_change = cell.run.kind == "stream" or any(fault.is_timed for fault in cell.faults)
    return may_change and bool(cell.graph().cores)


def crossing_time_s(cell: Cell) -> float:
    """Returns the longest time, in seconds, that a packet needs to cross the network if it waits in
    no queue. One millisecond is included for sending.

    On links with rate limits, the routers' counters are read this long after the end of a run.
    Packets that are still queued then count as the run's backlog, and not as its load.
    """
    return (parse_conditions(asdict(cell)).longest_delay_ms + 1) / 1e3


def mark_void_batches(batches: pd.DataFrame, runs: pd.DataFrame) -> pd.DataFrame:
    """Returns the table `batches` with a column `voided`, which is true if any run of the batch is
    void."""
    void_runs = set(runs.loc[runs["voided"], "run"])
    rows = batches.to_dict("records")
    return batches.assign(voided=[not void_runs.isdisjoint(_list_run_numbers(row)) for row in rows])


def _list_run_numbers(batch: Mapping[Any, Any]) -> range:
    """Returns the run numbers that belong to a row of `batches`."""
    return range(batch["first_run"], batch["first_run"] + batch["runs"])
