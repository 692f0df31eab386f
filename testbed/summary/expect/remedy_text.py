"""Words what would decide an open claim. `reports/terminal/remedy_commands.py` makes commands."""

import shlex
from collections.abc import Callable, Mapping, Sequence
from typing import Any

from testbed import spelling
from testbed.summary.rows.cell_row import Row
from testbed.verdicts import more_runs_advice
from testbed.verdicts.bounds.remedies import Change

_METHODS = {"core_load": "measure_load", "latency": "measure_spread"}
"""The method by which a script measures the same as each experiment."""


Advise = Callable[[Change, Sequence[Row]], str]
"""Words a change to the cells with these rows as a remedy."""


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
    if change.experiment:
        other = f"the experiment {change.experiment}"
        other += f" with {spelling.format_keywords(change.settings)}" if change.settings else ""
        claim = f', and claim "{change.claim}"' if change.claim else ""
        return f"{change.action}: use {_METHODS[change.experiment] if is_live else other}{claim}"
    steps = [f'claim "{change.claim}" instead'] if change.claim else []
    if settings := merge_sizes(change, rows):
        steps.append(f"run it again with {format_settings(settings)}")
    return f"{change.action}: {', and '.join(steps)}"


def exceed_recorded_runs(change: Change, recorded: int) -> Change:
    """Returns a change whose `repeats` adds to cells that have `recorded` runs. A verdict on the
    planned runs may ask for fewer, and then an extension would do nothing."""
    if change.settings.keys() != {"repeats"} or change.settings["repeats"] > recorded:
        return change
    more = more_runs_advice.scale_settings({"repeats": recorded}, more_runs_advice.RESERVE)
    return change._replace(settings=more)


def format_settings(settings: Mapping[str, Any]) -> str:
    """Formats settings as options of a command, or as keywords if the user called from Python."""
    options = shlex.join(spelling.format_options(settings))
    return spelling.choose_spelling(options, spelling.format_keywords(settings))


def has_size_in_parameters(rows: Sequence[Row]) -> bool:
    return any(rows[0][key] != rows[-1][key] for key in ("parameters", "topology"))


def merge_sizes(change: Change, rows: Sequence[Row], *, always: bool = False) -> dict[str, Any]:
    """Returns the settings of a change, with the rows' sizes added to its `nodes`. If it has no
    `nodes`, they are added only with `always`."""
    settings = {**change.settings}
    if always or "nodes" in settings:
        settings["nodes"] = sorted({*(row["nodes"] for row in rows), *settings.get("nodes", ())})
    return settings
