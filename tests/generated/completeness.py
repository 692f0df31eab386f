"""Checks that a headline has each clear difference along a varied setting, with the right sign.

It reads only the headline and the raw tables. `draw` gives experiments with enough runs to have
such differences.
"""

from __future__ import annotations

import random
import re
from collections.abc import Iterator, Sequence
from itertools import combinations
from statistics import fmean
from typing import Any

from tests.generated import tables
from tests.generated.figures import FAILURES, is_clearly_below, is_whole
from tests.generated.recount import Cell
from tests.generated.screen import NUMBER, number, require

ALPHA, FACTOR = 1e-5, 1.25
"""A difference is clear beyond these. The product's own tests share their error rate."""

PROTOCOLS = ("push", "pull", "push_pull", "topology_aware", "rumor")
VARIED: dict[str, tuple[str, Sequence[Any]]] = {
    "loss_ratio": ("grid", (0.0, 0.1, 0.3, 0.5, 0.7)),
    "nodes": ("grid", (6, 8, 12, 16, 24)),
    "fan_out": ("protocol", (1, 2, 3, 5)),
    "timing": ("grid", ("sync", "free", "poisson")),
    "topology": ("grid", ("two_subnets", "star", "hierarchy")),
    "hosts_per_subnet": ("topology", ([8, 8], [12, 4], [15, 1])),
}
"""The table of each setting, and its values."""

MEASURES = {
    "time": {
        "the time to reach all": "rounds_to_all",
        "the time to the last receiver": "t_last",
        "the time to agreement": "rounds_to_agreement",
        "the time to detect": "seconds_to_last_notice",
    },
    "load": {
        "core load [^(]*packets? per multicast": "core_packets_per_multicast",
        "core load": "core_packets_per_round",
    },
    "cost": {
        "the cost [^(]*kB": "sent_bytes",
        "the cost [^(]*operation": "msgs_per_op",
        "the cost": "traffic",
    },
    "coverage": {"the fraction of": ""},
}
"""For each measure, the words of its clauses with their metrics."""
TOPICS = {"noticed": "detect", "outdated": "agreement", "delivery_ratio": "last", "residue": "all"}
"""Each share that says how much was achieved, with a word of its time."""


def draw(seed: int) -> dict[str, Any]:
    """The tables of an experiment that varies one or two settings."""
    rng = random.Random(seed)
    names = rng.sample(sorted(VARIED), rng.choice([1, 1, 2]))
    if "hosts_per_subnet" in names and {"nodes", "topology"} & {*names}:
        names.remove("hosts_per_subnet")
    run = rng.choice([{}, {}, {"kind": "stream", "messages": 2}])
    experiment: dict[str, Any] = {
        "grid": {"protocol": rng.sample(PROTOCOLS, rng.choice([1, 2])), "nodes": 16},
        "run": {"repeats": 12, **run},
    }
    if "fan_out" in names:  # rumor has no such option
        protocols = experiment["grid"]["protocol"]
        experiment["grid"]["protocol"] = [p for p in protocols if p != "rumor"] or ["push"]
    for name in names:
        table, values = VARIED[name]
        own = experiment.setdefault(table, {})
        own = own if table == "grid" else own.setdefault("default", {})
        own[name] = rng.sample(values, rng.choice([2, 3]) if len(names) == 1 else 2)
    return experiment


def check(headline: str, cells: Sequence[Cell]) -> int:
    """Returns the number of clear differences. Where faults or a horizon make cells incomparable,
    the headline need only say that."""
    caveats = "not comparable|cut short|byte count is incomplete|no multicast|no receiver|ran with"
    if re.search(caveats, headline, re.I):
        return 0
    sentences, count = re.split(r"\. (?=\w)", headline), 0
    for first, second, setting in _pairs(cells):
        own = [s for s in sentences if re.match(_subject(first.protocol, setting), s, re.I)]
        for measure, (words, one, other) in _measured(headline, cells, first, second):
            low, high = sorted((one, other), key=fmean)
            if fmean(high) > FACTOR * fmean(low) and is_clearly_below(low, high, ALPHA):
                count, rises = count + 1, high is other
                what = f"the {'rise' if rises else 'fall'} of the {measure} along {setting}"
                require(re.search(words, headline), f"it lacks the {measure} of {first}")
                require(any(_states(s, words, rises) for s in own), f"it lacks {what} of {first}")
    return count


def _subject(protocol: str, setting: str) -> str:
    words = {"nodes": " hosts", "loss_ratio": " loss"}.get(setting, setting)
    return rf"{protocol}(?: \(.*\))? from [^:]*{words}"


def _pairs(cells: Sequence[Cell]) -> Iterator[tuple[Cell, Cell, str]]:
    """Cells of one protocol that differ in one setting, in its order. Values that are no numbers
    are only compared with the first one."""
    for one, other in combinations(cells, 2):
        differences = tables.differences(one, other)
        if "topology" in differences:  # it brings its own parameters
            own = one.stated["parameters"].keys() - one.stated["options"].keys()
            differences = {k: v for k, v in differences.items() if k not in own}
        if one.protocol != other.protocol or len(differences) != 1 or one.faults != other.faults:
            continue
        ((setting, values),) = differences.items()
        start = next(cell for cell in cells if cell.protocol == one.protocol)
        if all(type(value) in (int, float) for value in values):
            yield (one, other, setting) if values[0] < values[1] else (other, one, setting)
        elif setting not in tables.differences(start, one):
            yield one, other, setting


def _measured(
    headline: str, cells: Sequence[Cell], *pair: Cell
) -> Iterator[tuple[str, tuple[str, list[float], list[float]]]]:
    """The measures that apply to two cells, with the words of their clause and their values."""
    own = "delivery_ratio" if pair[0].kind == "stream" else "residue"
    if any(cell.values("misled") for cell in cells) or pair[0].run != pair[1].run:
        return
    topic = next((m for m in ("noticed", "outdated", own) if all(c.values(m) for c in cells)), "")
    is_saturated = pair[0].kind == "saturated"
    if not (topic or is_saturated):
        return
    for measure, metrics in MEASURES.items():
        words = next((each for each in metrics if re.search(each, headline)), "")
        if measure == "time":
            words = next((each for each in metrics if TOPICS.get(topic, "?") in each), "")
        words = words or [*metrics][0 if own != "residue" else -1]
        metric = metrics[words] or topic
        if is_saturated or topic == "noticed":
            applies = measure == ("load" if is_saturated else "time")
            applies = applies and (is_saturated or all(is_whole(cell, topic) for cell in pair))
        else:
            applies = measure == "coverage" or all(is_whole(cell, topic) for cell in pair)
        if measure in ("load", "cost") and len({cell.has_totals for cell in cells}) > 1:
            continue  # they are then counted only until the last delivery
        if applies:
            sign = -1 if metric in FAILURES else 1
            values = [[(sign < 0) + sign * x for x in cell.values(metric)] for cell in pair]
            if min(map(len, values)) > 1:
                yield measure, (words, *values)  # type: ignore[misc]


def _states(sentence: str, words: str, rises: bool) -> bool:
    """Whether the means of a clause go in that direction, and it does not call that unclear."""
    noun = words.partition(" [")[0]
    mean = f">?{NUMBER}%?"
    found = re.search(rf"{noun}[a-z ]*? from ({mean}(?: to {mean})+)([^,]*)", sentence)
    if not found or "(unclear" in found[2]:
        return False
    means = [*map(number, re.findall(NUMBER, found[1]))]
    return any((a < b) == rises and a != b for a, b in combinations(means, 2))
