"""Runs in batches. The runs of a batch start together and share one timeline of faults.

Several multicasts of a cell spread at the same time, and a killed agent is dead for all of them. So
the faults are drawn once for a batch, while each multicast draws its own source and targets.
`testbed.experiment.faults.sampling` says why the runs are still independent. If no fault happens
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
    replicates: list[Replicate]

    @property
    def runs(self) -> list[int]:
        return [replicate.order.run for replicate in self.replicates]

    def again(self, runs: Collection[int], numbers: Iterator[int]) -> Batch:
        """Returns a batch that repeats some of these runs under new numbers."""
        chosen = [each for each in self.replicates if each.order.run in runs]
        orders = [replace(each.order, run=next(numbers)) for each in chosen]
        fresh = [
            Replicate(order, each.cell, each.boot)
            for order, each in zip(orders, chosen, strict=True)
        ]
        return replace(self, replicates=fresh)

    def source(self, replicate: Replicate) -> int:
        """Returns the first source of a run. Nodes that are cut off from it do not count as
        missed."""
        sources = replicate.order.sources
        return sources[0] if isinstance(sources, list) else self.timeline.sources[0]

    def facts(self) -> dict[str, Any]:
        """Returns the batch's planned faults as an entry for the manifest."""
        sides = {
            str(fault): [sorted(side) for side in sides]
            for fault, sides in self.timeline.sides.items()
        }
        return {
            **({"sides": sides} if sides else {}),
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
    """Returns the runs `mine` of a saturated cell as one batch. Its faults are permanent, and not
    random."""
    return Batch(FaultSampler(cell.faults, cell.graph(), 1.0, 1.0).draw(0), mine)


SETTLED = 2
"""The number of batches of a cell whose faults all begin before the runs start. Each batch draws a
new set of failed nodes, and lasts as long as its slowest run. One batch would be enough for the
statistics."""


def batches(
    seed: int, numbers: Iterator[int], boot: int, cell: Cell, round_s: float
) -> Iterator[Batch]:
    """Divides the repeats of a cell into batches. Each run takes its number from `numbers`."""
    horizon = cell.run.sending_s() / round_s + cell.run.horizon_rounds
    sampler = FaultSampler(cell.faults, cell.graph(), round_s, horizon)
    size = concurrency(cell, round_s)
    is_source_independent = not any(fault.follows_source for fault in cell.faults)
    if cell.run.kind != "stream" and is_source_independent and sampler.draw(0).settled:
        size = max(size, -(-cell.run.repeats // (SETTLED if cell.faults else 1)))
    for index, first in enumerate(range(0, cell.run.repeats, size)):
        batch_seed = derive_seed(seed, "faults", cell.index, cell.first_repeat + index)
        timeline = sampler.draw(batch_seed)
        count = min(size, cell.run.repeats - first)
        members = list(
            replicates(
                seed, numbers, boot, cell, count, round_s, first=first, among=timeline.sources
            )
        )
        sources = members[0].order.sources
        if isinstance(sources, list):  # now it is known which node "source" means
            timeline = sampler.draw(batch_seed, sources[0])
        yield Batch(timeline, members)
