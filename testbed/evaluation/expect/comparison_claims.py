"""Tests the comparisons that a user claims, such as `traffic <= 0.7 * push`.

Each protocol gets a verdict. The only input is the summary row of each cell, so sweeps, scripts and
stored results share this code. `stats/ratio_tests.py` has the statistical test. It needs a fixed
sample size, so each pair of cells is tested only at planned numbers of runs. These interim analyses
are called *looks*, and `bounds/looks.py` plans them.

A `Bound` is the parsed claim, and an *entry* is its record in a cell's row. `Evidence` holds a
cell's row, entry and name. An *obstacle* (a `Flaw`) is a reason why no verdict can be given. A
*remedy* (a `Change`) is advice on how to decide an open claim. A `Side` is one of the two compared
means, with separate standard errors below it (`down`) and above it (`up`).
"""

import math
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, replace
from functools import cache
from typing import Any

from testbed.analysis.metrics.registry import traits
from testbed.analysis.queries import cell_choice
from testbed.analysis.stats import ratio_tests
from testbed.analysis.stats.estimates import Estimate, Interval, Proportion, combine
from testbed.analysis.stats.ratio_tests import PairTest, Side
from testbed.evaluation.effects import baseline_choice, chosen_metrics, compared_measures, contrasts
from testbed.evaluation.effects.axes import BY_PROTOCOL, Grid, TableCell, group_by
from testbed.evaluation.effects.comparability import EQUIVALENCE_MARGIN, choose_coverage
from testbed.evaluation.expect import series_obstacles, unequal_sides
from testbed.evaluation.expect.series_obstacles import Evidence
from testbed.evaluation.rows import cell_row, figures, row_settings, run_kinds
from testbed.evaluation.rows.cell_row import Row
from testbed.evaluation.rows.cell_summary import CONFIDENCE_LEVEL
from testbed.experiment.expect.bound import Bound, list_limits
from testbed.spelling import MAX_NAMED, join_words
from testbed.verdicts.advice import more_runs, remedy_text
from testbed.verdicts.advice.remedies import Change, exceed_recorded_runs
from testbed.verdicts.advice.remedy_text import RemedyWriter
from testbed.verdicts.bounds import looks
from testbed.verdicts.bounds.flaws import IGNORED_RATES, Bias, Flaw
from testbed.verdicts.bounds.looks import Look
from testbed.verdicts.verdict import ALPHA, BOUND, Finding, Verdict, decide

_UNDECIDED = PairTest(1.0, 1.0)
_MAX_FACTOR = 8
"""A remedy multiplies the runs by at most this factor. Another remedy can follow it."""
_MAX_RUNS = 1000
"""If the interval is already narrow and a verdict would need more runs than this, the ratio is
reported as being at the claimed limit."""
_NOT_SIGNIFICANT = "that is not significant at the level that the table's many comparisons require"
_NO_VARIANCE = "so few runs may agree by chance"


@dataclass(frozen=True)
class _Ratio:
    """The mean of a cell, divided by the mean of its baseline."""

    own: Side
    baseline: Side

    @property
    def value(self) -> float:
        own, baseline = self.own.up.value, self.baseline.up.value
        return own / baseline if baseline > 0 else math.inf if own > 0 else math.nan

    def interval(self, level: float) -> Interval:
        """Returns Fieller's interval of the ratio, as `testbed compare` does. The lower end uses
        the errors that reduce the ratio, and the upper end uses those that increase it."""
        if not math.isfinite(self.value):
            return Interval(math.nan, math.nan)
        low, _ = _compute_ratio_interval(self.baseline.up, self.own.down, level)
        _, high = _compute_ratio_interval(self.baseline.down, self.own.up, level)
        return Interval(low, high)


