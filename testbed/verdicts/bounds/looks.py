"""Chooses the runs for the tests that need a fixed sample: the binomial, Student's and Welch's.

Such a test is repeated at up to `LOOKS` sample sizes, which are fixed before the first run. Each
repetition is a *look* (an interim analysis), and gets an equal part of the error rate (Bonferroni).
The first conclusive look gives the verdict, so runs added for other claims do not affect it.

A cell's `first_looks` lists the claims that are tested in this way, each with its first sample
size. Any other claim (a `Bound`) is tested once, on the planned runs, with the whole error rate.
"""

from collections.abc import Mapping
from typing import Any, NamedTuple

from testbed.verdicts.verdict import ALPHA
lazy from testbed.analysis.metrics import registry
lazy from testbed.analysis.queries import cell_conditions
lazy from testbed.experiment.expect.bound import LOOKS, Bound, format_expect_argument
lazy from testbed.records import derived_tables, planned_runs
lazy from testbed.records.tables import RunTables


class Look(NamedTuple):
    """One test of a claim, on the first runs of a cell."""

    runs: int
    omitted_runs: int = 0
    """The number of the cell's later runs, which this test does not use."""
    alpha: float = ALPHA
    next_runs: int = 0
    """The `runs` of the following look; 0 if there is none."""

    @property
    def is_only(self) -> bool:
        """Whether the claim has no other look."""
        return self.alpha == ALPHA

    @property
    def is_last(self) -> bool:
        """Whether it is the last of several looks."""
        return not (self.is_only or self.next_runs)


def list_looks(tables: RunTables, cell: int, bound: Bound | None) -> list[Look]:
    """Returns the looks at a claim for which a cell has enough runs; there is at least one. Without
    a `bound`, it is the single look at the planned runs."""
    recorded = int((tables.runs["cell"] == cell).sum())
    planned = planned_runs.count_planned_runs(tables).get(cell, recorded)
    entries = {each["index"]: each for each in derived_tables.list_cells(tables.manifest)}
    first_looks = dict(entries.get(cell, {}).get("first_looks", ()))
    if bound is None or (first := first_looks.get(format_expect_argument(bound))) is None:
        return [Look(planned, recorded - planned)]
    if cell_conditions.read_conditions(tables)[cell].run.kind == "saturated":
        first = max(first, planned)
    sizes = [first * 2**step for step in range(LOOKS)]
    if planned < first:  # these runs cannot confirm the claim, but may refute it
        sizes = [planned, *sizes[:-1]]
    return [
        Look(runs, recorded - runs, ALPHA / LOOKS, next_runs)
        for runs, next_runs in zip(sizes, [*sizes[1:], 0], strict=True)
        if runs <= recorded
    ]


def select_first_runs(tables: RunTables, counts: Mapping[int, int]) -> RunTables:
    """Returns the tables of the first `counts[cell]` runs of each cell in `counts`. The metrics of
    these runs are not computed again."""
    selected = planned_runs.select_first_runs(
        derived_tables.select_cells(tables, {*counts}), counts
    )
    registry.reuse_run_metrics(selected, registry.per_run(tables))
    return selected


def select_row(row: Mapping[str, Any], look: Look) -> Mapping[str, Any]:
    """Returns a row of the results table as computed from only the runs of a look. Such rows are
    stored only for claims on means; otherwise it returns the row of all runs."""
    # "first_runs" has, by sample size, the fields that are missing or different with fewer runs.
    if not (difference := row.get("first_runs", {}).get(str(look.runs))):
        return row
    kept = {name: row[name] for name in row if name not in difference["missing"]}
    return {**kept, **difference["changed"]}


def describe_sample(runs: int, omitted_runs: int, *, is_exhausted: bool) -> list[str]:
    """Returns the notes on a verdict that omits runs, or that is open after its last look."""
    notes = []
    if omitted_runs:
        notes.append(f"the test uses the first {runs:,} of {runs + omitted_runs:,} runs")
    if is_exhausted:
        notes.append(f"no more runs are added after {LOOKS} tests")
    return notes
