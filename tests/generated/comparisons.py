"""Checks the sentences of a headline that compare cells: trends, two rivals, and rankings.

A short wording has no unit. It is then true if it is true of one of the metrics that it may mean.
"""

from __future__ import annotations

import math
import re
from collections.abc import Callable, Iterable, Sequence
from functools import partial
from statistics import fmean

from tests.generated import tables
from tests.generated.figures import (
    check_numbers,
    check_unclear,
    is_below,
    is_clearly_below,
    is_whole,
    numbers_in,
)
from tests.generated.recount import Cell
from tests.generated.screen import NUMBER, Untrue, number, require

Samples = Sequence[Sequence[float]]
"""The values of the runs of each cell."""

NAME = r"[a-z_]+(?: \([^\d)][^)]*\))?"
NAMES = rf"{NAME}(?:(?:, | and ){NAME})*"
TERMS = rf" (?:{tables.UNTIL}|\([\w, ()=.]+ only {tables.UNTIL}\))"
TIMES = {
    ("residue", "round"): ("rounds_to_all", 1),
    ("residue", "ms"): ("seconds_to_all", 1e3),
    ("delivery_ratio", "round"): ("t_last", 1),
    ("delivery_ratio", "ms"): ("seconds_to_last", 1e3),
    ("outdated", "round"): ("rounds_to_agreement", 1),
    ("noticed", "second"): ("seconds_to_last_notice", 1),
}
COSTS = {
    "messages? a host": ("traffic", 1),
    "kB a host(?: and multicast)?": ("sent_bytes", 1e-3),
    "packets? a multicast through the core": ("core_packets_per_multicast", 1),
    "messages? an operation": ("msgs_per_op", 1),
    "false convictions? a run": ("false_convictions", 1),
}
LOADS = {
    ("the core", "round"): ("core_packets_per_round", "core_crossings_per_round"),
    ("the core", "multicast"): ("core_packets_per_multicast",),
    ("the busiest link", "round"): ("busiest_link_packets_per_round",),
    ("the busiest router", "round"): ("busiest_router_packets_per_round",),
    ("the busiest switch", "round"): ("busiest_router_packets_per_round",),
}
PLACE = "the (?:core|busiest (?:link|router|switch))"
NOUN = (
    "the time to (?:reach all (?:live )?hosts|the last receiver|agreement|detect a failure)"
    f"|{PLACE}'s load|the cost|the number of mistakes"
)
UNIT = (
    rf"(?: (?:rounds?|ms|seconds?|{'|'.join(COSTS)}|packets? a (?:round|multicast))(?:{TERMS})?)?"
)
RATIO = rf"(?:{NUMBER} times|{NUMBER}%|about)"
DOUBT = (
    r"(?:; (?:\d runs|so few rounds) show only large differences"
    rf"|; about {NUMBER} more runs of each would decide)?"
)
SERIES = rf"(?:\d+ variants|{NAMES})"

VERB = (
    rf"(?:grew|fell)(?: {NUMBER}(?:- to {NUMBER})?-fold| like (?:log )?N| no faster than log N)?"
    rf"|showed no clear trend|may have (?:grown|fallen)|changed little"
    rf"|(?:stayed at|went from|peaked at|dipped to) {NUMBER}(?: to {NUMBER})?{UNIT}"
)
ENDS = rf"{NUMBER} to {NUMBER}{UNIT}"
TREND = (
    rf"(?:(?:{NOUN}) (?:{VERB}) for .+|{SERIES} got {NUMBER}(?: to {NUMBER})? times \w+er{DOUBT})"
)
RANKING = (
    rf"(?:(?:{NOUN}) (?:ranged from|did not clearly differ) .+"
    rf"|{NAME} (?:was the \w+est|put the least load on {PLACE}|made the fewest mistakes) \(.+)"
)
MAY_CONTINUE = f"{TREND}|{RANKING}"
CLAUSE = (
    f"was {RATIO} as fast|put {RATIO} as much load on {PLACE}|cost {RATIO} as much"
    f"|made {RATIO} as many mistakes|was not clearly faster"
    f"|did not clearly put less load on {PLACE}"
)


