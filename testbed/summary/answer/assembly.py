"""The answer of a result: its effects, and the sentences around them.

The headline has all sentences. On the screen, the verdicts on the user's claims precede the table,
and the others are placed by `caveat`. A single cell has sentences in place of a table.
"""

from collections.abc import Callable, Iterable, Iterator, Sequence
from dataclasses import dataclass, field, replace
from functools import cached_property, partial
from operator import itemgetter
from typing import Any

from testbed.analysis.queries import missed_hosts
from testbed.evaluation.effects import (
    baseline_choice,
    cheapest_cell,
    chosen_metrics,
    comparability,
    compared_measures,
    contrasts,
    row_results,
)
from testbed.evaluation.effects.axes import RIVALS, Grid, TableCell, describe_axis_values
from testbed.evaluation.effects.comparability import Mismatch
from testbed.evaluation.effects.compared_measures import CHANCE, COVERAGE
from testbed.evaluation.effects.contrasts import CellComparison, Gaps, MeasureEffect, Table
from testbed.evaluation.expect import user_claims
from testbed.evaluation.rows import cell_row, cell_summary, figures, run_kinds
from testbed.evaluation.rows.cell_row import Row
from testbed.evaluation.rows.figures import healthy
from testbed.evaluation.rows.row_settings import capitalize
from testbed.spelling import MAX_NAMED, join_or_count
from testbed.summary.answer import (
    effect_words,
    metric_lines,
    remark_lines,
    result_words,
    sample_line,
)
from testbed.summary.caveat import GAPS, PARENTHESES, PARTIAL_COSTS, Caveat, Place, select_by_place
from testbed.summary.verdicts import bound_claims, claim_text, wording
from testbed.verdicts.verdict import REFUTED, Verdict

_FEW_RUNS = 5
"""With fewer runs, even a large difference is seldom clear."""


@dataclass
class Answer:
    """The table of a result, and the sentences above and below it."""

    statements: list[str] = field(default_factory=list)
    tables: list[Table] = field(default_factory=list)
    """One for each kind of run with several cells. Only live gossip has several kinds."""
    caveats: list[str] = field(default_factory=list)
    """Sentences that change the meaning of the effects, such as those on faults."""
    footnotes: list[str] = field(default_factory=list)
    """The caveats of the kinds of run that have no table."""
    single_cells: list[Table] = field(default_factory=list)
    """The tables that have one row. Only files show them."""
    remarks: list[str] = field(default_factory=list)
    rows: list[Row] = field(default_factory=list)
    """The rows that the statements and the main lines are about."""
    given_headline: str | None = None
    usual: Callable[[], Answer] | None = None
    """If the user has chosen the metrics, this makes the answer without that choice. It must
    be picklable, because the answer of a run on hosts is sent out of the lab."""

    @cached_property
    def _usual_answer(self) -> Answer:
        return self.usual() if self.usual else Answer()

    laws: Sequence[Verdict] = ()
    """The verdicts on the claimed laws and comparisons, which precede all else."""
    bounds: Sequence[bound_claims.BoundSummary] = ()
    """The bounds on numbers. The screen has these in place of the headline's sum."""
    advice: list[str] = field(default_factory=list)
    """The screen's sentence on the cheapest cell that keeps the bounds, for each kind of run."""

    @property
    def headline(self) -> str:
        """The whole answer as one text. Programs parse it, so metrics that the user chose add
        sentences but change none."""
        if self.given_headline is not None:
            return self.given_headline
        usual = self._usual_answer._list_sentences()
        return " ".join([*usual, *(each for each in self._list_sentences() if each not in usual)])

    def _list_sentences(self) -> list[str]:
        lines = (
            effect_words.describe_comparison(line)
            for table in self.tables
            for line in table.main_lines
        )
        more = (effect_words.describe_omitted_lines(table) for table in self.tables)
        laws = make_sentences(claim_text.summarize_verdicts(self.laws))
        return [*laws, *self.statements, *make_sentences([*lines, *more]), *self.caveats]

    @property
    def opening(self) -> str:
        """The text above the table of a page. Without a table, it includes the caveats, unless a
        headline was given."""
        is_whole = not self.tables and self.given_headline is None
        statements = self.statements
        if self.given_headline is None:
            # The first sentence is a page's heading, which must not hide a failure.
            bounds = sorted(self.bounds, key=lambda each: each.worst_rank)
            statements = [
                *make_sentences(each.sentence for each in bounds),
                *select_by_place(statements, Place.LINE, Place.DETAILS),
                *self.advice,
            ]
        return " ".join([*statements, *self.caveats] if is_whole else statements)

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
        return " ".join(make_sentences(texts))

    @property
    def closing(self) -> str:
        """The text below the table."""
        return " ".join(self.footnotes) if self.tables else ""

    @property
    def title(self) -> str:
        """The text at the top of a page."""
        opening = " ".join(
            [*make_sentences(claim_text.summarize_verdicts(self.laws)), self.opening]
        ).strip()
        return opening or capitalize(effect_words.describe_axes(self.tables))

    @property
    def effects(self) -> list[dict[str, Any]]:
        """A record for each measure of each comparison. Metrics that the user chose only add
        records, which may have another baseline."""
        own = [
            each
            for table in self.tables
            for line in table.lines
            for each in effect_words.list_records(line)
        ]
        key = itemgetter("metric", "measure", "setting", "name", "comparison", "conditions")
        usual = self._usual_answer.effects if self.usual else []
        stated = {*map(key, usual)}
        return usual + [each for each in own if key(each) not in stated]

    def with_headline(self, text: str) -> Answer:
        """Returns this answer with `text` as its headline. A changed headline also replaces the
        statements above the table."""
        if text == self.headline:
            return self
        return replace(self, statements=[text], given_headline=text)


