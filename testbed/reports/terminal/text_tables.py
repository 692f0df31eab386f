"""Formats results as the columns of tables: a row for each cell, with its name and mean values."""

import math
import re
from collections.abc import Collection, Mapping, Sequence
from dataclasses import dataclass, field, replace
from typing import Any

from testbed.analysis import metrics as measures
from testbed.analysis.metrics.registry import traits
from testbed.analysis.queries.load import added_load, cost_period
from testbed.evaluation.effects import cheapest_cell, chosen_metrics, differences
from testbed.evaluation.rows import (
    cell_row,
    cell_summary,
    figures,
    load_metric,
    measurement_checks,
    percentile_entries,
    row_settings,
    run_kinds,
)
from testbed.evaluation.rows.cell_row import Row
from testbed.evaluation.rows.cell_summary import label_sweep_rows, make_row_labels
from testbed.evaluation.rows.default_columns import choose_default_columns
from testbed.evaluation.rows.figures import Figure
from testbed.experiment.expect.metric_traits import PERCENTILES
from testbed.experiment.settings import RunSettings
from testbed.records.fidelity.balance import NOT_CHECKED
from testbed.reports.terminal import entry_marks
from testbed.reports.terminal.entry_marks import TableEntry
from testbed.summary.answer import assembly
from testbed.summary.answer.group_comparison import Comparison
from testbed.summary.verdicts import wording
from testbed.verdicts.bounds import censoring
from testbed.verdicts.verdict import Verdict

_PARTIAL_COST_MARK = "*"
"""Marks a cost that was counted for only part of a run: in the heading if that holds for all rows,
or else in the entry."""
_TIMES_TO_LAST = ("t_last", "seconds_to_last", "median_to_last", "longest_to_last")
MOST_ROWS = 24
"""The maximum number of rows. A longer table shows only the rows that the headline compares."""
EXACT = 1e-9
"""A confidence interval narrower than this share of its mean is only rounding error, and is not
printed."""


@dataclass(frozen=True)
class Column:
    """A table column: its heading, and the text of each row."""

    head: str
    cells: Sequence[str]
    note: str = ""
    """A note below the table that explains a symbol in this column."""
    terms: str = ""
    """A note below the table on how the numbers were measured. Several columns may share it."""
    marks: tuple[tuple[str, str], ...] = ()
    """The signs of this column for the legend of an answer, each with its meaning."""
    entries: Sequence[TableEntry] = field(default=(), compare=False, repr=False)
    """The means from which the `cells` were made."""
    head_mark: str = ""
    """The sign at the end of the heading, if any."""
    footnote: str = ""
    """The `terms` for the table of an answer, where a mark points to the column."""
    needs_round: bool = False
    """Whether the figures depend on the length of a round."""

    @property
    def least(self) -> int:
        """Returns the smallest width at which no entry wraps, and no word of the heading is
        broken."""
        return max(map(len, (*self.cells, *self.head.split())), default=0)


def select_printed_rows(rows: Sequence[Row]) -> Sequence[Row]:
    """Returns the rows to print: all of them, or if there are too many, the rows that the headline
    compares."""
    if len(rows) <= MOST_ROWS:
        return rows
    headline_rows = {*map(id, assembly.make_answer(rows).rows)}
    return [row for row in rows if id(row) in headline_rows] or rows


def make_summary_columns(rows: Sequence[Row], among: Sequence[Row] = ()) -> list[Column]:
    """Returns the columns of a summary table: the settings of each cell, and its mean values. If
    `rows` are a selection, `among` are all rows, which decide the names and the metrics."""
    name_of = dict(zip(map(id, among), make_row_labels(among), strict=True))
    labels = (
        [name_of[id(row)] for row in rows]
        if name_of.keys() >= {*map(id, rows)}
        else make_row_labels(rows)
    )
    return [
        Column("protocol", labels),
        *make_setting_columns(rows),
        *make_result_columns(rows, among),
    ]


def make_setting_columns(rows: Sequence[Row], excluded: Collection[str] = ()) -> list[Column]:
    """Returns the columns of the size, the loss, and the settings that are paired with the size,
    except the `excluded` ones."""
    other_losses = " and ".join(
        dict.fromkeys(t for row in rows for t in row.get("other_losses", ()))
    )
    notes = [f"additional packets are dropped by {other_losses}"] if other_losses else []
    if any("weather" in row.get("fault_kinds", ()) and row.get("path_loss") for row in rows):
        notes.append("a weather fault may also reduce link loss")
    note = "; ".join(notes)
    return [
        Column("nodes", [str(row["nodes"]) for row in rows]),
        *_make_paired_columns(rows, excluded),
        Column("loss", [format_loss(row) for row in rows], note=note),
    ]


