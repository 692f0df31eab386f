"""Selects the main cells of a result, which differ in only one setting.

If several settings varied, the protocol and its options come first, then the loss, then the size.
The others are fixed at the largest size and at the middle loss. The HTML report animates these
cells first.
"""

from collections.abc import Sequence
from dataclasses import dataclass
from typing import Any

from testbed.evaluation.rows import cell_row, row_settings
from testbed.evaluation.rows.cell_row import Row
from testbed.evaluation.rows.cell_summary import names
from testbed.evaluation.rows.figures import has_result

_FIXED_SETTINGS = ("nodes", "loss_ratio")


@dataclass(frozen=True)
class Varied:
    """Cells that can be compared, with the words that tell them apart."""

    rows: Sequence[Row]
    names: Sequence[str]
    """The protocol of each row, with the options that no `values` name."""
    values: Sequence[str]
    """For each row, words such as "at 10% loss" or "with fan_out = 2"; empty if its name is
    enough."""
    setting: str = ""
    """The number that varied for one protocol; the rows are sorted by it."""
    loss: str = ""
    """The loss of all rows in words; empty if they differ in it, or if no cell has any."""


def find_main_cells(rows: Sequence[Row], swept: Sequence[str] = ()) -> Varied | None:
    """Returns the cells that differ only in the main varied setting. None if no cell has a result,
    or if the cells form no numeric series, and either two share a name or more than two remain with
    unequal sizes or losses. Rows of a sweep also have the `swept` settings."""
    named = [
        pair for pair in zip(label_rows(rows, swept), rows, strict=True) if has_result(pair[1])
    ]
    if not named:
        return None
    named = _fix_size_and_loss(named)
    kept = [row for _, row in named]
    differ = [
        key for key in _FIXED_SETTINGS if len({cell_row.get_field(row, key) for row in kept}) > 1
    ]
    loss = row_settings.describe_shared_loss(kept, rows)
    if series := _find_numeric_series(kept, swept, loss):
        return series
    if len({name for name, _ in named}) < len(kept) or (differ and len(kept) > 2):
        return None
    values = [" ".join(describe_setting(key, row) for key in differ) for row in kept]
    return Varied(kept, [name for name, _ in named], values, loss=loss)


def _fix_size_and_loss(named: list[tuple[str, Row]]) -> list[tuple[str, Row]]:
    """Narrows (name, row) pairs to the largest size that all share, if names or losses differ; and
    to the middle loss that all share, if names differ."""
    several = len({name for name, _ in named}) > 1
    if several or len({row["loss_ratio"] for _, row in named}) > 1:
        sizes = _find_shared_values(named, "nodes", by="" if several else "loss_ratio")
        named = [pair for pair in named if not sizes or pair[1]["nodes"] == sizes[-1]]
    if several and (losses := _find_shared_values(named, "loss_ratio")):
        named = [pair for pair in named if pair[1]["loss_ratio"] == losses[len(losses) // 2]]
    return named


def _find_numeric_series(rows: Sequence[Row], swept: Sequence[str], loss: str) -> Varied | None:
    """Returns the rows sorted by the one numeric setting that tells them apart; None if there is no
    such setting."""
    settings = row_settings.find_varied(rows, swept)
    keys = [
        key
        for key in row_settings.list_differing(settings)
        if key not in row_settings.list_paired_with_size(settings)
    ]
    if len(keys) != 1 or not all(type(each.get(keys[0])) in (int, float) for each in settings):
        return None
    (key,) = keys
    pairs = sorted(zip(settings, rows, strict=True), key=lambda pair: pair[0][key])
    if len({each[key] for each in settings}) != len(rows):
        return None
    values = [describe_setting(key, cell_row.merge(row, each)) for each, row in pairs]
    return Varied([row for _, row in pairs], names(rows[:1]) * len(rows), values, key, loss)


def label_rows(rows: Sequence[Row], swept: Sequence[str] = ()) -> list[str]:
    """Returns the protocol of each row, with the settings, also swept ones, that tell it apart."""
    settings = row_settings.find_varied(rows, swept)
    return row_settings.name_rows(settings, but=row_settings.list_paired_with_size(settings))


def describe_setting(key: str, *rows: Row) -> str:
    """Returns a phrase for the value of a numeric setting that these rows share, such as
    `with 8 hosts`."""
    row = rows[0]
    if key == "nodes":
        return f"with {row['nodes']:,} hosts"
    if key != "loss_ratio":
        return f"with {row_settings.format_setting(key, cell_row.get_field(row, key))}"
    return row_settings.describe_loss(rows)


def _find_shared_values(named: Sequence[tuple[str, Row]], key: str, by: str = "") -> list[Any]:
    """Returns the sorted values of `key` that occur with every name, or with every value of the
    setting `by`."""
    groups: dict[Any, set[Any]] = {}
    for name, row in named:
        groups.setdefault(cell_row.get_field(row, by) if by else name, set()).add(
            cell_row.get_field(row, key)
        )
    return sorted(set.intersection(*groups.values()))