def samples(kind: str, text: str, topic: str, cells: Sequence[Cell]) -> list[Samples]:
    """For each metric that a text may mean, its values. `kind` is time, cost, or a load's place."""
    terms = "".join(re.findall(TERMS, text))
    text = text.removesuffix(terms)
    if kind == "time":
        require(all(is_whole(cell, topic) for cell in cells), "a time, but hosts were missed")
        units = {unit: each for (of, unit), each in TIMES.items() if of == topic}
        choices = {f"{unit}s?": [each] for unit, each in units.items()}
    elif kind == "cost":
        choices = {unit: [each] for unit, each in COSTS.items()}
    else:
        own = {unit: names for (place, unit), names in LOADS.items() if place == kind}
        choices = {f"packets? a {unit}": [(n, 1) for n in names] for unit, names in own.items()}
    has_unit = bool(re.search(r"[a-zB]$", text))
    metrics = [
        m for u, each in choices.items() for m in each if re.search(f" {u}$", text) or not has_unit
    ]
    require(metrics, f"{text!r} has no unit of this figure")
    if ("traffic", 1) in metrics:
        to_last = terms == " until the last host had it"
        metrics += [("traffic_to_last", 1)] * (to_last or not has_unit)
        if to_last and any(cell.has_totals for cell in cells):
            metrics, has_unit = metrics[-1:], False
    if has_unit and (kind == "cost" or "multicast" in text) and "conviction" not in text:
        partial_cells = [cell for cell in cells if not cell.has_totals]
        require(len(partial_cells) in (0, len(cells)), "totals and partial costs are mixed")
        require(bool(terms) == bool(partial_cells), f"{len(partial_cells)} costs are partial")
        for cell in partial_cells:
            tables.check_until(terms, cell)
    found = [[[f * value for value in cell.values(m)] for cell in cells] for m, f in metrics]
    require(any(map(all, found)), f"a cell has none of {metrics}")
    return [each for each in found if all(each)]


def _check_any(check: Callable[[Samples], None], candidates: Iterable[Samples]) -> None:
    errors = []
    for each in candidates:
        try:
            return check(each)
        except Untrue as error:
            errors.append(error)
    raise errors[0]


def _kind(words: str) -> str:
    if place := re.search(PLACE, words):
        return place[0]
    return "cost" if re.search("cost|cheap|mistakes", words) else "time"


def _applies(kind: str, topic: str, cell: Cell) -> bool:
    return kind != "time" or is_whole(cell, topic)


def _check_doubt(text: str, cells: Sequence[Cell]) -> None:
    if found := re.search(r"; (\d) runs show", text):
        require(int(found[1]) in {len(cell.runs) for cell in cells}, "the runs were more or fewer")


# Trends


def along(
    span: str, cells: Sequence[Cell], select: Callable[[Sequence[Cell], str], list[Cell]]
) -> list[list[Cell]]:
    """For each variant among some cells, its series between the ends of a span such as `from 8 to
    16 hosts`. `select` finds the cells that have some words."""
    main, *paired = span.removeprefix("from ").split(" and from ")
    key, _, values = main.rpartition(" = ")
    low, high = map(number, numbers_in(values)[:2])

    def position(cell: Cell) -> float:
        if key:
            return tables.number_of(cell, key)
        return cell.nodes if "hosts" in main else round(100 * cell.stated["loss_ratio"], 6)

    found = []
    for first in (cell for cell in cells if position(cell) == low):
        axis = {(key or ("nodes" if "hosts" in main else "loss_ratio")).split()[-1].split(".")[-1]}
        axis |= {key.split()[0]} if " " in key else set()
        line = [
            cell
            for cell in cells
            if low <= position(cell) <= high and cell.protocol == first.protocol
            if tables.differences(first, cell).keys()
            <= axis | ({*cell.run, "hosts_per_subnet"} if "hosts" in main else set())
        ]
        line.sort(key=position)
        if len(line) > 1 and position(line[-1]) == high:
            for each in paired:
                name, ends = each.split(" = ")
                stated = re.split(" via | and | to ", ends)
                for cell, value in zip(
                    line if " via " in ends else (line[0], line[-1]), stated, strict=True
                ):
                    require(select([cell], f"with {name} = {value}"), f"{cell} has another {name}")
            named = axis | {each.split(" = ")[0] for each in paired}
            hidden = tables.differences(line[0], line[-1]).keys() - named
            require(not hidden, f"the ends also differ in {hidden}")
            found.append(line)
    return found


