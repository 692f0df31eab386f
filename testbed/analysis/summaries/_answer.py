"""Chooses the sentences of a headline, and ranks them for `_fitting`.

Missed hosts come first. Then come the effect of each setting that varied, and how the protocols
compare. Cells that cannot be compared get their plain results. Findings for which there is no room
are left to the table, and such remarks stand below it.
"""

from __future__ import annotations

import math
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import replace
from typing import Any

from testbed.analysis.stats import estimates
from testbed.analysis.summaries import (
    _cheapest,
    _comparisons,
    _equal_terms,
    _kinds,
    _measures,
    _remarks,
    _results,
    _settings,
    figures,
    wording,
)
from testbed.analysis.summaries._axes import Cell, Grid, along, group
from testbed.analysis.summaries._fitting import (
    BOUNDS,
    CAVEAT,
    COLUMNS,
    FAILURE,
    FAULTS,
    FINDING,
    FURTHER_FINDING,
    MORE_FAILURES,
    REMARK,
    SECOND_FINDING,
    Answer,
    Sentence,
    fit,
)
from testbed.analysis.summaries._measures import CHANCE, CLEAR, Measure
from testbed.analysis.summaries.figures import Mean, Row, healthy
from testbed.analysis.verdicts.verdict import BOUND, REFUTED, Verdict

_FEW_RUNS = 5
"""With fewer runs, even a large difference is seldom clear."""

Gaps = Mapping[tuple[str, int], Mean]
"""Differences between two rows that a caller has judged, by metric and size."""


def of(
    rows: Sequence[Row],
    verdicts: Sequence[Verdict] = (),
    swept: Sequence[str] = (),
    gaps: Gaps | None = None,
) -> Answer:
    """The answer of an experiment, or of a sweep over the `swept` settings."""
    bounds = [row for row in verdicts if row.claim == BOUND]
    sentences = [Sentence(BOUNDS, [wording.sum_up(bounds).removesuffix(".")])] if bounds else []
    for kind, own in _kinds.answering(rows).items():
        if not any(map(healthy, own)):
            sentences.append(Sentence(FINDING, [_join("no run", kind, "can be judged")]))
        elif not any(map(figures.has_result, own)):
            sentences.append(Sentence(FINDING, ["no multicast was sent"]))
        else:
            sentences += _write(Writer(own, swept, gaps), kind)
    return fit(sentences)


def _write(writer: Writer, kind: str) -> list[Sentence]:
    """If a script has saved several kinds of run, each answers only its own question, and a load
    says of which `kind` it is."""
    if kind:
        del writer.measures[1:]
    findings = [*writer.failures(), *writer.cheapest(), *writer.findings()]
    if kind == _kinds.SATURATED:
        findings = [replace(each, conditions=_commas(kind, each.conditions)) for each in findings]
    return [*writer.broken_bounds(), *writer.complete(findings)]