def make_answer(
    rows: Sequence[Row],
    verdicts: Sequence[Verdict] = (),
    swept: Sequence[str] = (),
    gaps: Gaps | None = None,
) -> Answer:
    """Returns the answer of an experiment, or of a sweep over the `swept` settings. Without rows,
    it sums up the verdicts."""
    if not rows:
        return Answer([wording.summarize_validation(verdicts) if verdicts else "No run is valid."])
    bounds = user_claims.select_numeric_bounds(verdicts)
    answer = Answer(bounds=[*bound_claims.summarize_bounds(rows, bounds, swept)])
    if bounds and not swept:  # programs parse the headline, and a sweep's has no such sentence
        answer.statements.append(Caveat(wording.summarize_claims(bounds), otherwise=Place.HEADLINE))
    answer.laws = [*filter(user_claims.is_law_or_comparison, verdicts)] or user_claims.judge_means(
        rows, swept
    )
    if chosen_metrics.list_available_metrics(rows):
        answer.usual = partial(
            make_answer, chosen_metrics.clear_chosen_metrics(rows), verdicts, swept, gaps
        )
    for kind, own in run_kinds.split_for_answer(rows).items():
        if not any(map(healthy, own)):
            answer.statements += make_sentences([_join_nonempty("no run", kind, "is valid")])
        elif not any(map(figures.has_result, own)):
            answer.statements.append("No multicast was sent.")
            faults = make_sentences(remark_lines.describe_faults(own, figures.of(own), swept))
            answer.caveats += faults
            answer.footnotes += faults
        else:
            writer = _Writer(own, swept, kind)
            lines = writer.compare_all(gaps or {})
            writer.write(answer, lines, writer.compare_with_baseline(lines), bounds)
    if not answer.caption:  # a caption already states the runs
        for table in answer.single_cells:
            own = [cell.row for cell in table.grid.cells]
            answer.remarks += make_sentences(remark_lines.describe_load_sample(own))
    return answer


