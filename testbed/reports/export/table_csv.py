"""Writes the table of a result as CSV: a row for each cell, with plain numbers.

Each metric has its own name and unit, as in `Result.cells`: seconds and bytes, where the terminal
shows ms and kB. The terminal's marks, such as `*` and `>`, become a column of notes.
"""

import csv
import io
import math
from collections.abc import Collection, Iterator, Sequence
from dataclasses import replace
from pathlib import Path
from typing import Any

from testbed.analysis import metrics
from testbed.analysis.queries.load import router_groups
from testbed.evaluation.effects import cheapest_cell, chosen_metrics, compared_measures, row_results
from testbed.evaluation.effects.compared_measures import Measure
from testbed.evaluation.rows import (
    figures,
    measurement_checks,
    percentile_entries,
    row_settings,
    run_kinds,
)
from testbed.evaluation.rows.cell_row import Row
from testbed.evaluation.rows.figures import Mean, SummaryFigures
from testbed.experiment.files import spreadsheet
from testbed.records import atomic_files
from testbed.records.tables import RunTables
from testbed.reports import stored_rows
from testbed.summary.answer import metric_lines, remark_lines
from testbed.verdicts.verdict import REFUTED, SUPPORTED, VERIFIED

FILE = "table.csv"
_VERDICT_WORDS = {SUPPORTED: "kept", VERIFIED: "kept", REFUTED: "broken"}
"""Programs read these words. The screen says "holds" and "refuted"."""

Record = dict[str, Any]


def store(folder: Path, rows: Sequence[Row], swept: Sequence[str] = ()) -> None:
    """Writes `table.csv` of a result, or of a sweep over the `swept` settings."""
    atomic_files.write_atomically(folder / FILE, format_csv([*_list_records(rows, swept)]))


def format_stored_csv(
    folder: Path, chosen: Sequence[str] = (), loaded: Sequence[RunTables] = ()
) -> str:
    """Returns the table of a stored result or sweep as CSV. The tables of a validation's
    experiments follow one another. The `chosen` metrics replace the stored choice. A warning names
    missing ones."""
    stored = stored_rows.load(folder, chosen, loaded)
    return format_csv(
        [each.origin | r for each in stored for r in _list_records(each.rows, each.swept)]
    )


def _list_records(all_rows: Sequence[Row], swept: Sequence[str] = ()) -> Iterator[Record]:
    for kind, rows in run_kinds.split_by_kind(all_rows).items():
        shown = row_results.choose_figures(rows)
        measures = choose_measures([*filter(figures.has_result, rows)], shown)
        mismatches = [describe_mismatches(measure, rows) for measure in measures]
        records = []
        for row in rows:
            record: Record = {"runs": figures.count_valid_runs(row), "void_runs": row["voided"]}
            record["runs_note"] = "; ".join(
                remark_lines.describe_interval_omissions([row], with_remedy=False)
            )
            for measure, mismatch in zip(measures, mismatches, strict=True):
                record |= describe_measure(measure, row, mismatch)
            if shown.topic and shown.topic.best is not None:
                record |= make_mean_columns("coverage", _find_coverage(row, shown))
            for bound in row.get("bounds", ()):
                name, number = bound["metric"], 1
                while f"{name}_bound" in record:  # `--expect` may add bounds on one metric
                    number += 1
                    name = f"{bound['metric']}_{number}"
                record[f"{name}_bound"] = bound["bound"]
                if bound["share"]:
                    record[f"{name}_runs_in_bound"] = bound["measured"]
                record[f"{name}_verdict"] = _VERDICT_WORDS.get(bound["verdict"], "open")
            records.append(record)
        taken = {name for record in records for name in record}
        for own, record in zip(list_settings(rows, kind, swept, taken), records, strict=True):
            yield own | record


def list_settings(
    rows: Sequence[Row], kind: str, swept: Sequence[str], taken: Collection[str]
) -> Iterator[Record]:
    """Yields the first columns of each row: its `kind` of run, if any, and its settings. A setting
    whose name is `taken` by another column gets a prefix."""
    settings = row_settings.find_all_differences(rows, swept)
    names = dict.fromkeys([*row_settings.IN_COLUMNS, *(name for own in settings for name in own)])
    phase = {"while": run_kinds.CSV_VALUES[kind]} if kind else {}
    heads = {name: _qualify_setting(name, rows) if name in taken else name for name in names}
    for own in settings:
        yield phase | {head: own.get(name) for name, head in heads.items()}


