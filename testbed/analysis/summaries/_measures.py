"""The figures by which a headline compares cells, and the one test that says whether two differ.

`compare` uses the same test for these figures, so it agrees with the headline of a run.
"""

from __future__ import annotations

import math
from collections.abc import Sequence
from dataclasses import dataclass, replace
from itertools import combinations

from testbed.analysis.queries import _added_load
from testbed.analysis.summaries import _equal_terms, figures
from testbed.analysis.summaries.cell_summary import in_ms
from testbed.analysis.summaries.figures import Figure, Figures, Mean, Row, healthy
from testbed.experiment.faults.kinds import KINDS

TIME, LOAD, COST, MISTAKES = "time", "load", "cost", "mistakes"
CLEAR, SAME, CHANCE, UNTESTED = "clear", "same", "chance", "untested"
"""The results of a test. Single runs are `UNTESTED`, and so are a few runs without scatter."""

ALIKE = 0.1
"""Two means are alike if their difference is certainly less than this share of the lower one."""
ALPHAS = (0.025, 0.01, 0.01)
"""The probability of a false difference in the first figure, and in each of the two others.
`compare` has the rest of 5% for its further rows."""
CROSSINGS = "core_crossings_per_round"
"""The core's load by the senders' traces. Each run has it, until its last host was reached."""

_CORE_TOTALS = ("core_packets_per_multicast", _added_load.METRIC)
_PAUSE_NOTICE = "seconds_to_pause_notice"
_TIME_NOUNS = {
    "residue": "the time to reach all {hosts}",
    "delivery_ratio": "the time to the last receiver",
    "outdated": "the time to agreement",
    "noticed": "the time to detect a failure",
}
"""By the metric of a `Topic`."""


@dataclass(frozen=True)
class Measure:
    """A figure of which less is better."""

    kind: str
    figure: Figure
    noun: str
    shown: Figures
    place: str = "the core"
    """Where a load is counted."""
    alpha: float = ALPHAS[0]

    @property
    def purpose(self) -> str:
        """Words after "as fast" or "the fastest". Detectors have two times, and "fast" alone means
        the time to detect a death."""
        return " to convict a paused host" if self.figure.metric == _PAUSE_NOTICE else ""

    def value(self, row: Row) -> float:
        return self.figure.mean(row).value

    def applies(self, row: Row) -> bool:
        """Whether a row has the figure. A run that missed hosts has no time to reach them all, and
        one that missed many would be cheap for that reason."""
        metric, topic = self.figure.metric, self.shown.topic
        if not math.isfinite(self.value(row)):
            return False
        if metric == _PAUSE_NOTICE:
            return figures.figure("pause_noticed").mean(row).value == 1
        if self.kind == TIME:
            return self.shown.is_whole(row)
        if topic is None or topic.best is None or topic is figures.MEMBERS:
            return True
        is_cut = _equal_terms.is_lower_bound(metric, row) or _equal_terms.omits_backlog(metric, row)
        is_complete = self.shown.share(row) >= 1 - ALIKE and not figures.stopped(row)
        return is_complete and not is_cut and (self.kind == LOAD or self.value(row) > 0)

    def is_fair(self, rows: Sequence[Row]) -> bool:
        """Whether the rows have the figure on equal terms."""
        metric = self.figure.metric
        if self.kind == TIME and _equal_terms.rounds_distort(metric, rows):
            return False
        is_rate = metric.endswith("_per_round") and not figures.is_saturated(rows)
        rounds = {(row["nodes"], row.get("given_round_s")) for row in rows}
        if is_rate and len(rounds) > len(dict(rounds)):
            return False
        has_one_window = metric == CROSSINGS or _equal_terms.is_fair_load(metric, rows)
        return has_one_window and not faults_distort(rows, self.shown)

    def tested_figure(self, rows: Sequence[Row]) -> Figure:
        """On hosts, a router has one count for all runs that go on together. The senders' traces
        then show how much the runs scatter."""
        is_pooled = any(self.figure.mean(row).runs < healthy(row) for row in rows)
        if self.figure.metric == figures.LOAD and is_pooled and has_crossings(rows):
            return figures.figure(CROSSINGS)
        return self.figure

    def test(self, one: Row, other: Row, tests: int = 1) -> str:
        """Whether two rows differ, by Welch's test. It is one of so many `tests`."""
        figure = self.tested_figure([one, other])
        return test(figure.mean(one), figure.mean(other), self.alpha / tests)

    def amounts(self, rows: Sequence[Row], joint: str = "", *, unit: bool = True) -> str:
        """The means of rows with a `joint` such as " to " between them, and then their unit."""
        numbers = joint.join(figures.numbers([self.value(row) for row in rows]))
        if not unit:
            return numbers
        return f"{self.figure.say(numbers)} {self.figure.counted(rows)}".rstrip()


def of(rows: Sequence[Row], shown: Figures) -> list[Measure]:
    """The measures of some rows, with the one first that answers their question."""
    if figures.has_detection_only(rows):
        found = _of_detectors(rows, shown)
    elif shown.topic is None:
        found = []
    elif shown.topic.best is None:
        found = [_load(shown.topic.metric, rows, shown)]
    else:
        found = _of_multicasts(rows, shown)
    return [replace(each, alpha=alpha) for each, alpha in zip(found, ALPHAS, strict=False)]


