"""Reads a headline sentence by sentence, and checks each figure and each word against the recount.

A sentence must fit one of the forms in `Headline.FORMS` as a whole. It must also say which cells it
is about: a name, a size or a loss that fits several cells is a failure.
"""

from __future__ import annotations

import math
import re
from collections import Counter, defaultdict
from collections.abc import Callable, Sequence
from functools import partial
from itertools import permutations
from statistics import fmean, stdev
from typing import ClassVar

from scipy.special import stdtr

from tests.generated import tables
from tests.generated.recount import CHANCE, LIFTING, Cell, Run
from tests.generated.screen import NUMBER, Untrue, number, require, shows

RANGE = rf"{NUMBER}(?: (?:and|to) {NUMBER})?"
SHARES = rf"{NUMBER}%(?: (?:and|to) {NUMBER}%)?"
COMPLETE = r"\(all in \d+ of \d+ runs\)"
UP = "up(?:(?:,| and) forwarding)?(?: and connected)?"
SOME = rf"{RANGE} of {NUMBER} hosts(?: on average(?: {COMPLETE})?)?"
HOSTS = rf"(?:all {NUMBER} hosts|{SOME}(?: \(all that were {UP}\))?)"
AMOUNT = rf"(?:{HOSTS}|{SHARES} of the replicas(?: that were {UP})?)"
NAME = r"[a-z_]+(?: \([^)]*\))?"
LOSS = rf"(?:at {NUMBER}% |without )(?:added )?loss(?: per link)?"
SETTING = rf"(?:{LOSS}|on lossy links|with {NUMBER} hosts|with (?:\w+ )??(?:\d )?\w+ = [\w.-]+)"
SETTINGS = rf"(?: {SETTING})*"
KIND = "(?:protocols|variants(?: of [a-z_]+)?)"

RESULTS = {
    f"reached {HOSTS}": "residue",
    f"delivered each multicast to {HOSTS}": "delivery_ratio",
    f"delivered {SHARES} of the multicasts to the average receiver"
    f"(?: that was {UP})?": "delivery_ratio",
    f"left the right data on {AMOUNT}": "outdated",
    "reported each failure to every host that was up": "noticed",
    f"had made {SHARES} of the possible failure reports when the runs ended": "noticed",
    f"gave wrong data to (?:no host|{SHARES} of the hosts)": "misled",
    f"sent {RANGE} packets? a round through the core router(?:s together)?": (
        "core_packets_per_round"
    ),
    f"sent {RANGE} packets? a round over the busiest link": "busiest_link_packets_per_round",
    f"sent {RANGE} packets? a round through the busiest (?:router|switch)": (
        "busiest_router_packets_per_round"
    ),
}
"""What a protocol did, and the metric that says whether it is true."""
FAILURES = ("residue", "outdated", "misled")
"""The metrics that are 0 if all went well. For the other shares, that is 1."""
TIMES = {
    ("residue", "round"): ("rounds_to_all", 1),
    ("residue", "ms"): ("seconds_to_all", 1e3),
    ("delivery_ratio", "round"): ("t_last", 1),
    ("delivery_ratio", "ms"): ("seconds_to_last", 1e3),
    ("outdated", "round"): ("rounds_to_agreement", 1),
    ("noticed", "second"): ("seconds_to_last_notice", 1),
}
MEANS = ("delivery_ratio", "noticed")
"""Their times are means over several multicasts or failures, and must be called so."""
COSTS = {
    "messages? a host": ("traffic", 1),
    "kB a host(?: and multicast)?": ("sent_bytes", 1e-3),
    "packets? a multicast through the core": ("core_packets_per_multicast", 1),
    "messages? an operation": ("msgs_per_op", 1),
    "false convictions? a run": ("false_convictions", 1),
}
DID = f"(?:{'|'.join(RESULTS)})"
DURATION = rf"{RANGE} (?:rounds?|ms|seconds?)(?: each)?"
TIME = rf"in (?:a mean of )?(?:about )?{DURATION}"
TERMS = rf" (?:{tables.UNTIL}|\([\w, ()=.]+ only {tables.UNTIL}\))"
COST = rf"{RANGE} (?:{'|'.join(COSTS)})(?: each)?(?:{TERMS})?"
NAMES = rf"{NAME}(?:(?:, | and ){NAME})*"
RUNS = rf"({NUMBER}) of ({NUMBER}) runs?(?: overall| of ({NAMES}))?({SETTINGS})"
ENDS = rf"({NAME}) and ({NAME}) took ({DURATION}), and ({NAME}) took ({DURATION})"
SHORT = rf"(?:sent|had made|delivered|left the right data on|gave wrong data to) {NUMBER}%?"
"""A second result, whose population is that of the first one."""