@dataclass(frozen=True)
class _Pair:
    """A cell that a claim is about, compared with its baseline."""

    cells: Sequence[Evidence]
    """The cell, and its baseline if it has one."""
    where: str
    """A phrase that identifies the pair among those of its protocol, such as "with 64 hosts"."""
    obstacle: Flaw | None = None
    ratio: _Ratio | None = None
    test: PairTest = _UNDECIDED
    notes: Sequence[str] = ()

    @property
    def looks(self) -> list[Look]:
        """The look (interim analysis) at which each of its cells is tested."""
        return [_get_look(cell.row) for cell in self.cells]

    @property
    def tests(self) -> int:
        """The Bonferroni factor that corrects for testing the pair at several looks."""
        return round(ALPHA / self.looks[0].alpha)

    @property
    def lacks_runs(self) -> bool:
        """Whether more runs may decide the pair, if it is open."""
        return not self.obstacle or bool(
            self.obstacle.remedy and self.obstacle.remedy.only_adds_runs
        )


def evaluate_comparisons(
    rows: Sequence[Row],
    swept: Sequence[str] = (),
    advise: RemedyWriter = remedy_text.describe_remedy,
) -> list[Verdict]:
    """Returns a verdict for each claimed comparison and each protocol that it is about. `swept`
    names the settings that a sweep varies, and `advise` turns a remedy into text."""
    verdicts = []
    for name in dict.fromkeys(each["bound"] for row in rows for each in row.get("comparisons", ())):
        kinds = run_kinds.select_kinds_with_metric(rows, _find_entry(rows, name)["metric"])
        for kind, kind_rows in kinds.items():
            pairs = _test_at_looks(kind_rows, swept, name)
            results = [
                _evaluate_protocol(protocol_pairs, len(pairs), kind if len(kinds) > 1 else "")
                for protocol_pairs in group_by(pairs, lambda pair: pair.cells[0].row["protocol"])
            ]
            # `repeats` applies to all protocols, so every verdict suggests the largest number.
            repeats = max(
                (each.settings.get("repeats", 0) for _, each in results if each), default=0
            )
            recorded_runs = max(row["runs"] if "looks" in row else 0 for row in kind_rows)
            for verdict, change in results:
                is_more_runs = change and change.only_adds_runs
                change = Change("Add runs", {"repeats": repeats}) if is_more_runs else change
                change = change and exceed_recorded_runs(change, recorded_runs)
                verdicts.append(
                    replace(verdict, remedy=advise(change, kind_rows) if change else "")
                )
    return verdicts


def _test_at_looks(rows: Sequence[Row], swept: Sequence[str], name: str) -> list[_Pair]:
    """Returns each pair of a comparison at the first look that decides it, or else at the last one
    for which both cells have runs."""

    @cache
    def test_pairs(looks_name: str, step: int) -> list[_Pair]:
        tested = [_select_row(row, looks_name, step) for row in rows]
        return [*_make_pairs(Grid(tested, swept), name)]

    pairs = [*test_pairs("", 0)]
    for index, planned in enumerate(pairs):
        for step in range(_count_looks(planned, name)):
            pairs[index] = test_pairs(name, step)[index]
            if min(ratio_tests.join_tests([pairs[index].test], len(pairs))) <= ALPHA:
                break
    return pairs


def _list_looks(row: Row, name: str) -> list[Look]:
    by_name = row.get("looks", {})
    stored = by_name.get(name) or by_name.get("") or [[row["runs"]]]
    return [Look(*fields) for fields in stored]


def _count_looks(pair: _Pair, name: str) -> int:
    """Returns the number of looks for which both cells have runs. It is 0 if a cell has only one
    planned look, or if the cells belong to different points of a sweep (`_point`), because runs
    cannot then be added to both together."""
    rows = [cell.row for cell in pair.cells]
    if len(rows) < 2 or rows[0].get("_point") != rows[1].get("_point"):
        return 0
    by_cell = [_list_looks(row, name) for row in rows]
    return 0 if any(cell_looks[0].is_only for cell_looks in by_cell) else min(map(len, by_cell))


def _select_row(row: Row, name: str, step: int) -> Row:
    """Returns a cell's row as it was at look number `step` of the comparison `name`, or at its last
    look if it has too few runs. The chosen look is stored in the row's field `look`."""
    cell_looks = _list_looks(row, name)
    look = cell_looks[min(step, len(cell_looks) - 1)]
    return cell_row.merge(looks.select_row(row, look), {"look": look})


