"""The numbers of the plot: for each cell and metric, the mean and interval of the terminal's table.

If a run did not finish, the point is censored, and stands at a lower bound.

Student's interval fails for rare misses: without any miss it is [0, 0]. There it is widened to
the binomial interval [Clopper and Pearson 1934] over all deliveries that were due.
"""

from __future__ import annotations

import math
from collections.abc import Iterable, Sequence
from dataclasses import dataclass, replace

import pandas as pd

from testbed.analysis import metrics
from testbed.analysis.stats.estimates import Proportion
from testbed.analysis.summaries import figures
from testbed.reports.plots import _style
from testbed.reports.plots._general import labels, predictions
from testbed.reports.plots._general.cells import Cell

RARE = 0.05
"""Shares this near to 0 or 1 have a skewed distribution."""


@dataclass(frozen=True)
class Point:
    cell: Cell
    metric: str
    mean: figures.Mean
    value: float
    """Where it is drawn. Infinite without any bound, and NaN if the cell lacks the metric."""
    unfinished: int
    """The runs that make it censored."""
    predicted: float
    is_rough: bool = False
    """Whether Student's interval reaches below 0, so that the table writes "~" in its place."""
    is_binomial: bool = False
    """Whether the interval was widened to the binomial one."""

    @property
    def is_exact(self) -> bool:
        return math.isfinite(self.value) and not self.unfinished

    @property
    def lacks_runs(self) -> bool:
        """Whether the mean is of fewer runs than the cell has, so that the table adds "(n=3)"."""
        of_runs = metrics.load(self.metric).OF == "run"
        return of_runs and self.mean.runs < figures.healthy(self.cell.row)

    @property
    def is_share(self) -> bool:
        return labels.metric(self.metric)[1] == "%" and 0 <= self.value <= 1

    @property
    def is_stopped(self) -> bool:
        """Whether the horizon alone makes it censored."""
        return 0 < self.unfinished <= figures.stopped(self.cell.row)

    @property
    def count(self) -> str:
        """The runs of a censored point, counted as in the terminal's table."""
        if self.is_stopped:
            return f"{self.unfinished}/{self.mean.runs} stopped"
        return f"{self.mean.runs - self.unfinished} of {self.mean.runs}"


def of(cell: Cell, metric: str, predict: predictions.Predict | None) -> Point:
    figure = figures.figure(metric)
    mean = figure.mean(cell.row)
    value, unfinished = mean.value, 0
    if bound := cell.lower_bounds.get(metric):
        value, unfinished = figure.factor * bound.value, bound.unfinished
        mean = figures.Mean(math.nan, math.nan, math.nan, mean.runs)
    predicted = predict(cell, metric) if predict else math.nan
    point = Point(cell, metric, mean, value, unfinished, figure.factor * predicted)
    return _bounded(point) if value >= 0 and metric not in cell.signed else point


def _bounded(point: Point) -> Point:
    """The point with an interval that holds only possible values."""
    mean, top = point.mean, 1.0 if point.is_share or point.metric == "died_out" else math.inf
    if metrics.load(point.metric).UNIT == "nodes" and mean.value <= point.cell.row["nodes"]:
        top = point.cell.row["nodes"]
    due = _trials(point)
    is_rare = due and math.isfinite(mean.low) and not RARE < mean.value < 1 - RARE
    if not (is_rare or mean.low <= 0 or mean.high >= top):
        return point
    low, high = max(mean.low, 0.0), min(mean.high, top)
    if due:
        binomial = Proportion(round(mean.value * due), due).interval(_style.LEVEL)
        point = replace(point, is_binomial=binomial.low < low or binomial.high > high)
        low, high = min(low, binomial.low), max(high, binomial.high)
    elif low == high:  # an event that no run had is not impossible
        low = high = math.nan
    is_rough = mean.low < 0 and not point.is_binomial
    return replace(point, mean=replace(mean, low=low, high=high), is_rough=is_rough)


def _trials(point: Point) -> int:
    """In all runs together; 0 unless the metric is a share of deliveries or of runs."""
    row = point.cell.row
    if point.metric == "died_out":
        return point.mean.runs
    if point.metric not in ("residue", "reach", "delivery_ratio"):
        return 0
    multicasts = row.get("multicasts_sent", {"mean": 1})["mean"]
    receivers = max(row["nodes"] - figures.removed(row) - 1, 0)
    return round(float(point.mean.runs * receivers * multicasts))


def table(points: Iterable[Point], settings: Sequence[str]) -> pd.DataFrame:
    """A row for each point. Missing numbers stay missing."""
    rows = []
    for point in points:
        numbers = {
            "metric": point.metric,
            "unit": labels.unit(point.metric),
            "mean": point.mean.value,
            "low": point.mean.low,
            "high": point.mean.high,
            "n": 0 if math.isnan(point.value) else point.mean.runs,
            "unfinished": point.unfinished,
            "at_least": point.value if point.unfinished else math.nan,
            "predicted": point.predicted,
            "cost_until": figures.figure(point.metric).counted([point.cell.row]),
        }
        names = [f"protocol.{name}" if name in numbers else name for name in settings]
        rows.append(dict(zip(names, point.cell.key(settings), strict=True)) | numbers)
    return pd.DataFrame(rows).replace({"mean": math.inf, "at_least": math.inf}, math.nan)
