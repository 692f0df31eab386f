"""Reads a headline sentence by sentence, and checks each figure and each word against the recount.

A sentence must fit one of the forms in `Headline.FORMS` as a whole. It must also say which cells it
is about: a name, a size or a loss that fits several cells is a failure.
"""

from __future__ import annotations

import math
import re
from collections import Counter
from collections.abc import Callable, Mapping, Sequence
from functools import cached_property, partial
from statistics import fmean
from typing import ClassVar

from tests.generated import comparisons, missed_hosts, tables
from tests.generated.comparisons import COSTS, NAME, NAMES, TERMS
from tests.generated.figures import (
    FAILURES,
    check_numbers,
    check_range,
    is_below,
    is_whole,
    mean_of,
    numbers_in,
)
from tests.generated.recount import CHANCE, LIFTING, Cell, Run
from tests.generated.screen import NUMBER, Untrue, number, require, shows

RANGE = rf"{NUMBER}(?: (?:and|to) {NUMBER})?"
SHARES = rf"{NUMBER}%(?: (?:and|to) {NUMBER}%)?"
COVERAGE = rf"\(({SHARES})(?: of the (?:(?:live|remaining) hosts|replicas))?\)"
COMPLETE = r"\(all hosts in \d+ of \d+ runs\)"
UP = "up(?:(?:,| and) forwarding)?(?: and connected)?"
DOWN = "(?:dead|paused|dropping packets)(?: or (?:paused|dropping packets))*"
SOME = rf"{RANGE} of {NUMBER} hosts(?: on average(?: {COMPLETE})?)?"
REMOVED = rf"{NUMBER} (?:{DOWN}|cut off)(?:, {NUMBER} cut off)?, {NUMBER} missed"
HOSTS = rf"(?:all {NUMBER} hosts|{SOME}(?: \((?:all that were {UP}|{REMOVED})\))?)"
AGREED = "(?:, although the replicas of each run agreed)?"
SENT = f"sent (?:about )?{RANGE} packets? per round"
AMOUNT = rf"(?:{HOSTS}|{SHARES} of the replicas(?: that were {UP})?{AGREED})"
LOSS_NOUN = "(?:added )?loss(?: per link)?"
LOSS = rf"(?:(?:at {NUMBER}% |without ){LOSS_NOUN}|on lossy links)(?: \({SHARES} between hosts\))?"
KEY = r"(?:[\w.-]+ ){0,2}?[\w.]+"
VALUE = r"[\w.-]+"
SETTING = rf"(?:{LOSS}|(?:with|and) (?:{NUMBER} hosts|{KEY} = {VALUE}))"
SETTINGS = rf"(?: {SETTING})*"

RESULTS = {
    f"reached {HOSTS}": "residue",
    f"delivered each multicast to {HOSTS}": "delivery_ratio",
    f"delivered {SHARES} of the multicasts"
    f"(?: to the average receiver(?: that was {UP})?)?": "delivery_ratio",
    f"left the right data on {AMOUNT}": "outdated",
    "reported each failure to every host that was up": "noticed",
    f"had made {SHARES} of the possible failure reports when the runs ended": "noticed",
    f"gave wrong data to (?:no host|{SHARES} of the hosts)": "misled",
    f"{SENT} through the core router(?:s together)?": ("core_packets_per_round"),
    f"{SENT} between groups": "between_groups_packets_per_round",
    f"{SENT} over the busiest link": "busiest_link_packets_per_round",
    f"{SENT} through the busiest (?:router|switch)": ("busiest_router_packets_per_round"),
}
"""What a protocol did, and the metric that says whether it is true."""
MEANS = ("delivery_ratio", "noticed")
"""Their times are means over several multicasts or failures, and must be called so."""
DID = f"(?:{'|'.join(RESULTS)})"
TIME = rf"in (?:a mean of )?(?:about )?{NUMBER} (?:rounds?|ms|seconds?)"
LOAD = rf"packets? per (?:round|multicast) (between groups|through {comparisons.PLACE})"
COST = rf">?{NUMBER} (?:{LOAD.replace('(between', '(?:between')}|{'|'.join(COSTS)})(?:{TERMS})?"
RUNS = rf"({NUMBER}) of ({NUMBER}) runs?(?: overall| of ({NAMES}))?({SETTINGS})"
CAUSE = (
    r"(the multicast (?:died out|stopped spreading and missed hosts)(?: in (\d+) of \d+ runs)?)?"
    r"(?:, (?:and )?)?"
    rf"(?:(the runs?|\d+ of \d+ runs) ended at horizon_rounds(?:, after ({RANGE}) rounds?)?"
    rf"|no host sent another payload in the last ({NUMBER}) rounds of (the runs?|\d+ of \d+ runs)"
    rf" \(stopped after {RANGE} rounds?\))?"
    rf"(?:(?:, and )?({NUMBER}) hosts? (?:was|were) cut off)?"
    r"(?:(the runs?|\d+ of \d+ runs) (?:may have )?ended too early, with reports outstanding; "
    "see linger_rounds and horizon_rounds)?"
)


