"""Finds the metrics that a user has named, without importing the analysis."""

from __future__ import annotations

import re
from collections.abc import Collection, Sequence
from difflib import get_close_matches
from typing import Any

from testbed._spelling import join_words
from testbed.errors import UsageError
from testbed.experiment import plugin_index
from testbed.experiment._metric_traits import Traits, make_traits

_PREFERRED = {"messages a host": "traffic", "messages sent a host": "traffic"}
"""Heads that tables also give to a rarer metric."""
_FORMER_LABELS = {
    "traffic of a host": "sent_bytes_per_second",
    "duplicates among the copies": "duplicate_share",
    "peak sent to the core": "core_peak_mbit_per_second",
    "traffic until the last host had it": "traffic_to_last",
    "traffic with data": "updates",
    "time until all know of a death": "seconds_to_conviction",
    "time until all know of a leave": "seconds_to_goodbye",
    "time to convict a paused host": "seconds_to_pause_notice",
}
"""Axis labels of earlier versions, which claims may still use."""
_SYNONYMS = {"a": "per", "an": "per", "and": "per", "node": "host", "period": "round"}
_SYNONYMS |= {"s": "second", "sec": "second", "datagram": "packet", "msg": "message"}
_TIME_WORDS = ("time", "latency", "delay", "duration", "ms")
"""Users write these where a metric's name has `seconds`."""
_MOST_GUESSES = 3
_FILLERS = ("the", "live", "remaining")


def parse_names(typed: Sequence[str], place: str = "") -> tuple[str, ...]:
    """Returns the metric names in the typed texts, each once. A text may have several names with
    commas between them, and a column heading may replace a name. Raises `UsageError` for an unknown
    name; `place` begins its message."""
    texts = (name.strip() for text in typed for name in text.split(","))
    origin = place.removesuffix(": ") or "metric"
    names = tuple(
        dict.fromkeys((" " in text and find_metric(text, origin)) or text for text in texts)
    )
    known = [entry["name"] for entry in plugin_index.list_entries("metrics")] if names else []
    for name in names:
        if name not in known:
            raise UsageError(f"{place}unknown metric {name!r}; {suggest_metrics(name, known)}")
    return names


def suggest_metrics(name: str, known: Collection[str]) -> str:
    """Returns the remedy for an unknown metric: the `known` metrics that it may mean, and the
    command that lists all of them."""
    guesses = _guess_by_meaning(name, known)
    guesses = guesses or get_close_matches(name.casefold(), known)
    question = f"did you mean {' or '.join(guesses)}? " if guesses else ""
    return f"{question}`testbed list metrics` describes all metrics"


def _guess_by_meaning(name: str, known: Collection[str]) -> list[str]:
    """Returns the metrics that have every word of a name, after replacing common synonyms. So
    `time_to_95` and `p95_latency` both give `seconds_to_p95`."""

    def list_meanings(text: str) -> set[str]:
        words = split_words(re.sub(r"(?<![a-z])[pt](?=\d)", "", text.lower()).replace("%", ""))
        return {"second" if word in _TIME_WORDS else word for word in words} - {"to"}

    wanted = list_meanings(name)
    matches = [each for each in sorted(known) if wanted and wanted <= list_meanings(each)]
    return sorted(matches, key=lambda each: len(list_meanings(each)))[:_MOST_GUESSES]


def read_declarations() -> dict[str, dict[str, Any]]:
    """Returns the arguments of each metric's `@metric`, by the metric's name."""
    return {entry["name"]: entry for entry in plugin_index.list_entries("metrics")}


def read_traits(metric: str) -> Traits:
    """Returns the traits that follow from a metric's unit and its declared kind."""
    declared = read_declarations()[metric]
    return make_traits(declared["unit"], declared.get("kind"))


def find_metric(text: str, place: str) -> str:
    """Returns the metric that a name or the head of a column stands for; "" if there is none.
    Raises `UsageError` if it stands for several; `place` begins that message."""
    declarations, words = read_declarations(), _normalize_name(text)
    if text in declarations:
        return text
    if not words:
        return ""
    for head, metric in (_PREFERRED | _FORMER_LABELS).items():
        if _normalize_name(head) == words:
            return metric
    for key in ("name", "head", "shown_as", "words"):
        found = [
            n for n, each in declarations.items() if _normalize_name(each.get(key, "")) == words
        ]
        if len(found) > 1:
            raise UsageError(f"{place}: {text} matches {join_words(found)}; name one of them")
        if found:
            return found[0]
    return ""


def describe_unknown(name: str) -> str:
    """Returns the error for a claim on a metric that does not exist."""
    return (
        f"no such metric; {suggest_metrics(name, read_declarations())}, such as rounds_to_all and "
        "core_packets_per_round"
    )


def split_words(text: str) -> list[str]:
    """Returns the words of a name or a unit, in the singular and with one spelling each: "Messages
    a node" and "message/host" both give message, per, host."""
    words = re.findall(r"[^\s_*]+", text.lower().replace("{s}", "").replace("/", " per "))
    singulars = (word.removesuffix("s") if len(word) > 3 else word for word in words)
    return [_SYNONYMS.get(word, word) for word in singulars if word not in _FILLERS]


def _normalize_name(text: str) -> str:
    """Returns a metric's name or column head as sorted words, so that its spellings compare
    equal."""
    plain = re.sub(r"\b(all|half) (of )?host$", r"\1", " ".join(split_words(text)))
    return " ".join(sorted(plain.split()))