def _qualify_setting(setting: str, rows: Sequence[Row]) -> str:
    """Returns the full key of a user's option or parameter, such as `protocol.runs`."""
    is_option = any(setting in (row.get("options") or ()) for row in rows)
    return f"protocol.{setting}" if is_option else f"topology.{setting}"


def choose_measures(rows: Sequence[Row], shown: SummaryFigures) -> list[Measure]:
    """Returns the measures that get CSV columns: the measures of the terminal's table except the
    coverage, and every measure with a bound."""
    if not rows:
        return []
    found = chosen_metrics.choose_columns(
        rows, shown, compared_measures.choose_measures(rows, shown, has_misses=False)
    )
    bounded = {bound["metric"] for row in rows for bound in row.get("bounds", ())}
    bounded -= {each.figure.metric for each in found}
    of_bounds = (
        each.metric for each in cheapest_cell.list_bound_figures(rows) if each.metric in bounded
    )
    return [*found, *(chosen_metrics.make_measure(name, rows, shown) for name in of_bounds)]


def describe_mismatches(measure: Measure, rows: Sequence[Row]) -> str:
    """Says why some means of a column are not comparable; "" if all are."""
    known = [row for row in rows if figures.has_result(row) and not measure.obstacle(row)]
    if len(known) < 2 or not (reasons := measure.find_mismatches(known)):
        return ""
    subject = "some cells are " if len(known) > 2 else ""
    return f"{subject}not comparable: {', and '.join(reasons)}"


def describe_measure(measure: Measure, row: Row, mismatch: str) -> Record:
    name, mean = measure.figure.metric, replace(measure.figure, factor=1).mean(row)
    if obstacle := measure.obstacle(row) if figures.has_result(row) else "no result":
        return make_mean_columns(name, Mean(math.nan, math.nan, math.nan, 0)) | {
            f"{name}_note": obstacle
        }
    until = measure.figure.counted([row]) or measurement_checks.describe_count_end(name, row)
    is_of_some_runs = metrics.load(name).OF == "run" and mean.runs < figures.count_valid_runs(row)
    wait = row.get("late_by_polling", {}).get(name)
    notes = [
        f"counted {until}" if until else "",
        "the sum over all routers" if name in router_groups.MEASURES else "",
        "a lower bound" if measure.is_lower_bound(row) else "",
        f"of {mean.runs} runs" if is_of_some_runs else "",
        metric_lines.describe_omission(measure, row),
        *percentile_entries.explain_missing_intervals(name, [row]),
        f"overestimated by up to {wait:.2g}, because hosts are polled" if wait else "",
        mismatch,
    ]
    return make_mean_columns(name, mean) | {f"{name}_note": "; ".join(filter(None, notes))}


def _find_coverage(row: Row, shown: SummaryFigures) -> Mean:
    """Returns a cell's mean share of successes (0..1), such as the share of hosts reached."""
    assert shown.topic is not None
    mean = figures.make_figure(shown.topic.metric).mean(row)
    if shown.topic.best == 0:
        return Mean(1 - mean.value, 1 - mean.high, 1 - mean.low, mean.runs)
    return mean


def make_mean_columns(name: str, mean: Mean) -> Record:
    return {f"{name}_mean": mean.value, f"{name}_low": mean.low, f"{name}_high": mean.high}


def format_csv(records: Sequence[Record], infinity: str = "") -> str:
    """Returns the records as CSV text, without the columns of notes that are empty. `infinity` is
    the text for an infinite value."""
    names = dict.fromkeys(name for record in records for name in record)
    heads = [n for n in names if not n.endswith("_note") or any(r.get(n) for r in records)]
    text = io.StringIO()
    writer = csv.writer(text, lineterminator="\n")
    writer.writerow(map(spreadsheet.escape_formula, heads))
    for record in records:
        writer.writerow(_format_value(record.get(name), infinity) for name in heads)
    return text.getvalue()


def _format_value(value: Any, infinity: str) -> str:
    if value == math.inf:
        return infinity
    if value is None or (isinstance(value, float) and not math.isfinite(value)):
        return ""
    if isinstance(value, int | float) and not isinstance(value, bool):
        return f"{value:.12g}"
    return spreadsheet.escape_formula(
        value if isinstance(value, str) else row_settings.format_value(value)
    )