def _items(text: str) -> list[str]:
    return re.split(", | and ", text)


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


class Headline:
    """The reader of one headline. `names` are those of the cells in the table."""

    def __init__(self, cells: Sequence[Cell], names: Sequence[str], goes_on: tables.GoesOn) -> None:
        self.cells, self.names, self.goes_on = cells, dict(zip(cells, names, strict=True)), goes_on
        self.scope = [cell for cell in cells if cell.kind == "saturated" or self._sends(cell)]
        """The cells that have the size and the loss with which the sentence begins."""
        self.sending = self.scope
        self.effects: Sequence[comparisons.Effect] = ()
        self.about: list[Cell] = []
        """The cells whose results were stated."""
        self.explained: list[Cell] = []
        """The cells whose missed hosts were given a cause."""
        self.played: set[str] = set()
        self.unplayed: set[str] = set()
        """The kinds of faults that sentences have named."""
        self.said: list[str] = []
        self.keepers: Sequence[Cell] = ()
        self.breakers: Mapping[str, set[Cell]] = {}
        """`keepers` keep all bounds of the experiment, and `breakers` break each one."""
        self.broken: set[str] = set()
        """The bounds that sentences have called broken."""
        self.below = ""
        """The text below the tables."""

    @staticmethod
    def _sends(cell: Cell) -> bool:
        return any(run.sent for run in cell.runs)

    def check(self, sentences: Sequence[str], remarks: Sequence[str]) -> None:
        """The `remarks` stand below the table."""
        for sentence in (*sentences, *remarks):
            text = self._read_conditions(sentence[0].lower() + sentence[1:])
            forms = ((re.fullmatch(form, text), read) for form, read in self.FORMS.items())
            found, read = next((each for each in forms if each[0]), (None, None))
            if not found or not read:
                raise Untrue(f"the sentence is not understood: {sentence!r}")
            try:
                read(self, *found.groups())
            except Untrue as error:
                raise Untrue(f"{sentence!r}: {error}") from None
            self.said.append(read.__name__)
        for effect in self.effects:
            try:
                self._effect(effect)
            except Untrue as error:
                raise Untrue(
                    f"{comparisons.subject(effect)}: {effect['text']!r}: {error}"
                ) from None
        self._check_silence()

    def _read_conditions(self, text: str) -> str:
        """Narrows `scope` to the cells that a sentence begins with. Returns the text after them."""
        found = re.match(rf"(?:((?!and){SETTING}{SETTINGS}), )?", text)
        assert found
        self.scope = self._with(self.sending, found[1] or "")
        return text[found.end() :]

    def _check_silence(self) -> None:
        """What a headline must not leave out."""
        runs = [run for cell in self.cells if cell.kind != "saturated" for run in cell.runs]
        if "_none_sent" in self.said:
            return
        self._check_failures()
        require(self.broken == {*self.breakers}, f"the bounds {[*self.breakers]} are broken")
        lost = (run.hosts["dead"] | run.hosts["cut_off"] for c in self.sending for run in c.sending)
        due = {
            "_hosts_left": any(lost) and self.cells[0].kind != "saturated",
            "_not_sent": any(not run.sent for run in runs),
            "_erased": any(run.counts_erased for run in runs),
            "_forgotten": any(run.has_forgotten for run in runs),
            "_second_delivery": any(run.ends_with_second_delivery for run in runs),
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
            others = [run for run in runs if run.cell not in self.explained]
            tables.check_stopped(0, 0, others, self.goes_on)

    @cached_property
    def topic(self) -> str:
        """The share that says how much was achieved: the first one that all cells have."""
        own = "delivery_ratio" if self.cells[0].kind == "stream" else "residue"
        shares = ("noticed", "misled", "outdated", own)
        with_receiver = [c for c in self.sending if c.values(own)] or self.sending
        return next((m for m in shares if all(c.values(m) for c in with_receiver)), "")

    @property
    def _failed(self) -> list[Cell]:
        """A cell without a receiver has no share of deliveries."""
        return [c for c in self.sending if c.values(self.topic) and not is_whole(c, self.topic)]

    def _check_failures(self) -> None:
        """Missed hosts come first, and no cell that missed some is passed over. Without faults,
        there is no reason to withhold their figures."""
        if self.topic not in ("residue", "delivery_ratio") or self.cells[0].kind == "saturated":
            return
        failed = self._failed
        if failed and not any(cell.faults for cell in self.cells):
            first = next(form for form in self.said if form not in ("_broke", "_breach"))
            require(self.explained and first == "_result", "missed hosts are not first")
            require(len(failed) == 1 or "_short_too" in self.said, "more cells missed hosts")

    # Which cells

    @staticmethod
    def _with(cells: Sequence[Cell], words: str) -> list[Cell]:
        found = list(cells)
        for setting in re.findall(SETTING, words):
            if " = " in setting:
                found = [c for c in found if tables.has(c, setting.partition(" ")[2])]
            elif "loss" in setting:
                setting, _, total = setting.partition(" (")
                loss = number([*numbers_in(setting), "0"][0]) / 100
                found = [c for c in found if math.isclose(c.stated["loss_ratio"], loss)]
                if setting == "on lossy links":
                    found = [cell for cell in found if _has_lossy_links(cell)]
                ends = [100 * end for cell in found for end in cell.path_loss]
                for share in numbers_in(total):
                    require(any(shows(share, end) for end in ends), f"the paths lose {ends}")
                if setting.endswith("per link"):
                    found = [cell for cell in found if tables.has(cell, "loss per_link")]
                    continue
                for cell in () if "added" in setting or "lossy" in setting else found:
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
        means = [mean_of(cell, metric) for cell in cells]
        require(
            (cells[0].kind == "saturated") == text.startswith("sent"), "a load needs saturation"
        )
        if text.startswith("sent"):
            check_range(text, means, metric)
        elif "%" in text:
            shares = [100 * (1 - each if metric == "outdated" else each) for each in means]
            check_range(text, shares, metric, 100)
            left_out = metric in ("outdated", "delivery_ratio") and any(
                r.row.faulty for c in cells for r in c.sending
            )
            require(left_out == (" that w" in text), "the share is of other hosts")
            times = (mean_of(cell, "rounds_to_agreement") for cell in cells)
            require("agreed" not in text or max(times) < math.inf, "the replicas did not agree")
        else:
            require(metric == "residue" or all(is_whole(c, metric) for c in cells), "not at all")
            if hosts := re.search(HOSTS, text):
                self._hosts(hosts[0], metric, cells)
        return metric

    @staticmethod
    def _hosts(text: str, metric: str, cells: Sequence[Cell]) -> None:
        def count(run: Run) -> int:
            reached = len(run.hosts["reached"])
            return reached + len(run.hosts["missed"]) * (metric == "outdated")

        text, _, complete = text.partition(" (")
        nodes = number(numbers_in(text)[-1])
        if complete.startswith("all that"):
            require(all(is_whole(cell, metric) for cell in cells), "a host that was up was missed")
            parted = any(mean_of(cell, "hosts_cut_off") for cell in cells)
            require(parted == ("connected" in complete), "hosts that are cut off are up, too")
        elif complete[:1].isdigit():
            for state, words in (("dead", DOWN), ("cut_off", "cut off"), ("missed", "missed")):
                stated = [*re.findall(rf"({NUMBER}) {words}", complete), "0"][0]
                check_range(stated, [mean_of(c, f"hosts_{state}") for c in cells], state, nodes)
            drops = any(fault["kind"] == "drop" for cell in cells for fault in cell.faults)
            require(drops or "dropping" not in complete, "no host drops packets")
        elif complete:
            runs = [count(run) == nodes for cell in cells for run in cell.runs]
            require(complete == f"all hosts in {sum(runs)} of {len(runs)} runs)", f"it was {runs}")
        require(all(cell.nodes == nodes for cell in cells), "the size is another one")
        counts = [[count(run) for run in cell.runs if run.sent] for cell in cells]
        check_range(text.partition(" of ")[0], [*map(fmean, counts)], "the hosts", nodes)
        varies = any(len(set(each)) > 1 for each in counts)
        require(text.endswith("on average") or not varies, f"it is a mean of {counts}")

    def _time(self, text: str, topic: str, cell: Cell) -> Sequence[float]:
        """Checks a time, and returns the values of the runs."""
        (values,) = comparisons.samples("time", text, topic, [cell])[0]
        is_mean = topic in MEANS or len(cell.runs) > 1
        require(("a mean of" in text) == is_mean, "a mean must be called a mean")
        check_numbers(numbers_in(text)[:1], [fmean(values)], text)
        return values

    @staticmethod
    def _cost(text: str, topic: str, cell: Cell) -> None:
        load = re.search(LOAD, text)
        amount = text.replace(f" {load[1]}", "") if load else text
        kind = load[1].removeprefix("through ") if load else "cost"
        comparisons.check_any(
            lambda values: check_numbers(numbers_in(text)[:1], [fmean(values[0])], text),
            comparisons.samples(kind, amount, topic, [cell]),
        )

    # The forms of the findings

    def _result(
        self, name: str, did: str, time: str, interval: str, cost: str, *cause: str
    ) -> None:
        cell = self._cell(name, did)
        self.about.append(cell)
        topic = self._did(did, [cell])
        if self.topic in ("noticed", "misled") and topic in ("residue", "delivery_ratio"):
            self.topic = topic  # too few runs have the other share, so missed hosts are the topic
        values = self._time(time, topic, cell) if time else cell.values(topic)
        if interval:
            ends = tables.interval("rounds_to_all" if time else topic, values, cell)
            check_numbers(numbers_in(interval), ends, "the interval")
        amounts, _, shared_terms = (cost or "").partition(", each counted")
        for each in re.findall(COST, amounts):
            self._cost(each + shared_terms, topic, cell)
        if cell.kind != "saturated" and not is_whole(cell, topic):
            self._cause(cell, topic, *cause)

    def _cause(self, cell: Cell, topic: str, *groups: str) -> None:
        """A multicast that died out reaches no further host if it gets more time."""
        *groups, early = groups
        if early:
            require(topic == "noticed", "reports are not the topic")
            count = [*numbers_in(early), str(len(cell.runs))][0]
            return self._check_reports_due(count, cell.runs)
        died, count, which, rounds, idle, stalled, cut_off = groups
        which = which or stalled
        if topic in ("noticed", "misled") or (topic == "outdated" and not any(groups)):
            return require(not any(groups), "missed deliveries explain no other failure")
        self.explained.append(cell)
        short = [run for run in cell.runs if run.sent and run.hosts["missed"]]
        stopped = int([*numbers_in(which), len(cell.runs)][0]) if which else 0
        dead = int(count or len(cell.runs)) if died else 0
        if died and "died out" in died:
            lost = abs((topic not in FAILURES) - mean_of(cell, topic))
            require(2 * lost * len(cell.values(topic)) >= dead - 1e-9, "most hosts were reached")
        if idle:
            silent = [run for run in short if run.rounds_since_payload >= number(idle) - 1e-6]
            require(len(silent) >= stopped, f"only {len(silent)} runs were silent for so long")
        parted = mean_of(cell, "hosts_cut_off") * (cell.kind == "stream")
        check_range(cut_off or "0", [parted], "the hosts that were cut off", cell.nodes)
        require(stopped + dead == len(short), f"{len(short)} runs missed hosts")
        return self._check_stopped(stopped, rounds, cell.runs)

    def _check_stopped(self, count: int, rounds: str, runs: Sequence[Run]) -> None:
        """So many runs were stopped after a number of rounds in this range."""
        first, *_, last = [*map(number, numbers_in(rounds or "0"))] * 2
        tables.check_stopped(count, first, runs, self.goes_on)
        lengths = (run.watched_s / run.row.round_s for run in runs if run.hosts["missed"])
        within = sum(first - 1e-6 <= each < last + 1 for each in lengths)
        require(not rounds or within >= count, f"only {within} runs had that length")

    @property
    def _worst(self) -> Cell:
        return next(cell for cell in self.about if not is_whole(cell, self.topic))

    def _listed(self, values: str, names: str) -> list[Cell]:
        """The cells of `runs with 4, 6 hosts`, or of `push and tree`."""
        if names:
            found = re.findall(rf"({NAME})({SETTINGS})(?:, | and |$)", names)
            return [self._cell(*each) for each in found]
        listed = re.search(rf"(?<= ){NUMBER}%?(?:, {NUMBER}%?)*(?= hosts| [a-z ]*loss|$)", values)
        items = listed[0].split(", ") if listed else [""]
        phrases = (values.replace(listed[0], each) if listed else values for each in items)
        return [cell for each in phrases for cell in self._with(self.scope, each)]

    def _broke(self, bound: str, count: str, values: str, names: str) -> None:
        self.scope, breakers = list(self.cells), self.breakers.get(bound, set())
        self.broken.add(bound)
        if count:
            require(int(count) == len(breakers), f"{len(breakers)} cells did")
        else:
            require({*self._listed(values, names)} == breakers, "other cells did")

    def _breach(self, bound: str, words: str) -> None:
        require(len(self.cells) == 1 and words in self.below, "the verdicts do not say that")
        self.broken.add(bound)

    def _totals(self, name: str, amounts: str) -> None:
        cells = [c for c in self.sending if tables.describes(name, c) and c.has_totals]
        check_range(amounts, [mean_of(cell, "traffic") for cell in cells], "the total cost")

    def _left_out(self, count: str, values: str, names: str, no_receiver: str, right: str) -> None:
        stated = {*self.about, *(self.cells[at] for each in self.effects for at in each["cells"])}
        named = [] if count else self._listed(values, names)
        absent = int(count or len(named))
        require(stated.isdisjoint(named), "it is about one of them")
        require(0 < absent <= len(self.cells) - len(stated), f"it is about {len(stated)} cells")
        require(not right or all(is_whole(cell, self.topic) for cell in named), "a host had some")
        if not no_receiver:
            return
        left = [mean_of(c, "hosts_reached") + mean_of(c, "hosts_missed") for c in self.sending]
        found = sum(
            each <= 1 + 1e-9 and not mean_of(cell, "hosts_missed")
            for each, cell in zip(left, self.sending, strict=True)
        )
        require(absent == found, f"{left} hosts were left")

    def _coverage(self, cell: Cell) -> float:
        return 100 * abs((self.topic in FAILURES) - mean_of(cell, self.topic))

    def _short_too(self, count: str, values: str, names: str, shares: str) -> None:
        share = self._coverage
        failed = [cell for cell in self._failed if cell not in self.about]
        if names or values:
            cells = self._listed(values, names)
        else:
            cells = failed
            if any(cell.faults for cell in self.cells) and int(count) < len(cells):
                return  # faults may have left a cell without figures
            require(int(count) == len(cells), f"they are {len(cells)}")
        require(cells and set(cells) <= set(failed), "one of them missed nothing")
        require(min(map(share, cells)) >= share(self._worst) - 1e-9, "the first was not the worst")
        check_range(shares, [*map(share, cells)], "the coverage", 100)

    def _effect(self, effect: comparisons.Effect) -> None:
        """Its words say which cells it is about, and its figures are theirs."""
        cells, words = [self.cells[at] for at in effect["cells"]], comparisons.subject(effect)
        require(tables.describes(effect["name"], cells[-1]), f"{cells[-1]} has another name")
        if rival := re.match(rf"against ({NAME})", effect["comparison"]):
            require(tables.describes(rival[1], cells[0]), f"{cells[0]} has another name")
            unequal = tables.differences(*cells).keys() & {"nodes", "loss_ratio", "topology"}
            require(not unequal, f"the rivals differ in {unequal}")
        else:
            require(tables.describes(effect["name"], cells[0]), f"{cells[0]} has another name")
            named = words.replace(" hosts", " nodes").replace(" loss", " loss_ratio")
            tables.check_differences_named([cells[0], cells[-1]], [named, named])
        conditions = re.sub(rf"(?:with|and) (?:{KEY} = \S*[\[,=]\S*)", "", effect["conditions"])
        require(self._with(cells, conditions) == cells, "its cells have other conditions")
        alike = (each for each in self.effects if each["setting"] == effect["setting"])
        comparisons.check_effect(effect, cells, self.topic, len({*map(comparisons.subject, alike)}))

    def _comparison(self, subject: str, clauses: str) -> None:
        own = [
            each for each in self.effects if comparisons.subject(each).lower() == subject.lower()
        ]
        require(len({each["metric"] for each in own}) == len(own) > 0, "it fits no single line")
        comparisons.check_sentence(clauses, own, self.cells, self.topic)

    def _more_lines(self, count: str) -> None:
        lines = len({*map(comparisons.subject, self.effects)})
        require(number(count) == lines - self.said.count("_comparison"), f"there are {lines}")

    def _few_runs(self, count: str) -> None:
        require(any(each["verdict"] == "open" for each in self.effects), "nothing is unclear")
        require(
            not count or int(count) in {len(c.runs) for c in self.cells}, "they were not so many"
        )

    def _busiest_for_core(self, is_idle: str, names: str) -> None:
        loads = (mean_of(cell, "core_packets_per_round") for cell in self.cells)
        require(not is_idle or not any(loads), "packets crossed the core")
        busiest = {name for cell in self.cells for name in cell.busiest("router")}
        named = {each.partition(" for ")[0] for each in names.split(", ")}
        require({n for each in named for n in each.split(" or ")} <= busiest, f"it was {busiest}")

    def _what_ran(self, protocols: str, sizes: str, result: str) -> None:
        ran = {cell.protocol for cell in self.cells}
        named = set(_items(protocols))
        require(named in (ran, {f"{len(ran)} protocols"}), f"the protocols were {ran}")
        # Faults, idle protocols and unfinished replicas are the reasons to give no figures.
        has_reason = any(cell.faults or cell.kind == "saturated" for cell in self.cells)
        replicas = (run for cell in self.cells if cell.values("outdated") for run in cell.runs)
        has_reason |= any(run.outdated is None or run.hosts["missed"] for run in replicas)
        require(has_reason, "the headline could give figures")
        check_range(sizes, [cell.nodes for cell in self.cells], "the size")
        if not result:
            return
        if result.startswith("and sent no packets"):
            self._no_load(protocols, result.removeprefix("and sent no packets "))
        elif "but faults left" in result:
            if all(c.kind == "stream" and c.values("delivery_ratio") for c in self.sending):
                shares = [100 * mean_of(cell, "delivery_ratio") for cell in self.sending]
                require("%" in result, "it lacks the deliveries")
                check_range(result.partition(", but")[0], shares, "the deliveries", 100)
            left = [mean_of(c, "hosts_reached") + mean_of(c, "hosts_missed") for c in self.sending]
            require(max(left) <= 1 + 1e-9, f"{left} hosts were left")
        elif "%" in result:
            shares = [100 * mean_of(cell, "delivery_ratio") for cell in self.sending]
            check_range(result, shares, "the deliveries", 100)
        else:
            require(all(is_whole(cell, self.topic) for cell in self.sending), "one fell short")

    def _no_load(self, protocols: str, place: str) -> None:
        named = [c for c in self.cells if c.protocol in _items(protocols) or protocols[0].isdigit()]
        place = place.replace("any router", "the busiest router")
        self._did(f"sent 0 packets per round {place}", named)

    def _not_comparable(self) -> None:
        require(len(self.cells) > 1 and any(c.faults for c in self.cells), "there are no faults")

    def _no_test(self) -> None:
        require(any(each["text"].endswith("no test") for each in self.effects), "all have a test")

    def _unequal_counts(self, stopped: str, sending: str) -> None:
        for names, has_totals in ((stopped, True), (sending, False)):
            fitting = {cell.protocol for cell in self.cells if cell.has_totals == has_totals}
            named = {cell.protocol for cell in self.cells} & {*_items(names)}
            require(fitting and named <= fitting, f"that is true of {fitting}")

    def _unequal_rounds(self) -> None:
        require(len({cell.runs[0].row.round_s for cell in self.cells}) > 1, "they are equal")

    def _unequal_coverage(self) -> None:
        missed = {sum(len(run.hosts["missed"]) for run in cell.runs) for cell in self.cells}
        require(len(missed) > 1, "all cells missed equally many hosts")

    def _only_load(self) -> None:
        require(all(cell.kind == "saturated" for cell in self.cells), "deliveries were measured")

    def _no_payload(self, name: str, timing: str) -> None:
        cell = self._cell(name)
        require(cell.stated["timing"] == timing, "it has another timing")
        require(not any(run.count("send", data=True) for run in cell.runs), "it sent a payload")

    def _none_sent(self) -> None:
        require(not self.scope, "a multicast was sent")

    # The remarks

    def _hosts_left(self, nodes: str, mean: str, parts: str) -> None:
        cells, left = self.sending, {"dead", "cut_off"}
        sizes = [cell.nodes for cell in cells]
        check_range(nodes, sizes, "the size")
        wrong_words = "missed" if self.topic == "delivery_ratio" else "lacked"
        require(wrong_words not in parts, "a host of a stream may lack only some multicasts")
        left |= {"missed"} if self.topic in ("residue", "delivery_ratio") else set()
        parts = re.sub("others? lacked a multicast", "were missed", parts)
        for part in _items(re.sub(" from some source| packets", "", parts)):
            found = re.fullmatch(rf"({RANGE}) (?:was|were) (missed|cut off|{tables.DEAD})", part)
            if not found:
                raise Untrue(f"{part!r} is not understood")
            state = found[2].replace(" ", "_") if found[2] in ("missed", "cut off") else "dead"
            means = [mean_of(cell, f"hosts_{state}") for cell in cells]
            check_range(found[1], means, state, max(sizes))
            varies = any(len(set(cell.values(f"hosts_{state}"))) > 1 for cell in cells)
            require(mean or not varies, "a mean must be called a mean")
            if state == "dead":
                tables.check_dead(found[2], cells)
            left.discard(state)
        require(not any(mean_of(c, f"hosts_{s}") for c in cells for s in left), f"it lacks {left}")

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
        self._check_stopped(int(number(count)), rounds, runs)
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
        self._check_reports_due(count, self._among(*which))

    @staticmethod
    def _check_reports_due(count: str, runs: Sequence[Run]) -> None:
        runs = [run for run in runs if any(s.until_s == math.inf for s in run.spells)]
        waiting = sum(any(math.inf in each for each in run.detections("failed")) for run in runs)
        require(number(count) <= waiting, f"only {waiting} runs lack a report")

    def _backlog(self, amount: str) -> None:
        waiting_kb = [
            fmean((run.handed_bytes - run.carried_bytes) / run.started for run in cell.runs) / 1e3
            for cell in self.sending
        ]
        require(any(shows(amount, each) for each in waiting_kb), f"it was {waiting_kb}")

    def _missed_pattern(self, count: str, name: str, began: str, words: str) -> None:
        cell = self._cell(name) if name else self.cells[0]
        require(name or len(self.cells) == 1, "the cell is not named")
        runs = [run for run in cell.runs if run.sent and run.hosts["missed"]]
        require(len(runs) == int(count or 1), f"{len(runs)} runs missed hosts")
        missed_hosts.check(words, began, runs)

    def _cheapest(self, same_faults: str, name: str, amount: str = "", doubt: str = "") -> None:
        cell = self._cell(name)
        rivals = [
            other
            for other in self.scope
            if other in self.keepers and (not same_faults or other.faults == cell.faults)
        ]
        require(cell in rivals, "it does not meet the bounds")
        require(bool(amount) == (len(rivals) > 1), f"{len(rivals)} cells meet the bounds")
        if not amount:
            return
        if "load breaks the tie" in doubt:
            self._lightest(cell, rivals, *re.split(r" and (?=\d)", amount))
            return
        if "Mbit/s" in amount or "per round" in amount:
            metric = "between_groups" if "between groups" in amount else "core"
            metric += "_mbit_per_second" if "Mbit/s" in amount else "_packets_per_round"
            costs = [each.values(metric) for each in rivals]
        else:
            costs = comparisons.samples("cost", amount, self.topic, rivals)[0]
        own = costs[rivals.index(cell)]
        peak = [mean_of(cell, "core_peak_mbit_per_second")] if "peak" in amount else []
        check_numbers(numbers_in(amount)[: 1 + len(peak)], [fmean(own), *peak], amount)
        require(fmean(own) <= min(map(fmean, costs)) + 1e-9, "another one is cheaper")
        is_clear = all(is_below(own, other, alpha=0.1) for other in costs if other is not own)
        require(is_clear or "may be as cheap" in doubt, "the difference is not significant")

    def _lightest(self, cell: Cell, rivals: Sequence[Cell], cost: str, load: str) -> None:
        if "per round" in load:
            load, periods = re.subn(r" (while|until) .+", "", load)
            require(periods, "the load does not name its period")
        for text in cost, load:
            self._cost(text, self.topic, cell)
        costs = comparisons.samples("cost", cost, self.topic, rivals)[0]
        is_dearer = is_below(min(costs, key=fmean), costs[rivals.index(cell)], alpha=0.001)
        require(not is_dearer or len(cell.runs) < 5, "another one is clearly cheaper")

    def _single_runs(self) -> None:
        require(all(len(cell.runs) == 1 for cell in self.cells), "a cell has more")

    def _partly_sent(self, *runs: str) -> None:
        self._count(lambda r: 0 < len(r.sent) < r.cell.sources * r.cell.run["messages"], *runs)

    def _faults(self, kinds: str) -> None:
        stated = {fault["kind"] for cell in self.cells for fault in cell.faults}
        require(set(_items(kinds)) <= stated, f"it has {stated}")
        self.played |= set(_items(kinds))

    def _failed_source(self, state: str, *runs: str) -> None:
        tables.check_dead(state, self.sending)
        self._count(lambda run: any(origin in run.hosts["dead"] for origin, _ in run.sent), *runs)

    def _counts_all(self) -> None:
        lost = (run.hosts["dead"] | run.hosts["cut_off"] for c in self.cells for run in c.runs)
        require(any(lost), "no host was removed")

    def _false_alarms(self, names: str, means: str) -> None:
        detectors = {cell.protocol for cell in self.cells if cell.values("false_convictions")}
        require({*_items(names)} in (detectors, {f"{len(detectors)} protocols"}), "others did")
        counts = filter(None, (cell.values("false_convictions") for cell in self.cells))
        check_range(means, [*map(fmean, counts)], "false_convictions")

    def _silent(self, *runs: str) -> None:
        self._count(lambda run: not run.cell.is_measured(0), *runs)

    def _busiest(self, router: str, link: str, unused: str) -> None:
        (cell,) = self.about
        require(not unused or not any(row.packets for row in cell.loads["link"]), "packets did")
        for kind, label in (("router", router), ("link", link)):
            require(not label or label in cell.busiest(kind), f"it was {cell.busiest(kind)}")

    def _lone_run(self) -> None:
        lone = (cell.kind == "saturated" and len(cell.runs) == 1 for cell in self.cells)
        require(any(lone), "all cells have several runs")

    def _changing_load(self) -> None:
        loads = [{row.core_packets for row in c.batches} for c in self.cells if c.periods > 1]
        for cell in (each for each in self.cells if not each.graph.cores):
            sends = (send.time_ns / run.row.round_s for run in cell.runs for send in run.sends)
            loads.append({*Counter(time_ns // 1e9 for time_ns in sends).values()})
        require(any(len(each) > 1 for each in loads), "all rounds had the same load")

    def _run_length(self, runs: str, rounds: str) -> None:
        (cell,) = self.cells
        stated = int((runs or "1").replace(",", "")), int(rounds.replace(",", ""))
        require(stated == (len(cell.runs), cell.periods), f"{len(cell.runs)} of {cell.periods}")

    def _short_runs(self) -> None:
        lengths = [cell.periods for cell in self.cells if cell.kind == "saturated"]
        require(any(rounds < 100 for rounds in lengths), f"they lasted {lengths} rounds")

    def _slow_timer(self, period: str, advised: str) -> None:
        def is_whole(rounds: int) -> bool:
            periods = rounds / float(period)
            return round(periods) >= 2 and abs(periods - round(periods)) <= 0.05 * periods

        lengths = [cell.periods for cell in self.cells if cell.kind == "saturated"]
        require(not all(map(is_whole, lengths)), f"they lasted {lengths} rounds")
        require(is_whole(int(advised)), "the advised runs have no whole periods either")

    def _shared_faults(self) -> None:
        require(any(cell.faults and len(cell.runs) > 1 for cell in self.cells), "none did")
        require(any(cell.run["concurrent"] != 1 for cell in self.cells), "it is 1 already")

    def _shared_field(self) -> None:
        topologies = {cell.stated["topology"] for cell in self.cells}
        require("random_geometric" in topologies, "no network is random")

    FORMS: ClassVar[dict[str, Callable[..., None]]] = {
        rf"({NAME}) ({DID})(?: ({TIME}))?(?: \(95% CI ({RANGE})\))?"
        f"(?:, (?:using|with|and) ({COST}(?:, "
        f"(?:and )?{COST})*(?:, each counted{TERMS})?))?(?:: {CAUSE})?": _result,
        rf"(?:(\d+) more cells?|runs (.+)|(.+)) also had incomplete "
        rf"coverage {COVERAGE}": _short_too,
        rf"(?:each of )?the (?:(\d+) )?failed runs?(?: of ({NAME}))? (?:began in (.+) and )?"
        r"((?:missed|had) .+)": _missed_pattern,
        rf"(under the same faults, )?only ({NAME}) (?:meets|is shown to meet) .+": _cheapest,
        rf"(under the same faults, )?the cheapest that meets .+? is "
        rf"({NAME}), with ([^;]+)(.*)": _cheapest,
        comparisons.SENTENCE: _comparison,
        rf"the HTML report lists ({NUMBER}) more comparisons?": _more_lines,
        r"with (?:(\d) runs per cell|so few runs), even a large difference may not be "
        "significant(?:; increase repeats)?": _few_runs,
        "(?:there is no core|the chosen core may be wrong|topology_aware avoids the chosen|(no "
        "packet crossed) the core)[^;]*; the busiest (?:router|switch) is (.+)": _busiest_for_core,
        r"the comparison excludes (?:(\d+) of \d+ cells|runs (.+)|(.+)): (?:(faults left "
        "(?:no|hardly any) receiver)|too few runs have a result|(no host had wrong data) yet, but "
        "runs ended with deliveries missing)": _left_out,
        r"(.+): (\d+ of \d+ runs broke it)(?:, with .+|, by not finishing)?": _breach,
        r"the limit (.+) is refuted for (?:(\d+) of \d+ configurations|runs (.+)|(.+))": _broke,
        "each figure is from one run": _single_runs,
        rf"(.+) ran with ({RANGE}) hosts(?:, (.+))?": _what_ran,
        "the bound on reach also counts the hosts that a fault removed": _counts_all,
        rf"the hosts of (.+) made a mean of ({RANGE}) false convictions? per run": _false_alarms,
        "(.+) sent no packets (.+)": _no_load,
        "no significance test where runs missed hosts or were cut short(?:; times exclude missing "
        "deliveries)?": _no_test,
        "not comparable: (.+) had stopped sending when counting "
        r"ended, but (.+) had not": _unequal_counts,
        "not comparable: the figures depend on round lengths, which differ": _unequal_rounds,
        "not comparable: the lower cost comes from runs that reached "
        r"fewer hosts": _unequal_coverage,
        "not comparable: the costs come from saturated runs of different lengths": _only_load,
        "these runs measure load, not delivery: all hosts started with the message": _only_load,
        "a load was measured in a single run.*; raise repeats": _lone_run,
        "the load changed during the runs.*; raise warmup_rounds or rounds": _changing_load,
        "runs lasted under 100 rounds.*, measure it again with at least 100 rounds": _short_runs,
        r"""(?:the timer ".+" fires|the protocol's sends repeat) every ([\d.]+) rounds, and the """
        r"load.* was not measured over at least two full periods; "
        r"measure it again with rounds = (\d+)": _slow_timer,
        r"the load is (?:the mean of ([\d,]+) runs|from a single run) "
        r"of ([\d,]+) rounds?": _run_length,
        "runs shared their random faults.*; set concurrent = 1": _shared_faults,
        "runs shared one random radio layout.*": _shared_field,
        "no multicast was sent": _none_sent,
        "faults came too late or had unequal effects, so (?:the|some) "
        r"cells are not comparable": _not_comparable,
        rf"({NAME}) sent no payload, and with timing = (restart|immediate), hosts gossip only "
        r"after receiving one": _no_payload,
        rf"until it stopped, ({NAME}) sent ({RANGE}) messages? per host": _totals,
        rf"of the ({RANGE}) hosts,( on average)? (.+) at the end": _hosts_left,
        "the experiment (?:also )?has the faults? (.+)": _faults,
        rf"{RUNS} (?:ended before|(experienced only some occurrences of)) the faults? (.+?)(?: "
        r"took effect)?": _before_fault,
        rf"the faults? (.+) did not occur in {RUNS}": _without_fault,
        rf"the faults? (.+) began only after the last delivery in {RUNS}": _after_delivery,
        rf"{RUNS} ended at horizon_rounds: "
        rf"({RANGE}) rounds? after the (?:stream|multicast), "
        "deliveries were still missing": _stopped,
        rf"a source was ({tables.DEAD})(?: packets)? at the end of {RUNS}": _failed_source,
        rf"only part of the stream was sent in {RUNS}": _partly_sent,
        rf"no multicast was sent in {RUNS}": _not_sent,
        rf"{RUNS} ended with failure reports outstanding; "
        "see linger_rounds and horizon_rounds": _reports_due,
        rf"{RUNS} ended during a temporary fault": _within_fault,
        rf"no host sent after the warm-up in {RUNS}; see retention and warmup_rounds": _silent,
        rf"the byte count is incomplete: (?:up to )?({NUMBER}) kB per host was still queued at the "
        r"end; raise (?:linger|horizon)_rounds": _backlog,
        rf"a restart may have erased counted deliveries in {RUNS}": _erased,
        rf"restarted hosts had lost the multicast at the end of {RUNS}": _forgotten,
        rf"the time to reach all hosts includes a delivery after a "
        rf"restart in {RUNS}": _second_delivery,
        r"the churn never ends \(for_rounds is not set\), so this time and the costs grow with "
        "horizon_rounds": _endless_churn,
        r"the busiest (?:router|switch) was ([^,;]+)(?:, and the busiest link was (.+))?"
        r"(; no packet crossed a link between (?:routers|switches))?": _busiest,
    }
    """Each form of a sentence, and the method that checks its groups."""
