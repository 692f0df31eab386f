"""Checks the effects against the recount: their records and their sentences."""

from __future__ import annotations

import math
import re
from collections.abc import Callable, Iterable, Mapping, Sequence
from functools import partial
from itertools import pairwise, product
from statistics import fmean
from typing import Any

from tests.generated import tables
from tests.generated.figures import (
    FAILURES,
    check_numbers,
    check_range,
    check_unclear,
    is_below,
    is_whole,
    numbers_in,
)
from tests.generated.recount import Cell
from tests.generated.screen import NUMBER, Screen, Untrue, require

Effect = Mapping[str, Any]
"""A record of the JSON document."""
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
    "messages? per host": ("traffic", 1),
    "kB per host(?: per multicast)?": ("sent_bytes", 1e-3),
    "packets? per multicast through the core": ("core_packets_per_multicast", 1),
    "bytes? per second per host": ("sent_bytes_per_second", 1),
    "messages? per operation": ("msgs_per_op", 1),
    "(?:false convictions? )?per run": ("false_convictions", 1),
    "(?:false convictions? )?per host-hour": ("false_conviction_rate", 1),
}
LOADS = {
    ("the core", "round"): ("core_packets_per_round", "core_crossings_per_round"),
    ("the core", "multicast"): ("core_packets_per_multicast",),
    ("between groups", "round"): ("between_groups_packets_per_round",),
    ("between groups", "multicast"): ("between_groups_packets_per_multicast",),
    ("the busiest link", "round"): ("busiest_link_packets_per_round",),
    ("the busiest router", "round"): ("busiest_router_packets_per_round",),
    ("the busiest router", "multicast"): ("busiest_router_packets_per_multicast",),
}
PLACE = r"(?:the (?:core|busiest (?:link|router|switch))|[\w-]+)"
NOUN = (
    "the time to (?:reach (?:all|half of the) (?:live |remaining )?hosts|the last "
    f"receiver|agreement|detect a failure)|{PLACE}'s load|the cost|the core load|the number of "
    "false positives|the false positive rate|the load between groups|the fraction of [a-z ]+?"
)
UNIT = rf" (?:rounds?|ms|seconds?|{'|'.join(COSTS)}|packets? per (?:round|multicast))(?:{TERMS})?"
MEAN = rf"(?:>?{NUMBER}%?|n/a)"
CLAUSE = (
    rf"({NOUN}) (was|rose from|fell from|went from) ({MEAN}(?: (?:to|against) {MEAN})*)({UNIT})?"
    r"((?: (?:to|against) n/a)*)(?: \(([^()]+)\))?"
)
SENTENCE = rf"(.+? (?:from|against) .+): (nothing can be compared|(?:{NOUN}) (?:was|\w+ from) .+)"
WITH_MISSED = (
    r"O(f the .+ hosts,)( on average|) (.+) and .+ (?:missed|lacked a multicast) at the end"
)
ON_LINES = (
    "more comparison|^No significance test where|^Not comparable|may not be significant|are "
    "needed to compare"
)
FACTORS = dict(tables.HEADS.values())


def samples(kind: str, text: str, topic: str, cells: Sequence[Cell]) -> list[Samples]:
    """For each metric that a text may mean, its values. `kind` is time, cost, or a load's place."""
    terms = "".join(re.findall(TERMS, text))
    text = text.removesuffix(terms)
    if kind == "time":
        require(all(is_whole(cell, topic) for cell in cells), "a time, but hosts were missed")
        units = {unit: each for (of, unit), each in TIMES.items() if of == topic}
        choices = {f"{unit}s?": [each] for unit, each in units.items()}
    elif kind == "half":
        choices = {"rounds?": [("rounds_to_half", 1)], "ms": [("seconds_to_half", 1e3)]}
    elif kind == "cost":
        choices = {unit: [each] for unit, each in COSTS.items()}
    else:
        kind = kind if (kind, "round") in LOADS else "the busiest router"
        own = {unit: names for (place, unit), names in LOADS.items() if place == kind}
        choices = {f"packets? per {unit}": [(n, 1) for n in names] for unit, names in own.items()}
    has_unit = bool(re.search(r"[a-zB]$", text))
    metrics = [
        m for u, each in choices.items() for m in each if re.search(f" {u}$", text) or not has_unit
    ]
    require(metrics, f"{text!r} has no unit of this figure")
    if ("traffic", 1) in metrics:
        to_last = terms in (" until the last host received it", " until the last delivery")
        metrics += [("traffic_to_last", 1)] * (to_last or not has_unit)
        if to_last and any(cell.has_totals for cell in cells):
            metrics, has_unit = metrics[-1:], False
    if (
        has_unit
        and (kind == "cost" or ("multicast" in text and kind == "the core"))
        and not re.search("per run|host-hour|per second", text)
    ):
        partial_cells = [cell for cell in cells if not cell.has_totals]
        require(len(partial_cells) in (0, len(cells)), "totals and partial costs are mixed")
        require(bool(terms) == bool(partial_cells), f"{len(partial_cells)} costs are partial")
        for cell in partial_cells:
            tables.check_until(terms, cell)
    found = [each for metric, factor in metrics for each in _values(metric, factor, cells)]
    require(any(map(all, found)), f"a cell has none of {metrics}")
    return [each for each in found if all(each)]


