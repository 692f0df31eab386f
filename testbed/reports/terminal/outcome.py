"""Prints the result of a command, or returns it as JSON: verdicts, table, health and paths."""

import math
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, field, replace
from functools import cached_property
from pathlib import Path
from typing import Any

from rich.box import SIMPLE_HEAD
from rich.table import Table

from testbed.claims import registry
from testbed.evaluation.expect.user_claims import is_series_verdict
from testbed.evaluation.rows import row_settings
from testbed.evaluation.rows.cell_row import Row
from testbed.records import merging, origin
from testbed.reports.terminal import (
    effects_table,
    limits_screen,
    summary_screen,
    table_layout,
    text_tables,
    validation_screen,
    validation_summary,
    verdict_blocks,
    verdict_lines,
)
from testbed.reports.terminal.console import Terminal
from testbed.spelling import MAX_NAMED
from testbed.summary.answer import assembly
from testbed.summary.answer.answer import Answer
from testbed.summary.conditions import changed_settings
from testbed.summary.notes import Note, list_screen_texts, list_texts
from testbed.summary.verdicts import standing_lines, wording
from testbed.verdicts.advice import remedy_commands
from testbed.verdicts.verdict import BOUND, NOT_RUN, REFUTED, Verdict

STYLE = {"holds": "green", "kept": "green", "refuted": "red", "broken": "red", "open": "yellow"}
"""The colour in which each verdict is printed."""
BOUNDS = "expected by the experiment"
"""The title of the table of verdicts on the bounds in `[expect]`."""
HOSTS, MODEL = "claims, in emulation", "claims, in simulation"
"""The titles of the tables of verdicts on claims: from runs on hosts, and from simulations."""