def _make_paired_columns(rows: Sequence[Row], excluded: Collection[str] = ()) -> list[Column]:
    """Returns a column for each setting that has one value per group size, except the
    `excluded` settings."""
    settings = row_settings.find_varied(rows)
    for row, own_settings in zip(rows, settings, strict=True):
        if row.get("given_round_s"):  # shown even if it changes no figure in rounds
            own_settings.setdefault("round_s", row["given_round_s"])
    paired = [name for name in row_settings.list_paired_with_size(settings) if name not in excluded]
    if not paired:
        return []
    verb = "is" if len(paired) == 1 else "are"
    note = f"{' and '.join(paired)} {verb} varied together with the number of hosts"
    return [
        Column(
            name,
            [row_settings.format_value(own_settings.get(name, "-")) for own_settings in settings],
            note=note,
        )
        for name in paired
    ]


def make_comparison_columns(found: Comparison) -> list[Column]:
    """Returns the columns of a comparison table."""
    rows, (first, second) = found.rows, found.labels
    names = [", ".join(filter(None, (row.label, row.conditions))) for row in rows]
    verdicts = [row.verdict if row.tested else "no test" for row in rows]
    texts = [format_difference(row) for row in rows]
    return [
        Column("metric", names),
        Column("nodes", [str(row.nodes) for row in rows]),
        Column(first, [each["first"] for each in texts]),
        Column(second, [each["second"] for each in texts]),
        Column("ratio", [each["ratio"] for each in texts]),
        Column("interval", [each["ratio_interval"] for each in texts]),
        Column("level", [each["level"] for each in texts]),
        Column("verdict", verdicts),
    ]


def format_difference(row: differences.Difference) -> dict[str, str]:
    """Formats the numbers of one row of a comparison. If the first mean is 0, the signed difference
    is shown in place of the ratio."""
    factor = row.figure.factor
    low, gap, high = (
        figures.format_number(factor * x) for x in (row.low, row.difference, row.high)
    )
    texts = {
        "first": figures.format_number(factor * row.first, 3),
        "second": figures.format_number(factor * row.second, 3),
        "difference": f"+{gap}" if row.difference >= 0 else gap,
        "interval": f"[{low}, {high}]" if row.tested else "",
        "level": f"{figures.format_part_of_whole(100 * row.level, 100)}%" if row.tested else "",
    }
    if not row.comparable:
        return texts | {"difference": "", "ratio": "", "ratio_interval": ""}
    if row.first == row.second == 0:
        return texts | {"ratio": "", "ratio_interval": ""}
    if math.isnan(row.ratio):
        return texts | {"ratio": texts["difference"], "ratio_interval": texts["interval"]}
    # Each number has enough digits to tell it from 1.
    ratio, low, high = (
        figures.format_distinct_numbers([x, 1])[0] if math.isfinite(x) else "inf"
        for x in (row.ratio, row.ratio_low, row.ratio_high)
    )
    return texts | {"ratio": ratio, "ratio_interval": f"[{low}, {high}]" if row.tested else ""}


def list_comparison_notes(found: Comparison, sample: str = "") -> list[str]:
    """Returns the notes below a comparison table: which cells and metrics were left out and why,
    and how costs and times were measured. `sample` says of which runs the table has the means."""
    labels_by_note: dict[str, dict[str, None]] = {}
    for row in found.rows:
        note = row.note if row.comparable else f"no ratio or test where {row.note}"
        notes = [other.note for other in found.rows if other.label == row.label]
        row_count = f" ({notes.count(row.note)} of {len(notes)} rows)" if len({*notes}) > 1 else ""
        labels_by_note.setdefault(note, {})[row.label + row_count] = None
    unmatched_note = (
        [f"Cells omitted for lack of a counterpart: {found.unmatched_cells}."]
        if found.unmatched_cells
        else []
    )
    unfinished_note = "not compared where a run ended before that time"
    single_count_note = (
        "no interval or test where all runs of a cell share the same faults or one packet count"
    )
    ratio_note = "ratio: {1} divided by {0}".format(*found.labels)
    if any(row.comparable and math.isnan(row.ratio) and row.difference for row in found.rows):
        ratio_note += (
            f"; a signed number is a difference, because {found.labels[0]} has a mean of 0"
        )
    return [
        *found.remarks,
        *unmatched_note,
        *found.omissions,
        *(f"{side}: run in virtual time (clock = skip)" for side in found.in_virtual_time),
        *(f"{figures.name_metric(name)}: {unfinished_note}" for name in found.infinite_metrics),
        *dict.fromkeys(
            f"{row.label}: {single_count_note}"
            for row in found.rows
            if row.comparable and not row.tested and row.metric not in PERCENTILES
        ),
        *(f"{', '.join(names)}: {note}" for note, names in labels_by_note.items() if note),
        *(["; ".join(filter(None, [ratio_note, sample]))] if found.rows else []),
        *found.faults,
    ]