def check_trends(
    text: str, series: Callable[[str], list[list[Cell]]], topic: str, tests: int
) -> None:
    """`series` finds the cells of a name, in the order of the axis. So many `tests` may share the
    error rate."""
    text, _, doubt = text.partition("; ")
    if short := re.fullmatch(rf"({SERIES}) got (.+) times (slower|faster)", text):
        verb = (
            f"{'grew' if short[3] == 'slower' else 'fell'} {short[2].replace(' to', '- to')}-fold"
        )
        noun, clauses = "time", f"{verb} for {short[1]}"
    else:
        noun, clauses = re.split(f"(?<=.) (?=(?:{VERB}) for )", text, maxsplit=1)
    form = (
        rf"(?:({VERB}) )?for ({SERIES})(?: \(({ENDS})\)|, from ({ENDS})"
        rf"| (?:with|at) .+? \(({NUMBER} and {NUMBER}) at the ends\))?"
        rf"(?:$|, (?:and )?(?=(?:(?:{VERB}) )?for ))"
    )
    verb, unit, kind = "", "", _kind(noun)
    while clauses:
        found = re.match(form, clauses)
        if not found:
            raise Untrue(f"the sentence is not understood at {clauses!r}")
        verb, ends = found[1] or verb, found[3] or found[4] or found[5] or ""
        clauses = clauses[found.end() :]
        amounts = verb if re.match("stayed at|went|peaked|dipped", verb) else ends
        unit = re.sub(rf"^.*?{NUMBER}(?: to {NUMBER})?", "", amounts) or unit
        if found[2][0].isdigit():  # the sentence does not say which variants these are
            require(len(series(found[2])) >= int(found[2].split()[0]), "there are fewer variants")
            continue
        for name in re.findall(rf"({NAME})(?:, | and |$)", found[2]):
            lines = series(name)
            require(len(lines) == 1, f"{name!r} fits {len(lines)} series")
            line = [
                lines[0][0],
                *(c for c in lines[0][1:-1] if _applies(kind, topic, c)),
                lines[0][-1],
            ]
            check = partial(_check_trend, verb, ends, 0.005 / tests, [cell.nodes for cell in line])
            _check_any(check, samples(kind, f"0{unit}", topic, line))
            _check_doubt(f"; {doubt}", line)


def _check_trend(verb: str, ends: str, alpha: float, sizes: Sequence[int], values: Samples) -> None:
    means = [*map(fmean, values)]
    stated = numbers_in(verb)
    if ends:
        check_numbers(numbers_in(ends)[:2], [means[0], means[-1]], "the ends")
    if verb.startswith(("peaked", "dipped")):
        extreme = max(means) if verb.startswith("peaked") else min(means)
        require(extreme not in (means[0], means[-1]), "the extreme is at an end")
        return check_numbers(stated[:1], [extreme], "the extreme")
    low, high = sorted((values[0], values[-1]), key=fmean)
    for middle in values[1:-1]:
        is_above = fmean(middle) > 1.1 * fmean(high) and is_clearly_below(high, middle, 1e-4)
        is_under = fmean(low) > 1.1 * fmean(middle) and is_clearly_below(middle, low, 1e-4)
        require(not (is_above or is_under), f"the ends hide the middle of {means}")
    if verb.startswith("went"):
        check_numbers(stated[:2], [means[0], means[-1]], "the ends")
    elif verb.startswith(("stayed", "changed little")):
        require(max(means) <= 1.5 * min(means), f"{means} are not level")
        if " to " in verb:
            check_numbers(stated[:2], [min(means), max(means)], "the range")
        elif stated:
            check_numbers(stated[:1] * 2, [min(means), max(means)], "the level")
    elif verb.startswith("may"):
        require(verb.endswith("grown") == (means[0] < means[-1]), f"it went otherwise: {means}")
        check_unclear([low, high], alpha)
    elif verb.startswith("showed"):
        check_unclear([low, high], alpha)
    else:
        require(
            verb.startswith("grew") == (means[0] < means[-1]), f"it went the other way: {means}"
        )
        require(is_below(low, high), f"chance is told as an effect: {low} and {high}")
        ratio = fmean(high) / fmean(low) if fmean(low) else math.inf
        if stated:
            least, most = number(stated[0]), number(stated[-1])
            require(0.95 * least <= ratio <= 1.05 * most, f"the ratio is {ratio}")
        if verb.endswith("N"):
            slope = math.log(ratio) / math.log(sizes[-1] / sizes[0])
            require(slope < 0.8 if "log" in verb else 0.6 < slope < 1.4, f"the slope is {slope}")
    return None


# Rivals