class Writer:
    """Writes the sentences about rows that measure the same kind of thing."""

    def __init__(self, rows: Sequence[Row], swept: Sequence[str] = (), gaps: Gaps | None = None):
        self.rows, self.swept, self.gaps = rows, swept, gaps or {}
        self.grid, self.shown = Grid(rows, swept), _results.choose_figures(rows)
        with_result = [cell for cell in self.grid.cells if figures.has_result(cell.row)]
        self.measures = _measures.of([cell.row for cell in with_result], self.shown)
        self.cells = [cell for cell in with_result if _results.has_figures(cell.row, self.shown)]
        self.failed = [cell for cell in self.cells if _results.has_failed(cell.row, self.shown)]

    def complete(self, findings: Sequence[Sentence]) -> list[Sentence]:
        """The findings with their remarks. If none of them fits, it says what ran."""
        if not any(each.can_fit for each in findings):
            protocols = [*dict.fromkeys(row["protocol"] for row in self.rows)]
            sizes = figures.span([row["nodes"] for row in self.rows])
            count = f"{len(protocols)} protocols" if len(protocols) > 1 else "the protocol"
            subjects = wording.listed(protocols, "protocols"), count
            result = _results.describe_uncompared(self.rows, self.shown)
            wordings = [f"{each} ran with {sizes} hosts{result}" for each in subjects]
            findings = [Sentence(FINDING, wordings)]
        answered = [*{id(row): row for each in findings for row in each.rows}.values()]
        explained = [each.rows[0] for each in findings if each.rank == FAILURE]
        with_cause = [row for row in explained if _results.has_cause(row, self.shown, self.rows)]
        of_faults = _remarks.of_faults(self.rows, self.shown, self.swept)
        others = _remarks.of_runs(self.rows, answered, with_cause, self.shown, self.swept)
        is_uncompared = not explained and all(len(each.rows) < 2 for each in findings)
        if is_uncompared and _measures.faults_distort([c.row for c in self.cells], self.shown):
            of_faults.insert(0, "faults came too late or struck unequally, so no cells are ranked")
        if explained:  # the faults may be why hosts were missed
            findings = [
                replace(s, rank=SECOND_FINDING) if s.rank == FINDING else s for s in findings
            ]
        caveats = [
            Sentence(CAVEAT if matters else REMARK, wordings, is_remark=True)
            for wordings, matters in _remarks.caveats(
                self.rows, [c.row for c in self.failed], self.swept
            )
        ]
        is_anecdote = len(answered) > 1 == max(map(healthy, answered), default=0)
        if is_anecdote and not figures.is_saturated(self.rows):
            of_faults.append("each figure is from one run")
        return [
            *findings,
            *self._cells_without_figures(),
            *(each for each in caveats if each.rank == CAVEAT),
            *(Sentence(FAULTS, [text], is_remark=True) for text in of_faults),
            *(Sentence(REMARK, [text], is_remark=True) for text in others),
            *(each for each in caveats if each.rank != CAVEAT),
        ]

    def _cells_without_figures(self) -> Iterator[Sentence]:
        """Cells without a load or a receiver are in no finding, and must not seem to be fine."""
        topic, judged = self.shown.topic, [*filter(figures.has_result, self.rows)]
        if not (topic and self.cells):
            return
        if topic.best is None:
            loaded = {cell.row["protocol"] for cell in self.cells}
            idle = [*dict.fromkeys(r["protocol"] for r in judged if r["protocol"] not in loaded)]
            if idle:
                rows = [row for row in judged if row["protocol"] in idle]
                load = _results.describe_no_load(topic, rows)
                text = f"{wording.listed(idle, 'protocols')} {load}"
                yield Sentence(FAULTS, [text], is_remark=True)
        elif rows := [row for row in judged if not figures.has_receiver(row)]:
            text = f"{_results.describe_no_receiver(rows)} in {len(rows)} of {len(self.rows)} cells"
            yield Sentence(CAVEAT, [text], is_remark=True)

    # Missed hosts

    def failures(self) -> Iterator[Sentence]:
        """The cell that missed the most hosts, with the cause; then the other cells that did."""
        if not self.failed:
            return
        worst, *others = sorted(self.failed, key=lambda cell: self.shown.share(cell.row))
        subjects = [*self._list(self.failed), f"{len(self.failed)} of {len(self.rows)} cells"]
        summary = [
            f"{each} fell short{self._describe_coverage(self.failed)}"
            for each in subjects
            if len(each) < COLUMNS
        ]
        sequel = self._other_failures(others) if others else None
        yield replace(
            self._result(worst, FAILURE, self.shown), is_remark=True, summary=summary, sequel=sequel
        )
        if sequel:
            yield sequel
        if _results.waits_for_first_round(worst.row):
            timing = f"with timing = {worst.row['timing']}, a host runs no round before it has one"
            text = f"{self.grid.names([worst])[0]} sent no payload, and {timing}"
            yield replace(self._sentence(MORE_FAILURES, [text], [worst]), is_remark=True)
        with_pattern = [cell for cell in (worst, *others) if cell.row.get("missed_pattern")]
        yield from map(self._missed_pattern, with_pattern[:1])
        best = max(self.cells, key=lambda cell: self.shown.share(cell.row))
        if not with_pattern and _coverage_may_be_chance(worst.row, best.row, self.shown):
            doubt = f"the other cell{'s' * (len(self.cells) > 2)} may have done better by chance"
            # With more cells that missed none, their ranking is the answer.
            rank = MORE_FAILURES if len(self.cells) - len(self.failed) <= 2 else REMARK
            yield Sentence(rank, [doubt], is_remark=True, follows_failure=True)

    def _other_failures(self, cells: Sequence[Cell]) -> Sentence:
        subjects = [*self._list(cells), f"{len(cells)} more cell{'s' * (len(cells) > 1)}"]
        wordings = [f"{each} fell short too{self._describe_coverage(cells)}" for each in subjects]
        rows = [cell.row for cell in cells]
        return Sentence(MORE_FAILURES, wordings, rows=rows, is_remark=True, follows_failure=True)

    def _describe_coverage(self, cells: Sequence[Cell]) -> str:
        shares = [100 * self.shown.share(cell.row) for cell in cells]
        has_dead = self.shown.topic is figures.SINGLE and any(figures.removed(c.row) for c in cells)
        return f" (coverage {figures.span(shares, 100, '%')}{' of the live hosts' * has_dead})"

    def _missed_pattern(self, cell: Cell) -> Sentence:
        """What the hosts have in common that the runs of a cell missed."""
        count, words = (cell.row["missed_pattern"][key] for key in ("runs", "words"))
        runs = f"the {count:,} failed runs" if count > 1 else "the failed run"
        if count == 1:
            words = words.replace("their misses", "its misses")
        elif "their misses" not in words:
            runs = f"each of {runs}"
        name = f" of {self.grid.names([cell])[0]}" * (len(self.rows) > 1)
        sentence = self._sentence(MORE_FAILURES, [f"{runs}{name} {words}"], [cell])
        return replace(sentence, is_remark=True)

    def _list(self, cells: Sequence[Cell]) -> Iterator[str]:
        """`runs with fan_out = 2, 3, 4`, or `push and tree`, if that says which cells they are."""
        axes = self.grid.axes
        is_series = len(axes) == 1 and self.grid.variant_count == 1 and not self.grid.paired
        if is_series and len(cells) <= 2 * wording.NAMED:
            ordered = sorted(cells, key=lambda cell: cell.position(axes[0]))
            yield f"runs {along(axes[0], ordered, ', ')}"
        elif len(cells) <= wording.NAMED:
            conditions = (self._conditions([cell]) * bool(axes) for cell in cells)
            names = (self.grid.names([cell])[0] for cell in cells)
            yield wording.listed([*map(_join, names, conditions)])

    # Bounds

    def broken_bounds(self) -> Iterator[Sentence]:
        """Names the cells that broke a bound, if the cell that missed the most hosts did not. That
        cell comes next, and would seem to have broken it."""
        metrics = {
            cell: [each["metric"] for each in cell.row["bounds"] if each["verdict"] == REFUTED]
            for cell in self.grid.cells
            if cell.row.get("bounds")
        }
        cells = [cell for cell in metrics if metrics[cell]]
        worst = min(self.failed, key=lambda cell: self.shown.share(cell.row), default=None)
        if worst and 0 < len(cells) < len(metrics) and worst not in cells:
            broken = wording.listed(
                [*dict.fromkeys(m for cell in cells for m in metrics[cell])], "metrics"
            )
            texts = [f"{each} broke the bound on {broken}" for each in self._list(cells)]
            others = f"{len(cells)} of {len(metrics)} cells broke a bound"
            yield Sentence(BOUNDS, [*(each for each in texts if len(each) < COLUMNS)] or [others])

    def cheapest(self) -> Iterator[Sentence]:
        """The cheapest cell that keeps the bounds. Only cells with the same size, loss and faults
        are rivals. Of several such groups, it takes the largest size and then the highest loss."""
        judged = [cell for cell in self.grid.cells if cell.row.get("bounds")]
        groups = group(judged, lambda c: (c.row["nodes"], c.row["loss_ratio"], c.row.get("faults")))
        groups.sort(key=lambda cells: (cells[0].row["nodes"], cells[0].row["loss_ratio"]))
        for cells in reversed(groups):
            rows = [cell.row for cell in cells]
            if len(cells) < 2 or not any(map(_cheapest.keeps_bounds, rows)):
                continue
            rivals = dict(zip(self.grid.names(cells), rows, strict=True))
            if wordings := _cheapest.describe(rivals, self.shown):
                has_other_faults = len({cell.row.get("faults") for cell in judged}) > 1
                wordings = [_commas("for equal faults" * has_other_faults, w) for w in wordings]
                sentence = self._sentence(MORE_FAILURES, wordings, cells)
                kept = [*filter(_cheapest.keeps_bounds, rows)]
                yield replace(sentence, rows=kept, is_remark=True)
                return

    # Findings

    def findings(self) -> list[Sentence]:
        """The trends and the rivals, in the order of reading. The ranks say which matter most."""
        if not self.measures:
            return self._plain_results()
        first = self.measures[0]
        trends = [each for axis in self.grid.axes for each in self._trends(axis)]
        rivals = self.grid.rivals(self.cells)
        contests = [*self._contests(rivals)]
        if trends and len(self.measures) == 1 and first.kind == _measures.LOAD:
            # The trends have these loads already.
            contests = [replace(each, rank=FURTHER_FINDING) for each in contests]
        # Among many protocols, the question is which one to choose.
        is_choice = self.grid.variant_count > wording.NAMED
        found = [*contests, *trends] if is_choice else [*trends, *contests]
        timed = [cell for cell in rivals if first.applies(cell.row)]
        if not any(each.rank == FINDING for each in found):  # one rival alone would seem the winner
            return [*self._plain_results(timed), *found]
        main = [each for each in found if each.rank == FINDING]
        ranks = dict.fromkeys(main[2:], FURTHER_FINDING) | dict.fromkeys(main[1:2], SECOND_FINDING)
        return [replace(each, rank=ranks.get(each, each.rank)) for each in found]

    def _plain_results(self, preferred: Sequence[Cell] = ()) -> list[Sentence]:
        """The results of one or two cells that did not fail, unless faults would distort them."""
        cells = [cell for cell in self.cells if cell not in self.failed]
        cells = cells if len(cells) <= 2 else [cell for cell in preferred if cell in cells]
        rows = [cell.row for cell in (*cells, *self.failed[:2])]
        if len(cells) > 2 or _measures.faults_distort(rows, self.shown):
            return []
        shown = self.shown.narrowed([cell.row for cell in cells])
        if shown.cost and _equal_terms.mixes_costs(shown.cost.metric, (c.row for c in cells)):
            shown = replace(shown, cost=None)  # a partial cost would seem the cheaper one
        return [self._result(cell, FINDING, shown) for cell in cells]

    def _result(self, cell: Cell, rank: int, shown: figures.Figures) -> Sentence:
        (name,) = self.grid.names([cell])
        wordings = [f"{name} {text}" for text in _results.describe(cell.row, shown, self.rows)]
        return self._sentence(rank, wordings, [cell])

    def _trends(self, axis: str) -> Iterator[Sentence]:
        """What an axis did to the first measure, and then to the load or the cost."""
        first, *others = self.measures
        if axis != "nodes":  # the load's law is the question of sizes
            others.sort(key=lambda measure: measure.kind == _measures.LOAD)
        for measure in (first, *others[: 1 + (first.shown.topic is figures.MEMBERS)]):
            usable = [cell for cell in self.cells if measure.applies(cell.row)]
            lines = self.grid.series(axis, usable)
            lines = [line for line in lines if measure.is_fair([cell.row for cell in line])]
            for alike in group(lines, lambda line: self._trend_conditions(axis, line)):
                cells = [cell for line in alike for cell in line]
                name_of = dict(zip(cells, self.grid.names(cells, but=axis), strict=True))
                trends = {
                    name_of[line[0]]: _comparisons.find_trend(
                        measure,
                        [cell.row for cell in line],
                        axis,
                        [self._describe_point(axis, cell, line) for cell in line],
                        len(lines),
                    )
                    for line in alike
                }
                verbs = {trend.verb for trend in trends.values()}
                is_load = measure.kind == _measures.LOAD
                is_main = measure is first or (is_load and len(verbs) > 1)
                unclear = [row for each in trends.values() if each.is_unclear for row in each.rows]
                if measure is not first and all(each.is_unclear for each in trends.values()):
                    continue
                held = self._conditions(cells, but=[axis, *self.grid.paired * (axis == "nodes")])
                doubt = _describe_doubt(measure, unclear)
                yield Sentence(
                    FINDING if is_main else FURTHER_FINDING,
                    [text + doubt for text in _comparisons.describe_trends(measure, trends)],
                    _commas(held, self._trend_conditions(axis, alike[0])[1]),
                    [cell.row for cell in cells],
                    may_continue=True,
                )

    def _describe_point(self, axis: str, cell: Cell, line: Sequence[Cell]) -> str:
        """A cell of a series, with the settings that change along with the size: `with 6 hosts and
        check_ms = 300`."""
        paired = [
            _settings.words(name, cell.settings[name])
            for name in self.grid.paired * (axis == "nodes")
            if name in cell.settings and len({each.settings.get(name) for each in line}) > 1
        ]
        return " and ".join([along(axis, [cell]), *paired])

    def _trend_conditions(self, axis: str, line: Sequence[Cell]) -> tuple[str, str]:
        """The size and loss of a series, and its ends: `from 8 to 16 hosts`."""
        first, last = line[0], line[-1]
        ends = "from " + along(axis, [first, last], " to ").partition(" ")[2]
        for name in self.grid.paired * (axis == "nodes"):
            if first.settings.get(name) != last.settings.get(name):
                values = [cell.settings.get(name) for cell in line]
                ends += f" and from {name} = {_describe_course(values)}"
        return repr([first.row[key] for key in ("nodes", "loss_ratio") if key != axis]), ends

    def _contests(self, rivals: Sequence[Cell]) -> Iterator[Sentence]:
        """If each of a few protocols has two variants, these are compared with each other first.
        A pair that shows no difference must not displace the ranking, which may show one."""
        pairs = group(rivals, lambda cell: cell.row["protocol"])
        has_pairs = 1 < len(pairs) <= wording.NAMED and all(len(pair) == 2 for pair in pairs)
        unclear = []
        for pair in pairs * has_pairs:
            one, other = (cell.row for cell in pair)
            results = {each.test(one, other, len(pairs)) for each in self.fair_measures(pair)}
            if results <= {CHANCE}:
                unclear += [replace(s, rank=FURTHER_FINDING) for s in self._pair(pair, len(pairs))]
            else:
                yield from self._pair(pair, len(pairs))
        yield from self._rank_rivals(rivals)
        yield from unclear

    def _rank_rivals(self, rivals: Sequence[Cell]) -> Iterator[Sentence]:
        for position, measure in enumerate(self.measures):
            cells = [cell for cell in rivals if measure.applies(cell.row)]
            if len(cells) == 2:
                yield from self._pair(cells)
                return
            if len(cells) > 2 and self._can_rank(measure, cells):
                yield from self._ranking(
                    measure, cells, FURTHER_FINDING if position > 1 else FINDING
                )

    def compare(self, cells: Sequence[Cell], tests: int) -> list[Sentence]:
        """Sentences on two cells that a user has chosen. They are one of so many `tests`."""
        found = [*self._pair(cells, tests)]
        if tests == 1 and not any(each.rank == FINDING for each in found):
            return [*self._plain_results(cells), *found]
        return found

    def fair_measures(self, cells: Sequence[Cell]) -> list[Measure]:
        """The measures in which these cells can be ranked."""
        has_figures = all(cell in self.cells for cell in cells)
        return [each for each in self.measures if has_figures and self._can_rank(each, cells)]

    def _pair(self, cells: Sequence[Cell], tests: int = 1) -> Iterator[Sentence]:
        """The sentence on two rivals, if they can be compared. It is one of so many `tests`."""
        one, other = (cell.row for cell in cells)
        measures = self.fair_measures(cells)

        def test(measure: Measure) -> str:
            if gap := self.gaps.get((measure.figure.metric, one["nodes"])):
                return CLEAR if gap.low * gap.high > 0 else CHANCE
            return measure.test(one, other, tests)

        rivals = dict(zip(self.grid.names(cells, in_full=True), (one, other), strict=True))
        if not measures or len(rivals) < 2:
            return
        first = measures[0]
        is_main = first is self.measures[0]
        if not is_main and test(first) != CLEAR:
            return
        if wordings := _comparisons.describe_pair(measures, rivals, test):
            if test(first) == CHANCE:
                # The load of a saturated run gets more exact with more rounds.
                more = 0 if figures.is_saturated([one]) else _count_more_runs(first, one, other)
                advice = [f"{wordings[0]}; about {more:,} more runs of each would decide"]
                doubt = _describe_doubt(first, [one, other])
                wordings = advice * (more > 1) + [text + doubt for text in wordings]
            yield self._sentence(FINDING if is_main else SECOND_FINDING, wordings, cells)

    def _ranking(self, measure: Measure, cells: Sequence[Cell], rank: int) -> Iterator[Sentence]:
        rivals = dict(zip(self.grid.names(cells), (cell.row for cell in cells), strict=True))
        rows, is_main = [*rivals.values()], measure is self.measures[0]
        doubt = _describe_doubt(measure, rows)
        wordings = _comparisons.describe_ranking(measure, rivals, is_main=is_main, doubt=doubt)
        protocols = {row["protocol"] for row in self.rows}
        total = max(len(cells), len(self.grid.rivals(self.grid.cells)))
        kind = "protocols" if len(protocols) >= total else "variants"
        among = f"among {f'{len(cells)} of ' * (len(cells) < total)}the {total} {kind}"
        conditions = _commas(self._conditions(cells), among)
        if wordings:
            yield Sentence(rank, wordings, conditions, rows, may_continue=True)

    def _can_rank(self, measure: Measure, cells: Sequence[Cell]) -> bool:
        """Under the same faults, a rival that lost fewer hosts or met fewer faults would win by
        that."""
        rows = [cell.row for cell in cells]
        tasks = {
            (row.get("faults"), (figures.removed(row), _measures.late_fault_count(row, self.shown)))
            for row in rows
        }
        is_level = len(tasks) == len(dict(tasks)) or self.shown.topic is figures.MEMBERS
        return is_level and all(map(measure.applies, rows)) and measure.is_fair(rows)

    # Which cells a sentence is about

    def _sentence(self, rank: int, wordings: Sequence[str], cells: Sequence[Cell]) -> Sentence:
        if self.grid.paired:  # a paired setting without its size would seem to be the cause
            return Sentence(rank, wordings, self._conditions(cells), [cell.row for cell in cells])
        size = f" {cells[0].row['nodes']:,} hosts"
        conditions = self._conditions(cells, but=["nodes"] * all(size in text for text in wordings))
        wordings = [text for text in wordings if not (size in text and size in conditions)]
        return Sentence(rank, wordings, conditions, [cell.row for cell in cells])

    def _conditions(self, cells: Sequence[Cell], but: Sequence[str] = ()) -> str:
        """A load means nothing without the size, so that is named even if all rows have it."""
        return self.grid.conditions(cells, but, with_size=not self.shown.time)


