"""Publishes the result of `testbed validate limits`: its data, plots and section of the manual.

The limits are published independently of the other claims, and neither replaces the other's files.
"""

from __future__ import annotations

import shutil
from collections.abc import Mapping, Sequence
from pathlib import Path
from typing import Any

from testbed.claims.limits.cases import ID
from testbed.errors import UsageError
from testbed.evaluation.stored import result_tables
from testbed.experiment.files import spreadsheet
from testbed.reports import plots
from testbed.reports.export import frames
from testbed.spelling import wrap_lines
from testbed.summary.verdicts.limit_results import (
    REPRODUCED,
    LimitResult,
    LimitResults,
    summarize_limits,
)
from testbed.verdicts.verdict import Verdict
from tools.manual import markdown, verdicts_page

HEADING = "\n## Where the claims stop holding\n"
"""The start of the last section of the verdicts page."""
_WIDTH = 110


def write_files(
    run: Path, verdicts: Sequence[Verdict], manifest: Mapping[str, Any], folder: Path, images: Path
) -> str:
    """Writes the verdicts and plots into `folder`, and copies the plots into `images`. Returns the
    section for the verdicts page. Raises `UsageError` if a limit or a remedy could not be
    measured."""
    results = summarize_limits(verdicts, manifest)
    pictures = plots.draw(result_tables.load_tables(run), folder, chosen=[ID], formats=["png"])
    for name, path in pictures.items():
        shutil.copyfile(path, images / f"{name}.png")
    if results is None or len(pictures) < len(results.rows):
        raise UsageError(f"{run}: some limits have no valid measurement; validate them again")
    remedies = [row.remedy for row in results.rows if row.remedy and row.remedy.rows]
    if len(remedies) < len(results.rows):
        raise UsageError(f"{run}: some remedies were not measured; validate the limits again")
    spreadsheet.write(frames.make_verdicts_frame(verdicts), folder / f"{ID}.csv")
    section = [
        HEADING,
        f"**{results.headline}** {' '.join(results.method)}\nThe lecture does not analyse these "
        "conditions, so the limits are not errors in it.\nThey were measured by "
        f"{verdicts_page.describe_validation(run)}.\n",
        _format_table(results),
        "A limit is *reproduced* if the measurement contradicts the claim, agrees with an "
        "independent prediction,\nand the claim holds in the control. `results/published/"
        f"{ID}.csv` lists these tests with their ranges. You can run or copy the experiments "
        "`limit_*`, which `testbed list experiments` shows.\n",
    ]
    for row, measured in zip(results.rows, remedies, strict=True):
        limit, remedy = row.limit, measured.remedy
        section += [
            f"### {limit.heading} ({limit.claim})\n",
            _wrap(limit.cause),
            _wrap(f"**Remedy: {remedy.title}.** {remedy.note}"),
            f"![{limit.heading}](../images/{ID}_{limit.name}.png)\n",
        ]
    return "\n".join(section)


def _wrap(text: str) -> str:
    return "\n".join(wrap_lines(text, _WIDTH)) + "\n"


def _name_condition(row: LimitResult) -> str:
    status = "" if row.status == REPRODUCED else f" (**{row.status}**)"
    return f"{row.limit.heading}{status}"


def _format_table(results: LimitResults) -> str:
    rows = []
    for row in results.rows:
        limit = row.limit
        *figures, control = row.figures
        condition = _name_condition(row)
        rows.append(
            (limit.claim, condition, limit.quantity, *figures, f"{control} ({limit.control})")
        )
    return markdown.format_table(("Claim", "Condition", "Quantity", *results.headings), rows)
