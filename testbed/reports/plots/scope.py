"""Says which runs a plot shows: the user's filter, and the settings that the user changed."""

from collections.abc import Sequence
from dataclasses import replace

from agents.options import describe
from testbed.analysis.queries import cell_conditions
from testbed.analysis.queries.conditions import Conditions, find_differences
from testbed.experiment.settings import RunSettings
from testbed.records.tables import RunTables
from testbed.reports.plots.view import View
from testbed.spelling import join_words
from testbed.summary.conditions.changed_settings import Manifest, describe_changed_settings

_IN_CONDITIONS = (
    *("protocol", "topology", "nodes", "loss_ratio", "timing", "repeats", "faults", "dead_ratio"),
    *("fan_out", "replacement", "retention", "clock"),
)
"""The settings that every footnote states, besides those of `[run]` that have a label."""


def add_note(view: View, tables: Sequence[RunTables]) -> View:
    """Returns the view with a note on its filter and on the changed settings of these results."""
    values: dict[str, list[str]] = {}
    for name, value in view.where:
        values.setdefault(name, []).append(value)
    sentences = [view.note]
    if values:
        conditions = [f"{name} = {' or '.join(each)}" for name, each in values.items()]
        sentences.append(f"Only runs with {join_words(conditions)}.")
    cells = [cell for each in tables for cell in cell_conditions.read_conditions(each).values()]
    sentences.append(describe_changes([each.manifest for each in tables], cells, [*values]))
    return replace(view, note=" ".join(filter(None, sentences)))


def describe_changes(
    manifests: Sequence[Manifest], cells: Sequence[Conditions], but: Sequence[str] = ()
) -> str:
    """Returns a sentence on the changed settings that all cells share and that no footnote states
    otherwise; "" if there are none."""
    shown = [*_IN_CONDITIONS, *but, *find_differences(cells, ())]
    for info in describe(RunSettings):
        if info.words and info.name not in ("round_s", "messages"):
            shown.append(info.name)
    text = describe_changed_settings(manifests, shown)
    return f"Changed settings: {text}." if text else ""
