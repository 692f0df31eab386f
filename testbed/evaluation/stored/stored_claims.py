"""Handles two cases in which a user's claims are tested on a stored result.

If the result is unfinished, the claims stay open (inconclusive). If the claims were stated only
after the runs, a note advises confirming them with new runs.
"""

from collections.abc import Sequence
from dataclasses import replace
from pathlib import Path

from testbed.analysis.queries.cell_conditions import read_conditions
from testbed.experiment.expect.bound import read_bounds
from testbed.records import run_directory, unfinished
from testbed.records.tables import RunTables
from testbed.verdicts.bounds.flaws import Flaw

_UNFINISHED = Flaw("the result is unfinished; resume it first")
_LATER_NOTE = "These claims were stated after the runs; confirm them with a new seed."


def leave_open_if_unfinished(folder: Path, trials: Sequence[RunTables]) -> list[RunTables]:
    """Returns `trials`, the tables of each run directory of the run or sweep in `folder`. If it is
    unfinished, no claim is decided on them, because a missing cell might refute it."""
    is_sweep = (folder / run_directory.SWEEP).is_file()
    planned = (
        len(run_directory.read_manifest(folder, run_directory.SWEEP)["trials"]) if is_sweep else 1
    )
    if len(trials) < planned or unfinished.is_unfinished(folder):
        return [*map(_leave_claims_open, trials)]
    return [*trials]


def _leave_claims_open(tables: RunTables) -> RunTables:
    """Returns the tables with an "obstacle" for each cell and claimed metric. An obstacle is a
    reason why no verdict is possible, so the claim stays open (inconclusive)."""
    by_metric = {bound.metric: _UNFINISHED for bound in read_bounds(tables.manifest)}
    obstacles = dict.fromkeys(read_conditions(tables), by_metric)
    return replace(tables, manifest={**tables.manifest, "obstacles": obstacles})


def describe_later_claims(tables: RunTables) -> list[str]:
    """Returns a note if the claims of these tables were stated after the runs."""
    return [_LATER_NOTE] if "later_claims" in tables.manifest else []