def _figures(text: str) -> list[str]:
    return re.findall(NUMBER, text)


def _items(text: str) -> list[str]:
    return re.split(", | and ", text)


def _check_numbers(texts: Sequence[str], values: Sequence[float], what: str) -> None:
    """A sentence has at least two significant digits."""
    pairs = zip(texts, values, strict=True)
    right = all(shows(text, value, 0.05 * abs(value)) for text, value in pairs)
    require(right, f"{what} is {[round(value, 4) for value in values]}, not {list(texts)}")


def _check_range(text: str, values: Sequence[float], what: str, whole: float = math.nan) -> None:
    """A part of a `whole` has at least one decimal. It looks like nothing or all only if it is."""
    ends = _figures(text)
    texts, extremes = (ends[0], ends[-1]), [min(values), max(values)]
    if re.search(r"[\d%] and \d", text):
        require(len(values) == 2, f"two figures for {len(values)} cells")
        extremes = [*values]
    if math.isnan(whole):
        _check_numbers(texts, extremes, what)
        return
    for end, value in zip(texts, extremes, strict=True):
        exact = number(end) in (0, whole)
        require(shows(end, value, 0 if exact else 0.05), f"{what} is {extremes}, not {text}")


def _mean(cell: Cell, metric: str) -> float:
    values = cell.values(metric)
    require(values, f"{cell} has no {metric}")
    return fmean(values)


def _is_whole(cell: Cell, metric: str) -> bool:
    return _mean(cell, metric) == (0 if metric in FAILURES else 1)


def _has_lossy_links(cell: Cell) -> bool:
    return bool(cell.path_loss[1]) or any(way.corrupt_ratio for way in cell.graph.impairments())


def _ended_before(kind: str, run: Run, *, random: bool = False) -> bool:
    settings = (fault[key] for fault in run.cell.faults if fault["kind"] == kind for key in CHANCE)
    return set(run.starts_s(kind)) == {math.inf} and random == any(s is not None for s in settings)


def _ended_between(kind: str, run: Run) -> bool:
    return set(run.starts_s(kind)) > {math.inf}


def _delivered_before(kind: str, run: Run) -> bool:
    starts_s = [] if kind in LIFTING else run.starts_s(kind)
    return bool(starts_s) and all(run.delivered_s + 1e-9 < each < math.inf for each in starts_s)


def _is_clearly_below(mine: Sequence[float], theirs: Sequence[float], alpha: float) -> bool:
    """Whether chance is no explanation. Runs without scatter have only their order to show it."""
    if all(max(each) - min(each) < 1e-9 for each in (mine, theirs)):
        orders = math.comb(len(mine) + len(theirs), len(mine))
        return mine[0] < theirs[0] * (1 - 1e-4) and 1 / orders <= alpha
    return _is_below(mine, theirs, -1e-4 * fmean(theirs), alpha)


def _check_unclear(samples: Sequence[Sequence[float]]) -> None:
    require(min(len(samples), *map(len, samples)) > 1, "nothing could be tested")
    clear = any(_is_clearly_below(*pair, 0.025) for pair in permutations(samples, 2))
    require(not clear, f"the difference is clear: {samples}")


def _is_below(
    mine: Sequence[float], theirs: Sequence[float], margin: float = 0, alpha: float = 0.05
) -> bool:
    """Whether one mean is below another one plus a margin, by Welch's test."""
    if min(len(mine), len(theirs)) < 2:
        return False
    shares = [(stdev(each) ** 2 / len(each), len(each) - 1) for each in (mine, theirs)]
    gap, variance = fmean(theirs) + margin - fmean(mine), sum(share for share, _ in shares)
    if variance < 1e-18:
        return gap > 1e-9
    df = variance**2 / sum(share**2 / each for share, each in shares)
    return bool(stdtr(df, gap / math.sqrt(variance)) >= 1 - alpha)