def _values(metric: str, factor: float, cells: Sequence[Cell]) -> Iterable[Samples]:
    """The values of the cells. Routers or links that are equally busy give several candidates."""
    kind = "link" if "link" in metric else "router"
    labels = [cell.busiest(kind)[:4] if "busiest" in metric else [""] for cell in cells]
    for chosen in product(*labels):
        yield [
            [factor * x for x in c.values(metric, at)] for c, at in zip(cells, chosen, strict=True)
        ]


def check_any(check: Callable[[Samples], None], candidates: Iterable[Samples]) -> None:
    errors = []
    for each in candidates:
        try:
            return check(each)
        except Untrue as error:
            errors.append(error)
    raise errors[0]


def subject(effect: Effect) -> str:
    """The words before the colon of its sentence."""
    return ", ".join(
        filter(None, [f"{effect['name']} {effect['comparison']}", effect["conditions"]])
    )


def check_printed(sentences: Sequence[str], effects: Sequence[Effect], screen: Screen) -> None:
    """The screen has each sentence, but for those on the headline's own comparisons."""
    subjects = tuple(f"{subject(each).lower()}: " for each in effects)
    for sentence in sentences:
        is_comparison = sentence.lower().startswith(subjects) or re.search(ON_LINES, sentence)
        due = sentence[1:]  # a footnote has no capital letter
        if re.match("The experiment (also )?has the fault", sentence):
            due = "faults: "
        elif re.search(r": \d+ of \d+ runs broke it|^The limit .+ is refuted for ", sentence):
            due = " refuted "  # `bounds.check_lines` checks the lines that replace it
        elif choice := re.search(r"he cheapest that meets .+? (is .+?), with ", sentence):
            due = choice[1]
            require("he cheapest configuration that meets" in screen.text, "there is no advice")
        elif choice := re.search(r"[Oo](nly .+ (?:meets|is shown to meet)) ", sentence):
            due = choice[1]
        elif screen.table and sentence.startswith("The comparison excludes"):
            due = sentence.replace("The comparison excludes", "No ratio for")
        elif re.match(r"(\d+ of|The) \d+ limits |The limit (holds|is )", sentence):
            due = "% of the runs"
            require("counted" not in sentence or "counted" in screen.text, "a cost seems a total")
        elif screen.table and (hosts := re.fullmatch(WITH_MISSED, sentence)):
            title, _ = next(iter(screen.table[0].entries))
            require(re.search("reached|delivered", title), "no column has the missed hosts")
            removed = f"{hosts[3].replace(', ', ' and ')} at the end"
            due = f"{hosts[1]}{hosts[2]} {removed}"
            if due not in screen.text and "." not in removed:  # only the missed hosts varied
                due = f"{hosts[1]} {removed}"
        elif re.match(r"Of the \S+ hosts, .* at the end", sentence) and due not in screen.text:
            counts = re.findall(r"([\d.]+) (?:was|were) (.+?)(?=, | and | at the end)", sentence)
            due = f"({', '.join(map(' '.join, counts))})"  # in the sentence on a single cell
        require(is_comparison or due in screen.text, f"the screen lacks {sentence!r}")


def check_sentence(text: str, effects: Sequence[Effect], cells: Sequence[Cell], topic: str) -> None:
    """The clauses have the entries of these effects, with true units."""
    clauses = [*re.finditer(rf"{CLAUSE}(?:, (?:and )?|$)", text)]
    is_understood = "".join(each[0] for each in clauses) == text or text.startswith("nothing")
    require(is_understood, "the sentence is not understood")
    stated = [each for each in effects if ", " in each["text"]]
    require(len(clauses) == len(stated), "it leaves out a measure")
    for clause, effect in zip(clauses, stated, strict=True):
        noun, verb, means, unit, missing, change = clause.groups()
        entry = f"{(means + missing).replace('against', 'vs')}, {change or effect['verdict']}"
        require(entry == effect["text"], f"the table has {effect['text']!r}")
        direction = {"rose from": "higher", "fell from": "lower"}.get(verb, effect["verdict"])
        require(direction == effect["verdict"], f"it is {effect['verdict']}")
        if effect["measure"] != "coverage" and effect["first"] is not None:
            kind = {"time": "time", "load": re.sub("the load |(?:'s)? load", "", noun)}.get(
                effect["measure"], "cost"
            )
            kind = "half" if "half" in noun else kind
            ends = [cells[effect["cells"][at]] for at in (0, -1)]
            candidates = samples(kind, f"0{unit}", topic, ends)
            check_any(partial(_check_ends, effect), candidates)


