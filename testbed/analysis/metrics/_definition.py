"""The decorator that makes a metric of a function."""

from __future__ import annotations

import sys
from collections.abc import Callable
from importlib.machinery import ModuleSpec
from types import ModuleType
from typing import Literal

import pandas as pd

from testbed.records.tables import RunTables

Compute = Callable[[RunTables], "pd.Series[float]"]


Condition = Callable[[RunTables], bool]


def always(tables: RunTables) -> bool:
    """The condition of a metric that applies to every kind of run."""
    return True


class Metric(ModuleType):
    """A metric. It is a module, so that programs may import it:
    `testbed.analysis.metrics.residue`."""

    UNIT: str
    OF: str
    TRACED: bool
    NEEDS: Condition
    compute: Compute

    def __init__(
        self,
        compute: Compute,
        name: str,
        unit: str,
        of: str,
        traced: bool,
        needs: Condition = always,
    ) -> None:
        super().__init__(f"{__package__}.{name}", compute.__doc__)
        self.__spec__ = ModuleSpec(self.__name__, None)
        self.__file__ = sys.modules[compute.__module__].__file__
        self.UNIT, self.OF, self.TRACED, self.NEEDS = unit, of, traced, needs
        self.compute = compute


def metric(
    *,
    unit: str,
    of: Literal["run", "batch"] = "run",
    traced: bool = False,
    needs: Condition = always,
) -> Callable[[Compute], Metric]:
    """Makes a metric of a function; `of` says what it gives a number for."""
    return lambda compute: Metric(compute, compute.__name__, unit, of, traced, needs)
