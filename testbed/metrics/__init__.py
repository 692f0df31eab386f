"""What is measured: each metric gives one number for each run or batch.

A metric is a function with `@metric` in a file of this folder. Its name is the function's, and the
first line of its docstring is what `testbed list metrics` shows:

    @metric(unit="periods")
    def rounds_to_all(tables: RunTables) -> pd.Series[float]:
        '''Time until the last correct node has the multicast.'''

A file may also be one metric of its own name, with `UNIT`, `OF` ("run" or "batch") and
`compute(tables)`.

`@metric(..., traced=True)` marks a metric that counts sends, receipts or hops. Nobody writes these
down for programs, so it is missing for their runs.

`@metric(..., needs=streams.some)` names a condition on the tables. Where it is false, the metric is
missing for all runs, and is not computed. Most metrics apply to one kind of run only, and computing
all of them would take most of the time after a small run.

A metric returns a series, indexed by run, or with a row for each row of `batches`. It is NaN where
the metric does not apply, and infinite for something that never happened.
"""

from __future__ import annotations

import importlib
import pkgutil
import sys
from collections.abc import Callable
from functools import cache
from types import ModuleType
from typing import Any, Literal, cast

import numpy as np
import pandas as pd

from testbed.errors import UsageError, leave_out, near
from testbed.measures import black_boxes
from testbed.records.tables import RunTables, once

Compute = Callable[[RunTables], "pd.Series[float]"]
Condition = Callable[[RunTables], bool]


def always(tables: RunTables) -> bool:
    """The condition of a metric that applies to every kind of run."""
    return True


class Metric(ModuleType):
    """A metric. It is a module, so that programs may import it: `testbed.metrics.residue`."""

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
        super().__init__(f"{__name__}.{name}", compute.__doc__)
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


def names() -> list[str]:
    return sorted(_METRICS)


def load(name: str) -> Metric:
    """The metric of that name; raises `UsageError` with the near matches."""
    if name not in _METRICS:
        raise UsageError(f"unknown metric {name!r}; {near(name, names())}")
    return _METRICS[name]


@once
def per_run(tables: RunTables) -> pd.DataFrame:
    """`tables.runs` with a column for each metric of a run. In a thin run directory, the columns
    are already there."""
    return _joined(tables, tables.runs, "run")


@once
def per_batch(tables: RunTables) -> pd.DataFrame:
    """`tables.batches` with the parameters of each cell and a column for each metric of a batch."""
    of_runs = ["run", "seed", "boot", "start_ns", "stop_ns", "voided", "reasons", "causes"]
    parameters = tables.runs.drop_duplicates("cell").drop(columns=of_runs, errors="ignore")
    # A batch has its own count of runs, and may have its own rounds.
    clashing = [c for c in parameters if c in tables.batches and c != "cell"]
    batches = tables.batches.merge(parameters.drop(columns=clashing), on="cell", how="left")
    if "voided" not in batches:
        batches["voided"] = False
    return _joined(tables, batches, "batch")


def _joined(tables: RunTables, frame: pd.DataFrame, of: str) -> pd.DataFrame:
    """The frame with a column for each metric. If a metric raises an exception, it has no column,
    and a warning names it."""
    columns: dict[str, Any] = {}
    applies = cache(lambda needs: len(frame) > 0 and needs(tables))
    untold = black_boxes.runs(tables) if of == "run" else black_boxes.batches(tables)
    some_untold = untold.any()
    runs = pd.Index(frame["run"]) if of == "run" else None
    for name, metric in _METRICS.items():
        if of == metric.OF and name not in frame:
            try:
                if not applies(getattr(metric, "NEEDS", always)):
                    columns[name] = np.full(len(frame), np.nan)
                    continue
                values = metric.compute(tables)
                if some_untold and getattr(metric, "TRACED", False):
                    values = values.where(~untold)
                if runs is not None and not runs.equals(getattr(values, "index", None)):
                    values = frame["run"].map(values)
                columns[name] = values.to_numpy(float, na_value=np.nan).reshape(len(frame))
            except Exception as error:
                leave_out(f"metric {name} is", error, metric.__file__)
    # In one block: 65 single columns would make each selection of rows slow.
    return pd.concat([frame, pd.DataFrame(columns, index=frame.index, dtype=float)], axis=1)


def _read(file: str) -> None:
    """Adds the metrics of a file of this folder: its functions, or the file itself."""
    if file in globals():
        raise NameError(f"{__name__} has another {file}; rename the file")
    module = importlib.import_module(f"{__name__}.{file}")
    if hasattr(module, "compute"):
        if module.OF not in ("run", "batch"):
            raise ValueError(f'OF is {module.OF!r}; it must be "run" or "batch"')
        _METRICS[file] = cast(Metric, module)
    for name, each in vars(module).items():
        if isinstance(each, Metric):
            if globals().setdefault(name, each) is not each:
                raise NameError(f"{__name__} has another {name}; rename the metric")
            sys.modules[each.__name__] = _METRICS[name] = each


_METRICS: dict[str, Metric] = {}
for _file in pkgutil.iter_modules(__path__):
    if not _file.name.startswith("_"):
        try:
            _read(_file.name)
        except Exception as _error:
            leave_out(f"metrics of {_file.name}.py are", _error, f"{__path__[0]}/{_file.name}.py")
