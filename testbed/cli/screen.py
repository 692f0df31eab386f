"""Prints the output of experiments and sweeps: progress, then the summary, then verdicts and
plots."""

from collections.abc import Callable
from contextlib import AbstractContextManager, ExitStack, suppress
from dataclasses import dataclass, field, replace
from pathlib import Path

import click

from testbed.cli import exits
from testbed.progress import Progress, progress_bar
lazy from testbed.reports.terminal.outcome import Outcome
lazy from testbed.runner.sweep import Sweep, text_table

details_option = click.option(
    "--details",
    is_flag=True,
    help="Also print the reason for each verdict, all caveats, and details of the network.",
)


def is_standard_output(output: Path | None, as_json: bool) -> bool:
    """Returns whether `--output` selects standard output. With `--json`, which needs that stream,
    "-" is a file name, and a notice says so."""
    if str(output) == "-" and as_json:
        exits.say("--json uses standard output, so --output - writes a file named ./-", 0)
        return False
    return str(output) == "-"


def present_sweep(sweep: Sweep, as_json: bool, details: bool, junit: Path | None = None) -> int:
    """Prints a sweep, writes the JUnit file if one is wanted, and returns the exit status."""
    if as_json:
        exits.print_json(sweep.document())
    else:
        text_table.show(sweep, sweep.keys, details=details)
    health = {"ok": all(row.get("ok") for row in sweep.rows), "reasons": []}
    outcome = Outcome(
        sweep.folder, sweep.experiment, sweep.seed, health, sweep.cells, sweep.verdicts
    )
    return exits.conclude_experiment(outcome, junit)


@dataclass
class Screen:
    """Prints the result of an experiment in two steps: the summary as soon as the runs have ended,
    and the verdicts later, because judging claims and drawing plots takes time."""

    as_json: bool
    plots: bool
    """Whether plots will be drawn."""
    junit: Path | None
    """The file to which the verdicts are written as JUnit XML, if any."""
    details: bool = False
    """Whether the tables of verdicts and the whole notes are printed."""
    _display: ExitStack = field(default_factory=ExitStack)

    def present(
        self, work: Callable[[Progress], Outcome], display: AbstractContextManager[Progress]
    ) -> int:
        """Runs `work` under a progress display, then prints the verdicts and the paths of the
        results. Returns the exit status.

        The summary is not printed here: `work` must call `show_summary` when its runs have ended.
        """
        with self._display:
            outcome = work(self._display.enter_context(display))
        if self.as_json:
            return exits.present(outcome, True, self.junit)
        replace(outcome, details=self.details).show_verdicts()
        return exits.conclude_experiment(outcome, self.junit)

    def show_summary(self, outcome: Outcome) -> None:
        """Prints the headline and the summary table as soon as the runs have ended, and starts a
        new progress bar."""
        if not self.as_json:
            self._display.close()
            with suppress(OSError):  # if printing fails, let the files be completed first
                (replace(outcome, details=True) if self.details else outcome).show_summary()
            bar = self._display.enter_context(progress_bar())
            bar.note("evaluating claims and drawing plots" if self.plots else "evaluating claims")
