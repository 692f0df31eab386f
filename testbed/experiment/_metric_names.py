"""Checks the names of the metrics that a user has chosen, without importing the analysis."""

from __future__ import annotations

from collections.abc import Sequence

from testbed.errors import UsageError, suggest_names
from testbed.experiment import plugin_index


def check(typed: Sequence[str], place: str = "") -> tuple[str, ...]:
    """Returns each name once. A text may have several names with commas between them. Raises
    `UsageError` for an unknown name; `place` begins its message."""
    names = tuple(dict.fromkeys(name.strip() for text in typed for name in text.split(",")))
    known = [entry["name"] for entry in plugin_index.entries("metrics")] if names else []
    for name in names:
        if name not in known:
            raise UsageError(f"{place}unknown metric {name!r}; {suggest_names(name, known)}")
    return names
