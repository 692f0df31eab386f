"""Computes the points of the plot: for each cell and metric, the same mean and confidence interval
as in the terminal's table.

If a run did not finish, the point is censored, and is drawn at a lower bound.
"""

import math
from collections.abc import Iterable, Sequence
from dataclasses import dataclass

import pandas as pd

from testbed.analysis import metrics
from testbed.analysis.queries import host_clock
from testbed.evaluation.rows import figures, measurement_checks
from testbed.reports.plots.general import labels, predictions
from testbed.reports.plots.general.cells import PlotCell


@dataclass(frozen=True)
class Point:
    """The value of one metric in one cell, as it is drawn."""

    cell: PlotCell
    metric: str
    mean: figures.Mean
    value: float
    """The mean, or its lower bound if the point is censored. It is infinite if no run finished, and
    NaN if the cell lacks the metric."""
    unfinished: int
    """The number of runs that did not finish. If there are any, the point is censored."""
    predicted: float
    """The mean that theory predicts, or NaN."""

    @property
    def has_too_few_runs(self) -> bool:
        """Returns whether the runs are too few for a useful interval, which was cut at 0."""
        return self.mean.has_too_few_runs and self.mean.low == 0

    @property
    def is_exact(self) -> bool:
        """Returns whether the point is a measured mean, and not a lower bound or missing."""
        return math.isfinite(self.value) and not self.unfinished

    @property
    def lacks_runs(self) -> bool:
        """Returns whether some valid runs of the cell have no value for this metric."""
        is_per_run = metrics.load(self.metric).OF == "run"
        if self.cell.subnet:  # the footnote counts the runs of each point
            return False
        return is_per_run and self.mean.runs < figures.count_valid_runs(self.cell.row)

    @property
    def is_share(self) -> bool:
        return labels.is_shown_in_percent(self.metric) and 0 <= self.value <= 1

    @property
    def omits_delay(self) -> bool:
        """Returns whether the point is censored because virtual time ignores the links' rates."""
        return measurement_checks.omits_transmission_delay(self.metric, self.cell.row)

    @property
    def is_stopped(self) -> bool:
        """Returns whether the point is censored only because runs were stopped at their horizon."""
        return 0 < self.unfinished <= figures.count_stopped_runs(self.cell.row)

    @property
    def count_label(self) -> str:
        """Returns the label of a censored point: "1/60 stopped" if runs were only stopped at their
        horizon, and otherwise the number of finished runs, as in "59 of 60"."""
        if self.is_stopped:
            return f"{self.unfinished}/{self.mean.runs} stopped"
        return f"{self.mean.runs - self.unfinished} of {self.mean.runs}"


def make_point(cell: PlotCell, metric: str, predict: predictions.Predict | None) -> Point:
    """Returns the point of a metric in a cell. It has a prediction only if `predict` is given."""
    metric_format = figures.make_figure(metric)
    mean = metric_format.mean(cell.row)
    value, unfinished = mean.value, 0
    if bound := cell.lower_bounds.get(metric):
        value, unfinished = metric_format.factor * bound.value, bound.unfinished
        mean = figures.Mean(math.nan, math.nan, math.nan, mean.runs)
    if agreed_on_outdated_data(cell, metric):
        value, mean = math.nan, figures.Mean(math.nan, math.nan, math.nan, mean.runs)
    predicted = predict(cell, metric) if predict else math.nan
    return Point(cell, metric, mean, value, unfinished, metric_format.factor * predicted)


def agreed_on_outdated_data(cell: PlotCell, metric: str) -> bool:
    """Returns whether a metric is a time to agreement that the results table withholds, because the
    replicas agreed on the wrong data."""
    is_finished = metric == "rounds_to_agreement" and metric not in cell.lower_bounds
    return is_finished and figures.make_figure("outdated").mean(cell.row).value > 0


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
            "unfinished": 0 if point.omits_delay else point.unfinished,
            "at_least": point.value if point.unfinished else math.nan,
            "predicted": point.predicted,
            "cost_until": figures.make_figure(point.metric).find_count_end(point.cell.row),
        }
        setting_columns = [
            f"protocol.{name}" if name in point_fields else name for name in settings
        ]
        row = dict(zip(setting_columns, point.cell.key(settings), strict=True)) | point_fields
        row.pop("clock", None)  # a simulation has the setting, but no such clock
        rows.append(row | host_clock.make_clock_field([point.cell.conditions]))
    return pd.DataFrame(rows).replace({"mean": math.inf, "at_least": math.inf}, math.nan)
