"""The numbers of the plot: for each cell and metric, the mean and interval of the terminal's table.

If a run did not finish, the point is censored, and stands at a lower bound.
"""

from __future__ import annotations

import math
from collections.abc import Iterable, Sequence
from dataclasses import dataclass

import pandas as pd

from testbed.analysis import metrics
from testbed.analysis.summaries import figures
from testbed.reports.plots._general import labels, predictions
from testbed.reports.plots._general.cells import Cell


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
    def is_rough(self) -> bool:
        """Whether the interval reaches below 0, so that the table writes "~" in its place."""
        return self.mean.low < 0 < self.value


def of(cell: Cell, metric: str, predict: predictions.Predict | None) -> Point:
    figure = figures.figure(metric)
    mean = figure.mean(cell.row)
    value, unfinished = mean.value, 0
    if bound := cell.lower_bounds.get(metric):
        value, unfinished = figure.factor * bound.value, bound.unfinished
        mean = figures.Mean(math.nan, math.nan, math.nan, mean.runs)
    predicted = predict(cell, metric) if predict else math.nan
    return Point(cell, metric, mean, value, unfinished, figure.factor * predicted)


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
        }
        names = [f"protocol.{name}" if name in numbers else name for name in settings]
        rows.append(dict(zip(names, point.cell.key(settings), strict=True)) | numbers)
    return pd.DataFrame(rows).replace({"mean": math.inf, "at_least": math.inf}, math.nan)
