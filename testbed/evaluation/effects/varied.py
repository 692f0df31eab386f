"""Selects the main cells of a result, which differ in only one setting.

If several settings varied, the main one is the protocol with its options, or else the loss ratio,
or else the network size. The other settings are fixed, at the largest size and at the median loss
ratio. The HTML report animates these cells first.
"""

from collections.abc import Sequence
from dataclasses import dataclass
from typing import Any

from testbed.evaluation.rows import cell_row, row_settings
from testbed.evaluation.rows.cell_row import Row
from testbed.evaluation.rows.cell_summary import make_row_labels
from testbed.evaluation.rows.figures import has_result

_FIXED_SETTINGS = ("nodes", "loss_ratio")


@dataclass(frozen=True)
class Varied:
    """Cells that can be compared, with the words that tell them apart. Each of the `rows` has the
    summary statistics of one cell."""

    rows: Sequence[Row]
    names: Sequence[str]
    """The protocol of each row, with those of its options that `values` does not state."""
    values: Sequence[str]
    """For each row, words such as "at 10% loss" or "with fan_out = 2"; empty if its name is
    enough."""
    setting: str = ""
    """The name of the numeric setting that varied for one protocol, by which the rows are sorted;
    "" if there is none."""
    loss: str = ""
    """A phrase for the packet loss that all rows share; empty if their losses differ, or if no cell
    has loss."""


def find_main_cells(rows: Sequence[Row], swept: Sequence[str] = ()) -> Varied | None:
    """Returns the cells that differ only in the main varied setting, or None if no cell has a
    result. `swept` names the settings that a parameter sweep has varied.

    Unless one numeric setting tells the cells apart, it also returns None if two of them have the
    same name, or if there are more than two and their sizes or loss ratios differ.
    """
    named = [
        pair for pair in zip(label_rows(rows, swept), rows, strict=True) if has_result(pair[1])
    ]
    if not named:
        return None
    named = _fix_size_and_loss(named)
    kept = [row for _, row in named]
    differing_keys = [
        key for key in _FIXED_SETTINGS if len({cell_row.get_field(row, key) for row in kept}) > 1
    ]
    loss = row_settings.describe_shared_loss(kept, rows)
    if series := _find_numeric_series(kept, swept, loss):
        return series
    if len({name for name, _ in named}) < len(kept) or (differing_keys and len(kept) > 2):
        return None
    values = [" ".join(describe_setting(key, row) for key in differing_keys) for row in kept]
    return Varied(kept, [name for name, _ in named], values, loss=loss)


def _fix_size_and_loss(named: list[tuple[str, Row]]) -> list[tuple[str, Row]]:
    """Filters (name, row) pairs to a single size and loss ratio. If the names or the loss ratios
    differ, it keeps the largest size that all of them ran with. If the names differ, it also keeps
    only the median of the loss ratios that all of them ran with."""
    has_several_names = len({name for name, _ in named}) > 1
    if has_several_names or len({row["loss_ratio"] for _, row in named}) > 1:
        sizes = _find_shared_values(named, "nodes", by="" if has_several_names else "loss_ratio")
        named = [pair for pair in named if not sizes or pair[1]["nodes"] == sizes[-1]]
    if has_several_names and (losses := _find_shared_values(named, "loss_ratio")):
        named = [pair for pair in named if pair[1]["loss_ratio"] == losses[len(losses) // 2]]
    return named


def _find_numeric_series(rows: Sequence[Row], swept: Sequence[str], loss: str) -> Varied | None:
    """Returns the rows sorted by the one numeric setting that tells them apart; None if there is no
    such setting."""
    settings = row_settings.find_varied(rows, swept)
    keys = [
        key
        for key in row_settings.list_differing(settings)
        # Ignore the settings that change only together with the size.
        if key not in row_settings.list_paired_with_size(settings)
    ]
    if len(keys) != 1 or not all(type(each.get(keys[0])) in (int, float) for each in settings):
        return None
    (key,) = keys
    pairs = sorted(zip(settings, rows, strict=True), key=lambda pair: pair[0][key])
    if len({each[key] for each in settings}) != len(rows):
        return None
    values = [describe_setting(key, cell_row.merge(row, each)) for each, row in pairs]
    return Varied(
        [row for _, row in pairs], make_row_labels(rows[:1]) * len(rows), values, key, loss
    )


def label_rows(rows: Sequence[Row], swept: Sequence[str] = ()) -> list[str]:
    """Returns a name for each row: its protocol, and the settings that tell it from the other
    rows, including the `swept` ones."""
    settings = row_settings.find_varied(rows, swept)
    return row_settings.name_rows(
        settings, omitted_settings=row_settings.list_paired_with_size(settings)
    )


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
