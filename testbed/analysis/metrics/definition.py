"""The decorator that declares a function as a metric."""

from collections.abc import Callable
from dataclasses import dataclass
from typing import Literal

import pandas as pd

from testbed.analysis.metrics.display_labels import (
    Display,
    ShownIn,
    compute_unit_factor,
    parse_ranks,
)
from testbed.experiment.expect.metric_traits import (
    Better,
    IfMissed,
    Kind,
    MeanOver,
    Traits,
    make_traits,
)
from testbed.records.tables import RunTables

Compute = Callable[[RunTables], "pd.Series[float]"]


Condition = Callable[[RunTables], bool]


def always(tables: RunTables) -> bool:
    """Returns True; the default `needs` of a metric, for one that applies to every kind of run."""
    return True


@dataclass
class Metric:
    """A function of the tables, and what `metric` declares about it."""

    compute: Compute
    UNIT: str
    OF: str
    TRACED: bool
    NEEDS: Condition
    display: Display
    traits: Traits


def metric(
    *,
    unit: str,
    of: Literal["run", "batch", "cell"] = "run",
    traced: bool = False,
    needs: Condition = always,
    words: str = "",
    live_words: str = "",
    head: str = "",
    shown_as: str = "",
    axis_unit: str = "",
    shown_in: ShownIn = (),
    cost: bool = False,
    kind: Kind | None = None,
    range: tuple[float, float] | None = None,
    better: Better | None = None,
    if_missed: IfMissed | None = None,
    mean_over: MeanOver | None = None,
) -> Callable[[Compute], Metric]:
    """Returns a decorator that makes a metric of a function. `of` says whether the metric has a
    value per run, batch or cell. The package's docstring explains the other arguments."""
    display = Display(
        words,
        live_words,
        head,
        shown_as,
        axis_unit,
        compute_unit_factor(unit, shown_as),
        parse_ranks(shown_in),
        cost,
    )
    traits = make_traits(unit, kind, range, better, if_missed, mean_over)

    def define(compute: Compute) -> Metric:
        if display.factor != 1 and not head:
            raise ValueError(
                f"{compute.__name__} is shown as {shown_as}; give it a head that includes this unit"
            )
        return Metric(compute, unit, of, traced, needs, display, traits)

    return define
