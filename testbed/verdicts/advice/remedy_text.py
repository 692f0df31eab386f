"""Describes the change that would decide an open claim. `remedy_commands` turns it into a
command.

An open claim is an inconclusive one, and such advice is its *remedy*. A *bound* is a numeric limit
that the user claims. A `Change` has the advice in words (`action`), and the settings, experiment or
claim to use instead. A row summarizes one cell, and is "live" if a script made its runs.
"""

import math
import shlex
from collections.abc import Callable, Mapping, Sequence
from dataclasses import replace
from typing import Any

from testbed import spelling
from testbed.verdicts.advice.remedies import Change
from testbed.verdicts.verdict import INCONCLUSIVE, Verdict

_METHODS = {"core_load": "measure_load", "latency": "measure_spread"}
"""For each built-in experiment, the method that a script calls to take the same measurement."""

type Row = Mapping[str, Any]
"""A row of the results table."""
RemedyWriter = Callable[[Change, Sequence[Row]], str]
"""A function that describes a change to the cells with these rows, as a remedy."""


def describe_remedy(change: Change, rows: Sequence[Row]) -> str:
    """Returns, as advice, a change that may decide an open claim. It is for results whose command
    line is not known, such as the results of a sweep or a script."""
    sizes, is_live = change.settings.get("nodes"), rows[0].get("live")
    if sizes and (is_live or has_size_in_parameters(rows)):
        remedy = f"{change.action}: also run with {spelling.join_words(map(str, sizes))} hosts"
        repeats = change.settings.get("repeats")
        return f"{remedy}, and repeat each size {repeats} times" if repeats else remedy
    if is_live and change.settings.keys() == {"repeats"}:
        return f"{change.action}: measure {change.settings['repeats']} runs per configuration"
    if is_live and change.settings.keys() == {"horizon_rounds"}:  # a script has no such setting
        timeout_s = change.settings["horizon_rounds"] * max(row["round_s"] for row in rows)
        return f"{change.action}: call multicast().wait(timeout_s={math.ceil(timeout_s)})"
    if change.experiment:
        other = f"the experiment {change.experiment}"
        other += f" with {spelling.format_keywords(change.settings)}" if change.settings else ""
        claim = f', and claim "{change.claim}"' if change.claim else ""
        return f"{change.action}: use {_METHODS[change.experiment] if is_live else other}{claim}"
    steps = [f'claim "{change.claim}" instead'] if change.claim else []
    if settings := merge_sizes(change, rows):
        steps.append(f"run it again with {format_settings(settings)}")
    return f"{change.action}: {', and '.join(steps)}"


def format_settings(settings: Mapping[str, Any]) -> str:
    """Formats settings as options of a command, or as keywords if the user called from Python."""
    options = shlex.join(spelling.format_options(settings))
    return spelling.choose_spelling(options, spelling.format_keywords(settings))


def has_size_in_parameters(rows: Sequence[Row]) -> bool:
    """Returns whether the rows differ in their topology or its parameters, which then determine the
    network size instead of the setting `nodes`."""
    return any(rows[0][key] != rows[-1][key] for key in ("parameters", "topology"))


def merge_sizes(change: Change, rows: Sequence[Row], *, always: bool = False) -> dict[str, Any]:
    """Returns the settings of a change, with the rows' sizes added to its `nodes`. If it has no
    `nodes`, they are added only with `always`."""
    settings = {**change.settings}
    if always or "nodes" in settings:
        settings["nodes"] = sorted({*(row["nodes"] for row in rows), *settings.get("nodes", ())})
    return settings


def add_bound_remedies(
    verdicts: Sequence[Verdict], rows: Sequence[Row], advise: RemedyWriter
) -> list[Verdict]:
    """Returns the verdicts with a remedy added to each open one. Verdicts on the same bound share
    one remedy, which covers all their cells."""
    # A verdict's `part` names its bound, and its `details` have one entry per cell.
    cells: dict[str, list[Mapping[str, Any]]] = {}
    for verdict in verdicts:
        cells.setdefault(verdict.part, []).extend(verdict.details)
    remedies = {part: describe_bound_remedy(each, rows, advise) for part, each in cells.items()}
    return [
        replace(each, remedy=remedies[each.part]) if each.verdict == INCONCLUSIVE else each
        for each in verdicts
    ]


def describe_bound_remedy(
    cells: Sequence[Mapping[str, Any]], rows: Sequence[Row], advise: RemedyWriter
) -> str:
    """Returns one remedy for the changes that would decide a bound in its cells; "" if there are
    none. A change that replaces the claim is returned without the others. Otherwise the settings of
    all changes are merged, and the advice is worded as adding runs only if no other change is
    needed."""
    changes = [Change(**each["change"]) for each in cells if each.get("change")]
    if not changes:
        return ""
    first = min(changes, key=lambda each: (not each.claim, each.settings.keys() <= {"repeats"}))
    joined = dict(sorted(item for each in changes for item in each.settings.items()))
    change = first if first.claim else first._replace(settings=joined)
    return advise(change, rows)
