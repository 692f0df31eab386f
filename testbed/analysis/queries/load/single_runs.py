"""Selects the rows of `batches` that each count a single run of the agents."""

import numpy as np
import numpy.typing as npt

from testbed.analysis.queries import program_runs
from testbed.records.tables import RunTables


def is_counted_alone(tables: RunTables) -> npt.NDArray[np.bool_]:
    """Returns, for each row of `batches`, whether it has the packets of one run, and no others."""
    single = (tables.batches["runs"] == 1) & ~program_runs.is_program_batch(tables)
    return single.to_numpy(bool)


def compute_min_rounds(tables: RunTables) -> npt.NDArray[np.float64]:
    """Returns, for each row of `batches`, the minimum number of rounds by which its packets are
    divided.

    A run that is shorter than a round sent all its packets in one round. If they were divided by
    its length, the shortest run alone would decide the mean of its cell.
    """
    saturated = tables.runs["cell"][tables.runs["kind"] == "saturated"]
    return np.where(
        is_counted_alone(tables) & ~np.isin(tables.batches["cell"], saturated), 1.0, 0.0
    )