def make_verdict_columns(title: str, rows: Sequence[Verdict]) -> list[Column]:
    """Returns the columns of a table of verdicts, with a row for each part of a claim."""
    return [
        Column(title, [wording.name(row, rows) for row in rows]),
        Column("predicted", [wording.format_number(row.predicted) for row in rows]),
        Column("measured", [wording.format_measurement(row) for row in rows]),
        Column("holds if", [wording.describe_margin(row) for row in rows]),
        Column("verdict", [wording.word(row) for row in rows]),
    ]


def format_loss(row: Row) -> str:
    """Formats the packet loss of the links between two hosts, as a range if it differs between
    pairs of hosts."""
    loss_range = row.get("path_loss") or [row["loss_ratio"]]
    return "-".join(dict.fromkeys(f"{round(each, 3):g}" for each in loss_range))


def make_sweep_columns(
    rows: Sequence[Row], keys: Sequence[str], among: Sequence[Row] = ()
) -> list[Column]:
    """Returns the columns of a sweep's table: the swept `keys`, and the mean values. `among` is as
    in `make_summary_columns`."""
    # A trial may have several cells. The table shows the conditions in which they differ.
    paired = _make_paired_columns(rows, excluded=[key.rpartition(".")[2] for key in keys])
    rows = [
        {**row, "protocol": name} for row, name in zip(rows, label_sweep_rows(rows), strict=True)
    ]
    unswept = [name for name in ("protocol", "nodes", "loss_ratio") if name not in keys]
    headings = [
        *keys,
        *(name for name in unswept if len({cell_row.get_field(row, name) for row in rows}) > 1),
    ]
    key_columns = []
    for name in headings:
        get_value = (
            cell_row.get_field if name == "protocol" else cell_row.get_swept
        )  # a name, not a path
        texts = [str(get_value(row, name, "")) for row in rows]
        key_columns.append(Column(_format_heading(name), texts))
    return [*key_columns, *paired, *make_result_columns(rows, among)]


def _format_heading(key: str) -> str:
    """Turns a swept key into a heading that can wrap: `protocol.push.fan_out` becomes "push fan
    out"."""
    return key.removeprefix("protocol.").replace(".", " ").replace("_", " ")


def make_result_columns(rows: Sequence[Row], among: Sequence[Row] = ()) -> list[Column]:
    """Returns the columns with results: the number of runs, and each metric."""
    columns = [Column("runs", [format_run_count(row) for row in rows])]
    if any(figures.count_stopped_runs(row, rows) and cell_row.is_stream(row) for row in rows):
        # The times of a stream are those of the hosts that it reached, so they look complete.
        columns.append(
            Column("runs stopped", [str(figures.count_stopped_runs(row, rows)) for row in rows])
        )
    shown = {figure.metric: figure for figure in choose_default_columns(among or rows)}
    for figure in cheapest_cell.list_bound_figures(among or rows):
        shown.setdefault(figure.metric, figure)
    means = (make_metric_column(figure, rows) for figure in shown.values())
    return columns + [column for column in means if any(column.cells)]


