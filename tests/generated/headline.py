"""Reads a headline sentence by sentence, and checks each figure and each word against the recount.

A sentence must fit one of the forms in `Headline.FORMS` as a whole. It must also say which cells it
is about: a name, a size or a loss that fits several cells is a failure.
"""

from __future__ import annotations

import math
import re
from collections.abc import Callable, Sequence
from statistics import fmean, stdev
from typing import ClassVar

from scipy.special import stdtr

from tests.generated import tables
from tests.generated.recount import Cell, Run
from tests.generated.screen import NUMBER, Untrue, number, require, shows

RANGE = rf"{NUMBER}(?: to {NUMBER})?"
SHARES = rf"{NUMBER}%(?: to {NUMBER}%)?"
COMPLETE = r"\(all in \d+ of \d+ runs\)"
HOSTS = rf"(?:all {NUMBER} hosts|{RANGE} of {NUMBER} hosts(?: on average(?: {COMPLETE})?)?)"
AMOUNT = rf"(?:{HOSTS}|{SHARES} of the replicas)"
NAME = r"[a-z_]+(?: \([^)]*\))?"
LOSS = rf"(?:at {NUMBER}% |without )(?:added )?loss(?: per link)?"
SETTING = rf"(?:{LOSS}|with {NUMBER} hosts|with \w+ = [\w.]+)"
SETTINGS = rf"(?: {SETTING})*"
KIND = "(?:protocols|variants)"

RESULTS = {
    f"reached {HOSTS}": "residue",
    f"delivered each multicast to {HOSTS}": "delivery_ratio",
    f"delivered {SHARES} of the multicasts to the average receiver": "delivery_ratio",
    f"left the right data on {AMOUNT}": "outdated",
    "reported each failure to every host that was up": "noticed",
    f"made {SHARES} of the failure reports that were due": "noticed",
    f"(?:misled no host|protected {SHARES} of the replicas from wrong data)": "misled",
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
    "false alarms? a run": ("false_convictions", 1),
}
DID = f"(?:{'|'.join(RESULTS)})"
NUMBERS = rf"{NUMBER}(?: (?:and|to) {NUMBER})?"
DURATION = rf"{NUMBERS} (?:rounds?|ms|seconds?)"
TIME = rf"in (?:a mean of )?(?:about )?{DURATION}"
COST = rf"{NUMBERS} (?:{'|'.join(COSTS)})"
RUNS = rf"({NUMBER}) of ({NUMBER}) runs(?: of ({NAME}(?:(?:, | and ){NAME})*))?({SETTINGS})"
RANK = (
    rf"(?:(?:{NAME} was|none was clearly) the (?:fastest|cheapest) \((?:{DURATION}|{COST})\)"
    rf"|the (?:times were {DURATION}|costs were {COST}))"
)


def _figures(text: str) -> list[str]:
    return re.findall(NUMBER, text)


def _check_numbers(texts: Sequence[str], values: Sequence[float], what: str) -> None:
    """A sentence has at least two significant digits."""
    pairs = zip(texts, values, strict=True)
    right = all(shows(text, value, 0.05 * abs(value)) for text, value in pairs)
    require(right, f"{what} is {[round(value, 4) for value in values]}, not {list(texts)}")


def _check_range(text: str, values: Sequence[float], what: str, whole: float = math.nan) -> None:
    """A part of a `whole` has at least one decimal. It looks like nothing or all only if it is."""
    ends = _figures(text)
    texts, extremes = (ends[0], ends[-1]), (min(values), max(values))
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


def _is_below(mine: Sequence[float], theirs: Sequence[float], margin: float = 0) -> bool:
    """Whether one mean is below another one plus a margin, by Welch's test at 5%."""
    if min(len(mine), len(theirs)) < 2:
        return False
    shares = [(stdev(each) ** 2 / len(each), len(each) - 1) for each in (mine, theirs)]
    gap, variance = fmean(theirs) + margin - fmean(mine), sum(share for share, _ in shares)
    if variance < 1e-18:
        return gap > 1e-9
    df = variance**2 / sum(share**2 / each for share, each in shares)
    return bool(stdtr(df, gap / math.sqrt(variance)) >= 0.95)


