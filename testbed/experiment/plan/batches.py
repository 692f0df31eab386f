"""Divides the runs of a cell into batches, whose runs start together and share one timeline of
faults.

In virtual time, each run draws its own random faults. In real time, several multicasts of a cell
spread at once, and a killed agent is dead for all of them. So the faults are drawn once for a
batch, while each multicast draws its own source and targets. If no fault happens after the start,
the runs of a batch may also take place one after another.
"""

from collections.abc import Collection, Iterator
from dataclasses import dataclass, replace
from itertools import pairwise
from typing import Any

from agents.seeds import derive_seed
from testbed.experiment import dead_ratio_fault
from testbed.experiment.cells import Cell
from testbed.experiment.faults.sampling import FaultSampler
from testbed.experiment.faults.timeline import Timeline
from testbed.experiment.plan.run_records import RunRecord, compute_concurrency, plan_runs


@dataclass(frozen=True)
class Batch:
    """Runs that start together, and their faults."""

    timeline: Timeline
    """The faults of the batch: what happens to which nodes, and when."""
    run_records: list[RunRecord]
    draw: int | None = None
    """The number of the draw of random faults within the cell; None if no fault is random. The
    parts of a divided batch have the same number."""

    @property
    def runs(self) -> list[int]:
        """Returns the numbers of the batch's runs."""
        return [record.start_command.run for record in self.run_records]

    def again(self, runs: Collection[int], numbers: Iterator[int]) -> Batch:
        """Returns a batch with the same faults that repeats the runs whose numbers are in `runs`.
        The repeated runs get new numbers from `numbers`."""
        old_records = [record for record in self.run_records if record.start_command.run in runs]
        commands = [replace(record.start_command, run=next(numbers)) for record in old_records]
        new_records = [
            RunRecord(command, record.cell, record.network_id)
            for command, record in zip(commands, old_records, strict=True)
        ]
        return replace(self, run_records=new_records)

    def source(self, record: RunRecord) -> int:
        """Returns the first source of a run. The multicast is expected to reach only the nodes that
        have a path from this source."""
        sources = record.start_command.sources
        return sources[0] if isinstance(sources, list) else self.timeline.sources[0]

    def facts(self) -> dict[str, Any]:
        """Returns the batch's planned faults as an entry for the manifest."""
        partition_sides = {
            str(fault): [sorted(side) for side in sides]
            for fault, sides in self.timeline.sides.items()
        }
        return {
            **({"sides": partition_sides} if partition_sides else {}),
            "cell": self.run_records[0].cell.index,
            **({} if self.draw is None else {"draw": self.draw}),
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


def make_saturated_batch(cell: Cell, mine: list[RunRecord]) -> Batch:
    """Returns one batch with all runs (`mine`) of a saturated cell. Its faults are permanent and
    not random, so no seed is needed."""
    return Batch(FaultSampler(cell.faults, cell.graph(), 1.0, 1.0).draw(0), mine)


SETTLED = 2
"""The number of batches of a cell whose faults all begin before the runs, if their draw does not
matter. The number is small because each batch lasts as long as its slowest run."""

_SETTLED_DRAWS = 10
"""The same in real time if the draw matters. Each draw is one sample, and with fewer of them the
standard deviation is too uncertain."""


def batches(
    seed: int,
    numbers: Iterator[int],
    network_id: int,
    cell: Cell,
    round_s: float,
    *,
    simulated: bool = False,
) -> Iterator[Batch]:
    """Divides the runs of a cell into batches, and draws the faults of each. `numbers` supplies the
    run numbers. The `simulated` batches are those of hosts with `clock = "skip"`."""
    horizon_rounds = cell.run.sending_s() / round_s + cell.run.horizon_rounds
    dead_hosts = dead_ratio_fault.find_fault(cell.faults) if cell.dead_ratio else None
    sampler = FaultSampler(cell.faults, cell.graph(), round_s, horizon_rounds, dead_hosts)
    is_random = any(fault.is_random for fault in cell.faults)
    follows_source = any(fault.follows_source for fault in cell.faults)
    starts = _find_batch_starts(
        cell, sampler, in_real_time=not simulated and cell.run.clock != "skip"
    )
    for draw, (first_repeat, end) in enumerate(
        pairwise([*starts, cell.run.repeats]), cell.first_repeat
    ):
        batch_seed = derive_seed(seed, "faults", cell.index, draw)
        timeline = sampler.draw(batch_seed)
        batch_runs = list(
            plan_runs(
                seed,
                numbers,
                network_id,
                cell,
                end - first_repeat,
                round_s,
                first=first_repeat,
                among=timeline.sources,
            )
        )
        sources = batch_runs[0].start_command.sources
        if follows_source and isinstance(sources, list):  # now it is known what "source" means
            timeline = sampler.draw(batch_seed, sources[0])
        yield Batch(timeline, batch_runs, draw if is_random else None)


def _find_batch_starts(cell: Cell, sampler: FaultSampler, *, in_real_time: bool) -> Collection[int]:
    """Returns the first repeat of each batch."""
    run, at_once = cell.run, compute_concurrency(cell, sampler.round_s)
    is_random = any(fault.is_random for fault in cell.faults)
    needs_draws = is_random and not cell.may_share_faults
    if (needs_draws and not in_real_time) or (is_random and run.concurrent == 1):
        return range(run.repeats)
    follows_source = any(fault.follows_source for fault in cell.faults)
    if run.kind == "stream" or follows_source or not sampler.draw(0).is_static:
        return range(0, run.repeats, at_once)
    if not needs_draws:
        batch_count = SETTLED if cell.faults else 1
        return range(0, run.repeats, max(at_once, -(-run.repeats // batch_count)))
    draws = min(_SETTLED_DRAWS, -(-run.repeats // (run.concurrent or 1)))
    return [run.repeats * draw // draws for draw in range(draws)]
