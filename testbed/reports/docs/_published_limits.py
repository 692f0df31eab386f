"""Publishes the result of `testbed validate limits`: its data, its plots and its two sections.

The limits are published independently of the other claims, and neither replaces the other's files.
"""

from __future__ import annotations

import shutil
import tempfile
import textwrap
from collections.abc import Mapping, Sequence
from functools import partial
from pathlib import Path

from testbed.analysis.summaries._limit_results import REPRODUCED, LimitResults, summarize_limits
from testbed.analysis.verdicts._limits.cases import ID
from testbed.analysis.verdicts.verdict import Verdict
from testbed.errors import UsageError
from testbed.experiment.files import spreadsheet
from testbed.reports import frames, plots, redraw
from testbed.reports.docs import _verdicts_page, markdown
from testbed.reports.plots import _style

HEADING = "\n## Where the claims stop holding\n"
"""The start of the last section of the verdicts page."""
BEGIN = "<!-- `make docs RUN=...` writes the following limits. -->"
END = "<!-- End of the generated limits. -->"
_README_PLOT = "more_subnets"
_WIDTH = 110


def write_files(
    run: Path, verdicts: Sequence[Verdict], folder: Path, images: Path
) -> tuple[list[str], str]:
    """Writes the verdicts and plots into `folder`, and the manual's plots into `images`. Returns
    the paragraphs for the README, and the section for the verdicts page. Raises `UsageError` if a
    limit could not be measured."""
    results = summarize_limits(verdicts)
    captions = _draw_plots(run, folder, images)
    if results is None or len(captions) < len(results.rows):
        raise UsageError(f"{run}: some limits have no valid measurement; validate them again")
    spreadsheet.write(frames.make_verdicts_frame(verdicts), folder / f"{ID}.csv")
    # The pages themselves say that the conditions lie outside the lecture's model.
    summary = " ".join([f"**{results.headline}**", *results.method[1:]])
    table = _format_table(results)
    readme = [
        " ".join([summary, *results.caveats]),
        table,
        f"![Core load as subnets are added](results/published/{ID}_{_README_PLOT}.png)",
    ]
    section = [
        HEADING,
        f"{summary}\nThe conditions lie outside the lecture's model, so the limits are not "
        "errors in it.\nThey were measured by "
        f"{_verdicts_page.describe_validation(run)}.\n",
        table,
        "A limit is *reproduced* if the measurement contradicts the claim, agrees with an "
        "independent prediction,\nand the claim holds in the control. `results/published/"
        f"{ID}.csv` lists these tests with their ranges. You can run or copy each experiment.\n",
    ]
    for row in results.rows:
        limit = row.limit
        experiments = " and ".join(f"`{name}`" for name in limit.experiments)
        image = f"![{limit.heading}](../images/{ID}_{limit.name}.png)"
        section += [
            f"### {limit.heading} ({limit.claim})\n",
            textwrap.fill(limit.cause, _WIDTH, break_on_hyphens=False) + "\n",
            textwrap.fill(f"**Remedy.** {limit.remedy}", _WIDTH, break_on_hyphens=False) + "\n",
            markdown.format_table(
                ("Plot", "Data"),
                [(image, f"{captions[f'{ID}_{limit.name}']} Experiments: {experiments}.")],
            ),
        ]
    return readme, "\n".join(section)


def _draw_plots(run: Path, folder: Path, images: Path) -> Mapping[str, str]:
    """Draws each plot at full size, and at column width for the manual. Returns the captions."""
    draw = partial(plots.draw, redraw.tables_of(run), chosen=[ID], formats=["png"])
    draw(folder)
    captions = {}
    with tempfile.TemporaryDirectory() as temporary, _style.use_size("column"):
        for name, path in draw(Path(temporary)).items():
            shutil.copyfile(path, images / f"{name}.png")
            captions[name] = path.with_suffix(".txt").read_text(encoding="utf-8").strip()
    return captions


def _format_table(results: LimitResults) -> str:
    rows = []
    for row in results.rows:
        limit = row.limit
        status = "" if row.status == REPRODUCED else f" (**{row.status}**)"
        *figures, control = row.figures
        condition = f"{limit.heading}{status}"
        rows.append(
            (limit.claim, condition, limit.quantity, *figures, f"{control} ({limit.control})")
        )
    return markdown.format_table(("Claim", "Condition", "Quantity", *results.headings), rows)