def make_metric_column(figure: Figure, rows: Sequence[Row], *, narrow: bool = False) -> Column:
    """Returns the column of one metric, with its notes. In a `narrow` one, a precise mean does
    not give the others more than one decimal."""
    lacks_deliveries = figure.metric in _TIMES_TO_LAST and any(
        figures.make_figure("delivery_ratio").mean(row).value < 1 for row in rows
    )
    note = "times to the last receiver exclude missing deliveries" if lacks_deliveries else ""
    if figure.metric == "seconds_to_first_notice" and any(
        figures.make_figure("noticed").mean(row).value < 1 for row in rows
    ):
        note = "detection times exclude missing reports"
    if figure.metric == cheapest_cell.MBIT:
        note = "Mbit/s is the sum over all directions"
    if figure.metric == cheapest_cell.PEAK_MBIT:
        note = (
            "the peak is the traffic that all hosts sent towards the core in a run's busiest round"
        )
    if figure.metric.endswith("_lateness"):
        note = "lateness estimates the maximum delay that the testbed added to a stable latency"
    no_interval = dict.fromkeys(percentile_entries.explain_missing_intervals(figure.metric, rows))
    note = "; ".join(filter(None, [note, *no_interval, _describe_payload(figure.metric, rows)]))
    entries = _format_entries(figure, rows, narrow)
    column = Column(figure.head, [each.text for each in entries], note=note, entries=entries)
    return _annotate_column(column, figure, rows)


def _describe_payload(metric: str, rows: Sequence[Row]) -> str:
    """Names the payload that all rows share, beside the first chosen metric that counts bytes."""
    sizes = {row.get("settings", {}).get("payload_bytes") for row in rows}
    first = next(
        filter(measurement_checks.is_in_bytes, chosen_metrics.list_available_metrics(rows)), None
    )
    if metric != first or len(sizes) > 1 or sizes <= {None, RunSettings().payload_bytes}:
        return ""
    return f"the payload is {sizes.pop():,} bytes"


def _annotate_column(column: Column, figure: Figure, rows: Sequence[Row]) -> Column:
    """Returns the column with a note on how it was measured: the round length for a time in
    seconds, the period of a load, or the end of the count for a cost."""
    if period := run_kinds.describe_load_period(figure.metric, rows):
        column = replace(column, footnote=f"averaged {period}")
    if figure.metric in PERCENTILES:
        column = replace(column, footnote=percentile_entries.PERCENTILE_NOTE)
    if measurement_checks.is_in_seconds(figure.metric) or figure.metric == cheapest_cell.PEAK_MBIT:
        return replace(
            column, terms=measurement_checks.describe_rounds_of_rows(rows), needs_round=True
        )
    if figure.metric == load_metric.INTER_SUBNET_SEND_RATE:
        if load_metric.has_inter_subnet_send_rate(rows):
            sent = f"the packets sent between subnets {cost_period.SPREADING}"
            terms = f"the core load counts {sent}"
            return replace(column, head="core load per round", terms=terms, footnote=sent)
        meaning = load_metric.describe_inter_subnet_send_rate(rows)
        return replace(column, terms=f'"sent between subnets" is {meaning}', footnote=meaning)
    if period:
        terms = f"the load is averaged {period}"
        if measurement_checks.mixes_averaging_periods(figure.metric, rows):
            terms += "; the two are not comparable"
        return replace(column, terms=terms)
    if figure.metric == "traffic_to_last":
        counted = f"counted {figure.counted(rows)}"
        return replace(column, terms=f"messages are {counted}", footnote=counted)
    if not (words := measurement_checks.describe_partial_costs(figure.metric, rows)):
        return column
    count_ends = {measurement_checks.find_count_end(figure.metric, row) for row in rows} - {""}
    if count_ends == {cost_period.LAST_DELIVERY} and any(
        cell_summary.forwards_on_receipt(row) and cell_row.has_partial_costs(row) for row in rows
    ):
        words += " (set linger_rounds to include copies still in flight)"
    elif any(row.get("runs_cut_short", 0) > row.get("stopped_runs", 0) for row in rows):
        words += " (the protocol had not stopped yet; see horizon_rounds)"
    mark = _PARTIAL_COST_MARK, f"counted {words.replace('received it', 'received the message')}"
    terms = f"{_PARTIAL_COST_MARK} marks a partial cost, counted {words}"
    column = replace(column, terms=terms, marks=(mark,))
    if not measurement_checks.mixes_total_and_partial_costs(figure.metric, rows):
        return replace(column, head=column.head + _PARTIAL_COST_MARK, head_mark=_PARTIAL_COST_MARK)
    marks = (
        _PARTIAL_COST_MARK if measurement_checks.describe_count_end(figure.metric, row) else ""
        for row in rows
    )
    return replace(column, cells=[*map(str.__add__, column.cells, marks)])