def _get_look(row: Row) -> Look:
    look: Look = cell_row.get_field(row, "look")
    return look


def _find_entry(rows: Sequence[Row], name: str) -> Mapping[str, Any]:
    """Returns the first entry of a comparison in these rows; an empty one if they have none."""
    entries = (each for row in rows for each in row.get("comparisons", ()))
    return next((each for each in entries if each["bound"] == name), {})


def _make_pairs(grid: Grid, name: str) -> Iterator[_Pair]:
    entries = {cell: entry for cell in grid.cells if (entry := _find_entry([cell.row], name))}
    # "differs_in" lists the settings in which a cell differs from the claim's baseline.
    baselines = [cell for cell, entry in entries.items() if not entry["differs_in"]]
    tested_cells = [cell for cell in entries if cell not in baselines]
    names = dict(zip(grid.cells, _name_cells(grid.cells, ["protocol", *grid.axes]), strict=True))
    partners = {
        cell: baseline_choice.find_baselines(grid, cell, entries[cell]["differs_in"], baselines)
        for cell in tested_cells
    }
    claimed = [[other, cell] for cell in tested_cells for other in partners[cell]]
    significant = (
        _select_significant_pairs(grid, entries[tested_cells[0]]["metric"], claimed)
        if claimed
        else []
    )
    for protocol_cells in group_by(tested_cells, lambda cell: cell.row["protocol"]):
        # A remedy may suggest a claim about reaching only a fraction of the hosts. All cells of the
        # verdict must have reached that fraction.
        lowest_coverage = {
            "min_coverage": min(
                entries[c].get("min_coverage", 0) for c in protocol_cells + baselines
            )
        }
        for cell, where in zip(protocol_cells, _name_cells(protocol_cells, grid.axes), strict=True):
            own = Evidence(cell.row, {**entries[cell], **lowest_coverage}, names[cell])
            choice = cell_choice.parse_choice(Bound(**own.entry["claim"]).baseline)
            expected_baselines = math.prod(len({*choice[key]}) for key in own.entry["differs_in"])
            if len(partners[cell]) < expected_baselines:
                which = "not every" if partners[cell] else "no"
                reason = f"{which} baseline has the same conditions as the runs {names[cell]}"
                yield _Pair([own], where, Flaw(reason))
            for other in partners[cell]:
                against = f" against the runs {names[other]}" if partners[cell][1:] else ""
                cells = [own, Evidence(other.row, entries[other], names[other])]
                yield _test_pair(
                    _Pair(cells, (where + against).strip()),
                    is_significant=[other, cell] in significant,
                )


def _name_cells(cells: Sequence[TableCell], axes: Sequence[str]) -> Iterator[str]:
    """Yields a phrase for each cell, with its values on the axes where cells differ."""
    differing = row_settings.list_differing([cell.settings for cell in cells])
    for cell in cells:
        shown = [axis for axis in axes if axis in differing and axis in cell.settings]
        words = [
            row_settings.format_setting(axis, cell.settings[axis])
            for axis in shown
            if axis != "protocol"
        ]
        protocol = f"of {cell.row['protocol']} " if "protocol" in shown else ""
        yield (protocol + (f"with {', '.join(words)}" if words else "")).strip()


def _find_obstacle(cells: Sequence[Evidence], bound: Bound) -> Flaw | None:
    """Returns why a pair cannot be tested. If either mean is unreliable, the ratio could be wrong
    in both directions, so it can neither support nor refute the claim."""
    obstacle = next(series_obstacles.find_obstacles(cells), None)
    obstacle = obstacle or next(series_obstacles.find_too_few_runs(cells), None)
    if not obstacle and (problems := series_obstacles.list_unreliability_reasons(cells)):
        obstacle = Flaw("; ".join(problems), remedy=series_obstacles.join_remedies(cells))
    if obstacle:
        return Flaw(
            obstacle.reason, remedy=unequal_sides.complete_change(obstacle.remedy, cells, bound)
        )
    return obstacle