def compare_pairs(firsts: Sequence[Row], seconds: Sequence[Row]) -> Answer:
    """Returns the answer of `compare`: each row of `seconds` against the row of `firsts` at the
    same index."""
    if not any(map(figures.has_result, (*firsts, *seconds))):
        return Answer(["No multicast was sent."] if firsts else [])
    writer, answer = _Writer([*firsts, *seconds]), Answer()
    if chosen_metrics.list_available_metrics(writer.rows):
        answer.usual = partial(
            compare_pairs, *map(chosen_metrics.clear_chosen_metrics, (firsts, seconds))
        )
    cells = writer.grid.cells
    pairs = zip(cells[: len(firsts)], cells[len(firsts) :], strict=True)
    usable = [pair for pair in pairs if {*pair} <= {*writer.cells}]
    lines = writer.compare(RIVALS, usable, {})
    writer.write(answer, lines, lines, bounds=None)
    return answer


class _Writer:
    """Writes the answer for rows that measure the same kind of thing."""

    def __init__(self, rows: Sequence[Row], swept: Sequence[str] = (), kind: str = "") -> None:
        self.rows, self.swept = rows, swept
        self.grid, self.shown = Grid(rows, swept), row_results.choose_figures(rows)
        with_result = [cell for cell in self.grid.cells if figures.has_result(cell.row)]
        self.cells = [cell for cell in with_result if row_results.has_figures(cell.row, self.shown)]
        self.failed = [cell for cell in self.cells if row_results.has_failed(cell.row, self.shown)]
        self.failed.sort(key=lambda cell: self.shown.share(cell.row))
        results, has_misses = [cell.row for cell in with_result], bool(self.failed)
        self.usual_measures = compared_measures.choose_measures(
            results, self.shown, has_misses=has_misses
        )
        self.measures = chosen_metrics.choose_columns(results, self.shown, self.usual_measures)
        self.kind = kind if kind == run_kinds.SATURATED else ""
        """If a script has saved several kinds of run, a load says of which kind it is."""

    def compare_all(self, gaps: Gaps) -> list[CellComparison]:
        """Returns the comparisons along each varied setting, then the comparisons of rivals."""
        compared = {axis: [*self.grid.series(axis, self.cells)] for axis in self.grid.axes}
        compared[RIVALS] = [*self.grid.rivals(self.cells, self._count_missing_measures)]
        return [line for axis in compared for line in self.compare(axis, compared[axis], gaps)]

    def compare_with_baseline(self, lines: Sequence[CellComparison]) -> list[CellComparison]:
        """Returns the comparison of each cell with its baseline, if it has one. A pair that `lines`
        already compares is not tested again."""
        pairs = baseline_choice.find_pairs(self.grid, self.cells, self._count_missing_measures)
        known = {(*line.cells,): replace(line, axis=RIVALS) for line in lines}
        if any((*pair,) not in known for pair in pairs):
            known = {(*line.cells,): line for line in self.compare(RIVALS, pairs, {})} | known
        return [known[(*pair,)] for pair in pairs if self.measures]

    def _count_missing_measures(self, cell: TableCell) -> int:
        """Counts the measures in which a cell cannot be tested: all of them if it missed hosts."""
        has_failed = row_results.has_failed(cell.row, self.shown)
        return sum(has_failed or not measure.applies(cell.row) for measure in self.measures)

    def compare(
        self, axis: str, compared: Sequence[Sequence[TableCell]], gaps: Gaps
    ) -> list[CellComparison]:
        if not (compared and self.measures):
            return []
        return contrasts.compare_cells(self.grid, self.measures, axis, compared, gaps, self.kind)

    def write(
        self,
        answer: Answer,
        lines: Sequence[CellComparison],
        rivals: Sequence[CellComparison],
        bounds: Sequence[Verdict] | None,
    ) -> None:
        """Adds a table of the comparisons `lines`, and its sentences, to `answer`. `rivals` compare
        each cell with the baseline. `bounds` are the verdicts on bounds; None leaves bounds out."""
        table = self._make_table(lines, rivals)
        alone = self._choose_cells_to_describe(table)
        results, below = self._describe_results(alone, has_effects=bool(table.lines))
        cheapest = (
            None if bounds is None else cheapest_cell.choose_cheapest_cell(self.grid, self.shown)
        )
        answer.statements += self._make_statements(results, bounds, cheapest)
        if cheapest:
            answer.advice += make_sentences(
                [self._prefix_conditions(cheapest.rivals, cheapest.advice)]
            )
        rows = self._list_stated_rows(table, alone)
        answer.rows += rows
        limits = self._describe_limits(rows)
        caveats = make_sentences([*limits, *self._list_caveats(table.main_lines, rows)])
        answer.caveats += caveats
        below += self._list_table_notes(table, rivals, rows)
        below += (Caveat(text) for text in (*results, *limits) if text not in below)
        table = replace(table, failed=self.failed, caveats=[*filter(None, below)])
        if len(self.rows) > 1:
            answer.tables.append(table)
        else:
            answer.single_cells.append(table)
            answer.footnotes += caveats
        answer.remarks += make_sentences(
            remark_lines.describe_runs(self.rows, self.shown, self.kind)
        )

    def _make_table(
        self, lines: Sequence[CellComparison], rivals: Sequence[CellComparison]
    ) -> Table:
        """Returns the table without its caveats. It has no lines if no effect has means to show."""
        has_effects = any(effect.shown for line in lines for effect in line.effects)
        baseline = baseline_choice.find_settings([line.cells for line in rivals])
        by_cell = {line.cells[-1]: line for line in rivals}
        shown_lines = [*lines] if has_effects else []
        return Table(self.measures, shown_lines, self.grid, by_cell, baseline, self.kind)

    def _describe_results(
        self, alone: Sequence[TableCell], *, has_effects: bool
    ) -> tuple[list[str], list[str]]:
        """Returns two lists: sentences on the cells that missed hosts and on the cells in `alone`,
        and the sentences among them that must also stand below the table."""
        results = [*self._describe_failures(with_costs=not has_effects)]
        results += map(self._describe_cell, alone)
        # No column says that a detector ignored a pause, or why nothing can be compared.
        below = [self._describe_cell(cell) for cell in alone if cell_row.is_detector(cell.row)]
        if not (results or has_effects):
            text = self._describe_protocols_and_sizes()
            results, below = [text], [text]
        if len(self.rows) == 1:
            results += metric_lines.describe_means(self.rows[0], self.measures)
        return results, below

    def _make_statements(
        self,
        results: Sequence[str],
        bounds: Sequence[Verdict] | None,
        cheapest: cheapest_cell.Choice | None,
    ) -> list[str]:
        """Returns sentences on the broken bounds, the `results`, and the cheapest cell, in this
        order. If `bounds` is None, only the sentences on the results."""
        # The screen has only the verdicts on the user's claims above a table.
        statements = [Caveat(text) if len(self.rows) > 1 else text for text in results]
        if bounds is not None:
            broken = self._describe_broken_bounds(bounds)
            statements[:0] = (Caveat(text, otherwise=Place.HEADLINE) for text in broken)
        if cheapest:
            text = self._prefix_conditions(cheapest.rivals, cheapest.text)
            statements.append(Caveat(text, otherwise=Place.HEADLINE))
        return make_sentences(statements)

    def _list_stated_rows(self, table: Table, alone: Sequence[TableCell]) -> list[Row]:
        """Returns the rows that the headline mentions: the worst failed cell, the cells in `alone`,
        and the cells of the table's main comparisons."""
        stated = [*self.failed[:1], *alone, *(c for line in table.main_lines for c in line.cells)]
        return [cell.row for cell in dict.fromkeys(stated)]

    def _describe_limits(self, stated: Sequence[Row]) -> list[str]:
        """Returns the headline's caveats on the figures of the `stated` rows."""
        worst = [cell.row for cell in self.failed[:1]]
        explained = [row for row in worst if result_words.has_cause(row, self.shown, self.rows)]
        return [*remark_lines.describe_limits(self.rows, stated, explained, self.shown, self.swept)]

    def _list_table_notes(
        self, table: Table, rivals: Sequence[CellComparison], stated: Sequence[Row]
    ) -> Iterator[str]:
        """Yields the footnotes and caveats on the comparisons that the table prints."""
        printed = [*rivals, *(line.between_ends for line in table.lines if line.axis != RIVALS)]
        yield from self._list_footnotes(printed, stated)
        yield from self._list_caveats(printed, stated, for_table=True)

    # Single cells

    def _choose_cells_to_describe(self, table: Table) -> list[TableCell]:
        """Returns the successful cells that get a sentence of their own. There are none if more
        than two succeeded, if a comparison covers the first measure, or if faults distort the
        cells."""
        cells = [cell for cell in self.cells if cell not in self.failed]
        if len(cells) > 2 or any(line.effects[0].cells for line in table.lines):
            return []
        rows = [cell.row for cell in (*cells, *self.failed[:2])]
        if comparability.faults_distort(rows, self.shown):
            return []
        stated = {cell for line in table.main_lines for cell in line.effects[0].shown}
        # Only its own sentence says that a detector ignored a pause, which may be right.
        return [cell for cell in cells if cell not in stated or cell_row.is_detector(cell.row)]

    def _describe_cell(self, cell: TableCell, *, with_costs: bool = True) -> str:
        measures = self.usual_measures if with_costs else []
        text = result_words.describe_result(cell.row, self.shown, measures, self.rows)
        size_is_said = result_words.states_size(cell.row, self.shown)
        return self._prefix_conditions(
            [cell], f"{self.grid.names([cell])[0]} {text}", not size_is_said
        )

    def _describe_protocols_and_sizes(self) -> str:
        protocols = join_or_count([*dict.fromkeys(r["protocol"] for r in self.rows)], "protocols")
        sizes = figures.span([row["nodes"] for row in self.rows])
        result = result_words.describe_uncompared(self.rows, self.shown)
        return f"{protocols} ran with {sizes} hosts{result}"

    def _prefix_conditions(
        self, cells: Sequence[TableCell], text: str, needs_size: bool = True
    ) -> str:
        """Returns the text with the conditions of the cells before it."""
        parts = [self.kind, self._describe_conditions(cells, needs_size), text]
        return ", ".join(filter(None, parts))

    def _describe_conditions(self, cells: Sequence[TableCell], needs_size: bool = True) -> str:
        """Returns the conditions of the cells in words. A load means nothing without the size, so
        that is named even if all rows share it."""
        needs_size &= len({row["nodes"] for row in self.rows}) > 1 or not self.shown.time
        return self.grid.conditions(cells, with_size=needs_size)

    def _name_cells(self, cells: Sequence[TableCell], otherwise: str) -> str:
        """Names the cells, as in `runs with fan_out = 2, 3, 4` or `push and tree`. Returns
        `otherwise` if they have no short name."""
        axes = self.grid.numeric
        is_series = self.grid.varied == axes and len({r["protocol"] for r in self.rows}) == 1
        if is_series and len(axes) == 1 and len(cells) <= 2 * MAX_NAMED:
            ordered = sorted(cells, key=lambda cell: cell.position(axes[0]))
            return f"runs {describe_axis_values(axes[0], ordered, ', ')}"
        if len(cells) > 2:
            return otherwise
        names = (
            _join_nonempty(self.grid.names([c])[0], self._describe_conditions([c]) if axes else "")
            for c in cells
        )
        return join_or_count([*names])

    # Missed hosts

    def _describe_failures(self, *, with_costs: bool) -> Iterator[str]:
        """Yields sentences on the cell that missed the most hosts, on the other failed cells, and
        on possible causes."""
        if not self.failed:
            return
        worst, *others = self.failed
        yield self._describe_cell(worst, with_costs=with_costs)
        if others:
            shares = figures.span([100 * self.shown.share(cell.row) for cell in others], 100, "%")
            hosts = compared_measures.name_counted_hosts([cell.row for cell in others])
            if self.shown.topic is figures.REPLICAS:
                shares += " of the replicas"
            elif self.shown.topic is figures.SINGLE and hosts != compared_measures.ALL_HOSTS:
                shares += f" of the {hosts}"
            subject = self._name_cells(others, f"{len(others)} more cells")
            yield f"{subject} also had incomplete coverage ({shares})"
        yield from self._list_causes_of_misses()

    def _list_causes_of_misses(self) -> Iterator[str]:
        """Yields sentences on possible causes of missed hosts, and on what these hosts have in
        common."""
        worst = self.failed[0]
        yield from remark_lines.describe_causes(self.rows, self.swept)
        if result_words.waits_for_first_round(worst.row):
            timing = f"with timing = {worst.row['timing']}, hosts gossip only after receiving one"
            yield self._prefix_conditions(
                [worst], f"{self.grid.names([worst])[0]} sent no payload, and {timing}"
            )
        with_pattern = [cell for cell in self.failed if cell.row.get("missed_pattern")]
        yield from map(self._describe_missed_pattern, with_pattern[:1])

    def _describe_missed_pattern(self, cell: TableCell) -> str:
        """Returns a sentence on what the missed hosts of a cell have in common."""
        name = f" of {self.grid.names([cell])[0]}" if len(self.rows) > 1 else ""
        return self._prefix_conditions(
            [cell], missed_hosts.describe_pattern(cell.row["missed_pattern"] or {}, name)
        )

    # Bounds

    def _describe_broken_bounds(self, bounds: Sequence[Verdict]) -> Iterator[str]:
        """Yields sentences that say which cells broke each bound, or how the only cell did. The
        stored verdicts `bounds` overrule the verdicts in the rows."""
        refuted = {each.part: each.refutation for each in bounds if each.verdict == REFUTED}
        if bounds and len(self.grid.cells) == 1 and not self.swept:
            for part, how in ((part, how) for part, how in refuted.items() if how):
                yield f"{part}: {how.partition(';')[0]}"
            return
        judged = [cell for cell in self.grid.cells if cell.row.get("bounds")]
        breakers: dict[str, list[TableCell]] = {}
        for cell in judged:
            for each in cell.row["bounds"]:
                if each["verdict"] == REFUTED and (each["bound"] in refuted or not bounds):
                    breakers.setdefault(each["bound"], []).append(cell)
        for bound, cells in breakers.items():
            subject = self._name_cells(cells, f"{len(cells)} of {len(judged)} cells")
            yield f"{subject} broke the bound {bound}"

    # Caveats

    def _list_footnotes(
        self, lines: Sequence[CellComparison], stated: Sequence[Row]
    ) -> Iterator[str]:
        """Yields the footnotes of a table: why hosts were missed, what limits the figures of the
        `stated` rows, and why a column has no ratio."""
        rows, shown = self.rows, self.shown
        explained = [
            cell.row for cell in self.failed if result_words.has_cause(cell.row, shown, rows)
        ]
        if explained and len(self.failed) > 1:  # `describe_limits` counts a detector's runs
            explained = [] if shown.topic is figures.MEMBERS else [*rows]
        cause = remark_lines.explain_misses(explained, shown, rows) if explained else ""
        if cause and len(self.failed) == 1 < len(rows):
            cause = f"for {self._name_cells(self.failed, '')}, {cause}"
        for text in (cause, *self._list_causes_of_misses()) if self.failed else ():
            is_placed = isinstance(text, Caveat)
            yield text if is_placed else Caveat(text, GAPS, COVERAGE, otherwise=Place.LINE)
        yield from remark_lines.describe_limits(rows, stated, explained, shown, self.swept)
        yield from _explain_missing_factors(lines)

    def _list_caveats(
        self, lines: Sequence[CellComparison], stated: Sequence[Row], *, for_table: bool = False
    ) -> Iterator[str]:
        effects = [effect for line in lines for effect in line.effects]
        if any(each.measure.figure.metric == "traffic_to_last" for each in effects):
            yield from map(Caveat, self._describe_totals())
        yield from metric_lines.describe_missing(self.rows, self.measures)
        yield from metric_lines.list_time_warnings(
            self.rows, [each.figure for each in self.measures]
        )
        yield from map(Caveat, _explain_missing_tests(lines))
        if any(measure.kind == compared_measures.LOAD for measure in self.measures):
            yield from (
                Caveat(text, compared_measures.LOAD)
                for text in metric_lines.explain_busiest_router(self.rows)
            )
        if not self.failed:
            yield from remark_lines.describe_causes(self.rows, self.swept)
        if not any(measure.kind == compared_measures.MISTAKES for measure in self.measures):
            yield from map(Caveat, remark_lines.describe_false_convictions(self.rows))
        if comparability.faults_distort([cell.row for cell in self.cells], self.shown):
            which = "some" if any(effect.cells for effect in effects) else "the"
            yield (
                f"faults came too late or had unequal effects, so {which} cells are not comparable"
            )
        yield from remark_lines.describe_faults(
            self.rows, self.shown, self.swept, with_missed=not for_table
        )
        yield from remark_lines.explain_bound_on_reach(self.rows)
        yield from self._describe_cells_without_figures(for_table=for_table)
        if len(stated) > 1 == max(map(healthy, stated)) and not figures.is_saturated(self.rows):
            yield Caveat("each figure is from one run")
        if unclear := [each for each in effects if each.result == CHANCE and not each.shape]:
            yield Caveat(_warn_of_few_runs(unclear), PARENTHESES)

    def _describe_cells_without_figures(self, *, for_table: bool) -> Iterator[str]:
        """Yields caveats on the cells that are in no comparison, for example because they have no
        load or no receiver."""
        topic, judged = self.shown.topic, [*filter(figures.has_result, self.rows)]
        has_faults = any(row.get("faults") for row in judged)
        if figures.is_saturated(judged) and (has_faults or len(self.cells) < len(judged)):
            yield "these runs measure load, not delivery: all hosts started with the message"
        if not (topic and self.cells):
            return
        if topic.best is None:
            loaded = {cell.row["protocol"] for cell in self.cells}
            idle = [*dict.fromkeys(r["protocol"] for r in judged if r["protocol"] not in loaded)]
            if idle:
                rows = [row for row in judged if row["protocol"] in idle]
                load = result_words.describe_no_load(topic, rows)
                yield f"{join_or_count(idle, 'protocols')} {load}"
        elif rows := [row for row in judged if not row_results.has_figures(row, self.shown)]:
            cells = [cell for cell in self.grid.cells if cell.row in rows]
            which = self._name_cells(cells, f"{len(rows)} of {len(self.rows)} cells")
            reason = "too few runs have a result"
            if not any(map(figures.has_receiver, rows)):
                reason = result_words.describe_no_receiver(rows)
            elif all(self.shown.is_whole(row) and figures.stopped(row) for row in rows):
                reason = "no host had wrong data yet, but runs ended with deliveries missing"
            yield f"{'no ratio for' if for_table else 'the comparison excludes'} {which}: {reason}"

    def _describe_totals(self) -> Iterator[str]:
        """Yields a sentence on the total traffic of each protocol that stopped by itself. A
        protocol that stops by itself may send most of its messages after the last delivery."""
        endless = {
            cell.row["protocol"] for cell in self.cells if cell_row.has_partial_costs(cell.row)
        }
        totals: dict[str, list[float]] = {}
        traffic = figures.figure("traffic")
        for cell in (cell for cell in self.cells if not cell_row.has_partial_costs(cell.row)):
            name = cell.row["protocol"]
            name = self.grid.names([cell])[0] if name in endless else name
            totals.setdefault(name, []).append(traffic.mean(cell.row).value)
        for name, means in totals.items():
            yield f"until it stopped, {name} sent {traffic.say(figures.span(means))}"


