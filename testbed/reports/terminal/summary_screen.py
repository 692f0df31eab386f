"""Lays out a validation's summary for a terminal of 80 columns and 32 lines."""

import shlex
import shutil
from collections.abc import Iterator, Sequence
from itertools import chain
from pathlib import Path

from testbed import sudo_command
from testbed.records import run_directory
from testbed.reports.terminal import validation_screen
from testbed.reports.terminal.limits_screen import lay_out_limits
from testbed.reports.terminal.main_results import NetworkTable
from testbed.reports.terminal.validation_screen import BLANK, MARGIN, ScreenLine
from testbed.reports.terminal.validation_summary import Failure, Summary
from testbed.spelling import wrap_lines

WIDTH = 80
HEIGHT = 28
"""A blank line, the two lines of the footer and the shell's prompt fill the rest of 32 lines."""
_LABEL, _FIGURES = 36, 23
"""The widths of the table's first column, and of its figures together."""
_LATEST = Path("results", "validation", run_directory.LATEST)


def lay_out_summary(summary: Summary, warnings: Sequence[str]) -> list[ScreenLine]:
    """Returns the lines of the summary, without the footer.

    If they do not fit, blank lines are dropped first, and then secondary sentences. Refuted and
    open claims also displace the table, and finally each other's reasons. A summary of claims that
    the user selected is never shortened.
    """
    headline = [ScreenLine(summary.headline, "bold", 0)]
    method = _make_paragraphs(summary.table.method)
    tables = [[*_format_table(network)] for network in summary.table.networks]
    notes = [*_make_paragraphs(warnings, "yellow"), *_make_paragraphs(summary.notes)]
    scope = _make_paragraphs(summary.scope)
    limits = lay_out_limits(summary.limits) if summary.limits else []
    if limits and not summary.selected:
        return [*limits, *notes]
    if not summary.selected:
        command = _format_command("validate", "limits")
        scope.append(ScreenLine(f"To see where the claims stop holding, run: {command}", indent=0))
    selected = [*validation_screen.describe_selected_claims(summary.selected)]
    failures = [*_format_failures(summary.failures, every_reason=bool(summary.selected))]
    opening = [headline, failures, method] if failures else [headline + method]
    blocks = [*opening, *tables, selected, limits, notes, scope]
    lines = [line for block in blocks if block for line in (BLANK, *block)][1:]
    if summary.selected:
        return lines
    while _count_lines(lines) > HEIGHT and BLANK in lines:
        del lines[-1 - lines[::-1].index(BLANK)]
    for secondary in method[:0:-1]:
        if _count_lines(lines) > HEIGHT:
            lines.remove(secondary)
    if failures and _count_lines(lines) > HEIGHT:
        lines = [*headline, *failures, *method[:1], *chain(*tables), *notes, *scope[:1]]
    for shown in range(len(summary.failures), 0, -1):
        if _count_lines(lines) <= HEIGHT:
            break
        failures = [*_format_failures(summary.failures[:shown], every_reason=False)]
        if hidden := len(summary.failures) - shown:
            failures.append(ScreenLine(f"--details gives the reasons for {hidden} more."))
        lines = [*headline, BLANK, *failures, BLANK, *notes, *scope]
    return lines


def format_details_line(run_dir: Path) -> str:
    """Returns the footer's line with the command that lists every claim of this validation."""
    name = "validation" if _is_latest(run_dir) else str(run_dir)
    return f"Every claim:  {_format_command('show', name, '--details')}"


def _format_command(*arguments: str) -> str:
    # After `make validate`, the virtual environment is not activated.
    program, *words = ["testbed"] if shutil.which("testbed") else sudo_command.spell_testbed()
    return shlex.join([program.removeprefix(f"{Path.cwd()}/"), *words, *arguments])


def format_report_line(run_dir: Path) -> str:
    return f"Report:       {(_LATEST if _is_latest(run_dir) else run_dir) / 'report.html'}"


def _is_latest(run_dir: Path) -> bool:
    return _LATEST.resolve() == run_dir.resolve()


def _make_paragraphs(texts: Sequence[str], style: str = "") -> list[ScreenLine]:
    return [ScreenLine(text, style, 0) for text in texts]


def _count_lines(lines: Sequence[ScreenLine]) -> int:
    return sum(len(wrap_lines(text, WIDTH, indent)) or 1 for text, _, indent in lines)


def _format_failures(failures: Sequence[Failure], *, every_reason: bool) -> Iterator[ScreenLine]:
    """Yields the refuted and open claims. Claims with the same reason and remedy share them."""
    groups: dict[tuple[str, ...], list[Failure]] = {}
    for each in failures:
        reasons = each.reasons if every_reason else each.reasons[:1]
        texts = [f"Reason: {reason}" for reason in reasons]
        texts += [f"What to do: {each.remedy}"] if each.remedy else []
        groups.setdefault((*texts,), []).append(each)
    for explanation, group in groups.items():
        for each in group:
            yield ScreenLine(each.statement, "red" if each.is_refuted else "yellow", 4)
        yield from (ScreenLine(f"  {text}", indent=4) for text in explanation)


def _format_table(table: NetworkTable) -> Iterator[ScreenLine]:
    heading = table.heading
    if len(heading) > _LABEL:
        yield ScreenLine(heading, "bold")
        heading = ""
    sizes = [f"{'' if place else 'N = '}{n:,}" for place, n in enumerate(table.sizes)]
    yield ScreenLine(_format_columns(heading, sizes, "claim", "verdict"), "bold")
    for section in table.sections:
        yield ScreenLine(section.heading, "bold")
        for row in section.rows:
            label = f"  {row.number}".ljust(MARGIN) + row.label
            if len(label) > _LABEL:
                yield ScreenLine(label)
                label = ""
            yield ScreenLine(_format_columns(label, row.figures, row.prediction, row.status))


def _format_columns(label: str, figures: Sequence[str], prediction: str, status: str) -> str:
    joined = "".join(f" {each:>6}" for each in figures)
    return f"{label:<{_LABEL}}{joined:>{_FIGURES}}   {prediction:<10}{status}"
