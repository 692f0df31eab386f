"""Prints the output of `run` and `simulate`: progress, then the summary, then verdicts and
plots."""

from __future__ import annotations

from collections.abc import Callable
from contextlib import AbstractContextManager, ExitStack, suppress
from dataclasses import dataclass, field
from pathlib import Path
from typing import TYPE_CHECKING

from testbed.cli import exits
from testbed.progress import Progress, progress_bar

if TYPE_CHECKING:
    from testbed.reports.outcome import Outcome


@dataclass
class Screen:
    """Prints a result in two steps, so that the summary does not wait for the slower claims and
    plots."""

    as_json: bool
    plots: bool
    junit: Path | None
    _display: ExitStack = field(default_factory=ExitStack)

    def present(
        self, work: Callable[[Progress], Outcome], display: AbstractContextManager[Progress]
    ) -> int:
        """Runs `work` under a progress display, prints the verdicts and the paths of the results,
        and returns the exit status. `work` prints the summary earlier, by calling `answer`."""
        with self._display:
            outcome = work(self._display.enter_context(display))
        if self.as_json:
            return exits.present(outcome, True, self.junit)
        outcome.show_findings()
        return exits._status(outcome, self.junit)

    def answer(self, outcome: Outcome) -> None:
        """Prints the headline and the summary table as soon as the runs have ended, and starts a
        new progress bar."""
        if not self.as_json:
            self._display.close()
            with suppress(OSError):  # the rest fails too, but only after the files are complete
                outcome.show_answer()
            bar = self._display.enter_context(progress_bar())
            bar.note("judging and drawing plots" if self.plots else "judging")
