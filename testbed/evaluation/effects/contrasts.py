"""Tests how each measure changes along a series of cells, or between two protocols.

A ratio, a growth rate or a peak is stated only if it is statistically significant. For each
measure, Holm's procedure corrects for the multiple comparisons along one setting.

A *measure* is a metric that has a column in the results table. An `axis` is a varied setting, and a
`line` is the series of cells along it, or the comparison of those cells. Its *ends* are its first
and last cell.
"""

import math
from collections.abc import Sequence
from dataclasses import dataclass, replace
from functools import cached_property

from testbed.analysis.stats import estimates, growth_classes, growth_tests
from testbed.evaluation.effects import comparability, compared_measures
from testbed.evaluation.effects.axes import BY_PROTOCOL, Grid, TableCell, group_by
from testbed.evaluation.effects.compared_measures import (
    COVERAGE,
    NOT_SIGNIFICANT,
    SAME,
    SIGNIFICANT,
    UNTESTED,
    Measure,
)
from testbed.evaluation.rows import figures
from testbed.experiment.expect.growth_laws import CONSTANT
from testbed.verdicts.verdict import ALPHA

HIGHER, LOWER = "higher", "lower"
_EXTREMES = ("dip", "peak")
NOT_COMPARABLE, NO_TEST, UNRELIABLE, FLAT = "not comparable", "no test", "in doubt", "flat"


@dataclass(frozen=True)
class MeasureEffect:
    """The change of one measure in one comparison."""

    measure: Measure
    cells: Sequence[TableCell] = ()
    """The two ends, and any peak and dip between them. Empty if there is nothing to compare."""
    result: str = UNTESTED
    tests: int = 1
    """The number of tests that share the measure's error rate."""
    shape: str = ""
    """The shape of the series in words: a growth rate, or the position of a peak or a dip. If
    `cells` is empty, the reason why nothing was tested."""
    part: str = ""
    """The range that `cells` cover, such as "from 8 to 32 hosts", if that is only a part of the
    series; otherwise ""."""
    cells_with_endpoints: Sequence[TableCell] = ()
    """If `part` is set, the `cells` together with the ends of the whole series. Their means are
    shown, because the comparison's heading names the whole range."""
    untestable: Sequence[TableCell] = ()
    """If `cells` is empty, the cells whose means are shown although they cannot be tested."""

    @property
    def shown(self) -> Sequence[TableCell]:
        return self.cells or self.untestable

    @property
    def values(self) -> list[float]:
        return [self.measure.value(cell.row) for cell in self.cells]

    @property
    def is_constant(self) -> bool:
        covers_series = bool(self.cells) and not self.part
        return covers_series and all(math.isclose(x, self.values[0]) for x in self.values)

    @property
    def ratio(self) -> float:
        """The last mean divided by the first one; NaN if there is none, or the first is 0."""
        return self.values[-1] / self.values[0] if self.cells and self.values[0] else math.nan

    @property
    def verdict(self) -> str:
        """The result in a word: `higher`, `lower`, `peak`, `dip`, `alike` (equivalent), `open`
        (not significant), or `none` without a test."""
        if self.result != SIGNIFICANT:
            return {SAME: "alike", NOT_SIGNIFICANT: "open", UNTESTED: "none"}[self.result]
        rises = self.values[1] > self.values[0]
        return (_EXTREMES if len(self.cells) > 2 else (LOWER, HIGHER))[rises]

    @property
    def interval(self) -> tuple[float, float]:
        """Fieller's confidence interval for `ratio`, at the level of the test. It is NaN if there
        is no test or ratio, if a mean has no interval, or if the measure is a coverage (such as the
        fraction of hosts reached)."""
        if self.result == UNTESTED or math.isnan(self.ratio) or self.measure.kind == COVERAGE:
            return math.nan, math.nan
        ends = [self.measure.figure.mean(self.cells[at].row).estimate for at in (0, -1)]
        if not all(math.isfinite(each.se) for each in ends):  # no standard error is known
            return math.nan, math.nan
        low, high = estimates.combine([-1.0, 1.0], ends).interval(self.level)
        means, variances = [self.values[0], self.values[-1]], [each.se**2 for each in ends]
        return compared_measures.compute_ratio_interval(means, variances, (high - low) / 2)

    @property
    def level(self) -> float:
        """The confidence level of the test, after the correction for multiple comparisons."""
        return 1 - self.measure.alpha / self.tests

    @property
    def is_significant_alone(self) -> bool:
        """Whether only the correction for multiple comparisons makes the difference insignificant,
        so that the table's 95% intervals may seem to contradict the test."""
        if self.result != NOT_SIGNIFICANT or not self.cells:
            return False
        alone = replace(self.measure, alpha=ALPHA)
        return alone.test(self.cells[0].row, self.cells[-1].row) == SIGNIFICANT