def _explain_missing_tests(lines: Sequence[CellComparison]) -> Iterator[str]:
    """Says why some effects have means but no test. Unequal faults have a caveat of their own."""
    effects = [(each, line) for line in lines for each in line.effects if each.untestable]
    rows = [(each.measure, [cell.row for cell in line.cells]) for each, line in effects]
    if any(each.shape == contrasts.NO_TEST for each, _ in effects):
        has_time = any(
            measure.kind == compared_measures.TIME
            and not (measure.applies(row) or measure.obstacle(row))
            for measure, own in rows
            for row in own
        )
        times = "; times exclude missing deliveries" if has_time else ""
        yield f"no significance test where runs missed hosts or were cut short{times}"
    if mixed := [row for measure, own in rows if measure.mixes_counts(own) for row in own]:
        whole, partial = _name_total_and_partial_counts(mixed)
        ends = f"{whole} had stopped sending when counting ended, but {partial} had not"
        yield f"{contrasts.UNFAIR}: {ends}"
    found = {each for measure, own in rows for each in measure.find_mismatches(own)}
    if Mismatch.ROUND_LENGTHS in found:
        yield f"{contrasts.UNFAIR}: the figures depend on round lengths, which differ"
    found -= {Mismatch.WINDOWS, Mismatch.PARTIAL_COST, Mismatch.ROUND_LENGTHS}
    found -= {Mismatch.FAULTS, Mismatch.TIMER}  # these have remarks of their own
    yield from (f"{contrasts.UNFAIR}: {each}" for each in Mismatch if each in found)


