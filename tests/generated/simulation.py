"""Simulates a generated experiment as `testbed simulate --details` does, and keeps the output."""

from __future__ import annotations

import io
import os
import warnings
from collections.abc import Sequence
from contextlib import chdir, redirect_stdout
from dataclasses import dataclass, replace
from pathlib import Path
from typing import Any
from unittest import mock

from testbed import experiment
from testbed.cli.exits import present
from testbed.evaluation.effects import chosen_metrics
from testbed.progress import Progress
from testbed.reports.terminal import table_layout, text_tables
from testbed.reports.terminal.outcome import Outcome
from testbed.runner import simulation
from testbed.runner.preflight import allow_encoding
from tests.generated.screen import BAR, COLUMNS, Screen, read
from topologies.graph import Graph


@dataclass(frozen=True)
class Output:
    screen: str
    """The standard output. Its tables have `BAR` in place of the space between two columns."""
    headline: str
    effects: list[dict[str, Any]]
    remarks: list[str]
    """These three are as in the JSON document."""
    warnings: list[warnings.WarningMessage]
    status: int
    run_dir: Path
    graphs: list[Graph]
    """The network of each cell."""
    metrics: list[text_tables.Column]
    """The page's table of all metrics."""
    chosen: Output | None = None
    """If metrics were chosen, this is the real output, and the rest is that without the choice."""

    def read(self) -> Screen:
        heads = [column.head for column in self.metrics]
        texts = zip(*(column.cells for column in self.metrics), strict=True)
        rows = [dict(zip(heads, row, strict=True)) for row in texts]
        return read(self.screen, rows, text_tables.explain_columns(self.metrics))


def simulate(file: Path, seed: int, metrics: Sequence[str] = ()) -> Output:
    """Runs in this process, because a new one would take ten times as long. Draws no plots."""
    with chdir(file.parent), warnings.catch_warnings(record=True) as warned:
        warnings.simplefilter("always")
        loaded = experiment.load(f"./{file.name}", metrics=metrics)
        folder = file.parent / "results"
        outcome = simulation.run(loaded, folder=folder, progress=Progress(), seed=seed, plots=False)
        graphs = [cell.graph() for cell in loaded.cells]
        output = _present(outcome, warned, graphs)
        if not metrics:
            return output
        usual = replace(
            outcome, summary=[*map(dict, chosen_metrics.clear_chosen_metrics(outcome.summary))]
        )
        return replace(_present(usual, warned, graphs), chosen=output)


def _present(
    outcome: Outcome, warned: list[warnings.WarningMessage], graphs: list[Graph]
) -> Output:
    with (
        mock.patch.dict(os.environ, COLUMNS=str(COLUMNS), TTY_COMPATIBLE="0"),
        mock.patch.object(table_layout, "_GAPS", (f" {BAR}", BAR)),
        redirect_stdout(io.StringIO()) as screen,
    ):
        status = present(replace(outcome, details=True), as_json=False)
    said = outcome.document()
    answer = said["headline"], said["effects"], said["remarks"]
    metrics = text_tables.make_summary_columns(outcome.summary)
    return Output(screen.getvalue(), *answer, warned, status, outcome.run_dir, graphs, metrics)


def record(file: Path, seed: int, settings: Sequence[str]) -> Path:
    """Only writes the run directory. The analysis would take longer than the simulation."""
    with chdir(file.parent), warnings.catch_warnings(action="ignore"):
        loaded = allow_encoding(experiment.load(f"./{file.name}", settings=settings))
        folder = file.parent / "results"
        return simulation.simulate(loaded, folder=folder, progress=Progress(), seed=seed)
