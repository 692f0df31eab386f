"""Lays out the results of `testbed validate limits` for a terminal of 80 columns."""

from __future__ import annotations

from collections.abc import Sequence

from testbed.analysis.summaries import _limit_results
from testbed.analysis.summaries._limit_results import LimitResults
from testbed.analysis.verdicts.verdict import Verdict
from testbed.reports._validation_screen import BLANK, ScreenLine

_INDENT = 5
_COLOURS = {_limit_results.NOT_REPRODUCED: "red", _limit_results.OPEN: "yellow"}


def lay_out_limits(results: LimitResults) -> list[ScreenLine]:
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


def introduce_limit_tests(verdicts: Sequence[Verdict]) -> list[ScreenLine]:
    """Returns the lines that precede the table of all tests in `--details`; [] without limits."""
    results = _limit_results.summarize_limits(verdicts)
    if results is None:
        return []
    meaning = (
        'Below, "holds" means that a test of a limit passed, not that the lecture\'s claim holds.'
    )
    _headline, *lines = lay_out_limits(results)
    return [BLANK, *lines, BLANK, ScreenLine(meaning, indent=0)]


def _format_columns(figures: Sequence[str], status: str) -> str:
    lecture, measured, expected, control = figures
    return f"{lecture:>22}   {measured:<20}{expected:>9}{control:>9}   {status}"
