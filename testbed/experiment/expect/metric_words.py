"""Compares the names of metrics by their words, and guesses which metric a wrong name means."""

import re
from collections.abc import Collection
from difflib import get_close_matches

from testbed.experiment.expect.metric_traits import PERCENTILES

_SYNONYMS = {"a": "per", "an": "per", "and": "per", "node": "host", "period": "round"}
_SYNONYMS |= {"s": "second", "sec": "second", "datagram": "packet", "msg": "message"}
_TIME_WORDS = ("time", "latency", "delay", "duration", "ms")
"""Users write these where a metric's name has `seconds`."""
_MOST_GUESSES = 3
_FILLERS = ("the", "live", "remaining")


def split_words(text: str) -> list[str]:
    """Returns the words of a name or a unit, in the singular and with one spelling each: "Messages
    a node" and "message/host" both give message, per, host."""
    words = re.findall(r"[^\s_*]+", text.lower().replace("{s}", "").replace("/", " per "))
    singulars = (word.removesuffix("s") if len(word) > 3 else word for word in words)
    return [_SYNONYMS.get(word, word) for word in singulars if word not in _FILLERS]


def suggest_metrics(name: str, known: Collection[str]) -> str:
    """Returns the remedy for an unknown metric: the `known` metrics that it may mean, and the
    command that lists all of them."""
    guesses = _guess_by_meaning(name, known)
    guesses = guesses or get_close_matches(name.casefold(), known)
    question = f"did you mean {' or '.join(guesses)}? " if guesses else ""
    return f"{question}`testbed list metrics` describes all metrics"


def _guess_by_meaning(name: str, known: Collection[str]) -> list[str]:
    """Returns the metrics that have every word of a name, after replacing common synonyms. So
    `time_to_95` and `p95_latency` both give `p95` and `seconds_to_p95`."""

    def list_meanings(text: str) -> set[str]:
        words = split_words(re.sub(r"(?<![a-z])[pt](?=\d)", "", text.lower()).replace("%", ""))
        words += ["second"] if text in PERCENTILES else []
        return {"second" if word in _TIME_WORDS else word for word in words} - {"to"}

    wanted = list_meanings(name)
    matches = [each for each in sorted(known) if wanted and wanted <= list_meanings(each)]
    return sorted(matches, key=lambda each: len(list_meanings(each)))[:_MOST_GUESSES]