@dataclass(frozen=True)
class Outcome:
    """The result of `run`, `simulate` or `validate`, which can be printed as text or returned as
    JSON."""

    run_dir: Path
    experiment: str
    seed: int
    health: dict[str, Any]
    """Whether the runs can be trusted (`ok`), and if not, why (`reasons`), as in health.json."""
    summary: list[Row]
    """The summary of each cell, as a row of settings and metrics."""
    verdicts: Sequence[Verdict] = ()
    plots: dict[str, Path] = field(default_factory=dict)
    """The file of each plot, by the plot's name."""
    brief: bool = False
    """Whether this is the result of a validation. Then `show` leaves out the table."""
    tables: dict[str, list[list[str]]] = field(default_factory=dict)
    """Extra tables that claims provide, by title. The first row of each is its heading."""
    notes: tuple[Note, ...] = ()
    """Remarks on the whole result."""
    engine: str = ""
    """The engine of simulated runs; empty for runs on hosts."""
    details: bool = False
    """Whether `show` prints the verdict on every part of each claim, instead of a summary.
    For an experiment, it also prints the table of bounds and the whole notes."""
    shows_open: bool = False
    """Whether `show` also prints the claims that the experiment's runs cannot decide."""

    @cached_property
    def _answer(self) -> Answer:
        return assembly.make_answer([] if self.brief else self.summary, self.verdicts)

    @cached_property
    def _manifest(self) -> Mapping[str, Any]:
        return origin.read_manifest(self.run_dir)

    @property
    def headline(self) -> str:
        """Returns the answer as one text. For an experiment it has the effects, and for a
        validation it sums up the verdicts."""
        return self._answer.headline

    @property
    def remarks(self) -> list[str]:
        """Returns the remarks on the runs. They are printed below the table."""
        return [*self._answer.remarks]

    @property
    def bounds(self) -> list[Verdict]:
        """Returns the verdicts on the bounds in the experiment's table `[expect]`."""
        return [row for row in self.verdicts if row.claim == BOUND]

    @property
    def _shown_verdicts(self) -> Sequence[Verdict]:
        """Returns the verdicts to print: all for a validation, and for an experiment only those
        that its runs can judge."""
        return (
            self.verdicts
            if self.brief or self.shows_open
            else wording.select_testable(self.verdicts)
        )

    def document(self) -> dict[str, Any]:
        """Returns the result as the JSON document that --json prints."""
        engine = {"engine": self.engine} if self.engine else {}
        return {
            "schema": 1,
            "headline": self.headline,
            "effects": self._answer.effects,
            "remarks": self.remarks,
            "run_dir": str(self.run_dir),
            **engine,
            "experiment": self.experiment,
            "seed": self.seed,
            "claims": [
                *map(standing_lines.make_json_entry, registry.standings(self._shown_verdicts))
            ],
            "verdicts": [verdict.row() for verdict in self.verdicts],
            "health": {"ok": self.health["ok"], "reasons": self.health["reasons"]},
            "summary": self.summary,
            "plots": {name: str(path) for name, path in self.plots.items()},
            "notes": list_texts(self.notes),
        }

    def show(self) -> None:
        """Prints the headline, the tables, and the notes below them. A validation prints only its
        summary, unless `details` is set."""
        self.show_summary()
        self.show_verdicts()

    def show_summary(self) -> None:
        """Prints the answer with its table. For an experiment, this can be done before
        claims are judged."""
        console = Terminal()
        if self.brief and not self.details:
            self._show_validation_summary(console)
            return
        verdict_blocks.show(console, self._answer, self.run_dir, details=self.details)
        effects_table.show(console, self._answer, details=self.details)
        if not self.brief:
            if line := row_settings.format_fixed_settings(self.summary):
                console.say(line, indent=2)
            for remark in self.remarks:
                console.say(remark, indent=effects_table.INDENT)

    def show_table(self) -> None:
        """Prints only the table, the reasons why runs are void, and the path of the results."""
        console = Terminal()
        effects_table.show_bare(console, self._answer)
        for reason in self._describe_health():
            console.say(f"not healthy: {reason}", style="yellow", indent=2)
        console.unbroken(f"results: {self.run_dir}")

    def show_verdicts(self) -> None:
        """Prints the verdicts, the warnings and notes, and the paths of the plots and results."""
        console = Terminal()
        if not (self.brief or self.details):
            self._show_short_verdicts(console)
            return
        if not self.details:
            self._show_validation_footer(console)
            return
        lines = validation_screen.list_every_claim(self.verdicts) if self.brief else []
        for line in (*lines, *limits_screen.introduce_limit_tests(self.verdicts, self._manifest)):
            console.say(line.text, style=line.style, indent=line.indent)
        self._show_verdict_tables(console)
        self._show_claim_tables(console)
        for reason in self._describe_health():
            console.say(f"not healthy: {reason}", style="yellow", indent=2)
        for remark in text_tables.list_health_remarks(self.health):
            console.say(remark)
        if self.brief and (missing_parts := wording.describe_partly_tested(self.verdicts)):
            console.say(f"only some parts were tested: {missing_parts}")
        self._show_changed_settings(console)
        for note in self.notes:
            console.say(note.text)
        for text in origin.describe_origin(self._manifest):
            console.unbroken(text)
        if self.plots:
            first_plot, *other_plots = self.plots.values()
            console.unbroken(f"plots:   {first_plot.parent if self.brief else first_plot}")
            if other_plots and not self.brief:
                names = ", ".join(file.name for file in other_plots)
                console.say(f"         other plots: {names}", indent=9)
        console.unbroken(f"results: {self.run_dir}")
        if self.brief:  # the tables are longer than a screen
            console.say(self.headline, style="bold")

    def _show_validation_summary(self, console: Terminal) -> None:
        manifest = self._manifest or {"summary_notes": list_texts(self.notes)}
        summary = validation_summary.make_summary(self.verdicts, manifest)
        warnings = [f"not healthy: {reason}" for reason in self._describe_health()]
        for line in summary_screen.lay_out_summary(summary, warnings):
            console.say(line.text, style=line.style, indent=line.indent)

    def _show_validation_footer(self, console: Terminal) -> None:
        """Prints the end of the summary. The command adds the path of the report."""
        if len({row.claim for row in self.verdicts}) <= MAX_NAMED:
            self._show_claim_tables(console)
        console.line()
        console.unbroken(summary_screen.format_details_line(self.run_dir))

    def _show_claim_tables(self, console: Terminal) -> None:
        for title, (heading, *rows) in self.tables.items():
            table = Table(*heading, box=SIMPLE_HEAD, padding=(0, 1, 0, 0), title=title)
            for row in rows:
                table.add_row(*row)
            console.print(table)

    def _show_short_verdicts(self, console: Terminal) -> None:
        """Prints the warnings on an experiment's figures, and then a few lines with labels."""
        for reason in self._describe_health():
            console.say(f"not healthy: {reason}", style="yellow", indent=2)
        for text in text_tables.list_health_remarks(self.health):
            console.say(text, indent=effects_table.INDENT)
        console.line()
        # Beside the user's own claims, the lecture's would read as a second answer.
        verdicts = () if self.bounds else self._shown_verdicts
        is_variation = changed_settings.is_variation(self._manifest)
        claim_lines = [*verdict_lines.describe_claims(verdicts, needs_decision=is_variation)]
        for line in claim_lines:
            console.say(line.text, style=line.style, indent=line.indent)
        for command in self._list_validations(verdicts if claim_lines else ()):
            console.unbroken(" " * verdict_lines.INDENT + command)
        self._show_changed_settings(console)
        # Without a verdict, new configurations change no error rate that the screen relies on.
        has_verdict = self.bounds or claim_lines
        is_retested = has_verdict or changed_settings.may_have_added_runs(self._manifest)
        # Only a betting test has a cap, and its error rate does not depend on the number of looks.
        is_betting = self.bounds and all(v.details and "cap" in v.details[0] for v in self.bounds)
        hidden = () if is_retested and not is_betting else merging.describe_looks(self._manifest)
        for note in list_screen_texts(self.notes):
            if note not in hidden:
                console.say(note, indent=verdict_lines.INDENT)
        if self.plots:
            console.unbroken(f"plots:   {next(iter(self.plots.values()))}")
        console.unbroken(f"results: {self.run_dir}")

    def _list_validations(self, verdicts: Sequence[Verdict]) -> Iterator[str]:
        """Yields the commands that decide the open built-in claims on the user's protocol."""
        for standing in registry.standings([row for row in verdicts if row.own]):
            if command := remedy_commands.write_validation(self.run_dir, self._manifest, standing):
                yield command

    def _show_changed_settings(self, console: Terminal) -> None:
        rows = None if self.brief else self.summary
        if line := changed_settings.format_changed_line([self._manifest], rows):
            console.say(line, indent=verdict_lines.INDENT)

    def _describe_health(self) -> Iterator[str]:
        limit = None if self.details else 1 if self.brief else verdict_lines.MOST_REASONS
        return verdict_lines.describe_health(self.health["reasons"], limit)

    def _show_verdict_tables(self, console: Terminal) -> None:
        shown_rows = [row for row in self._shown_verdicts if not is_series_verdict(row)]
        for title, rows in self._group_by_table(shown_rows).items():
            if rows:
                columns = text_tables.make_verdict_columns("", rows)
                table_layout.show_columns(console, columns, title=title, styles=STYLE)
        explained_rows = [row for row in shown_rows if self.brief or row.claim == BOUND]
        for text in verdict_lines.group_reasons(explained_rows, shown_rows, _list_reasons):
            console.say(text)
        for line in () if self.brief else validation_screen.describe_judged_claims(shown_rows):
            console.say(line.text, style=line.style, indent=line.indent)
        for command in self._list_validations(() if self.brief else shown_rows):
            console.unbroken(command)
        for text in validation_screen.describe_unmet_assumptions(shown_rows):
            console.say(text)

    def _group_by_table(self, shown_rows: Sequence[Verdict]) -> dict[str, list[Verdict]]:
        """Returns the verdicts that get a row, by the title of their table."""
        open_claims = [] if self.brief or self.shows_open else wording.undecided_claims(shown_rows)
        decided_rows = [
            row for row in shown_rows if row.claim == BOUND or row.claim not in open_claims
        ]
        judged_rows = _drop_repeated_checks([row for row in decided_rows if row.verdict != NOT_RUN])
        if not self.brief:
            judged_rows = [_reword_part_name(row) for row in judged_rows if _is_informative(row)]
        rows_by_title: dict[str, list[Verdict]] = {BOUNDS: [], HOSTS: [], MODEL: []}
        for row in judged_rows:
            of_claim = HOSTS if row.evidence == "emulated" else MODEL
            rows_by_title[BOUNDS if row.claim == BOUND else of_claim].append(row)
        if len(self.summary) > effects_table.MAX_CELLS and not self.brief:
            del rows_by_title[BOUNDS]  # it would list all the cells that the answer has left out
        return rows_by_title