def _test_pair(pair: _Pair, *, is_significant: bool) -> _Pair:
    """Returns the pair with its test, or with the obstacle to a test. `is_significant` says whether
    the table finds a significant difference between the two means."""
    cells, bound = pair.cells, Bound(**pair.cells[0].entry["claim"])
    rows = [cell.row for cell in cells]
    if obstacle := _find_obstacle(cells, bound):
        return replace(pair, obstacle=obstacle)
    ratio = _Ratio(*(_measure_side(bound.metric, row) for row in rows))
    if math.isnan(ratio.value):
        reason = f"both are 0 in all runs {pair.where}".strip()
        return replace(pair, obstacle=Flaw(f'{reason}; claim "{bound.metric} = 0" instead'))
    # `most` is the claim's upper limit, if it has one.
    [(_, factor)], upper = list_limits(bound), bound.most is not None

    def compare(own: Side, baseline: Side) -> PairTest:
        one_look = ratio_tests.compute_p_values(
            own, baseline, factor, upper=upper, strict=bound.strict
        )
        return PairTest(*(min(1.0, pair.tests * p) for p in one_look))

    # Virtual time ignores the links' rate limits. A verdict must hold whichever side they would
    # delay.
    own, baseline = (_measure_side(bound.metric, row, is_delayed=True) for row in rows)
    test = PairTest(*map(max, compare(own, ratio.baseline), compare(ratio.own, baseline)))
    if min(compare(ratio.own, ratio.baseline)) <= ALPHA / 2 < min(test):
        return replace(pair, obstacle=IGNORED_RATES)
    # A verdict may imply that the means differ only if the results table also finds that they do.
    if not is_significant:
        is_above = ratio.value > 1
        if (factor >= 1) if is_above else (factor <= 1 and not math.isclose(ratio.value, 1)):
            test = test._replace(**{"p_refute" if is_above == upper else "p_support": 1.0})
    notes = [*unequal_sides.describe_stopping_rules(rows, bound.metric)]
    if biased_side := unequal_sides.find_biased_side(cells, bound):
        biased_row, flaw = biased_side
        is_biased_side_larger = (
            ratio.value > factor if biased_row is rows[0] else ratio.value < factor
        )
        # A bias is harmless only if it understates a mean that is too large anyway. Even then, if
        # the test is inconclusive, removing the bias helps more than further runs.
        if not (flaw.bias is Bias.TOO_LOW and is_biased_side_larger) or (
            min(test) > ALPHA / 2 and flaw.remedy
        ):
            return replace(pair, obstacle=flaw)
        notes.append(flaw.reason)
    return replace(pair, ratio=ratio, test=test, notes=[*dict.fromkeys(notes)])


def _compute_ratio_interval(baseline: Estimate, own: Estimate, level: float) -> tuple[float, float]:
    gap = combine([-1.0, 1.0], [baseline, own])
    half_width = gap.interval(level).high - gap.value
    return compared_measures.compute_ratio_interval(
        [baseline.value, own.value], [baseline.se**2, own.se**2], half_width
    )


def _measure_side(metric: str, row: Row, *, is_delayed: bool = False) -> Side:
    """Returns one side of a comparison, plus the delay that virtual time omits if it `is_delayed`.
    Near 0 or 1, the sample variance of a fraction is unreliable. So its interval is widened to at
    least the binomial interval for 0 events in that many runs."""
    figure = figures.make_figure(metric)
    mean = replace(figure, factor=1.0).mean(row)
    if is_delayed:
        mean = mean.plus(row.get("omitted_delay", {}).get(metric, 0))
    if traits(metric).is_share and mean.is_testable:  # a share is a fraction
        low, high = (mean.low, mean.high) if mean.low <= mean.high else (mean.value, mean.value)
        zero_events_limit = Proportion(0, mean.samples).interval(CONFIDENCE_LEVEL).high
        if low == 0:
            mean = replace(
                mean, low=low, high=max(high, zero_events_limit), binomial_trials=mean.samples
            )
        elif high == 1:
            mean = replace(
                mean, low=min(low, 1 - zero_events_limit), high=high, binomial_trials=mean.samples
            )
    return make_side(mean.times(figure.factor))