@dataclass(frozen=True, eq=False)
class CellComparison:
    """One comparison: a protocol along a setting, or against another protocol."""

    axis: str
    cells: Sequence[TableCell]
    name: str
    span: str
    """What was varied or compared, in words: `from 8 to 64 hosts`, or `against push`."""
    conditions: str
    effects: Sequence[MeasureEffect]
    is_typical: bool
    """Whether the other settings have their typical values: the largest size, and the middle value
    of any other numeric setting."""

    @property
    def heading(self) -> str:
        return ", ".join(filter(None, [self.span, self.conditions]))

    @cached_property
    def between_ends(self) -> CellComparison:
        """This comparison with each effect taken between its first and last cell."""
        ends, effects = [self.cells[0], self.cells[-1]], [*self.effects]
        for index, effect in enumerate(effects):
            if effect.part or effect.verdict in _EXTREMES:
                end_to_end = _find_effect(effect.measure, self.axis, ends, effect.tests)
                are_ends_alike = end_to_end.result == SAME  # but the middle cells differ
                effects[index] = (
                    replace(end_to_end, result=NOT_SIGNIFICANT) if are_ends_alike else end_to_end
                )
        return replace(self, effects=effects)


def compare_cells(
    grid: Grid,
    measures: Sequence[Measure],
    axis: str,
    compared: Sequence[Sequence[TableCell]],
    kind: str = "",
) -> list[CellComparison]:
    """Returns a tested comparison for each list of cells in `compared`: a series along `axis`, or a
    pair of protocols. `kind` names the kind of run, and is appended to the conditions."""
    columns = [find_effects(measure, axis, compared) for measure in measures]
    # A load means nothing without the size, so that is named even if all rows have it.
    with_size = (
        len({c.row["nodes"] for c in grid.cells}) > 1 or measures[0].kind == compared_measures.LOAD
    )
    lines = [
        CellComparison(
            axis,
            cells,
            *grid.describe(axis, cells),
            f"{grid.conditions(cells, with_size=with_size)} {kind}".strip(),
            effects,
            grid.is_typical(cells),
        )
        for cells, *effects in zip(compared, *columns, strict=True)
    ]
    lines = _drop_implied_comparisons(lines)
    return [line for group in group_by(lines, lambda line: line.heading) for line in group]


def find_effects(
    measure: Measure, axis: str, compared: Sequence[Sequence[TableCell]]
) -> list[MeasureEffect]:
    """Tests one measure in each list of cells, with Holm's correction."""
    tests, previous_tests = len(compared), -1
    # After each significant result, the remaining tests divide the error rate among themselves.
    while tests != previous_tests:
        effects = [_find_effect(measure, axis, cells, tests) for cells in compared]
        undecided = sum(effect.result in (NOT_SIGNIFICANT, SAME) for effect in effects)
        tests, previous_tests = min(tests, max(1, undecided)), tests
    return effects


def _drop_implied_comparisons(lines: Sequence[CellComparison]) -> list[CellComparison]:
    """Drops redundant comparisons along a non-numeric setting. If its values are A, B and C, then
    B against C is dropped, unless it differs significantly in a measure in which neither A against
    B nor A against C does."""
    ends = {line.cells[-1] for line in lines}
    from_first = {line.cells[-1]: line for line in lines if line.cells[0] not in ends}

    def find_significant_measures(*lines: CellComparison) -> set[Measure]:
        return {
            each.measure for line in lines for each in line.effects if each.result == SIGNIFICANT
        }

    return [
        line
        for line in lines
        if line.axis == BY_PROTOCOL
        or not from_first.keys() >= {*line.cells}
        or find_significant_measures(line)
        - find_significant_measures(*map(from_first.__getitem__, line.cells))
    ]