def _describe_course(values: Sequence[Any]) -> str:
    """`0 to 8`, or `0 via 300 to 8` if the values in the middle do not lie between the ends."""
    first, *middle, last = map(_settings.value_words, values)
    is_numeric = all(type(value) in (int, float) for value in values)
    if not middle or (is_numeric and [*values] in (sorted(values), sorted(values, reverse=True))):
        return f"{first} to {last}"
    return f"{first} via {' and '.join(middle)} to {last}"


def _describe_doubt(measure: Measure, unclear: Sequence[Row]) -> str:
    """A clause that says that the `unclear` rows have too few runs to show much; otherwise ""."""
    if figures.is_saturated(unclear):  # their samples are batches of rounds
        batches = max(measure.figure.mean(row).runs for row in unclear)
        return "; so few rounds show only large differences" * (batches < _FEW_RUNS)
    runs = max(map(healthy, unclear), default=0)
    return f"; {runs} runs show only large differences" * (1 < runs < _FEW_RUNS)


def _count_more_runs(measure: Measure, one: Row, other: Row) -> int:
    """How many more runs of each would decide whether two rows differ or are alike."""
    means = [measure.tested_figure([one, other]).mean(row) for row in (one, other)]
    gap = means[1].less(means[0])
    low, high = gap.estimate.interval(1 - measure.alpha)
    margin = _measures.ALIKE * min(mean.value for mean in means)
    return estimates.extra_runs_to_decide(gap.runs, gap.value, (high - low) / 2, margin)


def _coverage_may_be_chance(worst: Row, best: Row, shown: figures.Figures) -> bool:
    """By Welch's test on the shares, and by Fisher's exact test on the runs that reached all hosts.
    The first one overlooks a difference if a few runs missed many hosts."""
    assert shown.topic is not None
    share = figures.figure(shown.topic.metric)
    is_level = worst["nodes"] == best["nodes"] and worst.get("faults") == best.get("faults")
    result = _measures.test(share.mean(worst), share.mean(best), 0.05)
    is_lower = is_level and shown.share(worst) < shown.share(best)
    if not is_lower or result in (CLEAR, _measures.UNTESTED):
        return False
    if shown.topic is not figures.SINGLE or "runs_reaching_all" not in best:
        return True
    runs, others = healthy(best), healthy(worst)
    complete = best["runs_reaching_all"] + worst["runs_reaching_all"]
    ways = sum(
        math.comb(runs, own) * math.comb(others, complete - own)
        for own in range(best["runs_reaching_all"], min(runs, complete) + 1)
    )
    return ways / math.comb(runs + others, complete) > 0.025


def _join(*words: str) -> str:
    return " ".join(filter(None, words))


def _commas(*phrases: str) -> str:
    return ", ".join(filter(None, phrases))