def _of_multicasts(rows: Sequence[Row], shown: Figures) -> list[Measure]:
    assert shown.topic is not None
    found, cost = [], shown.cost
    if shown.time:
        hosts = "live hosts" if any(map(figures.removed, rows)) else "hosts"
        noun = _TIME_NOUNS[shown.topic.metric].format(hosts=hosts)
        found.append(Measure(TIME, shown.time, noun, shown))
    if cost and cost.metric in _CORE_TOTALS:
        is_asked = all(row.get("about_load") for row in rows)
        found.insert(0 if is_asked else len(found), _load(cost.metric, rows, shown))
        # A count weighs a payload like an announcement, so similar counts can hide unequal bytes.
        cost = figures._bytes(rows) if shown.topic is figures.STREAM else None
    elif shown.topic is figures.SINGLE and (metric := core_load_metric(rows)):
        found.append(_load(metric, rows, shown))
    if cost and shown.topic is figures.MEMBERS:
        found.append(Measure(MISTAKES, cost, "the number of mistakes", shown))
    elif cost:
        found.append(Measure(COST, cost, "the cost", shown))
    return found


def _of_detectors(rows: Sequence[Row], shown: Figures) -> list[Measure]:
    nouns = {
        "seconds_to_last_notice": (TIME, _TIME_NOUNS["noticed"]),
        _PAUSE_NOTICE: (TIME, "the time to convict a paused host"),
        "false_conviction_rate": (MISTAKES, "the rate of mistakes"),
        "sent_bytes_per_second": (COST, "the cost"),
    }
    found = [Measure(kind, figures.figure(m), noun, shown) for m, (kind, noun) in nouns.items()]
    return [each for each in found if any(each.applies(r) and each.value(r) for r in rows)]


def _load(metric: str, rows: Sequence[Row], shown: Figures) -> Measure:
    places = {
        figures.BUSIEST["link"]: "the busiest link",
        figures.BUSIEST["router"]: f"the busiest {figures.device(rows)}",
    }
    place = places.get(metric, "the core")
    unit = f"packet{{s}} a {'multicast' if metric in _CORE_TOTALS else 'round'}"
    return Measure(
        LOAD, replace(figures.figure(metric), unit=unit), f"{place}'s load", shown, place
    )


def core_load_metric(rows: Sequence[Row]) -> str:
    """The core's packets a round while one multicast spreads; "" if the rows have no such rate."""
    if figures.has_programs(rows) or all(map(in_ms, rows)):
        return ""
    if _equal_terms.mixes_windows(figures.LOAD, rows) and has_crossings(rows):
        return CROSSINGS
    return figures.LOAD if any(figures.LOAD in row for row in rows) else ""


def has_crossings(rows: Sequence[Row]) -> bool:
    return all(CROSSINGS in row and row.get("crossings_are_core_load") for row in rows)


def test(one: Mean, other: Mean, alpha: float) -> str:
    """Whether two means differ. `alpha` is for both directions together."""
    low, high = sorted((one, other), key=lambda mean: mean.value)
    if math.isnan(low.low + high.low):
        return UNTESTED
    if low.is_below(high, alpha / 2):
        return CLEAR
    if not (low.scatters or high.scatters):
        return SAME if math.isclose(low.value, high.value, rel_tol=1e-4) else UNTESTED
    return SAME if high.less(low).high <= ALIKE * low.value else CHANCE


def faults_distort(rows: Sequence[Row], shown: Figures) -> bool:
    """Whether a reader would credit a cell's setting with what the faults did or did not do."""
    # A random search has thousands of rows, but the faults strike most of them alike.
    unlike = {
        (row["nodes"], row.get("faults"), figures.removed(row), late_fault_count(row, shown)): row
        for row in rows
    }
    return any(_distort_pair(*pair, shown) for pair in combinations(unlike.values(), 2))


def _distort_pair(one: Row, other: Row, shown: Figures) -> bool:
    late = late_fault_count(one, shown), late_fault_count(other, shown)
    if one.get("faults") != other.get("faults"):
        return max(late) >= 0.5 or _misses_varied_fault(one, other, shown)
    removed = abs(figures.removed(one) - figures.removed(other)) * (one["nodes"] == other["nodes"])
    return abs(late[0] - late[1]) >= 0.5 or removed > ALIKE * one["nodes"]


def _misses_varied_fault(one: Row, other: Row, shown: Figures) -> bool:
    """Whether a fault in which two rows differ came too late for half of the runs of either."""
    own, others = (row.get("fault_settings", {}) for row in (one, other))
    varied = {name.split()[0] for name in own.keys() & others if own[name] != others[name]}
    return any(
        kind in varied and 2 * runs >= healthy(row)
        for row in (one, other)
        for (_, kind), runs in late_faults(row, shown).items()
    )


def late_faults(row: Row, shown: Figures) -> dict[tuple[str, str], int]:
    """The runs of a row for which a fault came too late, by the reason and the kind of fault.
    Failure reports and flipped bits are measured after the last delivery, too."""
    return {
        (when, kind): runs
        for when, counts in row.get("late_faults", {}).items()
        for kind, runs in counts.items()
        if when != "after_delivery" or shown.topic not in (figures.MEMBERS, figures.FLIPS)
    }


def late_fault_count(row: Row, shown: Figures) -> float:
    """The mean number of faults that came too late for a run."""
    late = late_faults(row, shown).items()
    return sum(runs for (_, kind), runs in late if not KINDS[kind].lifts) / healthy(row)
