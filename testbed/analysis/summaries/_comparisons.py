"""Compares cells in words: a trend along a setting, two rivals, or a ranking of several.

Each function returns the wordings of one sentence, from the longest to the shortest, or none if it
has nothing to say. A ratio or a law is stated only if a test has shown the difference.
"""

from __future__ import annotations

import math
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, replace

from testbed.analysis.stats import _growth
from testbed.analysis.summaries import _fitting, _results, figures, wording
from testbed.analysis.summaries._axes import group
from testbed.analysis.summaries._measures import (
    ALIKE,
    CHANCE,
    CLEAR,
    COST,
    LOAD,
    MISTAKES,
    SAME,
    TIME,
    UNTESTED,
    Measure,
)
from testbed.analysis.summaries.figures import Row

_PAIR_CLAUSES = {
    TIME: "{verb} {ratio} as fast",
    LOAD: "put {ratio} as much load on {place}",
    COST: "cost {ratio} as much",
    MISTAKES: "made {ratio} as many mistakes",
}
_UNCLEAR_CLAUSES = {
    TIME: "was not clearly faster",
    LOAD: "did not clearly put less load on {place}",
    COST: "was not clearly cheaper",
    MISTAKES: "did not clearly make fewer mistakes",
}
_RANKING_CLAUSES = {
    TIME: ("was the fastest", "took {ratio} as long"),
    LOAD: ("put the least load on {place}", "{ratio} as much"),
    COST: ("was the cheapest", "cost {ratio} as much"),
    MISTAKES: ("made the fewest mistakes", "{ratio} as many"),
}
"""For the first rival and for the last one."""
_GREW, _FELL, _STAYED, _NO_TREND, _WENT = "grew", "fell", "stayed", "showed no clear trend", "went"
_MAY_GROW, _MAY_FALL = "may have grown", "may have fallen"


@dataclass(frozen=True)
class Trend:
    """What a measure did along one series."""

    verb: str
    rows: Sequence[Row]
    """The rows whose means are stated: the ends, and an extreme between them."""
    ratio: float = math.nan
    """Of the higher end to the lower one, if the verb takes one."""
    extreme: str = ""
    """Where a peak or a dip is: `with fan_out = 2`."""

    @property
    def is_unclear(self) -> bool:
        return self.verb in (_NO_TREND, _MAY_GROW, _MAY_FALL)


def find_trend(
    measure: Measure, rows: Sequence[Row], axis: str, places: Sequence[str], tests: int
) -> Trend:
    """The trend of rows that are sorted along an axis. `places` has the words for each row's value
    on it. A sentence has so many `tests`, one for each series."""
    ends = [rows[0], rows[-1]]
    low, high = sorted(ends, key=measure.value)
    for verb, pick, nearer_end in (("peaked at", max, high), ("dipped to", min, low)):
        at = pick(range(len(rows)), key=lambda position: measure.value(rows[position]))
        result = measure.test(rows[at], nearer_end, tests * max(1, len(rows) - 2))
        if result in (CLEAR, UNTESTED) and _is_large(measure, rows[at], nearer_end):
            return Trend(verb, [rows[0], rows[at], rows[-1]], extreme=places[at])
    result = measure.test(rows[0], rows[-1], tests)
    if axis == "nodes":
        growth = _growth.Growth({row["nodes"]: measure.figure.mean(row).estimate for row in rows})
        if growth.law == _growth.CONSTANT:
            return Trend(_STAYED, sorted(rows, key=measure.value))
        if growth.law in (_growth.LOG, _growth.LINEAR) and result == CLEAR:
            return Trend(growth.words.replace("grows", _GREW), ends)
    ordered = sorted(rows, key=measure.value)
    if result == CLEAR and not _is_large(measure, ordered[0], ordered[-1]):
        return Trend(_STAYED, ordered)
    if result == CLEAR:
        ratio = measure.value(high) / measure.value(low) if measure.value(low) else math.nan
        return Trend(_GREW if high is rows[-1] else _FELL, ends, ratio)
    is_equal = result == UNTESTED and measure.value(ordered[0]) == measure.value(ordered[-1])
    if is_equal or all(measure.test(rows[0], row) == SAME for row in rows[1:]):
        return Trend(_STAYED, ordered)
    # The table's 95% intervals can be apart, although the stricter test here does not decide.
    if result == CHANCE and replace(measure, alpha=0.05).test(low, high) == CLEAR:
        return Trend(_MAY_GROW if high is rows[-1] else _MAY_FALL, ends)
    return Trend(_WENT if result == UNTESTED else _NO_TREND, ends)


