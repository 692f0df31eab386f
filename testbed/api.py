"""The testbed as a Python library. It runs an experiment, and returns pandas tables and verdicts.

    import testbed
    result = testbed.run("latency", settings=["nodes=16,64"], repeats=10)
    result.deliveries.groupby("run")["time_ns"].max()
    [(row.claim, row.part, row.verdict) for row in result.verdicts]

pandas is loaded by the first call, not by the import.
"""

from __future__ import annotations

import os
from collections.abc import Sequence
from dataclasses import dataclass
from pathlib import Path
from typing import TYPE_CHECKING, Any

from testbed.experiment.files import text

if TYPE_CHECKING:
    import pandas as pd

    from testbed.analysis.verdicts.verdict import Verdict
    from testbed.experiment import Experiment
    from testbed.records.tables import RunTables
    from testbed.reports.outcome import Outcome


@dataclass(frozen=True)
class Result:
    """The result of an experiment: its run directory, its tables and its verdicts."""

    run_dir: Path
    tables: RunTables
    verdicts: Sequence[Verdict]
    summary: list[dict[str, Any]]
    """A row for each cell, with mean, standard deviation and 95% interval of each metric."""

    @property
    def runs(self) -> pd.DataFrame:
        """A row for each run, including `voided` ones, with a column for each metric."""
        from testbed.analysis import metrics

        return metrics.per_run(self.tables)

    @property
    def events(self) -> pd.DataFrame:
        return self.tables.events

    @property
    def deliveries(self) -> pd.DataFrame:
        return self.tables.deliveries

    @property
    def hosts(self) -> pd.DataFrame:
        return self.tables.hosts

    @property
    def counters(self) -> pd.DataFrame:
        return self.tables.counters


def run(
    experiment: str | Path,
    *,
    settings: Sequence[str] = (),
    protocols: Sequence[str | Path] = (),
    repeats: int | None = None,
    variant: str = "default",
    seed: int | None = None,
    results: str | Path = "results",
    resume: bool = False,
) -> Result:
    """Runs an experiment on emulated hosts. It is given by its name or by the path of a TOML file.

    `settings` are texts `key=value` as for `--set`. `protocols` are names or paths of files.
    `variant` is "quick", "default" or "full", and selects the file's table of changes. A `Path`
    always means a file; a text is a name unless it looks like a path. With `resume`, the newest run
    with the same arguments that was interrupted goes on. The call returns when the experiment is
    finished. Call it from the main thread. Raises `UsageError` for a wrong argument,
    before a network is built, and `LabError` if no network can be made.
    """
    from testbed.emulator import lab
    from testbed.experiment import installed
    from testbed.progress import Progress
    from testbed.runner import emulation

    loaded = _load(experiment, variant, settings, protocols, repeats, results)
    if not protocols:
        loaded = installed(loaded)
    folder = text.user_path(results)

    def emulate() -> Outcome:
        return emulation.run(loaded, folder=folder, progress=Progress(), seed=seed, resume=resume)

    return _result(lab.call(emulate))


def simulate(
    experiment: str | Path,
    *,
    settings: Sequence[str] = (),
    protocols: Sequence[str | Path] = (),
    repeats: int | None = None,
    variant: str = "default",
    seed: int | None = None,
    results: str | Path = "results",
    resume: bool = False,
) -> Result:
    """Runs an experiment in virtual time, without a network. The same seed gives the same
    result."""
    from testbed.progress import Progress
    from testbed.runner import simulation

    loaded = _load(experiment, variant, settings, protocols, repeats, results)
    folder = text.user_path(results)
    return _result(
        simulation.run(loaded, folder=folder, progress=Progress(), seed=seed, resume=resume)
    )


def _load(
    name: str | Path,
    variant: str,
    settings: Sequence[str],
    protocols: Sequence[str | Path],
    repeats: int | None,
    folder: str | Path,
) -> Experiment:
    from testbed import experiment
    from testbed.records import run_directory

    loaded = experiment.load(
        _typed(name),
        variant=variant,
        settings=settings,
        protocols=[_typed(each) for each in protocols],
        repeats=repeats,
    )
    run_directory.check_writable(text.user_path(folder))
    return loaded


def _typed(name: str | Path) -> str:
    """A name or path in the form of the command line, where `mine` is a name and `./mine` a
    path."""
    return name if isinstance(name, str) else os.path.join(".", text.user_path(name))


def _result(outcome: Outcome) -> Result:
    from testbed.records import run_directory

    return Result(
        run_dir=outcome.run_dir,
        tables=run_directory.load(outcome.run_dir),
        verdicts=outcome.verdicts,
        summary=outcome.summary,
    )
