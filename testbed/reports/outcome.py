"""The result of a command: verdicts, a summary, the health of the runs, and the run directory."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any

from rich.box import SIMPLE_HEAD
from rich.console import Console
from rich.table import Table
from rich.text import Text

from testbed.analysis.summaries import headline, wording
from testbed.analysis.verdicts.verdict import BOUND, NOT_RUN, Verdict
from testbed.reports import text_tables

STYLE = {"supported": "green", "refuted": "red", "inconclusive": "yellow", "not run": "dim"}
BOUNDS = "expected by the experiment"
HOSTS, MODEL = "claims, on hosts", "claims, in simulation"
"""The titles of the tables of verdicts, one for each kind of evidence. Hosts come first, because
they matter more."""


@dataclass(frozen=True)
class Outcome:
    """The result of `run`, `simulate` or `validate`; `document` is what --json prints."""

    run_dir: Path
    experiment: str
    seed: int
    health: dict[str, Any]
    summary: list[dict[str, Any]]
    verdicts: Sequence[Verdict] = ()
    plots: dict[str, Path] = field(default_factory=dict)
    """The file of each plot, by the plot's name."""
    brief: bool = False
    """Whether `show` leaves out the table of cells."""
    tables: dict[str, list[list[str]]] = field(default_factory=dict)
    """Further tables of single claims, by title: a head and rows."""
    notes: tuple[str, ...] = ()
    """Remarks on the whole result."""
    engine: str = ""
    """The engine of simulated runs; empty for runs on hosts."""

    @property
    def headline(self) -> str:
        """The answer to what was asked: by the runs, or for a validation by its verdicts."""
        return headline.of([] if self.brief else self.summary, self.verdicts)

    @property
    def bounds(self) -> list[Verdict]:
        """The verdicts on the bounds that the experiment expects."""
        return [row for row in self.verdicts if row.claim == BOUND]

    def document(self) -> dict[str, Any]:
        engine = {"engine": self.engine} if self.engine else {}
        return {
            "schema": 1,
            "headline": self.headline,
            "run_dir": str(self.run_dir),
            **engine,
            "experiment": self.experiment,
            "seed": self.seed,
            "verdicts": [verdict.row() for verdict in self.verdicts],
            "health": {"ok": self.health["ok"], "reasons": self.health["reasons"]},
            "summary": self.summary,
            "plots": {name: str(path) for name, path in self.plots.items()},
            "notes": list(self.notes),
        }

    def show(self) -> None:
        """Prints the answer, the tables, and the reasons below them."""
        console = Console()
        console.print(Text(self.headline, style="bold"))
        if not self.brief:
            self._show_summary(console)
        if self.verdicts:
            self._show_verdicts(console)
        for title, (head, *rows) in self.tables.items():
            table = Table(*head, box=SIMPLE_HEAD, padding=(0, 1, 0, 0), title=title)
            for row in rows:
                table.add_row(*row)
            console.print(table)
        for reason in self.health["reasons"]:
            console.print(Text.assemble(("not healthy: ", "yellow"), reason))
        if parts := wording.missing(self.verdicts) if self.brief else "":
            console.print(Text(f"only some parts were judged: {parts}"))
        for note in self.notes:
            console.print(Text(note))
        # A path stays in one piece, so that it can be copied.
        if self.plots:
            folder = next(iter(self.plots.values())).parent
            console.print(Text(f"plots:   {folder}"), soft_wrap=True)
        console.print(Text(f"results: {self.run_dir}"), soft_wrap=True)
        if self.brief:  # the tables of a validation are longer than a screen
            console.print(Text(self.headline, style="bold"))

    def _show_verdicts(self, console: Console) -> None:
        # The user asked for the verdicts of a validation, and for those on bounds. Those of an
        # experiment stand there if its runs decide the claim, or if more runs would.
        asked = self.verdicts if self.brief else wording.judgeable(self.verdicts)
        open_claims = [] if self.brief else wording.undecided_claims(asked)
        settled = [row for row in asked if row.claim == BOUND or row.claim not in open_claims]
        run = _each_check_once([row for row in settled if row.verdict != NOT_RUN])
        bounds = [row for row in run if row.claim == BOUND]
        on_hosts = [row for row in run if row.evidence == "emulated" and row not in bounds]
        in_simulation = [row for row in run if row.evidence != "emulated" and row not in bounds]
        for title, rows in ((BOUNDS, bounds), (HOSTS, on_hosts), (MODEL, in_simulation)):
            if rows:
                console.print(_verdicts(title, rows))
        reasons: dict[str, dict[str, str]] = {}
        for row in asked:
            for reason in row.reasons:
                reasons.setdefault(reason, {})[wording.name(row, asked)] = row.claim
        for reason, names in reasons.items():
            console.print(Text(f"{', '.join(_briefly(names))}: {reason}"))

    def _show_summary(self, console: Console) -> None:
        rows = text_tables.answering(self.summary)
        columns, shared = text_tables.common(text_tables.of_cells(rows), console.width)
        if shared:
            console.print(Text(f"\nof all: {shared}"))
        console.print(text_tables.table(columns, console.width))
        if note := text_tables.explained(columns):
            console.print(Text(note))
        if len(rows) < len(self.summary):
            more = len(self.summary) - len(rows)
            console.print(f"{more} more rows are in the page that `testbed report` makes")


def _each_check_once(rows: Sequence[Verdict]) -> list[Verdict]:
    """Leaves out a check if an earlier claim has the same one, for the same runs and with the same
    value."""
    found: dict[Any, Verdict] = {}
    for place, row in enumerate(rows):
        key = (row.part, str(row.conditions), row.measured) if row.check else place
        found.setdefault(key, row)
    return list(found.values())


def _verdicts(title: str, rows: Sequence[Verdict]) -> Table:
    """A line for each part of a claim. Only names are folded, between words."""
    table = Table(box=SIMPLE_HEAD, padding=(0, 1, 0, 0))
    table.add_column(title)
    for name in ("predicted", "measured", "verdict"):
        table.add_column(name, no_wrap=True)
    for row in rows:
        table.add_row(
            Text(wording.name(row, rows)),
            wording.number(row.predicted),
            wording.measured(row),
            Text(wording.word(row), style=STYLE.get(row.verdict, "cyan")),
        )
    return table


def _briefly(rows: Mapping[str, str]) -> list[str]:
    """The names of rows. If there are many, only their claims."""
    return list(rows) if len(rows) <= 4 else list(dict.fromkeys(rows.values()))
