"""Compares cells that ran in virtual time with small copies of them in real time.

A dissemination has the same seed in both, so the rounds to its last delivery are compared run by
run. Of saturated cells, the core's packets a round are compared. The clocks disagree only if the
difference is surely beyond a margin. So neither chance nor a busy machine leaves claims open.
"""

import math
from collections.abc import Iterator, Sequence
from dataclasses import dataclass

import pandas as pd

from testbed.analysis.queries import cell_conditions
from testbed.analysis.queries.conditions import Conditions, find_differences
from testbed.analysis.stats import estimates
from testbed.analysis.stats.estimates import Estimate
from testbed.records.fidelity.health import MAX_LATE_SHARE, MAX_VOIDED_SHARE
from testbed.records.tables import RunTables
from testbed.verdicts import load_samples

EXPERIMENT = "real_time"
"""The name of the experiment with the copies."""

MARGIN = 0.05
"""As a share of the value. For rounds, the margin is at least the lateness that a run may have."""

ERROR_RATE = 0.001
"""For all comparisons of a validation together, as for its checks of targets."""


@dataclass(frozen=True)
class Comparison:
    """The means of one cell with both clocks. They are NaN if too few runs may be judged."""

    protocol: str
    nodes: int
    quantity: str
    skipped: float = math.nan
    real: float = math.nan
    disagrees: bool = False

    def __str__(self) -> str:
        if math.isnan(self.real):
            return f"{self.quantity} not compared"
        # Rounds are paired by seed, so their mean differs from that of all runs in the summary.
        sample = " in the repeated runs only" if self.quantity == "rounds" else ""
        return f"{self.quantity} {self.skipped:.2f} (real {self.real:.2f}){sample}"


def is_real_time_copy(tables: RunTables) -> bool:
    return bool(tables.manifest["experiment"]["name"] == EXPERIMENT)


def compare(tables: Sequence[RunTables]) -> list[Comparison]:
    """Returns a comparison of each cell that ran in real time (experiment `real_time`) with the
    same cell run with idle time skipped."""
    return [
        _compare_cell(real, index, tables)
        for real in filter(is_real_time_copy, tables)
        for index in cell_conditions.read_conditions(real)
    ]


def _compare_cell(real: RunTables, index: int, tables: Sequence[RunTables]) -> Comparison:
    cells = cell_conditions.read_conditions(real)
    cell = cells[index]
    saturated = cell.run.kind == "saturated"
    subject = cell.protocol, cell.nodes, "core load" if saturated else "rounds"
    for skipped, other in _find_originals(cell, tables) if _is_healthy(real, index) else ():
        if found := (_compare_core_loads if saturated else _compare_rounds)(
            skipped, other, real, index
        ):
            value, difference = found
            margin = max(MARGIN * value, 0 if saturated else MAX_LATE_SHARE)
            disagrees = difference.p_outside(-margin, margin) <= ERROR_RATE / len(cells)
            return Comparison(*subject, value, value + difference.value, disagrees)
    return Comparison(*subject)


def _find_originals(
    cell: Conditions, tables: Sequence[RunTables]
) -> Iterator[tuple[RunTables, int]]:
    """Yields the directory and index of each healthy cell that skipped idle time, and otherwise has
    the conditions of this cell. A `round_s` of "auto" matches the round length that it planned."""
    for each in tables:
        for index, other in cell_conditions.read_conditions(each).items():
            differences = find_differences([cell, other], ["clock"])
            if cell.run.round_s == other.run.planned_round_s:
                differences.pop("round_s", None)
            if other.skips_idle_time and not differences and _is_healthy(each, index):
                yield each, index


def _is_healthy(tables: RunTables, cell: int) -> bool:
    return bool(tables.runs.loc[tables.runs["cell"] == cell, "voided"].mean() <= MAX_VOIDED_SHARE)


def _compare_rounds(
    skipped: RunTables, original: int, real: RunTables, copy: int
) -> tuple[float, Estimate] | None:
    """Returns the mean rounds to the last delivery with skipped idle time, and the mean that real
    time adds; None for fewer than two common seeds."""
    rounds = _rounds_by_seed(skipped, original)
    added = (_rounds_by_seed(real, copy) - rounds).dropna()
    return (float(rounds[added.index].mean()), estimates.mean(added)) if len(added) > 1 else None


def _rounds_by_seed(tables: RunTables, cell: int) -> pd.Series[float]:
    runs = tables.runs[(tables.runs["cell"] == cell) & ~tables.runs["voided"]].set_index("seed")
    last_ns = runs["run"].map(tables.deliveries.groupby("run")["time_ns"].max())
    rounds: pd.Series[float] = last_ns / 1e9 / runs["round_s"]
    return rounds


def _compare_core_loads(
    skipped: RunTables, original: int, real: RunTables, copy: int
) -> tuple[float, Estimate] | None:
    """Returns the core's load with skipped idle time, and the load that real time adds; None if a
    load is missing. Equal seeds only make the true error smaller than the stated one."""
    rates = []
    for tables, cell in (skipped, original), (real, copy):
        rows = load_samples.annotate_batches(tables)
        rows = rows[(rows["cell"] == cell) & ~rows["voided"]]
        if rows.empty or rows["core_packets"].isna().any():  # a network without a core
            return None
        rates.append(load_samples.estimate_core_rate(rows))
    return rates[0].value, estimates.combine([-1.0, 1.0], rates)