def _format_entries(figure: Figure, rows: Sequence[Row], narrow: bool) -> list[TableEntry]:
    """Formats one metric of all rows, with the decimals of the most precise one."""
    decimals = max((_format_entry(figure, row).decimals for row in rows), default=0)
    return [_format_entry(figure, row, min(decimals, 1) if narrow else decimals) for row in rows]


def _format_entry(figure: Figure, row: Row, decimals: int = 0) -> TableEntry:
    """Formats one metric of one row: its mean and interval, or a word such as "never"."""
    if measurement_checks.is_unmeasurable(figure.metric, row):
        return TableEntry(added_load.NOT_MEASURABLE)
    estimate = figure.mean(row)
    is_spread_time = traits(figure.metric).is_infinite_if_missed
    has_no_receiver = is_spread_time and estimate.value == 0 and not figures.has_receiver(row)
    if math.isnan(estimate.value) or has_no_receiver:
        return TableEntry("")
    if any(figure.metric == each.metric for each in figures.HOSTS):
        # These have no intervals, because they add up to the size.
        return TableEntry(figures.format_part_of_whole(estimate.value, row["nodes"]))
    if math.isfinite(estimate.value):
        return _format_finite_entry(figure, row, decimals)
    return _format_infinite_entry(figure, row)


def _format_finite_entry(figure: Figure, row: Row, decimals: int) -> TableEntry:
    """Formats a mean with its interval, or as a lower bound if its count was cut short."""
    estimate = figure.mean(row)
    entry = {"mean": estimate.value, "low": None, "high": None}
    if estimate.low <= estimate.high:
        entry |= {"low": estimate.low, "high": estimate.high}
    shown = _format_mean(entry | {"is_asymmetric": estimate.is_asymmetric}, decimals)
    has_backlog = measurement_checks.omits_queued_bytes(figure.metric, row)
    if has_backlog or measurement_checks.is_lower_bound(figure.metric, row):
        omits_delay = measurement_checks.omits_transmission_delay(figure.metric, row)
        sign = entry_marks.AT_LEAST if omits_delay else entry_marks.MORE_THAN
        shown = TableEntry(sign + figures.format_number(estimate.value).replace(",", ""), sign=sign)
    lacks_runs = (
        estimate.runs < figures.count_valid_runs(row) and measures.load(figure.metric).OF == "run"
    )
    return shown._replace(text=f"{shown.text} (n={estimate.runs})") if lacks_runs else shown


def _format_infinite_entry(figure: Figure, row: Row) -> TableEntry:
    """Formats a time that some runs did not reach: as their time limit, their number or "never"."""
    if figure.metric in PERCENTILES:
        return TableEntry("infinite")
    estimate = figure.mean(row)
    is_spread_time = traits(figure.metric).is_infinite_if_missed
    sign, horizon = "" if is_spread_time else entry_marks.NOT_YET, ""
    if figure.metric in censoring.STARTS and row.get("stopped_runs"):
        sign = entry_marks.NOT_YET  # the horizon is no lower bound of it
    elif is_spread_time and row.get("stopped_runs"):
        period = (
            row["round_s"] * figure.factor if measurement_checks.is_in_seconds(figure.metric) else 1
        )
        sign, horizon = entry_marks.MORE_THAN, figures.format_horizon(row, period)
    unfinished_runs = cell_row.get_entry(row, figure.metric).get("infinite", estimate.runs)
    died_out = figures.make_figure("died_out").mean(row).value
    if figure.metric == "rounds_to_agreement" and died_out == 1:
        sign, horizon = "", ""
    if (is_spread_time and sign and died_out > 0) or (not sign and unfinished_runs < estimate.runs):
        text = f"{estimate.runs - unfinished_runs} of {estimate.runs} runs"
        return TableEntry(text, counts_finished_runs=True)
    if unfinished_runs == estimate.runs:
        return TableEntry(sign + horizon or "never", sign=sign)
    text = f"{sign}{horizon} in {unfinished_runs}/{estimate.runs}"
    return TableEntry(text, sign=sign, unfinished=(unfinished_runs, estimate.runs))


def format_run_count(row: Row) -> str:
    """Formats the number of valid runs, as in "58 of 60" if some are void."""
    healthy = row["runs"] - row["voided"]
    return f"{healthy} of {row['runs']}" if row["voided"] else str(healthy)


