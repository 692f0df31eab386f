"""Assembles the `Answer` of a result: it adds the sentences to the tested comparisons.

A single cell has sentences in place of a table.
"""

from collections.abc import Sequence
from dataclasses import fields
from functools import partial

from testbed.evaluation.effects.axes import BY_PROTOCOL
from testbed.evaluation.effects.comparison_table import Table
from testbed.evaluation.evaluation import Evaluation
from testbed.evaluation.expect import user_claims
from testbed.evaluation.rows import figures
from testbed.evaluation.rows.cell_row import Row
from testbed.evaluation.rows.figures import count_valid_runs
from testbed.summary.answer import (
    cell_sentences,
    remark_lines,
    table_notes,
)
from testbed.summary.answer.answer import AnnotatedTable, Answer
from testbed.summary.notes import Note, Place, make_detail, make_sentences
from testbed.summary.verdicts import bound_claims, cheapest_line, wording
from testbed.verdicts.verdict import Verdict

_NO_MULTICAST = Note("no multicast was sent")


def make_answer(
    rows: Sequence[Row], verdicts: Sequence[Verdict] = (), swept: Sequence[str] = ()
) -> Answer:
    """Returns the answer of an experiment, or of a sweep over the `swept` settings. Without rows,
    it summarizes the verdicts."""
    if not rows:
        text = wording.summarize_validation(verdicts) if verdicts else "No run is valid."
        return Answer(given_headline=text)
    evaluation = Evaluation([*rows], verdicts, swept)
    bounds = user_claims.select_numeric_bounds(verdicts)
    answer = Answer(
        series_verdicts=evaluation.series_verdicts,
        bounds=[*bound_claims.summarize_bounds(rows, bounds, swept)],
    )
    if bounds and not swept:
        answer.statements.append(Note(wording.count_bound_verdicts(bounds), Place.HEADLINE))
    for kind, kind_rows in evaluation.rows_by_kind.items():
        if kind in evaluation.comparisons:
            _add_table(answer, evaluation.comparisons[kind], bounds)
        elif any(map(count_valid_runs, kind_rows)):
            answer.statements.append(_NO_MULTICAST)
            faults = remark_lines.describe_faults(
                kind_rows, figures.choose_summary_figures(kind_rows), swept
            )
            answer.caveats += faults
            answer.footnotes += faults
        else:
            answer.statements.append(Note(f"no run {kind} is valid" if kind else "no run is valid"))
    if not answer.caption:  # a caption already states the runs
        for table in answer.single_cells:
            answer.remarks += make_sentences(remark_lines.describe_load_sample(table.rows))
    return answer


def make_pair_answer(table: Table | None, *, has_pairs: bool = True) -> Answer:
    """Returns the answer of `compare`. `table` is None if no paired cell has a result."""
    if table is None:
        return Answer([_NO_MULTICAST] if has_pairs else [])
    answer = Answer()
    _add_table(answer, table, ())
    return answer


def _add_table(answer: Answer, table: Table, bounds: Sequence[Verdict]) -> None:
    """Adds a table and its sentences to `answer`. `bounds` are the verdicts on thresholds."""
    described_cells = cell_sentences.choose_cells_to_describe(table)
    results, notes = cell_sentences.describe_results(table, described_cells)
    _add_statements(answer, table, results, bounds)

    compared_cells = [cell for line in table.main_lines for cell in line.cells]
    stated_cells = dict.fromkeys([*table.failed[:1], *described_cells, *compared_cells])
    stated = [cell.row for cell in stated_cells]
    answer.rows += stated
    limits = table_notes.describe_limits(table, stated)
    caveats = [*limits, *table_notes.list_caveats(table, table.main_lines, stated)]
    answer.caveats += caveats

    # The screen compares each cell with the baseline, and the two ends of each series.
    printed = [*table.against_baseline.values()]
    printed += (line.between_ends for line in table.lines if line.axis != BY_PROTOCOL)
    notes += table_notes.list_footnotes(table, printed, stated)
    notes += table_notes.list_caveats(table, printed, stated)
    # With `--details`, the screen also has the headline's remaining sentences.
    texts = {note.text for note in notes}
    notes += (make_detail(note.text) for note in (*results, *limits) if note.text not in texts)
    values = {each.name: getattr(table, each.name) for each in fields(table)}
    annotated = AnnotatedTable(**values, notes=notes)
    if len(table.rows) > 1:
        answer.tables.append(annotated)
    else:
        answer.single_cells.append(annotated)
        answer.footnotes += caveats
    remarks = remark_lines.describe_runs(table.rows, table.shown, table.kind)
    answer.remarks += make_sentences(remarks)


def _add_statements(
    answer: Answer, table: Table, results: Sequence[Note], bounds: Sequence[Verdict]
) -> None:
    """Adds the sentences on refuted thresholds, the `results`, and the cheapest cell."""
    if not table.is_paired:
        for text in cell_sentences.describe_broken_bounds(table, bounds):
            answer.statements.append(Note(text, Place.HEADLINE))
    if len(table.rows) > 1:  # above a table, the screen has only the verdicts on the user's claims
        results = [make_detail(note.text) for note in results]
    answer.statements += results
    if cheapest := table.cheapest:
        add_conditions = partial(cell_sentences.prefix_conditions, table, cheapest.candidates)
        text = add_conditions(cheapest_line.describe_cheapest(cheapest))
        answer.statements.append(Note(text, Place.HEADLINE))
        advice = add_conditions(cheapest_line.describe_cheapest_briefly(cheapest))
        answer.advice += make_sentences([advice])
