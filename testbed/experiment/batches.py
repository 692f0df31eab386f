"""Runs in batches. The runs of a batch start together and share one timeline of faults.

Several multicasts of a cell spread at the same time, and a killed agent is dead for all of them. So
the faults are drawn once for a batch, while each multicast draws its own source and targets.
`testbed.experiment.faults.sampling` says when the runs are still independent. If no fault happens
after the start, the runs of a batch may also take place one after another.
"""

from __future__ import annotations

from collections.abc import Collection, Iterator
from dataclasses import dataclass, replace
from typing import Any

from testbed.experiment.cells import Cell
from testbed.experiment.faults.sampling import FaultSampler
from testbed.experiment.faults.timeline import Timeline
from testbed.experiment.replicates import Replicate, concurrency, derive_seed, replicates


@dataclass(frozen=True)
class Batch:
    """Runs that start together, and their faults."""

    timeline: Timeline
    """The faults of the batch: what happens to which nodes, and when."""
    replicates: list[Replicate]

    @property
    def runs(self) -> list[int]:
        """Returns the numbers of the batch's runs."""
        return [replicate.order.run for replicate in self.replicates]

    def again(self, runs: Collection[int], numbers: Iterator[int]) -> Batch:
        """Returns a batch with the same faults that repeats the runs whose numbers are in `runs`.
        The repeated runs get new numbers from `numbers`."""
        old_replicates = [replicate for replicate in self.replicates if replicate.order.run in runs]
        orders = [replace(replicate.order, run=next(numbers)) for replicate in old_replicates]
        new_replicates = [
            Replicate(order, replicate.cell, replicate.boot)
            for order, replicate in zip(orders, old_replicates, strict=True)
        ]
        return replace(self, replicates=new_replicates)

    def source(self, replicate: Replicate) -> int:
        """Returns the first source of a run. The multicast is expected to reach only the nodes that
        have a path from this source."""
        sources = replicate.order.sources
        return sources[0] if isinstance(sources, list) else self.timeline.sources[0]

    def facts(self) -> dict[str, Any]:
        """Returns the batch's planned faults as an entry for the manifest."""
        partition_sides = {
            str(fault): [sorted(side) for side in sides]
            for fault, sides in self.timeline.sides.items()
        }
        return {
            **({"sides": partition_sides} if partition_sides else {}),
            "cell": self.replicates[0].cell.index,
            "runs": self.runs,
            "steps": [
                {
                    "at_s": step.at_s,
                    "do": step.do,
                    "nodes": list(step.nodes),
                    "fault": step.fault,
                    **({} if step.infected is None else {"infected": step.infected}),
                }
                for step in self.timeline.steps
            ],
        }


def of_saturation(cell: Cell, mine: list[Replicate]) -> Batch:
    """Makes one batch of `mine`, the runs of a saturated cell. The faults of saturated cells are
    permanent and not random, so no seed is needed."""
    return Batch(FaultSampler(cell.faults, cell.graph(), 1.0, 1.0).draw(0), mine)


SETTLED = 2
"""The number of batches into which a cell is divided if all its faults begin before the runs start.
Each batch draws a new set of failed nodes. The number is small because each batch lasts as long as
its slowest run. With `concurrent = 1`, each run draws its own."""


def batches(
    seed: int, numbers: Iterator[int], boot: int, cell: Cell, round_s: float
) -> Iterator[Batch]:
    """Divides the runs of a cell into batches, and draws the faults of each. `numbers` supplies the
    run numbers, and `boot` is the serial number of the network."""
    horizon_rounds = cell.run.sending_s() / round_s + cell.run.horizon_rounds
    sampler = FaultSampler(cell.faults, cell.graph(), round_s, horizon_rounds)
    batch_size = concurrency(cell, round_s)
    needs_own_faults = any(
        fault.follows_source or (fault.is_random and cell.run.concurrent == 1)
        for fault in cell.faults
    )
    if cell.run.kind != "stream" and not needs_own_faults and sampler.draw(0).settled:
        batch_size = max(batch_size, -(-cell.run.repeats // (SETTLED if cell.faults else 1)))
    for index, first_repeat in enumerate(range(0, cell.run.repeats, batch_size)):
        batch_seed = derive_seed(seed, "faults", cell.index, cell.first_repeat + index)
        timeline = sampler.draw(batch_seed)
        run_count = min(batch_size, cell.run.repeats - first_repeat)
        batch_runs = list(
            replicates(
                seed,
                numbers,
                boot,
                cell,
                run_count,
                round_s,
                first=first_repeat,
                among=timeline.sources,
            )
        )
        sources = batch_runs[0].order.sources
        if isinstance(sources, list):  # now it is known which node "source" means
            timeline = sampler.draw(batch_seed, sources[0])
        yield Batch(timeline, batch_runs)