def check_pair(first: str, rest: str, cells: Sequence[Cell], topic: str) -> None:
    """`first` is the clause before the rival's name, and `rest` is all after it."""
    _check_doubt(rest, cells)
    amounts = rf"{NUMBER} against {NUMBER}{UNIT}"
    further = rf"(?:, (?:and|but) (?:{CLAUSE}) \({amounts}\))*"
    form = rf"(?: \(({amounts})\)|, at ({amounts}))?({further}){DOUBT}"
    found = re.fullmatch(form, rest)
    if not found:
        raise Untrue(f"the sentence is not understood at {rest!r}")
    clauses = [(first, found[1] or found[2] or "")]
    clauses += re.findall(rf"({CLAUSE}) \(({amounts})\)", found[3])
    for clause, text in clauses:
        candidates = samples(_kind(clause), text, topic, cells)
        _check_any(partial(_check_clause, clause, text), candidates)


def _check_clause(clause: str, amounts: str, values: Samples) -> None:
    means = [*map(fmean, values)]
    if amounts:
        check_numbers(numbers_in(amounts)[:2], means, "the pair")
    low, high = sorted(values, key=fmean)
    if "not clearly" in clause:
        check_unclear(values, 3e-3)
    elif "about as" in clause:
        require(is_below(high, low, 0.1 * fmean(low) + 1e-6), f"{means} may differ by over a tenth")
    else:
        require(is_below(low, high), f"chance is told as an effect: {values}")
        ratio = means[1] / means[0] if clause.endswith("fast") else means[0] / means[1]
        _check_multiple(clause, ratio)


def _check_multiple(text: str, ratio: float) -> None:
    digits, sign = re.findall(rf"({NUMBER})( times|%) as", text)[-1]
    check_numbers([digits], [100 * ratio if sign == "%" else ratio], "the ratio")


def check_ranking(
    text: str, rivals: Sequence[Cell], count: int, cell_of: Callable[[str], Cell], topic: str
) -> None:
    """`count` of the rivals are ranked: those that missed no host, or all."""
    _check_doubt(text, rivals)
    text, amount = re.sub(f"{DOUBT}$", "", text), rf"{NUMBER}{UNIT}"
    winner = re.fullmatch(rf"({NAME}) ([a-z ]+) \(({amount})\)(?:, and ({NAME}) (.+))?", text)
    spread = re.fullmatch(
        rf"({NOUN}) (?:ranged from (?:({amount}) for ({NAME}) to ({amount}) for ({NAME})|({ENDS}))"
        rf"(, without a clear winner)?|did not clearly differ \(({ENDS})\))",
        text,
    )
    if winner:
        kind, best, last, figures = _kind(winner[2]), winner[1], winner[4], winner[3]
    elif spread:
        kind, best, last = _kind(spread[1]), spread[3], spread[5]
        figures = spread[2] or spread[6] or spread[8]
    else:
        raise Untrue("the sentence is not understood")
    cells = [*rivals]
    if count < len(rivals):
        cells = [cell for cell in rivals if is_whole(cell, topic)]
    if count != len(cells):  # costs that were cut short are left out, and the table marks them
        require(kind != "time", f"{len(cells)} rivals missed no host")
        cells = [*map(cell_of, filter(None, [best, last]))]

    def check(values: Samples) -> None:
        by_cell = dict(zip(cells, values, strict=True))
        first, *others = sorted(values, key=fmean)
        check_numbers(numbers_in(figures)[:1], [fmean(first)], "the lowest mean")
        for name, sample in ((best, first), (last, [first, *others][-1])):
            is_right = not name or math.isclose(
                fmean(by_cell[cell_of(name)]), fmean(sample), abs_tol=1e-9
            )
            require(is_right, f"{name} has another rank")
        if winner:
            require(all(is_below(first, each) for each in others), f"no winner: {values}")
            if last:
                _check_multiple(winner[5], fmean(others[-1]) / fmean(first))
        elif spread:
            highest = numbers_in(spread[4])[:1] if spread[4] else numbers_in(figures)[1:2]
            check_numbers(highest, [fmean(others[-1])], "the highest mean")
            clear = [is_clearly_below(first, each, 0.005 / count) for each in others]
            require(not (spread[8] and any(clear)), "the difference is clear")
            require(not (spread[7] and all(clear) and count == len(cells)), "one has won")

    if cells:
        _check_any(check, samples(kind, figures, topic, cells))