def _list_reasons(row: Verdict) -> Sequence[str]:
    """Returns the reasons for a verdict. Those of a broken bound include its notes."""
    bound_notes = row.notes if row.claim == BOUND and row.verdict != REFUTED else ()
    return () if row.assumption else (*row.reasons, *bound_notes)


def _is_informative(row: Verdict) -> bool:
    """Returns whether an experiment's table has a row for a verdict. A check that passed has none,
    and neither has a part of a claim without a figure."""
    has_passed = row.check and row.verdict in wording.HOLDING_VERDICTS
    return row.claim == BOUND or not (has_passed or math.isnan(row.measured))


def _reword_part_name(row: Verdict) -> Verdict:
    """Replaces "form" in the name of a part by what it judges: how a figure grows with the number
    of hosts, or else whether it follows the claim's formula."""
    words = "growth with N" if len(row.conditions.get("sizes", ())) > 1 else "formula"
    *prefix, last = row.part.split(" ")
    return replace(row, part=" ".join([*prefix, words])) if last == "form" else row


def _drop_repeated_checks(rows: Sequence[Verdict]) -> list[Verdict]:
    """Removes duplicate checks. Several claims may report the same check, with the same conditions
    and measured value; only the first is kept."""
    row_by_key: dict[Any, Verdict] = {}
    for index, row in enumerate(rows):
        key = (row.part, str(row.conditions), row.measured) if row.check else index
        row_by_key.setdefault(key, row)
    return list(row_by_key.values())
