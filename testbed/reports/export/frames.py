"""Converts summaries and verdicts to DataFrames, with a row for each observation and a value in
each field."""

import json
import math
from collections.abc import Mapping, Sequence
from typing import Any, cast

import pandas as pd

from testbed.evaluation.rows import cell_row, intervals, optional_parameters, row_settings
from testbed.evaluation.rows.cell_row import Row
from testbed.verdicts.verdict import Verdict

_OF_VERDICT = (
    *("claim", "part", "verdict", "measured", "low", "high", "unit"),
    *("predicted_low", "predicted_high", "margin_low", "margin_high", "level", "p", "p_refute"),
    *("runs", "voided", "evidence", "expected", "check", "own", "statement", "reasons"),
    "clock",
)


def make_cells_frame(rows: Sequence[Mapping[str, Any]]) -> pd.DataFrame:
    """Returns the rows of a summary as a DataFrame. Each option of a protocol has a column, and so
    has each parameter of a topology in which cells differ."""
    levels = optional_parameters.find_levels([row["parameters"] for row in rows])
    parameters = [{name: repr(value) for name, value in row["parameters"].items()} for row in rows]
    varied = {*row_settings.list_differing(parameters)}
    options = {name for row in rows for name in row["options"]}
    cells = [_flatten_row(row, varied, options) for row in rows]
    columns = {column for cell in cells for column in cell}
    for owner, table in ("protocol", "options"), ("topology", "parameters"):
        for row, cell in zip(rows, cells, strict=True):  # such as `protocol.runs` = 3 with 3 runs
            values = {f"{owner}.{key}": value for key, value in row[table].items()}
            cell.update({column: values[column] for column in values if column in columns})
    settings = row_settings.find_all_differences(cast("Sequence[Row]", rows))
    for name in row_settings.list_differing(settings):
        column = name.replace(" ", ".") if name.partition(" ")[0] in levels else name
        if " " not in column and not any(column in cell for cell in cells):  # such as `check_ms`
            for cell, own in zip(cells, settings, strict=True):
                cell[column] = own.get(name)
    return pd.DataFrame(cells)


def _flatten_row(row: Mapping[str, Any], varied: set[str], options: set[str]) -> dict[str, Any]:
    row = cell_row.flatten(row, options | varied)
    flat: dict[str, Any] = {}
    for name, value in row.items():
        if name == "options":
            flat |= {_name_column("protocol", key, each, row): each for key, each in value.items()}
        elif name == "parameters":
            for key in (key for key in value if key in varied):
                own = _name_column("topology", key, value[key], row)
                flat[f"topology.{key}" if key in options else own] = value[key]
        elif name == "path_loss":
            flat["path_loss_low"], flat["path_loss_high"] = value
        elif name in ("fault_kinds", "other_losses", "chosen_metrics"):
            flat[name] = ", ".join(value)
        elif name in (
            "late_faults",
            "fault_settings",
            "bounds",
            "laws",
            "comparisons",
            "missed_pattern",
        ):
            flat[name] = json.dumps(value)
        elif cell_row.is_entry(value):
            metric = name.removeprefix(cell_row.METRIC_PREFIX)
            parts = (part for part in value if part in (*intervals.STUDENT_KEYS, "is_lower_bound"))
            flat |= {f"{metric}_{part}": _none_to_nan(value[part]) for part in parts}
        elif name not in ("settings", "reach_shares", "abandoned_runs", "looks", "first_runs"):
            flat[name] = value
    # A setting that is named like a metric has a column both with and without its prefix.
    for owner, table, keys in ("protocol", "options", options), ("topology", "parameters", varied):
        shared = (key for key in row[table] if key in keys and cell_row.METRIC_PREFIX + key in row)
        flat |= {f"{owner}.{key}": row[table][key] for key in shared}
    return flat


def _name_column(owner: str, key: str, value: Any, row: Mapping[str, Any]) -> str:
    """Returns the column name of an option or parameter. It gets `owner` as a prefix if the row has
    a different value of the same name."""
    return key if row.get(key, value) == value else f"{owner}.{key}"


def _none_to_nan(value: float | None) -> float:
    return math.nan if value is None else value


def make_verdicts_frame(rows: Sequence[Verdict]) -> pd.DataFrame:
    """Returns the verdicts as a DataFrame. Their conditions, such as `protocol`, are the last
    columns."""
    flat = []
    for row in rows:
        own = {name: getattr(row, name, None) for name in _OF_VERDICT}
        predicted = row.predicted if isinstance(row.predicted, tuple) else (row.predicted,) * 2
        own["predicted_low"], own["predicted_high"] = predicted
        own["margin_low"], own["margin_high"] = row.margin or (math.nan, math.nan)
        own["reasons"] = "; ".join(row.reasons)
        conditions = row.row()["conditions"].items()
        flat.append(own | {key: _to_scalar(each) for key, each in conditions if key not in own})
    return pd.DataFrame(flat) if flat else pd.DataFrame(columns=list(_OF_VERDICT))


def _to_scalar(value: Any) -> Any:
    """Converts a list or dict to JSON, so that pandas can group by it. Other values stay."""
    return json.dumps(value, sort_keys=True) if isinstance(value, dict | list) else value