def _find_effect(
    measure: Measure, axis: str, line: Sequence[TableCell], tests: int
) -> MeasureEffect:
    cells = [cell for cell in line if measure.applies(cell.row)]
    rows = [cell.row for cell in cells]
    if len(cells) < 2 or not measure.is_comparable(rows):
        return _make_untested_effect(measure, line)
    result = measure.test(rows[0], rows[-1], tests)
    if axis == BY_PROTOCOL and not comparability.faults_struck_equally(rows, measure.shown):
        result = UNTESTED
    effect = MeasureEffect(measure, [cells[0], cells[-1]], result, tests)
    if len(cells) > 2:
        effect = _find_series_shape(effect, axis, cells)
    if (effect.cells[0], effect.cells[-1]) != (line[0], line[-1]):
        first, last = (effect.cells[at].label(axis) for at in (0, -1))
        shown = [*dict.fromkeys([line[0], *effect.cells, line[-1]])]
        part = f"from {first} to {last}" + (" hosts" if axis == "nodes" else "")
        effect = replace(effect, part=part, cells_with_endpoints=shown)
    return effect


def _make_untested_effect(measure: Measure, line: Sequence[TableCell]) -> MeasureEffect:
    """Returns an effect that only shows the means of the ends and of any extreme between them, with
    the reason why there is no test."""
    # An obstacle is the reason why a row has no mean to show.
    cells_with_mean = [cell for cell in line if not measure.obstacle(cell.row)]
    if not cells_with_mean:
        return MeasureEffect(measure, shape=max(measure.obstacle(cell.row) for cell in line))
    ends = (line[0], line[-1])
    extremes = (
        pick(cells_with_mean, key=lambda cell: measure.value(cell.row)) for pick in (min, max)
    )
    extremes_found = [
        cell
        for cell in extremes
        if all(measure.is_large(cell.row, end.row) for end in ends if end in cells_with_mean)
    ]
    shown = [cell for cell in line if cell in (*ends, *extremes_found)]
    is_biased = any(measure.is_biased(cell.row) for cell in line)
    reason = max(measure.obstacle(c.row) for c in shown) or (UNRELIABLE if is_biased else NO_TEST)
    is_comparable = measure.is_comparable(
        [cell.row for cell in cells_with_mean if not measure.is_biased(cell.row)]
    )
    return MeasureEffect(
        measure, shape=reason if is_comparable else NOT_COMPARABLE, untestable=shown
    )


def _find_series_shape(ends: MeasureEffect, axis: str, cells: Sequence[TableCell]) -> MeasureEffect:
    """Returns the effect of a whole series, which may be a peak, a growth rate, or a change in only
    a part."""
    tests = ends.tests * (len(cells) - 2)
    peak_or_dip, may_have_extreme = _find_peak_or_dip(ends, axis, cells, tests)
    return (
        peak_or_dip
        or _find_partial_change(ends, cells, 2 * tests)
        or _find_growth_rate(ends, axis, cells, may_have_extreme=may_have_extreme)
        or _find_deviating_middle(ends, cells)
        or ends
    )


def _compare_if_large(measure: Measure, one: TableCell, other: TableCell, tests: int) -> str:
    """Returns the result of the test of two cells; `SAME` if their means are close."""
    is_large = measure.is_large(one.row, other.row)
    return measure.test(one.row, other.row, tests) if is_large else SAME


