"""The record of a result's tables and sentences, from which the screen, pages and JSON are made.

The *headline* is the whole result in prose, as JSON and the Python API return it. A *measure* is a
metric that has a column in the results table. A table's `lines` are its comparisons between cells.
The headline states only the `main_lines`, and `default_lines` compare the default measures. An
*effect* is the change of one measure in one comparison. *Pages* are the HTML reports.
"""

from collections.abc import Sequence
from dataclasses import dataclass, field, replace
from operator import itemgetter
from typing import Any

from testbed.evaluation.effects.comparison_table import Table
from testbed.evaluation.rows import run_kinds
from testbed.evaluation.rows.cell_row import Row
from testbed.spelling import capitalize
from testbed.summary.answer import (
    effect_words,
    sample_line,
)
from testbed.summary.notes import Note, Place, make_sentences, select_texts
from testbed.summary.verdicts import bound_claims, claim_text
from testbed.verdicts.verdict import Verdict


@dataclass(frozen=True, eq=False)
class AnnotatedTable(Table):
    """A table with the notes that are printed below it."""

    notes: Sequence[Note] = ()


@dataclass
class Answer:
    """The results table, and the sentences above and below it. Together they answer the question
    for which the experiment was run."""

    statements: list[Note] = field(default_factory=list)
    """The sentences on single cells and on the user's thresholds, which precede the comparisons."""
    tables: list[AnnotatedTable] = field(default_factory=list)
    """One table for each kind of run, such as single multicasts or saturated runs, that has several
    cells. Only a script or the prompt can save several kinds in one result."""
    caveats: list[Note] = field(default_factory=list)
    """The notes that qualify the headline's comparisons, such as those on faults."""
    footnotes: list[Note] = field(default_factory=list)
    """The caveats of the kinds of run that have no table."""
    single_cells: list[AnnotatedTable] = field(default_factory=list)
    """The tables that have one row. They appear in exported files, but not on the screen."""
    remarks: list[str] = field(default_factory=list)
    """Complete sentences on the runs, which follow all tables."""
    rows: list[Row] = field(default_factory=list)
    """The rows that the headline mentions."""
    given_headline: str | None = None
    """A text from `with_headline` that replaces the generated headline and the statements."""
    series_verdicts: Sequence[Verdict] = ()
    """The verdicts on the user's growth rates and comparisons, which precede everything else."""
    bounds: Sequence[bound_claims.BoundSummary] = ()
    """The verdicts on each threshold. The screen lists them, and the headline counts them."""
    advice: list[str] = field(default_factory=list)
    """The screen's sentence on the cheapest cell that meets the thresholds, per kind of run."""

    @property
    def headline(self) -> str:
        """The whole answer as one text."""
        if self.given_headline is not None:
            return self.given_headline
        texts = [*claim_text.summarize_verdicts(self.series_verdicts)]
        texts += (note.text for note in self.statements)
        for table in self.tables:
            texts += map(effect_words.describe_comparison, table.main_lines)
        texts += map(effect_words.describe_omitted_lines, self.tables)
        texts += (note.text for note in self.caveats)
        return " ".join(make_sentences(texts))

    @property
    def opening(self) -> str:
        """The text above the table of a page. Without a table, it includes the caveats."""
        if self.given_headline is not None:
            return self.given_headline
        # The first sentence becomes the page's heading, so the worst verdict comes first.
        bounds = sorted(self.bounds, key=lambda each: each.worst_rank)
        sentences = make_sentences(each.sentence for each in bounds)
        sentences += make_sentences(select_texts(self.statements, Place.LINE, Place.DETAILS))
        sentences += self.advice
        if not self.tables:
            sentences += make_sentences(note.text for note in self.caveats)
        return " ".join(sentences)

    @property
    def caption(self) -> str:
        """The text that says how single cells were measured; "" if a table has its own caption."""
        texts = []
        for table in () if self.tables else self.single_cells:
            texts.append(sample_line.describe_sample(table.grid))
            rows = [cell.row for cell in table.grid.cells]
            for measure in table.measures:
                if period := run_kinds.describe_load_period(measure.figure.metric, rows):
                    texts.append(f"the load is averaged {period}")
                    break
        if texts:
            rows = [row for table in self.single_cells for row in table.rows]
            texts.append(sample_line.describe_round(rows))
        return " ".join(make_sentences(texts))

    @property
    def closing(self) -> str:
        """The text below the table."""
        return " ".join(make_sentences(note.text for note in self.footnotes)) if self.tables else ""

    @property
    def title(self) -> str:
        """The text at the top of a page."""
        verdicts = make_sentences(claim_text.summarize_verdicts(self.series_verdicts))
        opening = " ".join([*verdicts, self.opening]).strip()
        return opening or capitalize(effect_words.describe_axes(self.tables))

    @property
    def effects(self) -> list[dict[str, Any]]:
        """A record for each measure of each comparison. The default measures come first, and the
        user's chosen metrics add to them. The chosen metrics may be compared with a different
        baseline cell."""
        identify = itemgetter("metric", "measure", "setting", "name", "comparison", "conditions")
        records: list[dict[str, Any]] = []
        for table in self.tables:
            for line in table.default_lines:
                records += effect_words.list_records(line)
        listed = {*map(identify, records)}
        for table in self.tables:
            for line in table.lines:
                records += (r for r in effect_words.list_records(line) if identify(r) not in listed)
        return records

    def with_headline(self, text: str) -> Answer:
        """Returns this answer with `text` as its headline. A changed headline also replaces the
        statements above the table."""
        return self if text == self.headline else replace(self, given_headline=text)
