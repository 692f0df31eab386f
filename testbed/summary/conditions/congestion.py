"""Writes the lines of a result's summary that report congestion on a link between routers.

`evaluation.rows.overloads` does not detect every kind of congestion, so the summary never states
that there was none. An overload that ends within one round is a burst that the queue absorbs, and
is not reported.
"""

from collections.abc import Iterator, Sequence

import numpy as np

from testbed.analysis.queries.cell_conditions import read_conditions
from testbed.analysis.queries.load import backlog
from testbed.evaluation.rows import cell_summary, measurement_checks
from testbed.evaluation.rows.overloads import Overload, find_overloads
from testbed.records.tables import RunTables


def describe_runs(tables: Sequence[RunTables]) -> list[str]:
    overloads = [overload for each in tables for overload in find_overloads(each)]
    cells = sum(len(read_conditions(each)) for each in tables)
    early_counts = dict.fromkeys(line for each in tables for line in describe_early_counts(each))
    return [*describe_overloads(overloads, cells), *early_counts]


def describe_early_counts(tables: RunTables) -> Iterator[str]:
    """Yields a warning if routers counted packets too early, while these were still waiting in an
    upstream queue. The reported load is then the offered load, and not the carried load."""
    cells = backlog.find_early_counting_cells(tables)
    if not cells:
        return
    start = "the core load is the offered load: the routers counted packets that were still queued"
    remedy = "run the experiment again to get the carried load"
    if any(each.cell in cells for each in find_overloads(tables)):
        yield f"{start} on a congested link; {remedy}"
    rows = (row for row in cell_summary.summarize_cells(tables) if row["cell"] in cells)
    if any(measurement_checks.omits_queued_bytes("sent_bytes", row) for row in rows):
        yield f"{start} at their senders; {remedy}"


def describe_overloads(overloads: Sequence[Overload], cells: int) -> list[str]:
    """Returns a line on the worst overload, if any lasted at least a round. `cells` is the total
    number of cells."""
    overloads = [each for each in overloads if each.longest_rounds >= 1]
    if not overloads:
        return []
    worst = max(overloads, key=lambda each: each.offered_mbit / each.rate_mbit)
    where = (
        f" in {len(overloads)} of {cells} cells, at worst for {worst.title}" if cells > 1 else ""
    )
    when = f" during {100 * worst.time_ratio:.3g}% of the time" if worst.time_ratio < 1 else ""
    offered = np.format_float_positional(worst.offered_mbit, 3, fractional=False, trim="-")
    return [
        f"congestion{where}: the link {worst.link} was offered a mean of {offered} Mbit/s{when}, "
        f"but its rate is {worst.rate_mbit:g} Mbit/s"
    ]