class Headline:
    """The reader of one headline. `names` are those of the cells in the table."""

    def __init__(self, cells: Sequence[Cell], names: Sequence[str], goes_on: tables.GoesOn) -> None:
        self.cells, self.names, self.goes_on = cells, dict(zip(cells, names, strict=True)), goes_on
        self.scope = [cell for cell in cells if cell.kind == "saturated" or self._sends(cell)]
        """The cells that have the size and the loss with which the sentence begins."""
        self.sending = self.scope
        self.about: list[Cell] = []
        """The cells of the answer, to which the sentences after it refer."""
        self.rest: list[Cell] = []
        """The rivals that did not achieve everything. A further sentence must give their result."""
        self.answered: list[Cell] = []
        """The cells of all answers. A question about loss has one for each protocol."""
        self.group: list[Cell] = []
        """The rivals of the last sentence."""
        self.series = ""
        """The name in the last sentence with two results."""
        self.topic = ""
        """The metric of their result."""
        self.samples: dict[str, dict[Cell, list[float]]] = defaultdict(dict)
        """The values behind each coverage, load, time and cost that was stated."""
        self.played: set[str] = set()
        self.unplayed: set[str] = set()
        """The kinds of faults that sentences have named."""
        self.said: set[str] = set()
        self.is_noisy = False

    @staticmethod
    def _sends(cell: Cell) -> bool:
        return any(run.sent for run in cell.runs)

    def check(self, sentences: Sequence[str]) -> None:
        for sentence in sentences:
            text = sentence[0].lower() + sentence[1:]
            if re.search(DID, text) and not self.rest:
                text = self._begin_answer(text)
            forms = ((re.fullmatch(form, text), read) for form, read in self.FORMS.items())
            found, read = next((each for each in forms if each[0]), (None, None))
            if not found or not read:
                raise Untrue(f"the sentence is not understood: {sentence!r}")
            try:
                read(self, *found.groups())
            except Untrue as error:
                raise Untrue(f"{sentence!r}: {error}") from None
            self.answered += [cell for cell in self.about if cell not in self.answered]
            self.said.add(read.__name__)
        self._check_silence()

    def _begin_answer(self, text: str) -> str:
        """Each answer names its own conditions. Returns the text after them."""
        self.scope = self.sending
        self.samples.clear()
        if held := re.match(rf"({SETTING}{SETTINGS}), ", text):
            self.scope, text = self._with(self.scope, held[1]), text[held.end() :]
        if len(sizes := set(re.findall(rf"({NUMBER}) hosts", text))) == 1:
            # a size that one result names holds for both
            self.scope = self._with(self.scope, f"{sizes.pop()} hosts")
        counts = Counter(cell.protocol for cell in self.scope)
        named = counts.keys() & set(re.findall(r"\w+", re.sub(r"\(.*?\)", "", text)))
        if len(named) == 1 and len(counts) <= 4 and min(counts.values()) > 1:
            # the variants of one protocol are compared with each other
            self.scope = [cell for cell in self.scope if cell.protocol in named]
        return text

    def _check_silence(self) -> None:
        """What a headline must not leave out."""
        runs = [run for cell in self.cells if cell.kind != "saturated" for run in cell.runs]
        require(not self.rest, "the headline leaves out rivals that missed hosts")
        if "_none_sent" in self.said:
            return
        lost = (
            run.hosts["dead"] | run.hosts["cut_off"] for c in self.answered for run in c.sending
        )
        due = {
            "_hosts_left": any(lost) and self.about[0].kind != "saturated",
            "_not_sent": any(not run.sent for run in runs),
            "_erased": any(run.counts_erased for run in runs),
            "_forgotten": any(run.has_forgotten for run in runs),
            "_second_delivery": any(run.ends_with_second_delivery for run in runs),
            "_unclear": self.is_noisy,
            "_after_delivery": not any(
                c.values("noticed") or c.values("misled") for c in self.cells
            )
            and any(_delivered_before(f["kind"], run) for run in runs for f in run.cell.faults),
        }
        for form, is_due in due.items():
            require(form in self.said or not is_due, f"the headline lacks the remark {form}")
        kinds = {fault["kind"] for cell in self.cells for fault in cell.faults}
        unplayed = {kind for kind in kinds if any(math.inf in run.starts_s(kind) for run in runs)}
        require(unplayed <= self.unplayed, f"the faults {unplayed} did not always take effect")
        unnamed = kinds - self.played - self.unplayed - set(LIFTING)
        is_evident = len(kinds) == 1 and "_hosts_left" in self.said
        require(is_evident or not unnamed, f"the headline lacks the faults {unnamed}")
        of_failures = all(cell.values("noticed") for cell in self.cells)  # and not of multicasts
        if "_stopped" not in self.said and not of_failures:
            tables.check_stopped(0, 0, runs, self.goes_on)

    def _has_noise(self) -> bool:
        """Whether two stated times, or two shares of one size, differ by no more than chance."""
        one, other = self.about
        gap = abs(_mean(one, "hosts_dead") - _mean(other, "hosts_dead"))
        for noun in ("time", "coverage")[: 1 + (one.nodes == other.nodes and gap < 1)]:
            pair = [self.samples[noun].get(cell, []) for cell in self.about]
            if min(map(len, pair)) > 1 and max(map(stdev, pair)) > 1e-6:
                low, high = sorted(pair, key=fmean)
                if fmean(low) < 0.99 * fmean(high) and not _is_below(low, high):
                    return True
        return False

    # Which cells

    @staticmethod
    def _with(cells: Sequence[Cell], words: str) -> list[Cell]:
        found = list(cells)
        for setting in re.findall(SETTING, words):
            if " = " in setting:
                found = [c for c in found if tables.has(c, setting.removeprefix("with "))]
            elif setting == "on lossy links":
                found = [cell for cell in found if _has_lossy_links(cell)]
            elif "loss" in setting:
                loss = number([*_figures(setting), "0"][0]) / 100
                found = [c for c in found if math.isclose(c.stated["loss_ratio"], loss)]
                if setting.endswith("per link"):
                    found = [cell for cell in found if tables.has(cell, "loss per_link")]
                    continue
                for cell in found if "added" not in setting else ():
                    same = all(math.isclose(end, loss, abs_tol=1e-9) for end in cell.path_loss)
                    require(same, f"{setting!r}, but {cell} loses {cell.path_loss}")
        for size in re.findall(rf"({NUMBER}) hosts", words):
            found = [cell for cell in found if cell.nodes == number(size)]
        return found

    def _named(self, cells: Sequence[Cell], name: str) -> list[Cell]:
        exact = [cell for cell in cells if self.names[cell] == name]
        return exact or [cell for cell in cells if tables.describes(name, cell)]

    def _cell(self, name: str, words: str = "") -> Cell:
        found = self._with(self._named(self.scope, name), words)
        require(len(found) == 1, f"{name!r} with {words!r} fits {len(found)} cells")
        return found[0]

    # The parts of a sentence

    def _did(self, text: str, cells: Sequence[Cell]) -> str:
        """Returns the metric that the result is about."""
        metric = next(name for form, name in RESULTS.items() if re.fullmatch(form, text))
        means = [_mean(cell, metric) for cell in cells]
        require(
            (cells[0].kind == "saturated") == text.startswith("sent"), "a load needs saturation"
        )
        noun = "load" if text.startswith("sent") else "coverage"
        self.samples[noun] |= {cell: cell.values(metric) for cell in cells}
        if noun == "load":
            _check_range(text, means, metric)
        elif "%" in text:
            shares = [100 * (1 - each if metric == "outdated" else each) for each in means]
            _check_range(text, shares, metric, 100)
            left_out = metric in ("outdated", "delivery_ratio") and any(
                r.row.faulty for c in cells for r in c.sending
            )
            require(left_out == (" that w" in text), "the share is of other hosts")
        else:
            require(metric == "residue" or all(_is_whole(c, metric) for c in cells), "not at all")
            if hosts := re.search(HOSTS, text):
                self._hosts(hosts[0], metric, cells)
        return metric

    @staticmethod
    def _hosts(text: str, metric: str, cells: Sequence[Cell]) -> None:
        def count(run: Run) -> int:
            reached = len(run.hosts["reached"])
            return reached + len(run.hosts["missed"]) * (metric == "outdated")

        text, _, complete = text.partition(" (")
        nodes = number(_figures(text)[-1])
        if complete.startswith("all that"):
            require(all(_is_whole(cell, metric) for cell in cells), "a host that was up was missed")
            parted = any(_mean(cell, "hosts_cut_off") for cell in cells)
            require(parted == ("connected" in complete), "hosts that are cut off are up, too")
        elif complete:
            runs = [count(run) == nodes for cell in cells for run in cell.runs]
            require(complete == f"all in {sum(runs)} of {len(runs)} runs)", f"it was {runs}")
        require(all(cell.nodes == nodes for cell in cells), "the size is another one")
        counts = [[count(run) for run in cell.runs if run.sent] for cell in cells]
        _check_range(text.partition(" of ")[0], [*map(fmean, counts)], "the hosts", nodes)
        varies = any(len(set(each)) > 1 for each in counts)
        require(text.endswith("on average") or not varies, f"it is a mean of {counts}")

    @staticmethod
    def _measure(text: str, topic: str, cells: Sequence[Cell]) -> list[list[float]]:
        """The values of each cell in the unit of a time or a cost."""
        costs = (found for form, found in COSTS.items() if re.search(f"{form}$", text))
        metric, factor = next(costs, None) or TIMES.get((topic, _unit(text)), ("", 1))
        require(metric, f"{text!r} is no unit for {topic}")
        found = [[factor * value for value in cell.values(metric)] for cell in cells]
        require(all(found), f"a cell has no {metric}")
        return found

    def _amounts(self, text: str | None, topic: str, cells: Sequence[Cell]) -> list[list[float]]:
        """Checks a time or a cost: a number for each cell, or their range."""
        if not text:
            return []
        noun = "cost" if re.fullmatch(COST, text) else "time"
        terms = "".join(re.findall(TERMS, text))
        text = text.removesuffix(terms)
        values = self._measure(text.removesuffix(" each"), topic, cells)
        if "message" in text and " a host" in text and terms == " until the last host had it":
            is_mixed = any(cell.has_totals for cell in (*cells, *self.about))
            values = [cell.values("traffic_to_last") for cell in cells] if is_mixed else values
        elif noun == "cost" and "conviction" not in text:
            partial = [cell for cell in cells if not cell.has_totals]
            require(bool(terms) == bool(partial), f"{len(partial)} costs are partial")
            require(("only" in terms) == (0 < len(partial) < len(cells)), "totals are hidden")
            for cell in partial:
                tables.check_until(terms, cell)
        if "only" not in terms:  # a total and a partial cost may not be ranked
            self.samples[noun] |= dict(zip(cells, values, strict=True))
        means = [*map(fmean, values)]
        if text.startswith("in "):
            is_mean = topic in MEANS or any(len(cell.runs) > 1 for cell in cells)
            require(("a mean of" in text) == is_mean, "a mean must be called a mean")
            require(all(_is_whole(cell, topic) for cell in cells), "a time, but hosts were missed")
        _check_range(text, means, text)
        return values

    # The forms of the answer

    def _group(
        self, names: str, count: str, total: str, did: str, time: str, interval: str, cost: str
    ) -> None:
        """The rivals that achieved everything come first, and all others in a second sentence."""
        topic = next(name for form, name in RESULTS.items() if re.fullmatch(form, did))
        among = self.rest
        if self.rest:
            self.group, self.rest = self.rest, []
        else:
            self.about = self._with(self.scope, did)
            require(len({self.names[c] for c in self.about}) == len(self.about), "cells are mixed")
            whole = [c for c in self.about if c.kind != "saturated" and _is_whole(c, topic)]
            self.group = whole or self.about
            self.rest = [cell for cell in self.about if cell not in self.group]
        if names:
            named = [self._cell(name, did) for name in re.findall(NAME, names) if name != "and"]
            require(named == self.group, "the rivals are others")
        else:
            counts = len(self.group), len(among or self.about)
            require(counts == (int(count or total), int(total)), f"they are {counts}")
        self.topic = self._did(did, self.group)
        times = self._amounts(time, topic, self.group)
        self._amounts(cost, topic, self.group)
        if interval:
            mean, half = fmean(times[0]), tables.half_width(times[0])
            _check_numbers(_figures(interval), [max(0, mean - half), mean + half], "the interval")

    def _two(
        self,
        name: str,
        did: str,
        time: str,
        words: str,
        other: str,
        did2: str,
        time2: str,
        words2: str,
    ) -> None:
        """The second result leaves out the words that the first one has."""
        if not did2:
            did2 = did
        elif re.fullmatch(SHORT, did2):
            did2 = re.sub(SHORT, did2, did)
        elif not re.fullmatch(DID, did2):
            did2 = re.sub(AMOUNT, re.sub("^(to|on) ", "", did2), did)
        self.about = [self._cell(name, did + words), self._cell(other or name, did2 + words2)]
        require(self.about[0] is not self.about[1], "both results are of one cell")
        for cell, result, took in zip(self.about, (did, did2), (time, time2), strict=True):
            self.topic = self._did(result, [cell])
            self._amounts(took, self.topic, [cell])
        self.is_noisy |= self._has_noise()
        self.series = name

    def _cost(self, cost: str) -> None:
        self._amounts(cost, "", self.about)

    def _pair(
        self, neither: str, one: str, how: str, other: str, did: str, time: str, cost: str
    ) -> None:
        self.about = [self._cell(one, did), self._cell(other, did)]
        topic = self._did(did, self.about)
        first, second = self._amounts(time, topic, self.about)
        self._amounts(cost, topic, self.about)
        if how == "was faster than":
            require(_is_below(first, second), f"{first} is not clearly below {second}")
        elif neither:
            _check_unclear([first, second])
        else:
            margin = 0.1 * fmean(first) + 1e-6
            alike = _is_below(first, second, margin) and _is_below(second, first, margin)
            require(alike, f"{first} and {second} may differ by more than a tenth")

    def _more_runs(self) -> None:
        require("_pair" in self.said, "nothing is open")

    def _winner(self, name: str, best: str, of_these: str) -> None:
        require(of_these or not self.rest, "it was not compared with all rivals")
        samples = dict(self.samples["time" if best == "fastest" else "cost"])
        require(samples, "these figures are not on equal terms")
        mine = samples.pop(self._cell(name))
        require(all(_is_below(mine, each) for each in samples.values()), f"no winner: {samples}")

    def _no_winner(self, few_runs: str, *ends: str) -> None:
        first, *others = sorted(self.samples["time"].values(), key=fmean)
        alpha = 0.025 / len(self.group)
        require(not all(_is_clearly_below(first, each, alpha) for each in others), "one has won")
        if not few_runs:
            _check_unclear([first, others[0]])
        require(any(ends) or len(self.group) == 2, "the tie may hide a loser")
        if any(ends):
            self._ends(*ends)

    def _ends(self, one: str, other: str, times: str, last: str, longest: str) -> None:
        means = sorted(map(fmean, self.samples["time"].values()))
        stated = self._amounts(times, self.topic, [self._cell(one), self._cell(other)])
        stated += self._amounts(longest, self.topic, [self._cell(last)])
        pairs = zip(map(fmean, stated), [*means[:2], means[-1]], strict=True)
        require(all(math.isclose(*pair, abs_tol=1e-6) for pair in pairs), "the order is another")

    def _what_ran(self, protocols: str, sizes: str) -> None:
        ran = {cell.protocol for cell in self.cells}
        named = set(_items(protocols))
        require(named in (ran, {f"{len(ran)} protocols"}), f"the protocols were {ran}")
        # Faults, idle protocols and unfinished replicas are the reasons to give no figures.
        has_reason = any(cell.faults or cell.kind == "saturated" for cell in self.cells)
        replicas = (run for cell in self.cells if cell.values("outdated") for run in cell.runs)
        has_reason |= any(run.outdated is None or run.hosts["missed"] for run in replicas)
        require(has_reason, "the headline could give figures")
        self.about = self.scope
        _check_range(sizes, [cell.nodes for cell in self.cells], "the size")

    def _none_sent(self) -> None:
        require(not self.scope, "a multicast was sent")

    # The remarks

    def _hosts_left(self, nodes: str, mean: str, parts: str) -> None:
        cells = [cell for cell in self.answered if cell.nodes == number(nodes)]
        require(cells, "the answer is about other sizes")
        left = {"dead", "cut_off"}
        for part in _items(re.sub(" from some source| packets", "", parts)):
            found = re.fullmatch(rf"({RANGE}) (?:was|were) (missed|cut off|{tables.DEAD})", part)
            if not found:
                raise Untrue(f"{part!r} is not understood")
            state = found[2].replace(" ", "_") if found[2] in ("missed", "cut off") else "dead"
            means = [_mean(cell, f"hosts_{state}") for cell in cells]
            _check_range(found[1], means, state, cells[0].nodes)
            varies = any(len(set(cell.values(f"hosts_{state}"))) > 1 for cell in cells)
            require(mean or not varies, "a mean must be called a mean")
            if state == "dead":
                tables.check_dead(found[2], cells)
            left.discard(state)
        require(not any(_mean(c, f"hosts_{s}") for c in cells for s in left), f"it lacks {left}")

    def _among(self, total: str, name: str, words: str) -> list[Run]:
        cells = self.cells
        if name:
            cells = [cell for each in re.findall(NAME, name) for cell in self._named(cells, each)]
        runs = [run for cell in self._with(cells, words) for run in cell.runs]
        require(len(runs) == number(total), f"there are {len(runs)} such runs")
        return runs

    def _count(self, fits: Callable[[Run], bool], count: str, *which: str) -> None:
        found = sum(map(fits, self._among(*which)))
        everywhere = sum(fits(run) for cell in self.cells for run in cell.runs)
        require(found == everywhere == number(count), f"it is {found}, and {everywhere} in all")

    def _stopped(self, count: str, total: str, name: str, words: str, rounds: str) -> None:
        runs = self._among(total, name, words)
        tables.check_stopped(int(number(count)), number(rounds), runs, self.goes_on)
        others = [
            run for cell in self.cells for run in cell.runs if all(run is not r for r in runs)
        ]
        tables.check_stopped(0, 0, others, self.goes_on)

    def _not_sent(self, *runs: str) -> None:
        self._count(lambda run: not run.sent, *runs)

    def _before_fault(self, *groups: str) -> None:
        *runs, some, faults = groups
        self.unplayed |= set(_items(faults))
        for fault in _items(faults):
            self._count(partial(_ended_between if some else _ended_before, fault), *runs)

    def _without_fault(self, faults: str, *runs: str) -> None:
        for fault in _items(faults):
            self._count(partial(_ended_before, fault, random=True), *runs)
        self.unplayed |= set(_items(faults))

    def _after_delivery(self, faults: str, *runs: str) -> None:
        self.played |= set(_items(faults))
        for fault in _items(faults):
            self._count(partial(_delivered_before, fault), *runs)

    def _between(self) -> None:
        others = [cell for cell in self.scope if cell not in self.about]
        topics = (*FAILURES, *MEANS)
        short = (c.values(topic) and not _is_whole(c, topic) for c in others for topic in topics)
        require(any(short), "no other cell fell short")

    def _threshold(self, short: str, enough: str) -> None:
        whole = [_is_whole(self._cell(self.series, words), self.topic) for words in (short, enough)]
        require(whole == [False, True], f"whether they fell short is the opposite of {whole}")

    def _within_fault(self, *runs: str) -> None:
        self._count(lambda run: bool(run.hosts["dead"] | run.hosts["cut_off"]), *runs)

    def _erased(self, *runs: str) -> None:
        self._count(lambda run: run.counts_erased, *runs)

    def _forgotten(self, *runs: str) -> None:
        self._count(lambda run: run.has_forgotten, *runs)

    def _second_delivery(self, *runs: str) -> None:
        self._count(lambda run: run.ends_with_second_delivery, *runs)

    def _endless_churn(self) -> None:
        churns = [each for cell in self.cells for each in cell.faults if each["kind"] == "churn"]
        is_endless = any(not (each.get("for_s") or each.get("for_rounds")) for each in churns)
        require(is_endless, "each churn has an end")

    def _reports_due(self, count: str, *which: str) -> None:
        runs = [r for r in self._among(*which) if any(s.until_s == math.inf for s in r.spells)]
        waiting = sum(any(math.inf in each for each in run.detections("failed")) for run in runs)
        require(number(count) <= waiting, f"only {waiting} runs lack a report")

    def _backlog(self, amount: str) -> None:
        waiting_kb = [
            fmean(run.handed_bytes - run.carried_bytes for run in cell.runs) / cell.nodes / 1e3
            for cell in self.answered
        ]
        require(any(shows(amount, each) for each in waiting_kb), f"it was {waiting_kb}")

    def _unclear(self, name: str | None, nouns: str) -> None:
        protocols = {cell.protocol for cell in self.about}
        require(not name or protocols == {name.split()[0]}, f"it follows {protocols}")
        for noun in _items(nouns):
            require(self.samples[noun].keys() >= set(self.about), f"no {noun} was stated")
            _check_unclear([self.samples[noun][cell] for cell in self.about])

    def _single_runs(self) -> None:
        require(all(len(cell.runs) == 1 for cell in self.about), "a cell has more")

    def _partly_sent(self, *runs: str) -> None:
        self._count(lambda r: 0 < len(r.sent) < r.cell.sources * r.cell.run["messages"], *runs)

    def _faults(self, kinds: str) -> None:
        stated = {fault["kind"] for cell in self.cells for fault in cell.faults}
        require(set(_items(kinds)) <= stated, f"it has {stated}")
        self.played |= set(_items(kinds))

    def _failed_source(self, state: str, *runs: str) -> None:
        tables.check_dead(state, self.sending)
        self._count(lambda run: any(origin in run.hosts["dead"] for origin, _ in run.sent), *runs)

    def _false_alarms(self, most: str) -> None:
        counts = filter(None, (cell.values("false_convictions") for cell in self.cells))
        _check_numbers([most], [max(map(fmean, counts), default=0)], "false_convictions")

    def _silent(self, *runs: str) -> None:
        self._count(lambda run: not run.cell.is_measured(0), *runs)

    def _busiest(self, router: str, link: str, unused: str) -> None:
        (cell,) = self.about
        require(not unused or not any(row.packets for row in cell.loads["link"]), "packets did")
        for kind, label in (("router", router), ("link", link)):
            require(not label or label in cell.busiest(kind), f"it was {cell.busiest(kind)}")

    FORMS: ClassVar[dict[str, Callable[..., None]]] = {
        rf"(?:({NAME}(?: and {NAME})?)|(?:(\d+) of )?the (?:other )?(\d+)(?: {KIND})?) "
        rf"({DID})(?: ({TIME}))?"
        rf"(?: \(95% interval ({RANGE})\))?(?:, for ({COST}))?": _group,
        rf"({NAME}) ({DID})(?: ({TIME}))?({SETTINGS}), "
        rf"and(?: (?!(?:reached|to|on|sent|delivered|left|gave|had) )({NAME}))??"
        rf"(?: ({DID}|(?:to |on )?{AMOUNT}|{SHORT}))?"
        rf"(?: ({TIME}))?({SETTINGS})": _two,
        rf"(?:that cost|but the bytes differ:) ({COST})": _cost,
        rf"(neither )?({NAME}) (was faster than|and|nor) ({NAME})"
        rf"(?: were about equally fast| was clearly faster)?: they ({DID}) ({TIME})"
        rf"(?:, for ({COST}))?": _pair,
        rf"about {NUMBER} more runs of each would decide": _more_runs,
        rf"({NAME}) was the (fastest|cheapest)( of these)?(?: {tables.UNTIL})?": _winner,
        f"none(?: of these)? was clearly the fastest( in so few runs)?(?:: {ENDS})?": _no_winner,
        f"(?:for ({NAME}), )?the difference in (.+) may be chance": _unclear,
        f"(?:for {NAME}, )?each figure is from one run": _single_runs,
        "some runs between these two fell short": _between,
        f"runs fell short({SETTINGS}), but not({SETTINGS})": _threshold,
        rf"(.+) ran with ({RANGE}) hosts": _what_ran,
        rf"hosts made (?:up to )?({NUMBER}) false convictions? a run": _false_alarms,
        "no multicast was sent": _none_sent,
        rf"of the ({NUMBER}) hosts,( on average)? (.+) at the end": _hosts_left,
        "the experiment has the faults? (.+)": _faults,
        rf"{RUNS} (?:ended before|(met only some occurrences of)) "
        "the faults? (.+?)(?: took effect)?": _before_fault,
        rf"the faults? (.+) did not occur in {RUNS}": _without_fault,
        rf"the faults? (.+) first took effect after the last delivery in {RUNS}": _after_delivery,
        rf"{RUNS} ended at horizon_rounds: "
        rf"({NUMBER}) rounds? after the (?:stream|multicast), "
        "deliveries were still missing": _stopped,
        rf"a source was ({tables.DEAD})(?: packets)? at the end of {RUNS}": _failed_source,
        rf"only a part of the stream was sent in {RUNS}": _partly_sent,
        rf"no multicast was sent in {RUNS}": _not_sent,
        rf"{RUNS} ended with failure reports outstanding; "
        "see linger_rounds and horizon_rounds": _reports_due,
        rf"{RUNS} ended during a temporary fault": _within_fault,
        rf"no host sent after the warm-up in {RUNS}; see retention and warmup_rounds": _silent,
        rf"the count of bytes was cut short: (?:up to )?({NUMBER}) kB a host still waited for a "
        "link at the end; see (?:linger|horizon)_rounds": _backlog,
        rf"a restart may have erased counted deliveries in {RUNS}": _erased,
        rf"restarted hosts had forgotten the multicast at the end of {RUNS}": _forgotten,
        rf"the time to all includes a delivery after a restart in {RUNS}": _second_delivery,
        "the churn has no for_rounds, so this time and the costs grow with "
        "horizon_rounds": _endless_churn,
        r"the busiest (?:router|switch) was ([^,;]+)(?:, and the busiest link was (.+))?"
        r"(; no packet crossed a link between (?:routers|switches))?": _busiest,
    }
    """Each form of a sentence, and the method that checks its groups."""


def _unit(duration: str) -> str:
    unit = duration.split()[-1]
    return unit if unit == "ms" else unit.removesuffix("s")
