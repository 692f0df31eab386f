"""Finds the phrases that a user's label stands for: `loss_ratio=0.2` is `loss 20%` in a legend."""

from collections.abc import Iterable, Iterator, Sequence
from contextlib import suppress
from typing import Any

from testbed.errors import UsageError
from testbed.evaluation.rows import row_settings
from testbed.records.tables import RunTables
from testbed.reports.plots.general import labels, name_lookup
from testbed.reports.plots.general.cells import (
    PlotCell,
    cells_of,
    find_multivalued_settings,
    is_number,
    list_distinct_values,
    make_comparable,
)
from testbed.reports.plots.style import renaming, theme
from testbed.reports.plots.style.renaming import Label


def find_label_phrases(
    pairs: Iterable[tuple[str, str]], tables: Sequence[RunTables]
) -> dict[Label, list[str]]:
    """Returns the phrases for each pair of an old name and a new one. The old name is a protocol, a
    value, `SETTING=VALUE`, or a text of the legend. Raises `UsageError`."""
    cells = make_comparable(cells_of(tables))
    phrases = {}
    for old, new in pairs:
        if "=" in new and name_lookup.match_settings(cells, old.strip()):  # as in fan_out=2=Two
            value, _, new = new.partition("=")
            old = f"{old}={value}"
        label = Label(old.strip(), new.strip())
        if not (label.old and label.new):
            raise UsageError(
                f"{renaming.format_label(label)}: give both the old name and the new one"
            )
        phrases[label] = [label.old, *_find_phrases(label, cells)]
    return phrases


def _find_phrases(label: Label, cells: Sequence[PlotCell]) -> Iterator[str]:
    key, _, typed = (part.strip() for part in label.old.rpartition("="))
    varied = ["protocol", *find_multivalued_settings(cells)]
    names = name_lookup.match_settings(cells, key) if key else varied
    values = {
        name: value
        for name in names
        for value in list_distinct_values(cells, name)
        if _matches_typed_value(name, value, typed)
    }
    if len(values) > 1 and any(map(is_number, values.values())):
        choices = " or ".join(f"{name}={typed}" for name in values)
        raise UsageError(
            f"{renaming.format_label(label)}: {label.old} may mean {choices}; name one"
        )
    for name, value in values.items():
        yield from (labels.format_setting(name, value), f"{name} = {value}")
        if isinstance(value, str):
            yield from (value, value.replace("_", " "), value.upper())  # as in SRM
        elif name == "loss_ratio":
            yield f"{theme.format_percent(value)} loss"
            if not value:
                yield "no loss"
        elif name == "nodes":
            yield f"N = {value}"
        elif name == "fan_out":
            yield f"fan-out {value}"


def _matches_typed_value(name: str, value: Any, typed: str) -> bool:
    """Returns whether the user's text means this value of a setting."""
    with suppress(ValueError):
        if is_number(value):
            return bool(float(typed) == value)
    return typed in (str(value), row_settings.format_value(value), labels.format_value(name, value))