def describe_trends(measure: Measure, trends: Mapping[str, Trend]) -> list[str]:
    """`the core's load grew like N for push (17 to 65 packets a round), and stayed at about 4 for
    topology_aware`. `trends` are by the name of their series."""
    terms = {measure.figure.counted(trend.rows) for trend in trends.values()}
    clauses: list[str] = []
    before = ""
    for name, trend in trends.items():
        verb, rest = _describe_trend(measure, name, trend, unit=not clauses or len(terms) > 1)
        if verb == before and rest == f"for {name}":  # the figures are in the verb
            clauses[-1] += f" and {name}"
        else:
            clauses.append(rest if verb == before else f"{verb} {rest}")
        before, _ = _describe_trend(measure, name, trend, unit=len(terms) > 1)
    wordings = [f"{measure.noun} {_fitting.join_clauses(clauses)}"]
    if any(trend.extreme or trend.verb == _WENT for trend in trends.values()):
        return wordings  # these say nothing without their figures
    if any(each.verb == _NO_TREND and _is_large(measure, *each.rows) for each in trends.values()):
        return wordings  # without its figures, it would read as "no effect"
    if any(len({row.get("given_round_s") for row in each.rows}) > 1 for each in trends.values()):
        return wordings  # fewer but longer rounds are not faster, so the unit must stay
    clauses = []
    for alike in group(trends, lambda name: (trends[name].verb, math.isnan(trends[name].ratio))):
        first, names = trends[alike[0]], wording.listed(alike, "variants")
        ratios = [trends[name].ratio for name in alike]
        ends = [] if math.isnan(first.ratio) else [_ratio(min(ratios)), _ratio(max(ratios))]
        ends = [*dict.fromkeys(ends)]
        if measure.kind == TIME and len(alike) == len(trends) and ends:
            change = "slower" if first.verb == _GREW else "faster"
            return [*wordings, f"{names} got {' to '.join(ends)} times {change}"]
        verb = "changed little" if first.verb == _STAYED else first.verb
        clauses.append(
            f"{verb} {'- to '.join(ends)}-fold for {names}" if ends else f"{verb} for {names}"
        )
    return [*wordings, f"{measure.noun} {_fitting.join_clauses(clauses)}"]


def _describe_trend(measure: Measure, name: str, trend: Trend, *, unit: bool) -> tuple[str, str]:
    """What happened, and for whom."""
    first, last = trend.rows[0], trend.rows[-1]
    ends = measure.amounts([first, last], " to ", unit=unit)
    if trend.extreme:
        extreme = measure.amounts(trend.rows[1:2], unit=unit)
        ends = measure.amounts([first, last], " and ", unit=False)
        return f"{trend.verb} {extreme}", f"for {name} {trend.extreme} ({ends} at the ends)"
    if trend.verb == _STAYED:
        is_one = figures.number(measure.value(first)) == figures.number(measure.value(last))
        return f"stayed at {measure.amounts([last], unit=unit) if is_one else ends}", f"for {name}"
    if trend.verb == _WENT:
        return f"went from {ends}", f"for {name}"
    fold = "" if math.isnan(trend.ratio) else f" {_ratio(trend.ratio)}-fold"
    return trend.verb + fold, f"for {name}{_aside(name, ends, 'from')}"


def _aside(name: str, amounts: str, preposition: str) -> str:
    """Figures after a name: in brackets, unless the name ends with one."""
    return f", {preposition} {amounts}" if name.endswith(")") else f" ({amounts})"


