"""The result of a command: verdicts, a summary, the health of the runs, and the run directory."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field, replace
from pathlib import Path
from typing import Any

from rich.box import SIMPLE_HEAD
from rich.table import Table

from testbed.analysis.claims import _registry
from testbed.analysis.summaries import _answer, _claim_lines, _kinds, headline, wording
from testbed.analysis.verdicts.verdict import BOUND, NOT_RUN, REFUTED, Verdict
from testbed.reports import _validation_screen, text_tables
from testbed.reports.terminal import Terminal

STYLE = {"holds": "green", "kept": "green", "refuted": "red", "broken": "red", "open": "yellow"}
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
    """Whether this is the result of a validation, for which `show` leaves out the table of
    cells."""
    tables: dict[str, list[list[str]]] = field(default_factory=dict)
    """Extra tables that claims provide, by title. The first row of each is its heading."""
    notes: tuple[str, ...] = ()
    """Remarks on the whole result."""
    engine: str = ""
    """The engine of simulated runs; empty for runs on hosts."""
    details: bool = False
    """Whether `show` prints all parts of the claims of a validation."""
    shows_open: bool = False
    """Whether `show` also prints the claims that the experiment's runs cannot decide."""

    @property
    def headline(self) -> str:
        """Returns the short summary that is printed first: of the measurements, or for a validation
        of its verdicts."""
        return headline.of([] if self.brief else self.summary, self.verdicts)

    @property
    def remarks(self) -> list[str]:
        """Returns the caveats to the headline, which are printed below the table."""
        has_table = self.summary and not self.brief
        return [*_answer.of(self.summary, self.verdicts).remarks] if has_table else []

    @property
    def bounds(self) -> list[Verdict]:
        """Returns the verdicts on the bounds in the experiment's table `[expect]`."""
        return [row for row in self.verdicts if row.claim == BOUND]

    @property
    def _shown_verdicts(self) -> Sequence[Verdict]:
        """Returns the verdicts to print: all for a validation, and for an experiment only those
        that its runs can judge."""
        return self.verdicts if self.brief or self.shows_open else wording.judgeable(self.verdicts)

    def document(self) -> dict[str, Any]:
        engine = {"engine": self.engine} if self.engine else {}
        return {
            "schema": 1,
            "headline": self.headline,
            "remarks": self.remarks,
            "run_dir": str(self.run_dir),
            **engine,
            "experiment": self.experiment,
            "seed": self.seed,
            "claims": [*map(_claim_lines.document, _registry.standings(self._shown_verdicts))],
            "verdicts": [verdict.row() for verdict in self.verdicts],
            "health": {"ok": self.health["ok"], "reasons": self.health["reasons"]},
            "summary": self.summary,
            "plots": {name: str(path) for name, path in self.plots.items()},
            "notes": list(self.notes),
        }

    def show(self) -> None:
        """Prints the headline, the tables, and the notes below them. A validation has a line for
        each claim in place of the tables, unless `details` is set."""
        self.show_answer()
        self.show_findings()

    def show_answer(self) -> None:
        """Prints the headline and the table of cells. For an experiment, this can be done before
        claims are judged."""
        console = Terminal()
        console.say(self.headline, style="bold")
        if not self.brief:
            for kind, rows in _kinds.divided(self.summary).items():
                if kind:
                    console.say(f"\n{kind}:", style="bold")
                replace(self, summary=[*map(dict, rows)])._show_summary(console)
            if remarks := self.remarks:
                console.say(" ".join(remarks))

    def show_findings(self) -> None:
        """Prints the verdicts, the warnings and notes, and the paths of the plots and results."""
        console = Terminal()
        one_screen = self.brief and not self.details
        if one_screen:
            for line in _validation_screen.lines(self.verdicts, explain_not_run=not self.notes):
                console.say(line.text, style=line.style, indent=line.indent)
        else:
            self._show_verdicts(console)
        if not one_screen or len({row.claim for row in self.verdicts}) <= wording.NAMED:
            for title, (head, *rows) in self.tables.items():
                table = Table(*head, box=SIMPLE_HEAD, padding=(0, 1, 0, 0), title=title)
                for row in rows:
                    table.add_row(*row)
                console.print(table)
        reasons = self.health["reasons"]
        for reason in reasons[: 1 if one_screen else None]:
            console.say(f"not healthy: {reason}", style="yellow")
        if one_screen and len(reasons) > 1:
            console.say(f"not healthy: {len(reasons) - 1} more, in health.json", style="yellow")
        for remark in () if one_screen else text_tables.health_remarks(self.health):
            console.say(remark)
        if self.brief and self.details and (parts := wording.missing(self.verdicts)):
            console.say(f"only some parts were judged: {parts}")
        for note in self.notes:
            console.say(note)
        if one_screen:  # the command goes on with the path of the page
            return
        if self.plots:
            first, *others = self.plots.values()
            console.unbroken(f"plots:   {first.parent if self.brief else first}")
            if others and not self.brief:
                names = ", ".join(file.name for file in others)
                console.say(f"         beside it: {names}", indent=9)
        console.unbroken(f"results: {self.run_dir}")
        if self.brief:  # the tables are longer than a screen
            console.say(self.headline, style="bold")

    def _show_verdicts(self, console: Terminal) -> None:
        shown = self._shown_verdicts
        open_claims = [] if self.brief or self.shows_open else wording.undecided_claims(shown)
        decided = [row for row in shown if row.claim == BOUND or row.claim not in open_claims]
        judged = _drop_repeated_checks([row for row in decided if row.verdict != NOT_RUN])
        bounds = [row for row in judged if row.claim == BOUND]
        on_hosts = [row for row in judged if row.evidence == "emulated" and row not in bounds]
        in_simulation = [row for row in judged if row.evidence != "emulated" and row not in bounds]
        for title, rows in ((BOUNDS, bounds), (HOSTS, on_hosts), (MODEL, in_simulation)):
            if rows:
                columns = text_tables.of_verdicts(title, rows)
                console.print(text_tables.table(columns, console.width, STYLE))
        reasons: dict[str, dict[str, str]] = {}
        for row in shown if self.brief else self.bounds:
            left_out = row.notes if row.claim == BOUND and row.verdict != REFUTED else ()
            for reason in () if row.assumption else (*row.reasons, *left_out):
                reasons.setdefault(reason, {})[wording.name(row, shown)] = row.claim
        for reason, names in reasons.items():
            console.say(f"{', '.join(_shorten_names(names))}: {reason}")
        for line in () if self.brief else _validation_screen.claim_lines(shown):
            console.say(line.text, style=line.style, indent=line.indent)
        for text in _validation_screen.outside_assumptions(shown):
            console.say(text)

    def _show_summary(self, console: Terminal) -> None:
        rows = text_tables.answering(self.summary)
        cells = text_tables.of_cells(rows, self.summary)
        columns, shared = text_tables.common(cells, console.width)
        if shared:
            console.say(f"\nin all rows: {shared}")
        console.print(text_tables.table(columns, console.width))
        if note := text_tables.explained(cells):
            console.say(note)
        if len(rows) < len(self.summary):
            more = len(self.summary) - len(rows)
            console.say(f"{more} more rows are in the page that `testbed report` makes")


def _drop_repeated_checks(rows: Sequence[Verdict]) -> list[Verdict]:
    """Removes each sanity check that an earlier claim has already reported, with the same runs and
    the same value."""
    distinct: dict[Any, Verdict] = {}
    for index, row in enumerate(rows):
        key = (row.part, str(row.conditions), row.measured) if row.check else index
        distinct.setdefault(key, row)
    return list(distinct.values())


def _shorten_names(rows: Mapping[str, str]) -> list[str]:
    """Returns the names of some verdicts, or only the ids of their claims if there are more than
    four. `rows` maps each name to its claim."""
    return list(rows) if len(rows) <= 4 else list(dict.fromkeys(rows.values()))
