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
    """The latest runs of an experiment, their networks, and the counts of their routers."""

    def __init__(self, parts: Checkpoints | None = None) -> None:
        """`parts` are the checkpoints of the finished runs, and get the new runs. With None, they
        last only as long as this object."""
        self.parts = Checkpoints() if parts is None else parts
        self.replicates: list[Replicate] = []
        self.timelines: list[dict[str, Any]] = []
        """The faults of each batch of runs: what was drawn, and when each step took place."""
        self.facts: list[dict[str, Any]] = []
        """The entry of each network in the manifest."""
        self.hosts: list[pd.DataFrame] = []
        self.samples: list[dict[str, Any]] = []
        self.batches: list[dict[str, Any]] = []
        self._loads: list[loads.Measurement] = []
        self._kept = {facts["boot"] for facts in self.parts.joined("boots")}
        self._batch = self.parts.last("batch", -1)

    def tables(self) -> dict[str, pd.DataFrame]:
        """Joins the tables of all checkpoints."""
        return {name: self.parts.table(name) for name in COLUMNS}

    def _add_part(
        self, tables: Mapping[str, pd.DataFrame], run: int, cells: Iterable[Cell], **facts: Any
    ) -> None:
        """Adds a checkpoint with these tables, and forgets its runs. `run` is the last number that
        was given to a run, and `cells` are finished."""
        self.parts.add(tables, **facts, **self._take_facts(run, cells))

    def _take_facts(self, run: int, cells: Iterable[Cell]) -> dict[str, Any]:
        """Returns the facts of a checkpoint with the latest runs, and forgets these runs."""
        self._batch = self._last_batch()
        facts = {
            "run": run,
            "batch": self._batch,
            "cells": [cell.index for cell in cells],
            "boots": self.facts,
            "timelines": self.timelines,
        }
        self._kept |= {network["boot"] for network in self.facts}
        self.replicates, self.timelines, self.samples, self.batches = [], [], [], []
        self.facts, self.hosts, self._loads = [], [], []
        return facts

    def _last_batch(self) -> int:
        return int(self.batches[-1]["batch"]) if self.batches else self._batch

    def drop(self, runs: Set[int]) -> None:
        """Forgets some runs, because they are repeated. A program's packets cannot be divided among
        the runs of a batch, so all counts of such a batch go, too."""
        self.replicates = [each for each in self.replicates if each.order.run not in runs]
        self.timelines = [each for each in self.timelines if runs.isdisjoint(each["runs"])]
        self.batches = [each for each in self.batches if runs.isdisjoint(_runs_of(each))]
        counted = {each["batch"] for each in self.batches}
        self.samples = [each for each in self.samples if each["batch"] in counted]
        self._loads = [each for each in self._loads if each.batch in counted]

    def add_network(self, boot: int, graph: Graph, **facts: Any) -> None:
        """Adds a network, or further facts about one that the checkpoints have."""
        if boot not in self._kept:
            self.hosts.append(collector.host_rows(graph).assign(boot=boot))
            facts = {"graph": graph.name, "nodes": graph.nodes, **facts}
        self.facts.append({"boot": boot, **facts})

    def add_batch(
        self,
        replicates: Sequence[Replicate],
        samples: Sequence[tuple[int, Sequence[Count]]],
        busy_ns: int | None = None,
    ) -> None:
        """Adds the runs of one batch.

        `samples` are the core's counts at some times, in nanoseconds from the start of the runs.
        Each interval between two of them is a row of `batches`. `busy_ns` is how long a run lasted
        on average, if not the whole interval.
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
        """Adds a measurement of all routers and links to the latest batch, up to its row `part`.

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
        """Adds the packets that the core forwarded before the first run, while programs only talked
        to each other."""
        self._add_counts(cell, round_s, samples, None, {"runs": 1, "first_run": 0, "idle": True})

    def _add_program(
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
            killed = any("kill" in fault.record.steps for fault in each.cell.faults)
            if each.order.run in unsent and not killed:
                each.reasons.append(unsent[each.order.run])

    def shared_tables(self, runs: pd.DataFrame) -> dict[str, pd.DataFrame]:
        """Returns the tables that hosts and simulator make alike: the packet counts and, if there
        are new networks, `hosts`. A batch is voided if one of its `runs` is."""
        batches = pd.DataFrame(self.batches, columns=list(collector.BATCH_COLUMNS))
        return {
            "counters": pd.DataFrame(self.samples, columns=list(collector.SAMPLE_COLUMNS)),
            "batches": judged_batches(batches, runs),
            **loads.tables(self._loads),
            **({"hosts": pd.concat(self.hosts, ignore_index=True)} if self.hosts else {}),
        }


def flight_s(cell: Cell) -> float:
    """How long after the end of a run the routers still count, if links have rates.

    By then the packets that wait in no queue have crossed their routers. The millisecond is for
    sending them. The other packets are the run's backlog, and no load.
    """
    return (from_cell(asdict(cell)).longest_delay_ms + 1) / 1e3


def judged_batches(batches: pd.DataFrame, runs: pd.DataFrame) -> pd.DataFrame:
    """The table `batches` with its column `voided`."""
    voided = set(runs.loc[runs["voided"], "run"])
    rows = batches.to_dict("records")
    return batches.assign(voided=[not voided.isdisjoint(_runs_of(row)) for row in rows])


def _runs_of(batch: Mapping[Any, Any]) -> range:
    """The numbers of the runs of a row of `batches`."""
    return range(batch["first_run"], batch["first_run"] + batch["runs"])
