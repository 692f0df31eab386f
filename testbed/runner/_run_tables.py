"""Collects the results of runs until they are written to a checkpoint on the disk.

Runs on hosts and runs of the event engine fill the same lists.
"""

from __future__ import annotations

import math
from collections.abc import Iterable, Mapping, Sequence, Set
from dataclasses import asdict
from itertools import pairwise
from typing import Any

import numpy as np
import numpy.typing as npt
import pandas as pd

from testbed.analysis.queries.cell_conditions import from_cell
from testbed.experiment import Cell
from testbed.experiment.replicates import Replicate
from testbed.records import collector, loads
from testbed.records.checkpoints import Checkpoints
from testbed.records.fidelity import unsent_deliveries
from testbed.records.fidelity.packet_counts import Count
from testbed.records.tables import COLUMNS
from topologies.graph import Graph


class RunTableBuffer:
    """Buffers the runs, networks and router counts of an experiment until the next checkpoint."""

    def __init__(self, parts: Checkpoints | None = None) -> None:
        """`parts` are the checkpoints to which finished runs are added. With None, temporary
        checkpoints are used, which last as long as this object."""
        self.parts = Checkpoints() if parts is None else parts
        """The checkpoints, which hold the runs that have left this buffer."""
        self.replicates: list[Replicate] = []
        self.timelines: list[dict[str, Any]] = []
        """For each batch of runs, the faults that were planned and the times at which they were
        injected."""
        self.facts: list[dict[str, Any]] = []
        """The manifest's entries on the networks, such as the number of nodes of each."""
        self.hosts: list[pd.DataFrame] = []
        self.samples: list[dict[str, Any]] = []
        self.batches: list[dict[str, Any]] = []
        self._loads: list[loads.Measurement] = []
        self._checkpointed_boots = {facts["boot"] for facts in self.parts.joined("boots")}
        self._last_checkpointed_batch = self.parts.last("batch", -1)

    def tables(self) -> dict[str, pd.DataFrame]:
        """Joins the tables of all checkpoints."""
        return {name: self.parts.table(name) for name in COLUMNS}

    def _write_checkpoint(
        self, tables: Mapping[str, pd.DataFrame], run: int, cells: Iterable[Cell], **facts: Any
    ) -> None:
        """Writes these tables as a checkpoint, and empties the buffer. `run` is the highest run
        number so far, and `cells` are the cells that are now finished."""
        self.parts.add(tables, **facts, **self._take_metadata(run, cells))

    def _take_metadata(self, run: int, cells: Iterable[Cell]) -> dict[str, Any]:
        """Returns the metadata for a checkpoint of the buffered runs, and empties the buffer."""
        self._last_checkpointed_batch = self._last_batch()
        facts = {
            "run": run,
            "batch": self._last_checkpointed_batch,
            "cells": [cell.index for cell in cells],
            "boots": self.facts,
            "timelines": self.timelines,
        }
        self._checkpointed_boots |= {network["boot"] for network in self.facts}
        self.replicates, self.timelines, self.samples, self.batches = [], [], [], []
        self.facts, self.hosts, self._loads = [], [], []
        return facts

    def _last_batch(self) -> int:
        return int(self.batches[-1]["batch"]) if self.batches else self._last_checkpointed_batch

    def drop(self, runs: Set[int]) -> None:
        """Removes runs that will be repeated. An external program's packets cannot be attributed to
        single runs, so all counts of their batches are removed too."""
        self.replicates = [each for each in self.replicates if each.order.run not in runs]
        self.timelines = [each for each in self.timelines if runs.isdisjoint(each["runs"])]
        self.batches = [each for each in self.batches if runs.isdisjoint(_list_run_numbers(each))]
        kept_batches = {each["batch"] for each in self.batches}
        self.samples = [each for each in self.samples if each["batch"] in kept_batches]
        self._loads = [each for each in self._loads if each.batch in kept_batches]

    def add_network(self, boot: int, graph: Graph, **facts: Any) -> None:
        """Records a new network and its hosts, or adds manifest entries to a network that is
        already checkpointed."""
        if boot not in self._checkpointed_boots:
            self.hosts.append(collector.host_rows(graph).assign(boot=boot))
            facts = {"graph": graph.name, "nodes": graph.nodes, **facts}
        self.facts.append({"boot": boot, **facts})

    def add_batch(
        self,
        replicates: Sequence[Replicate],
        samples: Sequence[tuple[int, Sequence[Count]]],
        busy_ns: int | None = None,
    ) -> None:
        """Records the core's packet counts for one batch of runs.

        `samples` are pairs of a time, in nanoseconds from the start of the runs, and the counts at
        that time. Each interval between two samples becomes a row of `batches`. `busy_ns` is the
        mean duration of a run; with None, the runs lasted for the whole interval.
        """
        order = replicates[0].order
        run_columns = {"runs": len(replicates), "first_run": order.run, "idle": False}
        self._add_counts(replicates[0].cell, order.round_s, samples, busy_ns, run_columns)

    def add_load(
        self,
        replicates: Sequence[Replicate],
        amounts: loads.Amounts,
        length_ns: float | npt.NDArray[np.int64] | None = None,
        part: int = 0,
    ) -> None:
        """Records the traffic of all routers and links for the latest batch. `part` is the index of
        the batch's last interval that the measurement covers.

        `length_ns` is the time for which each run was measured, if not its `window_ns`.
        """
        if length_ns is None:
            length_ns = sum(each.window_ns for each in replicates) / len(replicates)
        rounds = length_ns / 1e9 * len(replicates) / replicates[0].order.round_s
        batch = self._last_batch()
        self._loads.append(loads.Measurement(replicates[0].cell, batch, part, rounds, amounts))

    def add_idle(
        self, cell: Cell, round_s: float, samples: Sequence[tuple[int, Sequence[Count]]]
    ) -> None:
        """Records an external program's background traffic through the core, before the first
        run."""
        self._add_counts(cell, round_s, samples, None, {"runs": 1, "first_run": 0, "idle": True})

    def add_program(
        self,
        cell: Cell,
        replicates: Sequence[Replicate],
        samples: Sequence[tuple[int, Sequence[Count]]],
        amounts: Sequence[loads.Amounts],
    ) -> None:
        """Adds the packet counts of a batch of an external program. `amounts` has the traffic
        between each two `samples`.

        The runs share the measured time. From the second sample on, only the traffic that follows
        the runs is counted. Without runs, the batch has the program's idle traffic.
        """
        if replicates:
            self.add_batch(replicates, samples)
        else:
            self.add_idle(cell, cell.run.planned_round_s, samples)
        for part, row in enumerate(self.batches[-len(amounts) :]):
            rounds = row["rounds"]
            self._loads.append(loads.Measurement(cell, row["batch"], part, rounds, amounts[part]))
            row["rounds"] = rounds / row["runs"]

    def _add_counts(
        self,
        cell: Cell,
        round_s: float,
        samples: Sequence[tuple[int, Sequence[Count]]],
        busy_ns: int | None,
        run_columns: Mapping[str, Any],
    ) -> None:
        number, has_core = self._last_batch() + 1, bool(cell.graph().cores)
        self.samples += collector.sample_rows(samples, number)
        for (from_ns, before), (until_ns, after) in pairwise(samples):
            packets, size = (
                sum(getattr(each, name) for each in after)
                - sum(getattr(each, name) for each in before)
                for name in ("packets", "bytes")
            )
            self.batches.append(
                {
                    **run_columns,
                    "batch": number,
                    "cell": cell.index,
                    "rounds": (until_ns - from_ns if busy_ns is None else busy_ns) / 1e9 / round_s,
                    "core_packets": packets if has_core else math.nan,
                    "core_bytes": size if has_core else math.nan,
                }
            )

    def void_unsent_deliveries(self, events: pd.DataFrame) -> None:
        """Voids the runs in which a node delivers a multicast that nobody sent."""
        unsent = unsent_deliveries.reasons(events)
        for each in self.replicates:
            # A killed source may take the record of its multicast with it.
            has_kill_fault = any("kill" in fault.record.steps for fault in each.cell.faults)
            if each.order.run in unsent and not has_kill_fault:
                each.reasons.append(unsent[each.order.run])

    def shared_tables(self, runs: pd.DataFrame) -> dict[str, pd.DataFrame]:
        """Returns the tables that the emulator and the simulator build in the same way: the packet
        counts and, if there are new networks, `hosts`. A batch is void if one of its `runs` is."""
        batches = pd.DataFrame(self.batches, columns=list(collector.BATCH_COLUMNS))
        return {
            "counters": pd.DataFrame(self.samples, columns=list(collector.SAMPLE_COLUMNS)),
            "batches": mark_void_batches(batches, runs),
            **loads.tables(self._loads),
            **({"hosts": pd.concat(self.hosts, ignore_index=True)} if self.hosts else {}),
        }


def flight_s(cell: Cell) -> float:
    """Returns the seconds that a packet needs to cross the network if it waits in no queue.

    On links with rate limits, routers count for this long after the end of a run. Packets that are
    still queued then are the run's backlog, and not part of its load. One millisecond is added for
    sending.
    """
    return (from_cell(asdict(cell)).longest_delay_ms + 1) / 1e3


def mark_void_batches(batches: pd.DataFrame, runs: pd.DataFrame) -> pd.DataFrame:
    """Returns the table `batches` with a column `voided`, which is true if any run of the batch is
    void."""
    voided = set(runs.loc[runs["voided"], "run"])
    rows = batches.to_dict("records")
    return batches.assign(voided=[not voided.isdisjoint(_list_run_numbers(row)) for row in rows])


def _list_run_numbers(batch: Mapping[Any, Any]) -> range:
    """Returns the run numbers that belong to a row of `batches`."""
    return range(batch["first_run"], batch["first_run"] + batch["runs"])