def make_side(mean: figures.Mean) -> Side:
    """Converts a mean of the table to one side of a ratio test, with its downward and upward
    errors. The two are unequal for a binomial interval."""
    t_estimate = mean.estimate
    if not mean.binomial_trials:
        return Side(t_estimate, t_estimate, mean.samples)
    t_quantile = Estimate(0.0, 1.0, t_estimate.df).interval(CONFIDENCE_LEVEL).high
    down, up = (
        replace(t_estimate, se=abs(x - mean.value) / t_quantile) for x in (mean.low, mean.high)
    )
    return Side(down, up, mean.samples)


def _select_significant_pairs(
    grid: Grid, metric: str, pairs: list[list[TableCell]]
) -> list[list[TableCell]]:
    """Returns the pairs whose means differ significantly by the table's own test, with its
    correction for multiple comparisons."""
    cells = [cell for cell in grid.cells if figures.has_result(cell.row)]
    pairs = [pair for pair in pairs if all(c in cells and metric in c.row for c in pair)]
    if not pairs:
        return []
    rows = [cell.row for cell in cells]
    summary_figures = figures.choose_summary_figures(rows)
    defaults = compared_measures.choose_measures(rows, summary_figures, has_misses=False)
    columns = chosen_metrics.choose_columns(rows, summary_figures, defaults)
    measure = next(each for each in columns if each.figure.metric == metric)
    in_table = baseline_choice.find_pairs(grid, cells, lambda _: 0)
    family = in_table if all(pair in in_table for pair in pairs) else pairs
    tests = max(each.tests for each in contrasts.find_effects(measure, BY_PROTOCOL, family))
    return [
        [a, b]
        for a, b in pairs
        if measure.test(a.row, b.row, tests) == compared_measures.SIGNIFICANT
    ]


def _evaluate_protocol(
    pairs: Sequence[_Pair], among: int, kind: str
) -> tuple[Verdict, Change | None]:
    """Returns the verdict on one protocol's comparisons with the baseline, and the change that
    would decide it. `among` counts the pairs of all protocols; `kind` names the kind of run."""
    bound = Bound(**pairs[0].cells[0].entry["claim"])
    [(_, factor)] = list_limits(bound)
    supporting, refuting, failing = _split_pairs(pairs, among)
    worst = _find_worst_pair(failing or pairs, bound)
    obstacle = worst.obstacle
    notes = [*worst.notes, *_describe_coverages([worst] if failing else pairs, bound.metric)]
    needing_runs = failing if not refuting and all(pair.lacks_runs for pair in failing) else []
    [verdict] = decide([_make_finding(pairs, worst, needing_runs, among, kind, notes)], {})
    reasons = [f"it holds {_name_pairs(supporting)}"] if supporting and failing else []
    if obstacle:
        return replace(verdict, reasons=(obstacle.reason, *reasons)), obstacle.remedy
    assert worst.ratio is not None
    # Use the confidence level of the test that could decide. If the ratio violates the claim, that
    # is the test for refutation, which is also corrected for the number of pairs.
    tests = worst.tests * (1 if bound.is_met_by(worst.ratio.value) else among)
    level = 1 - (1 - CONFIDENCE_LEVEL) / tests
    low, high = worst.ratio.interval(level)
    change = None if refuting else _choose_more_runs(failing, factor)
    if failing and not (refuting or change):
        reasons.insert(0, "that is at the limit, so claim a looser factor")
    elif change and bound.is_met_by(low) == bound.is_met_by(high):
        reasons.insert(0, _NOT_SIGNIFICANT if low < high else _NO_VARIANCE)
    if failing or len(pairs) == 1:
        ratio_text = _describe_ratio(worst.ratio.value, Interval(low, high), factor, worst.where)
    else:
        ratio_text = _describe_range(pairs, factor, _list_sizes(pairs))
    verdict = replace(verdict, low=low, high=high, level=level, shown=ratio_text, more_runs=0)
    return replace(
        verdict, reasons=tuple(reasons), refutation=ratio_text if refuting else ""
    ), change