def list_health_remarks(health: Mapping[str, Any]) -> list[str]:
    unchecked = (text for text in health.get("unexplained", ()) if text.startswith(NOT_CHECKED))
    return [*describe_repeated_runs(health), *unchecked, *list_program_warnings([health])]


def list_program_warnings(health: Sequence[Mapping[str, Any]]) -> list[str]:
    """Returns the warnings about external programs. Warnings that differ only in numbers, such as a
    host's, are listed once."""
    texts: dict[tuple[str, str], str] = {}
    for text in (text for each in health for text in each.get("program_warnings", ())):
        program, _, finding = text.partition(": ")
        texts.setdefault((program, re.sub(r"\d+", "", finding)), f"warning: {text}")
    return [*texts.values()]


def describe_repeated_runs(health: Mapping[str, Any]) -> list[str]:
    """Returns a line that says how many late runs were discarded and repeated, or no line if none
    were."""
    why = "because the machine fell behind schedule"
    if count := health.get("repeated_runs"):
        were = "runs were" if count > 1 else "run was"
        return [f"{count:,} {were} discarded and repeated, {why}"]
    if count := health.get("repeated_cells"):  # earlier versions counted only this
        times = "times" if count > 1 else "time"
        return [f"runs were discarded and repeated {count} {times}, {why}"]
    return []


def format_mean(cell: Mapping[str, float | None] | None, decimals: int = 0) -> str:
    """Formats a mean with the longer side of its 95% confidence interval, as in "5.2±0.3". It gets
    at least the `decimals` of its column, unless that margin would then have three digits."""
    return "" if cell is None else _format_mean(cell, decimals).text


def _format_mean(cell: Mapping[str, float | None], decimals: int) -> TableEntry:
    value, low, high = cell["mean"], cell["low"], cell["high"]
    if value is None:
        return TableEntry("never")
    half_width = 0.0 if low is None or high is None else max(value - low, high - value)
    # A share just below 1 must not look whole.
    share_decimals = len(figures.format_part_of_whole(value, 1)) - 2 if 0.99 < value < 1 else 0
    if half_width <= EXACT * abs(value):
        return TableEntry(figures.format_number(value, max(3, share_decimals)).replace(",", ""))
    if low is not None and high is not None and cell.get("is_asymmetric"):
        return TableEntry(_format_with_ends(value, low, high), has_interval=True)
    first_digit = -math.floor(math.log10(half_width))
    least = share_decimals if first_digit > 1 else 1 if abs(value) < 10 else 0
    wanted = max(decimals, min(4, first_digit), least)
    decimals = max(0, min(wanted, first_digit + 1))
    text = f"{value:.{decimals}f}±{half_width:.{decimals}f}"
    return TableEntry(text, has_interval=True, decimals=decimals)


def _format_with_ends(value: float, low: float, high: float) -> str:
    """Formats a mean that is not in the middle of its interval, as in "0.92 [0.74, 0.99]"."""
    decimals = max(1 if abs(value) < 10 else 0, 1 - math.floor(math.log10(high - low)))
    texts = []
    for number in (value, low, high):
        looks_whole = 0 < number < 1 and round(number, decimals) in (0, 1)
        text = f"{number:.{0 if number in (0, 1) else decimals}f}"
        texts.append(figures.format_part_of_whole(number, 1) if looks_whole else text)
    return "{} [{}, {}]".format(*texts)


def explain_columns(columns: Sequence[Column]) -> str:
    """Returns a legend for the symbols in these columns, with their notes; "" if there are none."""
    marks = entry_marks.explain_signs([entry for each in columns for entry in each.entries])
    legend = (f"{sign} {meaning}" for sign, meaning in marks)
    notes = [*legend, *(each.note for each in columns), *(each.terms for each in columns)]
    return "; ".join(dict.fromkeys(filter(None, notes)))


def remove_redundant_columns(columns: Sequence[Column]) -> tuple[list[Column], str]:
    """Removes the columns in which all rows are equal. Returns the remaining columns, and the
    removed ones as text: `loss 0.1, runs 60`."""
    remaining, removed = [columns[0]], []
    for column in columns[1:]:
        if len(column.cells) > 1 and len(set(column.cells)) == 1:
            removed.append(f"{column.head} {column.cells[0]}")
        else:
            remaining.append(column)
    return remaining, ", ".join(removed)