class Headline:
    """The reader of one headline. `names` are those of the cells in the table."""

    def __init__(self, cells: Sequence[Cell], names: Sequence[str], goes_on: tables.GoesOn) -> None:
        self.cells, self.names, self.goes_on = cells, dict(zip(cells, names, strict=True)), goes_on
        self.scope = [cell for cell in cells if cell.kind == "saturated" or self._sends(cell)]
        """The cells that have the size and the loss with which the sentence begins."""
        self.about: list[Cell] = []
        """The cells of the answer, to which the sentences after it refer."""
        self.rest: list[Cell] = []
        """The rivals that did not achieve everything. A further sentence must give their result."""
        self.said: set[str] = set()

    @staticmethod
    def _sends(cell: Cell) -> bool:
        return any(run.sent for run in cell.runs)

    def check(self, sentences: Sequence[str]) -> None:
        for place, sentence in enumerate(sentences):
            text = sentence[0].lower() + sentence[1:]
            if held := re.match(rf"({SETTING}{SETTINGS}), ", text):
                self.scope, text = self._with(self.scope, held[1]), text[held.end() :]
            sizes = set(re.findall(rf"({NUMBER}) hosts", text))
            if not place and len(sizes) == 1:  # a size that one result names holds for both
                self.scope = self._with(self.scope, f"{sizes.pop()} hosts")
            forms = ((re.fullmatch(form, text), read) for form, read in self.FORMS.items())
            found, read = next((each for each in forms if each[0]), (None, None))
            if not found or not read:
                raise Untrue(f"the sentence is not understood: {sentence!r}")
            try:
                read(self, *found.groups())
            except Untrue as error:
                raise Untrue(f"{sentence!r}: {error}") from None
            self.said.add(read.__name__)
        self._check_silence()

    def _check_silence(self) -> None:
        """What a headline must not leave out."""
        runs = [run for cell in self.cells if cell.kind != "saturated" for run in cell.runs]
        require(not self.rest, "the headline leaves out rivals that missed hosts")
        if "_none_sent" in self.said:
            return
        lost = (run.hosts["dead"] | run.hosts["cut_off"] for c in self.about for run in c.sending)
        due = {
            "_hosts_left": any(lost) and self.about[0].kind != "saturated",
            "_not_sent": any(not run.sent for run in runs),
            "_before_fault": any(run.ended_before_fault for run in runs),
        }
        for form, is_due in due.items():
            require(form in self.said or not is_due, f"the headline lacks the remark {form}")
        of_failures = all(cell.values("noticed") for cell in self.cells)  # and not of multicasts
        if "_stopped" not in self.said and not of_failures:
            tables.check_stopped(0, 0, runs, self.goes_on)

    # Which cells

    @staticmethod
    def _with(cells: Sequence[Cell], words: str) -> list[Cell]:
        found = list(cells)
        for setting in re.findall(SETTING, words):
            if " = " in setting:
                found = [c for c in found if tables.has(c, setting.removeprefix("with "))]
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
        found = self._named(self._with(self.scope, words), name)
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
        if text.startswith("sent"):
            _check_range(text, means, metric)
        elif "%" in text:
            shares = [100 * (1 - each if metric in FAILURES else each) for each in means]
            _check_range(text, shares, metric, 100)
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
        if complete:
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
        values = self._measure(text, topic, cells)
        means = [*map(fmean, values)]
        if text.startswith("in "):
            require(("a mean of" in text) == (topic in MEANS), "a mean must be called a mean")
            require(all(_is_whole(cell, topic) for cell in cells), "a time, but hosts were missed")
        if re.search(rf"\d and {NUMBER}", text):
            _check_numbers(_figures(text), means, text)
        else:
            _check_range(text, means, text)
        return values

    def _rank(self, text: str, topic: str, cells: Sequence[Cell]) -> None:
        amount = re.search(rf"({DURATION}|{COST})\)?$", text)
        assert amount
        is_time = bool(re.fullmatch(DURATION, amount[1]))
        require(is_time == bool(re.search("fastest|times", text)), "the unit does not fit the word")
        values = self._measure(amount[1], topic, cells)
        if text.startswith(("none ", "the ")):
            self._amounts(amount[1], topic, cells)
            return
        winner = self._named(cells, text.partition(" was the ")[0])
        require(len(winner) == 1, f"{text!r} fits {len(winner)} cells")
        (mine,) = self._amounts(amount[1], topic, winner)
        others = [each for cell, each in zip(cells, values, strict=True) if cell not in winner]
        require(all(_is_below(mine, each) for each in others), f"no winner among {values}")

    def _rivals(self, count: str | None, did: str) -> list[Cell]:
        self.about = self._with(self.scope, did)
        require(
            len({self.names[cell] for cell in self.about}) == len(self.about), "cells are mixed"
        )
        require(not count or len(self.about) == int(count), f"there are {len(self.about)}")
        return self.about

    def _whole(self, total: str | None, count: str, did: str) -> tuple[str, list[Cell]]:
        """The rivals that achieved everything."""
        topic = next(name for form, name in RESULTS.items() if re.fullmatch(form, did))
        whole = [cell for cell in self._rivals(total, did) if _is_whole(cell, topic)]
        require(len(whole) == int(count), f"{len(whole)} did that")
        self.rest = [cell for cell in self.about if cell not in whole]
        return self._did(did, whole), whole

    # The forms of the answer

    def _one(self, name: str, did: str, time: str, interval: str, cost: str) -> None:
        if self.rest:
            self._others(name, None, None, did)
            return
        self.about = [self._cell(name, did)]
        topic = self._did(did, self.about)
        times = self._amounts(time, topic, self.about)
        self._amounts(cost, topic, self.about)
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
        elif did.startswith("sent"):
            did2 = re.sub(rf"sent {NUMBER}", did2, did)
        elif not re.fullmatch(DID, did2):
            did2 = re.sub(AMOUNT, re.sub("^(to|on) ", "", did2), did)
        self.about = [self._cell(name, did + words), self._cell(other or name, did2 + words2)]
        require(self.about[0] is not self.about[1], "both results are of one cell")
        for cell, result, took in zip(self.about, (did, did2), (time, time2), strict=True):
            self._amounts(took, self._did(result, [cell]), [cell])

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
        elif not neither:
            margin = 0.1 * fmean(first) + 1e-6
            alike = _is_below(first, second, margin) and _is_below(second, first, margin)
            require(alike, f"{first} and {second} may differ by more than a tenth")

    def _more_runs(self) -> None:
        require("_pair" in self.said, "nothing is open")

    def _all_missed(self, count: str, did: str) -> None:
        self._did(did, self._rivals(count, did))

    def _only(self, total: str, name: str, did: str, time: str) -> None:
        topic, whole = self._whole(total, "1", did)
        require(self._named(whole, name), f"it was {whole[0]}")
        self._amounts(time, topic, whole)

    def _ranked(self, count: str, did: str, ranks: str, total: str | None = None) -> None:
        topic, whole = self._whole(total, count, did)
        for rank in re.findall(RANK, ranks):
            self._rank(rank, topic, whole)

    def _unranked(self, total: str, count: str, did: str, ranks: str) -> None:
        self._ranked(count, did, ranks, total or count)

    def _others(self, one: str | None, other: str | None, count: str | None, did: str) -> None:
        names = [name for name in (one, other) if name]
        require(len(self.rest) == (int(count) if count else len(names)), "there are other rivals")
        require(all(self._named(self.rest, name) for name in names), "the rivals are others")
        self._did(did, self.rest)
        self.rest = []

    def _what_ran(self, protocols: str, sizes: str) -> None:
        ran = {cell.protocol for cell in self.cells}
        named = set(re.split(", | and ", protocols))
        require(named in (ran, {f"{len(ran)} protocols"}), f"the protocols were {ran}")
        _check_range(sizes, [cell.nodes for cell in self.cells], "the size")

    def _none_sent(self) -> None:
        require(not self.scope, "a multicast was sent")

    # The remarks

    def _hosts_left(self, nodes: str, parts: str) -> None:
        cells = [cell for cell in self.about if cell.nodes == number(nodes)]
        require(cells, "the answer is about other sizes")
        left = {"dead", "cut_off"}
        for part in re.split(", | and ", parts.removesuffix(" from some source")):
            found = re.fullmatch(rf"({RANGE}) (?:was|were) (missed|cut off|{tables.DEAD})", part)
            if not found:
                raise Untrue(f"{part!r} is not understood")
            state = found[2].replace(" ", "_") if found[2] in ("missed", "cut off") else "dead"
            means = [_mean(cell, f"hosts_{state}") for cell in cells]
            _check_range(found[1], means, state, cells[0].nodes)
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

    def _stopped(self, rounds: str, count: str, *which: str) -> None:
        runs = self._among(*which)
        tables.check_stopped(int(number(count)), number(rounds), runs, self.goes_on)
        others = [
            run for cell in self.cells for run in cell.runs if all(run is not r for r in runs)
        ]
        tables.check_stopped(0, 0, others, self.goes_on)

    def _not_sent(self, *runs: str) -> None:
        self._count(lambda run: not run.sent, *runs)

    def _before_fault(self, *runs: str) -> None:
        self._count(lambda run: run.ended_before_fault, *runs)

    def _between(self) -> None:
        others = [cell for cell in self.scope if cell not in self.about]
        topics = (*FAILURES, *MEANS)
        short = (c.values(topic) and not _is_whole(c, topic) for c in others for topic in topics)
        require(any(short), "no other cell fell short")

    def _within_fault(self, *runs: str) -> None:
        self._count(lambda run: bool(run.hosts["dead"] | run.hosts["cut_off"]), *runs)

    def _reports_due(self, count: str, *which: str) -> None:
        runs = [r for r in self._among(*which) if any(s.until_s == math.inf for s in r.spells)]
        waiting = sum(any(math.inf in each for each in run.detections("failed")) for run in runs)
        require(number(count) <= waiting, f"only {waiting} runs lack a report")

    def _backlog(self, amount: str) -> None:
        waiting_kb = [
            fmean(run.handed_bytes - run.carried_bytes for run in cell.runs) / cell.nodes / 1e3
            for cell in self.scope
        ]
        require(any(shows(amount, each) for each in waiting_kb), f"it was {waiting_kb}")

    def _unclear(self) -> None:
        require(len(self.about) == 2, "there are no two times")

    def _only_hit(self, name: str, words: str) -> None:
        hit = [c for c in self.about if _mean(c, "hosts_dead") + _mean(c, "hosts_cut_off")]
        require(hit == self._named(self._with(self.about, words), name), "other cells lost hosts")

    def _none_missed(self) -> None:
        require(not any(_mean(cell, "hosts_missed") for cell in self.about), "hosts were missed")

    def _path_loss(self, percent: str) -> None:
        worst = [100 * cell.path_loss[1] for cell in self.scope]
        require(any(shows(percent, each) for each in worst), f"they lost up to {worst}")

    def _link_down(self) -> None:
        require(all(tables.has(cell, "kind link_down") for cell in self.about), "none was")

    def _timing(self, timing: str) -> None:
        require(any(tables.has(cell, f"timing {timing}") for cell in self.cells), "no cell has it")

    def _mute(self, *runs: str) -> None:
        self._count(lambda r: bool(r.sent or r.cell.kind == "saturated") and not r.sends, *runs)

    def _partly_sent(self, *runs: str) -> None:
        self._count(lambda r: 0 < len(r.sent) < r.cell.sources * r.cell.run["messages"], *runs)

    def _faults(self, kinds: str) -> None:
        stated = {fault["kind"] for cell in self.about for fault in cell.faults}
        require(set(kinds.split(" and ")) == stated, f"it has {stated}")

    def _no_survivor(self, *runs: str) -> None:
        self._count(lambda run: len(run.hosts["dead"]) == run.cell.nodes, *runs)

    def _failed_source(self, *runs: str) -> None:
        self._count(lambda run: any(origin not in run.correct for origin, _ in run.sent), *runs)

    def _silent(self, *runs: str) -> None:
        self._count(lambda run: not run.cell.is_measured(0), *runs)

    def _busiest(self, router: str, link: str, unused: str) -> None:
        (cell,) = self.about
        require(not unused or not any(row.packets for row in cell.loads["link"]), "packets did")
        for kind, label in (("router", router), ("link", link)):
            require(not label or label in cell.busiest(kind), f"it was {cell.busiest(kind)}")

    FORMS: ClassVar[dict[str, Callable[..., None]]] = {
        rf"({NAME}) ({DID})(?: ({TIME}))?(?: \(95% interval ({RANGE})\))?(?:, for ({COST}))?": _one,
        rf"({NAME}) ({DID})(?: ({TIME}))?({SETTINGS}), "
        rf"and(?: (?!(?:reached|to|on|sent) )({NAME}))??"
        rf"(?: ({DID}|(?:to |on )?{AMOUNT}|sent {NUMBER}))?"
        rf"(?: ({TIME}))?({SETTINGS})": _two,
        rf"that cost ({COST})": _cost,
        rf"(neither )?({NAME}) (was faster than|and|nor) ({NAME})"
        rf"(?: were about equally fast| was clearly faster)?: they ({DID}) ({TIME})"
        rf"(?:, for ({COST}))?": _pair,
        rf"(?:about {NUMBER} )?more runs of each would decide": _more_runs,
        rf"the (\d+) {KIND} ({DID})": _all_missed,
        rf"of (\d+) {KIND}, only ({NAME}) always ({DID})(?:, ({TIME}))?": _only,
        rf"of the (\d+) {KIND} that ({DID}), ({RANK}(?:, and {RANK})?)": _ranked,
        rf"(?:of (\d+) {KIND},|all) (\d+)(?: {KIND})? ({DID})((?:; {RANK})*)": _unranked,
        rf"(?:({NAME}) and ({NAME})|the other (\d+)) ({DID})": _others,
        rf"(.+) ran with ({RANGE}) hosts; the table has the results": _what_ran,
        "no multicast was sent": _none_sent,
        rf"of the ({NUMBER}) hosts, (.+)": _hosts_left,
        rf"spreading failed or took more than ({NUMBER}) rounds? in {RUNS}; "
        "horizon_rounds stopped (?:them|it)": _stopped,
        rf"deliveries were missing ({NUMBER}) rounds? after the stream in {RUNS}; "
        "horizon_rounds stopped (?:them|it)": _stopped,
        rf"(?:up to )?({NUMBER}) kB a host still waited for a link at the end": _backlog,
        rf"the two times(?: of {NAME})? are not clearly different": _unclear,
        rf"faults removed hosts only in runs of ({NAME})({SETTINGS})": _only_hit,
        "no host that was up and connected was missed": _none_missed,
        rf"paths lost up to ({NUMBER})% of their packets(?:, besides other losses)?": _path_loss,
        "a link was down": _link_down,
        "with the timing (immediate|restart), .+": _timing,
        rf"no host sent a message in {RUNS}": _mute,
        rf"only a part of the stream was sent in {RUNS}": _partly_sent,
        "the experiment has the faults? (.+)": _faults,
        rf"no host was up at the end of {RUNS}": _no_survivor,
        rf"a source failed in {RUNS}": _failed_source,
        "some runs between these two fell short": _between,
        rf"a fault was not over at the end of {RUNS}": _within_fault,
        rf"failure reports could still come at the end of {RUNS}; "
        "see linger_rounds and horizon_rounds": _reports_due,
        rf"no load was measured in {RUNS}: hosts fell silent in the warm-up; .+": _silent,
        rf"no multicast was sent in {RUNS}": _not_sent,
        rf"a (?:further )?fault came too late: {RUNS} ended before it": _before_fault,
        r"the busiest (?:router|switch) was ([^,;]+)(?:, and the busiest link was (.+))?"
        r"(; no packet crossed a link between (?:routers|switches))?": _busiest,
    }
    """Each form of a sentence, and the method that checks its groups."""


def _unit(duration: str) -> str:
    unit = duration.split()[-1]
    return unit if unit == "ms" else unit.removesuffix("s")