def _make_finding(
    pairs: Sequence[_Pair],
    worst: _Pair,
    lacking: Sequence[_Pair],
    among: int,
    kind: str,
    notes: Sequence[str],
) -> Finding:
    """Combines the tests of one protocol's pairs into one test result. The `worst` pair gives the
    measured ratio, and the `lacking` ones are open only for lack of runs. `among` counts the pairs
    of all protocols."""
    cells = [*_index_cells(pairs).values()]
    first, bound = cells[0], Bound(**cells[0].entry["claim"])
    [(_, factor)] = list_limits(bound)
    test = ratio_tests.join_tests([pair.test for pair in pairs], among)
    obstacle, sizes = worst.obstacle, _list_sizes(pairs)
    name = " ".join(filter(None, [first.row["protocol"], kind]))
    runs = sum(cell.row["runs"] for cell in cells)
    omitted_runs = sum(_get_look(cell.row).omitted_runs for cell in cells)
    is_exhausted = any(look.is_last for pair in lacking for look in pair.looks)
    notes = [*notes, *looks.describe_sample(runs, omitted_runs, is_exhausted=is_exhausted)]
    next_runs = {}
    for key, cell in _index_cells([] if is_exhausted else lacking).items():
        if look_runs := _get_look(cell.row).next_runs:
            next_runs[key] = {"next_runs": look_runs}
    details = []
    for key, cell in _index_cells(pairs).items():
        details.append(series_obstacles.describe_cell(cell, name) | next_runs.get(key, {}))
    return Finding(
        claim=BOUND,
        part=first.entry["bound"],
        statement=f"{bound}, on average",
        source="the experiment",
        expected="supported",
        conditions={"protocol": first.row["protocol"], "sizes": sizes},
        predicted=factor,
        measured=None if obstacle else worst.ratio,
        unit="times the baseline",
        margin=Interval(-math.inf, factor)
        if bound.most is not None
        else Interval(factor, math.inf),
        p_support=test.p_support,
        p_refute=test.p_refute,
        no_verdict_reasons=(obstacle.reason,) if obstacle else (),
        notes=tuple(notes),
        runs=runs,
        voided=sum(cell.row["voided"] for cell in cells),
        evidence=first.entry["evidence"],
        clock=first.entry["clock"],
        details=tuple(details),
    )


def _index_cells(pairs: Sequence[_Pair]) -> dict[tuple[int, str], Evidence]:
    """Returns the cells of some pairs by index and name, because each point of a sweep numbers its
    cells from 0. A cell in several pairs is taken at its latest look."""
    latest: dict[tuple[int, str], Evidence] = {}
    for cell in (cell for pair in pairs for cell in pair.cells):
        key = cell.row["cell"], cell.where
        if key not in latest or cell.row["runs"] > latest[key].row["runs"]:
            latest[key] = cell
    return latest


def _list_sizes(pairs: Sequence[_Pair]) -> list[int]:
    return sorted({pair.cells[0].row["nodes"] for pair in pairs})


def _split_pairs(
    pairs: Sequence[_Pair], among: int
) -> tuple[list[_Pair], list[_Pair], list[_Pair]]:
    """Returns three lists: the supporting, the refuting and the failing pairs. The failing pairs
    are the refuting ones or, if there are none, all pairs that do not support the claim."""
    supporting = [
        pair for pair in pairs if ratio_tests.join_tests([pair.test], among).p_support <= ALPHA
    ]
    refuting = [
        pair for pair in pairs if ratio_tests.join_tests([pair.test], among).p_refute <= ALPHA
    ]
    return supporting, refuting, refuting or [pair for pair in pairs if pair not in supporting]