def _explain_missing_factors(lines: Sequence[CellComparison]) -> Iterator[Caveat]:
    """Yields a footnote for each column whose means are not comparable. Unequal faults concern all
    columns, and have a line of their own."""
    for line in lines:
        for measure in (each.measure for each in line.effects if each.shape == contrasts.UNFAIR):
            known = [cell.row for cell in line.cells if not measure.obstacle(cell.row)]
            metric = measure.figure.metric
            for mismatch in measure.find_mismatches(known):
                if mismatch is Mismatch.PARTIAL_COST:
                    text = "not comparable with the unmarked costs, which are totals"
                    yield Caveat(text, PARTIAL_COSTS, metric)
                elif mismatch is Mismatch.WINDOWS:
                    text = "no ratio, because only some of the protocols stop sending by themselves"
                    yield Caveat(text, metric)
                elif mismatch is not Mismatch.FAULTS:
                    yield Caveat(f"no ratio where {mismatch}", metric)


def _name_total_and_partial_counts(rows: Sequence[Row]) -> tuple[str, str]:
    """Returns two phrases: the protocols or variants whose costs are totals, and the protocols or
    variants whose costs are partial."""
    protocols = [row["protocol"] for row in rows]
    for noun, names in (("protocols", protocols), ("variants", cell_summary.names(rows))):
        sides = dict.fromkeys(
            zip(names, (cell_row.has_partial_costs(r) for r in rows), strict=True)
        )
        if len(sides) == len({*names}):
            whole = [name for name, is_partial in sides if not is_partial]
            partial = [name for name, is_partial in sides if is_partial]
            return join_or_count(whole, noun), join_or_count(partial, noun)
    return "some cells", "others"


def _warn_of_few_runs(unclear: Sequence[MeasureEffect]) -> str:
    """Returns a warning if `unclear` effects rest on very few runs, or else ""."""
    measure, rows = unclear[0].measure, [cell.row for effect in unclear for cell in effect.cells]
    if figures.is_saturated(rows):  # more runs would only divide the same rounds
        samples = max(measure.figure.mean(row).runs for row in rows)
        caveat = "with so few runs, even a large difference may not be significant"
        return caveat if samples < _FEW_RUNS else ""
    if (runs := max(map(healthy, rows))) < _FEW_RUNS:
        return (
            f"with {runs} runs per cell, even a large difference may not be significant; increase "
            "repeats"
        )
    return ""


def make_sentences(texts: Iterable[str]) -> list[str]:
    """Returns the texts that are not empty, each with a capital letter and a full stop."""
    found = []
    for text in filter(None, texts):
        sentence = f"{capitalize(text)}."
        if isinstance(text, Caveat):
            sentence = Caveat(sentence, *text.about, otherwise=text.otherwise)
        found.append(sentence)
    return found


def _join_nonempty(*words: str) -> str:
    return " ".join(filter(None, words))