def _find_peak_or_dip(
    ends: MeasureEffect, axis: str, cells: Sequence[TableCell], tests: int
) -> tuple[MeasureEffect | None, bool]:
    """Returns two values. The first is the effect with a significant or untestable peak or dip, or
    None if the series has none. The second says whether a test for a peak or dip was
    inconclusive."""
    measure, (first, *middle, last) = ends.measure, cells

    def get_mean(cell: TableCell) -> float:
        return measure.value(cell.row)

    extremes_found: dict[TableCell, str] = {}
    untested: list[TableCell] = []
    may_have_extreme = False
    for word, pick in (("peak", max), ("dip", min)):
        extreme, nearer_end = pick(cells, key=get_mean), pick(first, last, key=get_mean)
        if (result := _compare_if_large(measure, extreme, nearer_end, tests)) == SIGNIFICANT:
            extremes_found[extreme] = f"{word} at {extreme.label(axis)}"
        elif result == UNTESTED:
            untested.append(extreme)
        may_have_extreme |= result == NOT_SIGNIFICANT
    if extreme_cells := [cell for cell in middle if cell in extremes_found]:
        shape = " and ".join(extremes_found[cell] for cell in extreme_cells)
        return replace(
            ends, cells=[first, *extreme_cells, last], result=SIGNIFICANT, shape=shape
        ), may_have_extreme
    if untested:
        return replace(ends, cells=[first, untested[0], last], result=UNTESTED), may_have_extreme
    return None, may_have_extreme


def _find_partial_change(
    ends: MeasureEffect, cells: Sequence[TableCell], tests: int
) -> MeasureEffect | None:
    """Returns a significant change between an end and a middle cell, if the two ends show none."""
    first, *middle, last = cells
    # The variance at one end may hide a change that a middle cell reveals.
    if ends.result in (NOT_SIGNIFICANT, SAME):
        parts = [*([first, cell] for cell in middle[::-1]), *([cell, last] for cell in middle)]
        for one, other in parts:
            if _compare_if_large(ends.measure, one, other, tests) == SIGNIFICANT:
                return replace(ends, cells=[one, other], result=SIGNIFICANT, tests=tests)
    return None


def _find_growth_rate(
    ends: MeasureEffect, axis: str, cells: Sequence[TableCell], *, may_have_extreme: bool
) -> MeasureEffect | None:
    """Returns the effect with its growth rate, or as flat, if a series of sizes shows either."""
    measure = ends.measure
    # The field "laws" holds the growth rates that the user claims.
    claims = [each for cell in cells for each in cell.row.get("laws", ())]
    claims = [each for each in claims if each["metric"] == measure.figure.metric]
    # "blocks" says why a claim can get no verdict, and "doubts" why it cannot be confirmed.
    # "unfired_timer" names a timer of the protocol that was not due during the runs.
    is_unreliable = any(
        each["blocks"] or each["doubts"] or each["unfired_timer"] for each in claims
    )
    may_have_growth_rate = not is_unreliable if claims else ends.result != UNTESTED
    if not may_have_growth_rate or axis != "nodes" or measure.kind == COVERAGE:
        return None
    means = {cell.row["nodes"]: measure.figure.mean(cell.row).estimate for cell in cells}
    rate = growth_tests.choose_law_for_table(
        means, is_claimed=bool(claims), is_saturated=figures.is_saturated([cells[0].row])
    )
    if (ends.result == SIGNIFICANT or claims) and rate and rate != CONSTANT:
        growth = growth_classes.Growth(means)
        relation = "at most" if growth.is_only_bounded_by_log else "like"
        return replace(ends, result=SIGNIFICANT, shape=f"{relation} {growth.law}")
    # All sizes together can show a constant, although the two ends alone vary too much.
    is_close = not (may_have_extreme or measure.is_large(cells[0].row, cells[-1].row))
    return replace(ends, shape=FLAT) if rate == CONSTANT and is_close else None


def _find_deviating_middle(ends: MeasureEffect, cells: Sequence[TableCell]) -> MeasureEffect | None:
    """Returns the effect with the middle cell that is farthest from the first. That is needed only
    if the two ends are alike, but some middle cell may differ from them; otherwise it returns
    None."""
    measure, (first, *middle, last) = ends.measure, cells
    deviating = [cell for cell in middle if measure.test(first.row, cell.row) != SAME]
    if not (deviating and (ends.result == SAME or ends.is_constant)):
        return None
    farthest = max(
        deviating, key=lambda cell: abs(measure.value(cell.row) - measure.value(first.row))
    )
    result = NOT_SIGNIFICANT if ends.result == SAME else ends.result
    return replace(ends, cells=[first, farthest, last], result=result)