def _find_worst_pair(pairs: Sequence[_Pair], bound: Bound) -> _Pair:
    """Returns the first pair that could not be tested, or else the one whose ratio is the least
    favourable to the claim."""
    for pair in pairs:
        if pair.obstacle:
            return pair
    sign = 1 if bound.most is not None else -1
    return max(pairs, key=lambda pair: sign * pair.ratio.value if pair.ratio else 0)


def _describe_coverages(pairs: Sequence[_Pair], metric: str) -> list[str]:
    """Returns a note on the pair whose two coverages (such as the fractions of hosts reached)
    differ the most; none if all are equal."""
    gaps = {}
    for pair in pairs:
        rows = [cell.row for cell in pair.cells if figures.has_result(cell.row)]
        coverage = choose_coverage(rows)
        # `topic` is the kind of result, and is None if the rows measure no coverage.
        if coverage.topic and rows[1:] and not traits(metric).is_share:
            own, other = (100 * coverage.share(row) for row in rows)
            noun = (
                "failure reports made"
                if coverage.topic is figures.FAILURE_DETECTION
                else "coverage"
            )
            own_percent = figures.format_part_of_whole(own, 100)
            other_percent = figures.format_part_of_whole(other, 100)
            text = f"{own_percent}% against {other_percent}%"
            gaps[abs(own - other)] = f"{noun} {text} {pair.where}".strip()
    return [gaps[max(gaps)]] if any(gaps) else []


def _describe_ratio(ratio: float, interval: Interval, limit: float, where: str) -> str:
    value, *ends = _format_ratios([ratio, *interval], limit)
    text = f"×{value} [{', '.join(ends)}]" if math.isfinite(interval.low) else "the baseline has 0"
    return f"{text} {where}".strip()


def _choose_more_runs(pairs: Sequence[_Pair], factor: float) -> Change | None:
    """Returns a change of `repeats` that is likely to decide these open pairs; None if a ratio is
    so close to the claimed `factor` that no sensible number of runs would."""
    repeats = 0
    for pair in pairs:
        assert pair.ratio is not None
        gaps = ratio_tests.estimate_gaps(pair.ratio.own, pair.ratio.baseline, factor)
        gap = max(gaps, key=lambda gap: gap.se)
        half_width = gap.interval(CONFIDENCE_LEVEL).high - gap.value
        needed = (half_width / gap.value) ** 2 if gap.value else math.inf if half_width else 1
        needed = more_runs.RUN_SAFETY_FACTOR * max(needed, 1)
        runs = max(cell.row["runs"] for cell in pair.cells)
        is_narrow = half_width < EQUIVALENCE_MARGIN * factor * pair.ratio.baseline.up.value
        if is_narrow and needed > _MAX_FACTOR and needed * runs > _MAX_RUNS:
            return None
        wanted = more_runs.scale_settings({"repeats": runs}, min(needed, _MAX_FACTOR))
        repeats = max(repeats, wanted["repeats"])
    return Change("Add runs", {"repeats": repeats}) if repeats else None


def _name_pairs(pairs: Sequence[_Pair]) -> str:
    if len(pairs) > MAX_NAMED:
        return f"in {len(pairs)} other cells"
    return join_words(pair.where for pair in pairs)


def _describe_range(pairs: Sequence[_Pair], factor: float, sizes: Sequence[int]) -> str:
    ratios = sorted(pair.ratio.value for pair in pairs if pair.ratio)
    ends = dict.fromkeys(f"×{each}" for each in _format_ratios([ratios[0], ratios[-1]], factor))
    span = f"over {sizes[0]:,} to {sizes[-1]:,} hosts"
    return f"{' to '.join(ends)}, {span if len(sizes) == len(pairs) else f'in {len(pairs)} cells'}"


def _format_ratios(ratios: Sequence[float], limit: float) -> list[str]:
    """Formats each ratio with two digits, or with three if different ratios would look equal or
    seem to be at the limit."""
    numbers = [*ratios, limit]
    for digits in 2, 3:
        texts = [f"{x:#.{digits}g}".rstrip(".") if 0 < x < 10 else f"{x:,.0f}" for x in numbers]
        if len({*texts}) == len({*numbers}):
            break
    return texts[:-1]
