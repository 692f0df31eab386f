"""Collects the measured means behind a verdict, and their predictions, for the claim's chart.

They are stored with the verdict. So a picture shows the very runs that were judged, also if these
were samples of a model, which no run directory keeps.
"""

import math
from collections.abc import Callable, Mapping
from typing import Any

from testbed.analysis.stats.estimates import Measured
from testbed.verdicts.verdict import CURVE_LEVEL, Curve


def make_curve(
    y: str,
    means: Mapping[Any, Measured | None],
    prediction: str,
    predict: Callable[[Any], float],
    *,
    name: str = "",
    x: str = "number of hosts N",
    log: str = "x",
) -> Curve:
    """Returns a curve of the `means`, keyed by x, and of `predict(x)`. A mean of None leaves only
    the prediction. `x`, `y` and `prediction` are labels; `log` names the logarithmic axes."""
    points = []
    for place, mean in sorted(means.items()):
        value, low, high = (mean.value, *mean.interval(CURVE_LEVEL)) if mean else (math.nan,) * 3
        point = {"x": place, "mean": value, "low": low, "high": high, "predicted": predict(place)}
        points.append({key: float(each) for key, each in point.items() if math.isfinite(each)})
    return Curve(name=name, prediction=prediction, x=x, y=y, log=log, points=points)
