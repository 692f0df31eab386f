"""Computes the points of the plot: for each cell and metric, the same mean and confidence interval
as in the terminal's table.

If a run did not finish, the point is censored, and is drawn at a lower bound.

Student's interval is too narrow for the share of missed hosts if misses are rare: without any miss
it is [0, 0]. It is then widened to the binomial interval [Clopper and Pearson 1934], in which each
delivery that was due counts as one trial.
"""

from __future__ import annotations

import math
from collections.abc import Iterable, Sequence
from dataclasses import dataclass, replace

import pandas as pd

from testbed.analysis import metrics
from testbed.analysis.queries import _host_clock
from testbed.analysis.stats.estimates import Proportion
from testbed.analysis.summaries import figures
from testbed.reports.plots import _style
from testbed.reports.plots._general import labels, predictions
from testbed.reports.plots._general.cells import Cell

RARE_SHARE = 0.05
"""A share within this distance of 0 or 1 has a skewed distribution, so it needs the binomial
interval."""


@dataclass(frozen=True)
class Point:
    """The value of one metric in one cell, as it is drawn."""

    cell: Cell
    metric: str
    mean: figures.Mean
    value: float
    """The mean, or its lower bound if the point is censored. It is infinite if no run finished, and
    NaN if the cell lacks the metric."""
    unfinished: int
    """The number of runs that did not finish. If there are any, the point is censored."""
    predicted: float
    """The mean that theory predicts, or NaN."""
    is_rough: bool = False
    """Whether the runs are too few for a useful interval: Student's interval reaches below 0,
    although the metric cannot be negative."""
    is_binomial: bool = False
    """Whether the interval was widened to the binomial one."""

    @property
    def is_exact(self) -> bool:
        """Returns whether the point is a measured mean, and not a lower bound or missing."""
        return math.isfinite(self.value) and not self.unfinished

    @property
    def lacks_runs(self) -> bool:
        """Returns whether some valid runs of the cell have no value for this metric."""
        is_per_run = metrics.load(self.metric).OF == "run"
        return is_per_run and self.mean.runs < figures.healthy(self.cell.row)

    @property
    def is_share(self) -> bool:
        return labels.describe_metric(self.metric)[1] == "%" and 0 <= self.value <= 1

    @property
    def is_stopped(self) -> bool:
        """Returns whether the point is censored only because runs were stopped at their horizon."""
        return 0 < self.unfinished <= figures.stopped(self.cell.row)

    @property
    def count_label(self) -> str:
        """Returns the label of a censored point: "1/60 stopped" if runs were only stopped at their
        horizon, and otherwise the number of finished runs, as in "59 of 60"."""
        if self.is_stopped:
            return f"{self.unfinished}/{self.mean.runs} stopped"
        return f"{self.mean.runs - self.unfinished} of {self.mean.runs}"


def make_point(cell: Cell, metric: str, predict: predictions.Predict | None) -> Point:
    """Returns the point of a metric in a cell. It has a prediction only if `predict` is given."""
    metric_format = figures.figure(metric)
    mean = metric_format.mean(cell.row)
    value, unfinished = mean.value, 0
    if bound := cell.lower_bounds.get(metric):
        value, unfinished = metric_format.factor * bound.value, bound.unfinished
        mean = figures.Mean(math.nan, math.nan, math.nan, mean.runs)
    predicted = predict(cell, metric) if predict else math.nan
    point = Point(cell, metric, mean, value, unfinished, metric_format.factor * predicted)
    return _adjust_interval(point) if value >= 0 and metric not in cell.signed else point


def _adjust_interval(point: Point) -> Point:
    """Returns the point with its interval clipped to the metric's range, and widened to the
    binomial interval for rare events."""
    mean, max_value = point.mean, 1.0 if point.is_share or point.metric == "died_out" else math.inf
    if metrics.load(point.metric).UNIT == "nodes" and mean.value <= point.cell.row["nodes"]:
        max_value = point.cell.row["nodes"]
    trials = _count_binomial_trials(point)
    is_rare = trials and math.isfinite(mean.low) and not RARE_SHARE < mean.value < 1 - RARE_SHARE
    if not (is_rare or mean.low <= 0 or mean.high >= max_value):
        return point
    low, high = max(mean.low, 0.0), min(mean.high, max_value)
    if trials:
        binomial = Proportion(round(mean.value * trials), trials).interval(_style.LEVEL)
        point = replace(point, is_binomial=binomial.low < low or binomial.high > high)
        low, high = min(low, binomial.low), max(high, binomial.high)
    elif low == high:  # an event that no run had is not impossible
        low = high = math.nan
    is_rough = mean.low < 0 and not point.is_binomial
    return replace(point, mean=replace(mean, low=low, high=high), is_rough=is_rough)


def _count_binomial_trials(point: Point) -> int:
    """Returns the number of trials for a metric's binomial interval, over all runs of the cell. For
    `died_out`, each run is a trial. For shares of hosts, each delivery that was due is a trial.
    Returns 0 for other metrics."""
    row = point.cell.row
    if point.metric == "died_out":
        return point.mean.runs
    if point.metric not in ("residue", "reach", "delivery_ratio"):
        return 0
    multicasts = row.get("multicasts_sent", {"mean": 1})["mean"]
    receivers = max(row["nodes"] - figures.removed(row) - 1, 0)
    return round(float(point.mean.runs * receivers * multicasts))


def make_table(points: Iterable[Point], settings: Sequence[str]) -> pd.DataFrame:
    """Returns the plot's data for its CSV file, with a row for each point. Missing numbers are
    NaN."""
    rows = []
    for point in points:
        point_fields = {
            "metric": point.metric,
            "unit": labels.get_unit(point.metric),
            "mean": point.mean.value,
            "low": point.mean.low,
            "high": point.mean.high,
            "n": 0 if math.isnan(point.value) else point.mean.runs,
            "unfinished": point.unfinished,
            "at_least": point.value if point.unfinished else math.nan,
            "predicted": point.predicted,
            "cost_until": figures.figure(point.metric).counted([point.cell.row]),
        }
        setting_columns = [
            f"protocol.{name}" if name in point_fields else name for name in settings
        ]
        row = dict(zip(setting_columns, point.cell.key(settings), strict=True)) | point_fields
        row.pop("clock", None)  # a simulation has the setting, but no such clock
        rows.append(row | _host_clock.column([point.cell.conditions]))
    return pd.DataFrame(rows).replace({"mean": math.inf, "at_least": math.inf}, math.nan)
