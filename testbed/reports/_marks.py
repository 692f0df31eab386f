"""The signs with which a table marks a time that some runs did not reach."""

from __future__ import annotations

import re
from collections.abc import Sequence

MORE_THAN, NOT_YET = ">", "not yet"
"""The marks for a time that is unknown because runs ended before the event."""
_IN_SOME_RUNS = re.compile(r" in \d+/\d+$")


def explain(cells: Sequence[str]) -> list[tuple[str, str]]:
    """Returns each sign for an unfinished time in these entries, with its meaning."""
    meanings = {
        MORE_THAN: "marks a lower bound: runs were stopped at that point",
        NOT_YET: "means that runs ended before it happened",
    }
    used = [sign for sign in meanings if any(cell.startswith(sign) for cell in cells)]
    legend = [(sign, meanings[sign]) for sign in used]
    if example := next(
        (cell.partition(" in ")[2] for cell in cells if _IN_SOME_RUNS.search(cell)), ""
    ):
        legend.append((example, f"stands for {example.replace('/', ' of ')} runs"))
    if example := next((cell for cell in cells if re.fullmatch(r"\d+ of \d+ runs", cell)), ""):
        legend.append((example, "got that far, and the others did not"))
    return legend
