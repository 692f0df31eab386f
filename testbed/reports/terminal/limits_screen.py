"""Lays out the results of `testbed validate limits` for a terminal of 80 columns."""

from collections.abc import Iterator, Mapping, Sequence
from typing import Any

from testbed.reports.terminal.validation_screen import BLANK, ScreenLine
from testbed.summary.verdicts import limit_results
from testbed.summary.verdicts.limit_results import LimitResults
from testbed.verdicts.verdict import Verdict

_INDENT = 5
_COLOURS = {limit_results.NOT_REPRODUCED: "red", limit_results.OPEN: "yellow"}


def lay_out_limits(results: LimitResults) -> list[ScreenLine]:
    """Returns the lines of the summary, which only points to the remedies."""
    lines = _lay_out_table(results)
    if all(row.remedy and row.remedy.rows for row in results.rows):
        pointer = "The report and --details show a remedy for each limit, such as subnet_first."
        lines.append(ScreenLine(pointer, indent=0))
    return lines


def _lay_out_table(results: LimitResults) -> list[ScreenLine]:
    lines = [ScreenLine(results.headline, "bold", 0)]
    lines += [ScreenLine(text, indent=0) for text in results.method]
    lines += [BLANK, ScreenLine(_format_columns(results.headings, "Limit"), "bold")]
    for row in results.rows:
        limit, colour = row.limit, _COLOURS.get(row.status, "")
        title = f"{limit.claim:<{_INDENT}}{limit.heading}: {limit.quantity}"
        lines.append(ScreenLine(title, indent=_INDENT))
        lines.append(ScreenLine(_format_columns(row.figures, row.status), colour))
        for reason in row.reasons:
            lines.append(ScreenLine(f"{'':<{_INDENT}}Reason: {reason}", colour, _INDENT))
    return [*lines, BLANK, *(ScreenLine(text, indent=0) for text in results.caveats)]


def introduce_limit_tests(
    verdicts: Sequence[Verdict], manifest: Mapping[str, Any]
) -> list[ScreenLine]:
    """Returns the lines that precede the table of all tests in `--details`; [] without limits."""
    results = limit_results.summarize_limits(verdicts, manifest)
    if results is None:
        return []
    meaning = (
        'Below, "holds" means that a test of a limit passed, not that the lecture\'s claim holds.'
    )
    _headline, *lines = _lay_out_table(results)
    return [BLANK, *lines, *_lay_out_remedies(results), BLANK, ScreenLine(meaning, indent=0)]


def _lay_out_remedies(results: LimitResults) -> Iterator[ScreenLine]:
    margin = " " * _INDENT
    for row in results.rows:
        if row.remedy is None:
            continue
        limit, remedy = row.limit, row.remedy.remedy
        yield BLANK
        title = f"{limit.claim:<{_INDENT}}{limit.heading}. Remedy: {remedy.title}"
        yield ScreenLine(title, "bold", _INDENT)
        if row.remedy.reason:
            yield ScreenLine(f"{margin}Not measured: {row.remedy.reason}", "yellow", _INDENT)
            continue
        for label, without, with_remedy in row.remedy.rows:
            yield ScreenLine(f"{margin}{label}", indent=_INDENT)
            yield ScreenLine(f"{margin}  {without} without the remedy, {with_remedy} with it")
        yield ScreenLine(f"{margin}{remedy.note}", indent=_INDENT)


def _format_columns(figures: Sequence[str], status: str) -> str:
    lecture, measured, expected, control = figures
    return f"{lecture:>22}   {measured:<20}{expected:>9}{control:>9}   {status}"
