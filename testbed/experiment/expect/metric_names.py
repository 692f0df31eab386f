"""Finds the metrics that a user has named, without importing the analysis."""

import re
from collections.abc import Sequence
from typing import Any

from testbed.errors import UsageError
from testbed.experiment import plugin_index
from testbed.experiment.expect.metric_traits import Traits, make_traits
from testbed.experiment.expect.metric_words import split_words, suggest_metrics
from testbed.spelling import join_words

_PREFERRED = {"messages per host": "traffic", "messages sent per host": "traffic"}
_PREFERRED |= {f"ms to {percent}%": f"seconds_to_p{percent}" for percent in (50, 95, 99)}
"""Heads that tables also give to a rarer metric, or that they print after "mean"."""


def parse_names(typed: Sequence[str], place: str = "") -> tuple[str, ...]:
    """Returns the metric names in the typed texts, each once. A text may have several names with
    commas between them, and a column heading may replace a name. Raises `UsageError` for an unknown
    name; `place` begins its message."""
    texts = (name.strip() for text in typed for name in text.split(","))
    origin = place.removesuffix(": ") or "metric"
    names = tuple(dict.fromkeys(find_metric(text, origin) or text for text in texts))
    known = [entry["name"] for entry in plugin_index.list_entries("metrics")] if names else []
    for name in names:
        if name not in known:
            raise UsageError(f"{place}unknown metric {name!r}; {suggest_metrics(name, known)}")
    return names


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
    for head, metric in _PREFERRED.items():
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


def _normalize_name(text: str) -> str:
    """Returns a metric's name or column head as sorted words, so that its spellings compare
    equal."""
    plain = re.sub(r"\b(all|half) (of )?host$", r"\1", " ".join(split_words(text)))
    return " ".join(sorted(plain.split()))