def _check_ends(effect: Effect, values: Samples) -> None:
    for stated, own in zip((effect["first"], effect["second"]), values, strict=True):
        require(
            math.isclose(stated, fmean(own), rel_tol=0.01, abs_tol=1e-6), f"{own} is not {stated}"
        )


def check_effect(effect: Effect, cells: Sequence[Cell], topic: str, tests: int) -> None:
    """`cells` are those of the effect. So many `tests` may share its error rate."""
    metric, is_tested = effect["metric"], effect["first"] is not None
    if effect["text"].endswith(("hosts missed", "data outdated", "reports missing")):
        require(effect["measure"] == "time", "only a time can be missing for this reason")
        require(not all(is_whole(cell, topic) for cell in cells), "nothing was missed")
    if _is_time_to_all(effect) and is_tested:
        require(all(is_whole(cell, topic) for cell in cells), "a time, but hosts were missed")
    if effect["measure"] == "coverage":
        shares = [[100 * abs((metric in FAILURES) - x) for x in c.values(metric)] for c in cells]
        candidates: Iterable[Samples] = [shares]
    else:
        candidates = _values(metric, FACTORS.get(metric, 1), cells)
    if is_tested:
        check_any(partial(_check_entry, effect, [cell.nodes for cell in cells], tests), candidates)
    elif ", " in effect["text"]:
        check_any(partial(_check_untested, effect), candidates)


def _is_time_to_all(effect: Effect) -> bool:
    return effect["measure"] == "time" and not effect["metric"].endswith("_to_half")


def _check_untested(effect: Effect, values: Samples) -> None:
    amounts = effect["text"].partition(", ")[0]
    stated = re.findall(MEAN, amounts)[:: -1 if " vs " in amounts else 1]
    whole = 100 if effect["measure"] == "coverage" else math.nan
    require(effect["verdict"] == "none", "it has a verdict")
    for text, own in zip(stated, values, strict=True):
        if text != "n/a":
            require(own, f"no run has {text}")
            check_range(text, [fmean(own)], "the mean", whole)


def _check_entry(effect: Effect, sizes: Sequence[int], tests: int, values: Samples) -> None:
    means, is_share = [*map(fmean, values)], effect["measure"] == "coverage"
    amounts, change = effect["text"].split(", ")
    stated, (change, _, part) = numbers_in(amounts), change.partition(" from ")
    if part:  # the means of the line's ends are shown, too
        start = re.search(rf"({NUMBER}%?)(?: via .+?)? to ", effect["comparison"])
        is_later = start[1] != part.split()[0] and not amounts.startswith("n/a")
        stated = stated[is_later:][: len(means)]
    stated = stated[::-1] if " vs " in amounts else stated * (len(means) // len(stated))
    for text, mean in zip(stated, means, strict=True):
        check_range(text, [mean], "the mean", 100 if is_share else math.nan)
    low, high = sorted((values[0], values[-1]), key=fmean)
    if change == "unclear":
        check_unclear([low, high], (0.01 if _is_time_to_all(effect) else 0.003) / tests)
    elif change in ("flat", "alike"):
        is_level = is_below(high, low, 0.1 * fmean(low) + 1e-6) or effect["verdict"] != "alike"
        require(is_level and fmean(high) <= 1.1 * fmean(low) + 1e-6, f"{means} are not level")
    elif change == "no test":
        require(effect["verdict"] == "none", "it has a verdict")
    else:
        legs = [*pairwise(values)]
        rises = {"higher": [True], "lower": [False], "peak": [True, False], "dip": [False, True]}
        found = [fmean(one) < fmean(other) for one, other in legs]
        expected = rises[effect["verdict"]]
        expected += expected[:1] * (" and " in change)  # both a peak and a dip
        require(found == expected, f"it went the other way: {means}")
        legs = [min(legs, key=lambda leg: abs(fmean(leg[0]) - fmean(leg[1])))]
        # The coverage has a second test, on the runs that reached all hosts.
        is_clear = is_below(*sorted(legs[0], key=fmean), alpha=0.2 if is_share else 0.05)
        require(is_clear, f"chance is told as an effect: {values}")
        if change.endswith("N"):
            slope = math.log(means[-1] / means[0]) / math.log(sizes[-1] / sizes[0])
            require(slope < 0.8 if "log" in change else 0.6 < slope < 1.4, f"the slope is {slope}")
        elif change[0].isdigit():
            check_numbers(numbers_in(change), [means[-1] / means[0]], "the ratio")