def describe_pair(
    measures: Sequence[Measure], rivals: Mapping[str, Row], test: Callable[[Measure], str]
) -> list[str]:
    """`push was 1.2 times as fast as topology_aware, but put 8.5 times as much load on the core`.
    The first measure chooses the subject. The others are stated if they clearly differ."""
    first, *others = measures
    (name, row), (rival_name, rival) = sorted(rivals.items(), key=lambda each: first.value(each[1]))
    result = test(first)
    if result == UNTESTED or (result == CLEAR and not first.value(row)):
        return []

    def clause(measure: Measure, verb: str = "was") -> str:
        own, rivals = measure.value(row), measure.value(rival)
        ratio = "about"
        if test(measure) == CLEAR:
            ratio = _multiple(rivals / own if measure.kind == TIME else own / rivals)
        clauses = _UNCLEAR_CLAUSES if test(measure) == CHANCE else _PAIR_CLAUSES
        return clauses[measure.kind].format(verb=verb, ratio=ratio, place=measure.place)

    def amounts(measure: Measure) -> str:
        before = rival_name if measure is first and not first.purpose else ""
        return _aside(before, measure.amounts([row, rival], " against "), "at")

    clear = [
        each
        for each in others
        if test(each) == CLEAR and _is_large(each, row, rival)
        if each.value(rival) and each.value(row)
    ]
    further: list[str] = []
    was_better = result == CLEAR
    for each in clear:
        is_better = each.value(row) < each.value(rival)
        joint = "and" if is_better == was_better and (further or result == CLEAR) else "but"
        further.append(f", {joint} {clause(each)}{each.purpose}{amounts(each)}")
        was_better = is_better
    against = f" {'than' if result == CHANCE else 'as'} {rival_name}{first.purpose}"
    full = brief = f"{name} {clause(first)}{against}"
    if first.kind == TIME and not row.get("only_detects"):
        did, rival_did = (_results.achievement(each, first.shown) for each in (row, rival))
        full = f"{name} {clause(first, did)}{against}" if did == rival_did else brief
    wordings = [
        full + amounts(first) + "".join(further),
        brief + amounts(first) + "".join(further),
        brief + amounts(first) + "".join(further[:1]),
        *(brief + each for each in further[:1]),
        brief + amounts(first),
    ]
    return [*dict.fromkeys(wordings)]


def describe_ranking(
    measure: Measure, rivals: Mapping[str, Row], *, is_main: bool, doubt: str
) -> list[str]:
    """`tree was the cheapest (1 message a host), and rumor cost 20 times as much`. Without a
    winner it still names the first and the last, so that a tie hides no loser. That none differs is
    said only of the measure that `is_main`, and with the `doubt` unless all means are equal."""
    names = sorted(rivals, key=lambda name: measure.value(rivals[name]))
    best, *others = (rivals[name] for name in names)
    # Any of the rivals could come first by chance, but each only in one direction.
    results = [measure.test(best, row, math.ceil(len(names) / 2)) for row in others]
    ends = measure.amounts([best, others[-1]], " to ")
    if set(results) == {CLEAR} and measure.value(best):
        won, lost = _RANKING_CLAUSES[measure.kind]
        ratio = _multiple(measure.value(others[-1]) / measure.value(best))
        won = won.format(place=measure.place) + measure.purpose
        winner = f"{names[0]} {won} ({measure.amounts([best])})"
        return [f"{winner}, and {names[-1]} {lost.format(ratio=ratio)}", winner]
    if not {CLEAR, UNTESTED} & set(results):
        doubt *= measure.value(best) != measure.value(others[-1])
        return [f"{measure.noun} did not clearly differ ({ends}){doubt}"] * is_main
    tie = ", without a clear winner" * bool({SAME, CHANCE} & set(results))
    lowest, highest = measure.amounts([best]), measure.amounts(others[-1:], unit=False)
    if measure.figure.counted([best]) != measure.figure.counted(others[-1:]):
        highest = measure.amounts(others[-1:])
    # Without the names, a tie beside a wide range would read as if no rival were ahead, and a
    # second range as if it had the rivals of the first one.
    spreads = f"{lowest} for {names[0]} to {highest} for {names[-1]}{tie}", ends
    return [f"{measure.noun} ranged from {spread}" for spread in spreads[: 1 + is_main]]


def _is_large(measure: Measure, one: Row, other: Row) -> bool:
    low, high = sorted(map(measure.value, (one, other)))
    return high > (1 + ALIKE) * low


def _ratio(ratio: float) -> str:
    """With two digits, or with more if it would look like 1."""
    return figures.numbers([ratio, 1])[0]


def _multiple(ratio: float) -> str:
    """`2.6 times`, or `12%`."""
    return f"{_ratio(ratio)} times" if ratio > 1 else f"{figures.numbers([100 * ratio, 100])[0]}%"
