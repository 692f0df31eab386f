"""Summarizes each of the user's thresholds over its cells: its title, its verdicts and its remedy.

`verdicts/bounds/thresholds.py` tests each cell, and each row has the results in its field `bounds`.

A *bound* is such a threshold, and a stored verdict's `part` is the bound's name. A *remedy* is
advice on how to decide an open (inconclusive) verdict. A *scope* is a record of the claim and of
how one cell measured it.
"""

from collections import Counter
from collections.abc import Iterator, Mapping, Sequence
from typing import Any, NamedTuple

from testbed.evaluation.rows import row_settings
from testbed.evaluation.rows.cell_row import Row
from testbed.summary.verdicts import wording
from testbed.summary.verdicts.claim_text import format_threshold
from testbed.verdicts.advice import remedy_text
from testbed.verdicts.advice.remedy_text import describe_bound_remedy
from testbed.verdicts.verdict import REFUTED, Verdict

WORST_FIRST = ("refuted", "open", "holds")


class CellVerdict(NamedTuple):
    """The verdict on a bound in one cell."""

    name: str
    """The name of the protocol. If there is no `row` in the results table, this describes all
    settings of the cell."""
    entry: Mapping[str, Any]
    """The bound's entry in the `row`. It has at least the `verdict`."""
    verdict: Verdict | None = None
    row: Row | None = None
    settings: Mapping[str, Any] = {}
    """The settings that were varied in the result."""

    @property
    def word(self) -> str:
        return name_verdict(self.entry)


class BoundSummary(NamedTuple):
    """One bound in all its cells."""

    title: str
    cells: Sequence[CellVerdict]
    remedies: Sequence[str]

    @property
    def worst_rank(self) -> int:
        """The position of its worst verdict in `WORST_FIRST`."""
        return min(WORST_FIRST.index(cell.word) for cell in self.cells)

    @property
    def sentence(self) -> str:
        """The claim with its worst verdict, for the heading of a page."""
        counts = Counter(cell.word for cell in self.cells)
        word = WORST_FIRST[self.worst_rank]
        text = f"{self.title}: {word}"
        total = len(self.cells)
        return f"{text} in {counts[word]:,} of {total:,} configurations" if total > 1 else text


def name_verdict(entry: Mapping[str, Any]) -> str:
    """Returns the word for a cell's verdict on a bound: "holds", "refuted" or "open"."""
    if entry["verdict"] in wording.HOLDING_VERDICTS:
        return "holds"
    return "refuted" if entry["verdict"] == REFUTED else "open"


def summarize_bounds(
    rows: Sequence[Row], verdicts: Sequence[Verdict], swept: Sequence[str] = ()
) -> Iterator[BoundSummary]:
    """Yields a summary of each bound over its cells. Stored `verdicts` take precedence over the
    verdicts in the rows. `swept` lists the settings that a sweep varied."""
    cells_by_bound: dict[str, list[CellVerdict]] = {each.part: [] for each in verdicts}
    if any(row.get("bounds") for row in rows):
        for row, settings in zip(rows, row_settings.find_varied(rows, swept), strict=True):
            for entry in row.get("bounds", ()):
                cell = CellVerdict(settings["protocol"], entry, None, row, settings)
                cells_by_bound.setdefault(entry["bound"], []).append(cell)
    for name, cells in cells_by_bound.items():
        entries = [cell.entry for cell in cells]
        stored = [each for each in verdicts if each.part == name]
        scopes = [each for each in entries if "claim" in each]
        scopes = scopes or [each for v in stored for each in v.details if "claim" in each]
        statement = stored[0].statement if stored else ""  # older verdicts have no scope
        remedies = [each.remedy for each in stored]
        if not stored:
            remedies = [describe_bound_remedy(entries, rows, remedy_text.describe_remedy)]
        yield BoundSummary(
            format_threshold(scopes) if scopes else statement or name,
            _attach_verdicts(cells, stored),
            [*filter(None, dict.fromkeys(remedies))],
        )


def _attach_verdicts(cells: Sequence[CellVerdict], stored: Sequence[Verdict]) -> list[CellVerdict]:
    """Returns the cells with their verdicts, followed by the verdicts that have no cell, such as
    those on configurations that did not run."""
    # A sweep runs one experiment per parameter value, and each numbers its cells from 0. So several
    # verdicts may have the same number. They are in the same order as their rows.
    by_number: dict[int | None, list[Verdict]] = {}
    for verdict in stored:
        for detail in verdict.details or [{}]:
            by_number.setdefault(detail.get("cell"), []).append(verdict)
    # Verdicts from the earliest versions do not record their cells.
    verdicts_name_cells = all(verdict.details for verdict in stored)
    attached = []
    for cell in cells:
        if unassigned := by_number.get(cell.row.get("cell", -1) if cell.row else -1):
            verdict = unassigned.pop(0)
            cell = cell._replace(verdict=verdict)
            if verdict.verdict != cell.entry["verdict"]:  # an older version decided differently
                cell = cell._replace(entry={"verdict": verdict.verdict}, row=None)
        if cell.verdict or verdicts_name_cells:
            attached.append(cell)
    for verdict in (each for unassigned in by_number.values() for each in unassigned):
        # Name it by its series (the label of its group of cells), or else by its conditions.
        series = verdict.details[0].get("series") if verdict.details else None
        name = series or wording.name_part(verdict, stored, title="").strip(" ()")
        name = name or verdict.conditions.get("protocol", "")
        attached.append(CellVerdict(name, {"verdict": verdict.verdict}, verdict))
    return attached
