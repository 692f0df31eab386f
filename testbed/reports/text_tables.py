"""The summary as a table in the terminal: a row for each cell, with its name and mean values.

Nothing is cut off. If the terminal is too narrow, the columns first move closer, then names are
folded between words, and then the table is split. A name whose longest word still does not fit
stands below the table.
"""

from __future__ import annotations

import math
import re
import textwrap
from collections.abc import Collection, Mapping, Sequence
from dataclasses import dataclass, replace
from itertools import pairwise
from typing import Any

from rich.box import SIMPLE_HEAD
from rich.console import Group as Stacked
from rich.table import Table
from rich.text import Text

from testbed.analysis import metrics as measures
from testbed.analysis.metrics._registry import shown_in
from testbed.analysis.queries import _added_load, _costs
from testbed.analysis.summaries import (
    _answer,
    _cheapest,
    _equal_terms,
    _measures,
    _settings,
    cell_summary,
    differences,
    figures,
    wording,
)
from testbed.analysis.summaries.cell_summary import in_ms, names, names_in_trials
from testbed.analysis.summaries.differences import Comparison, Group
from testbed.analysis.summaries.figures import Figure, Row
from testbed.analysis.verdicts.verdict import Verdict
from testbed.errors import UsageError
from testbed.records.fidelity._balance import NOT_CHECKED

ABOUT = "~"
"""Stands before a mean whose interval would be wider than the mean itself."""
_MORE, _NOT_YET = ">", "not yet"
"""Stand for a time that some runs were too short to show."""
_PER_HOST = ("traffic", "sent_bytes")
"""Costs that are divided by N, although dead hosts send nothing."""
_PARTIAL = "*"
"""Marks a cost that is no total: in the head if that holds for all rows, or else in the cell."""
_SOME = re.compile(r" in \d+/\d+$")
_SPREAD = (
    *("rounds_to_half", "rounds_to_all", "seconds_to_half", "seconds_to_all"),
    *("seconds_to_p50", "seconds_to_p95", "seconds_to_p99"),
    *("seconds_to_reach", "rounds_to_reach"),
)
"""Times that are infinite only if a multicast died out, or if its run was stopped."""
_TO_LAST = ("t_last", "seconds_to_last", "median_to_last", "longest_to_last")
LEAST = 6
"""The width at which a name is not folded further while other names are wider."""
MOST_ROWS = 24
"""A longer table is cut down to the rows that the headline is about."""
EXACT = 1e-9
"""An interval that is narrower than this share of its mean comes from rounding equal numbers."""


@dataclass(frozen=True)
class Column:
    """A head and its cells. `folds` says whether they may be folded over several lines."""

    head: str
    cells: Sequence[str]
    folds: bool = False
    key: bool = False
    """Whether it tells the rows apart, so that each part of a split table has it."""
    note: str = ""
    """Explains a sign in its cells."""
    terms: str = ""
    """Says how its numbers were counted. Several columns may share it."""

    @property
    def least(self) -> int:
        """The width at which neither a cell nor a word of the head is broken."""
        return max(map(len, (*self.cells, *self.head.split())), default=0)

    @property
    def word(self) -> int:
        """The width at which no word is broken."""
        return max(
            (len(word) for text in (self.head, *self.cells) for word in text.split()), default=0
        )

    @property
    def _needed(self) -> int:
        return self.word if self.folds else self.least


def answering(rows: Sequence[Mapping[str, Any]]) -> Sequence[Mapping[str, Any]]:
    """The rows to show: if there are many, those that the headline compares."""
    if len(rows) <= MOST_ROWS:
        return rows
    answered = {*map(id, _answer.of(rows).rows)}
    return [row for row in rows if id(row) in answered] or rows


def of_cells(rows: Sequence[Row], among: Sequence[Row] = ()) -> list[Column]:
    """The columns of a summary: the conditions of each cell, and the mean values. If the rows are
    only some, they get the figures of all rows that they are `among`, as in the headline."""
    others = " and ".join(dict.fromkeys(t for row in rows for t in row.get("other_losses", ())))
    notes = [f"+ stands for further loss by {others}"] if others else []
    if any("weather" in row.get("fault_kinds", ()) and row.get("path_loss") for row in rows):
        notes.append("a weather may also lower the loss of links")
    note = "; ".join(notes)
    name_of = dict(zip(map(id, among), names(among), strict=True))
    labels = (
        [name_of[id(row)] for row in rows] if name_of.keys() >= {*map(id, rows)} else names(rows)
    )
    return [
        Column("protocol", labels, folds=True),
        Column("nodes", [str(row["nodes"]) for row in rows], key=True),
        *_paired_columns(rows),
        Column("loss", [loss(row) for row in rows], key=True, note=note),
        *measured(rows, among),
    ]


def _paired_columns(rows: Sequence[Row], but: Collection[str] = ()) -> list[Column]:
    """A column for each setting that changes together with the size."""
    settings = _settings.of(rows)
    for row, own in zip(rows, settings, strict=True):
        if row.get("given_round_s"):  # shown even if it changes no figure in rounds
            own.setdefault("round_s", row["given_round_s"])
    paired = [name for name in _settings.paired(settings) if name not in but]
    if not paired:
        return []
    note = (
        f"{' and '.join(paired)} {'is' if len(paired) == 1 else 'are'} paired with nodes, a value "
        "for each size (`testbed sweep` tries all combinations)"
    )
    return [
        Column(name, [_settings.value_words(own.get(name, "-")) for own in settings], note=note)
        for name in paired
    ]


def compared(one: Group, other: Group, metrics: Sequence[str] = ()) -> Comparison:
    """Compares two groups of runs in these metrics, or in those of the tables and the loads of the
    network. Raises `UsageError` if nothing can be compared."""
    rows = [
        row
        for group in (one, other)
        for row in cell_summary.rows(group.tables)
        if group.has(row["cell"])
    ]
    if not metrics:
        shown, loads = (
            [each.metric for each in _shown(rows)],
            differences.load_metrics((one, other), rows),
        )
        if "core_crossings_per_round" in loads:  # the same load, with an interval
            shown = [name for name in shown if name != figures.LOAD]
        metrics = [*dict.fromkeys([*shown, *loads])]
    comparison = differences.compare(one, other, metrics)
    if not comparison.rows:
        raise UsageError(
            f"{one.name} and {other.name}: no comparable cells; choose runs with the same number "
            "of nodes, and at least two runs each that were not voided"
        )
    return comparison


def of_differences(found: Comparison) -> list[Column]:
    """The columns of a comparison. An open verdict says how many more runs would decide."""
    rows, (first, second) = found.rows, found.labels
    names = [", ".join(filter(None, (row.label, row.conditions))) for row in rows]
    verdicts = [
        f"open: {row.more_runs:,} more runs" if row.more_runs else row.verdict for row in rows
    ]
    verdicts = [word if row.tested else "no test" for word, row in zip(verdicts, rows, strict=True)]
    texts = [difference_texts(row) for row in rows]
    return [
        Column("metric", names, folds=True),
        Column("nodes", [str(row.nodes) for row in rows], key=True),
        Column(first, [each["first"] for each in texts]),
        Column(second, [each["second"] for each in texts]),
        Column("ratio", [each["ratio"] for each in texts]),
        Column("interval", [each["ratio_interval"] for each in texts]),
        Column("level", [each["level"] for each in texts]),
        Column("verdict", verdicts, folds=True),
    ]


def difference_texts(row: differences.Difference) -> dict[str, str]:
    """The numbers of a difference in the unit of its label. Where the first mean is 0, the
    difference stands for the ratio, with its sign."""
    factor = row.figure.factor
    low, gap, high = (figures.number(factor * x) for x in (row.low, row.difference, row.high))
    texts = {
        "first": figures.number(factor * row.first, 3),
        "second": figures.number(factor * row.second, 3),
        "difference": f"+{gap}" if row.difference >= 0 else gap,
        "interval": f"[{low}, {high}]" if row.tested else "",
        "level": f"{figures.part_of(100 * row.level, 100)}%" if row.tested else "",
    }
    if row.first == row.second == 0:
        return texts | {"ratio": "", "ratio_interval": ""}
    if math.isnan(row.ratio):
        return texts | {"ratio": texts["difference"], "ratio_interval": texts["interval"]}
    # Each number has enough digits to tell it from 1.
    ratio, low, high = (
        figures.numbers([x, 1])[0] if math.isfinite(x) else "inf"
        for x in (row.ratio, row.ratio_low, row.ratio_high)
    )
    return texts | {"ratio": ratio, "ratio_interval": f"[{low}, {high}]" if row.tested else ""}


def not_compared(found: Comparison) -> list[str]:
    """A line for the cells, and for each metric, that a comparison leaves out; then the terms of
    costs and of times in seconds."""
    labels: dict[str, dict[str, None]] = {}
    for row in found.rows:
        note = row.note if row.comparable else f"no test where {row.note}"
        notes = [other.note for other in found.rows if other.label == row.label]
        some = f" ({notes.count(row.note)} of {len(notes)} rows)" * (len(set(notes)) > 1)
        labels.setdefault(note, {})[row.label + some] = None
    alone = [f"{found.alone} cells have no counterpart, and are left out."] if found.alone else []
    never = "not compared where a run ended before that time"
    once = "no interval and no test where routers have one count for all runs of a cell"
    ratio = "ratio: {1} over {0}".format(*found.labels)
    if any(math.isnan(row.ratio) and row.difference for row in found.rows):
        ratio += f"; a number with a sign is a difference, because {found.labels[0]} has 0"
    return [
        *found.remarks,
        *alone,
        *found._unmeasurable,
        *(f"{side}: hosts skipped their idle time (clock = skip)" for side in found._skipping),
        *(f"{wording.metric(name)}: {never}" for name in found.never),
        *dict.fromkeys(
            f"{row.label}: {once}" for row in found.rows if row.comparable and not row.tested
        ),
        *(f"{', '.join(names)}: {note}" for note, names in labels.items() if note),
        ratio,
    ]


def of_verdicts(title: str, rows: Sequence[Verdict]) -> list[Column]:
    """A row for each part of a claim. Texts are folded between words."""
    return [
        Column(title, [wording.name(row, rows) for row in rows], folds=True),
        Column("predicted", [wording.number(row.predicted) for row in rows]),
        Column("measured", [wording.measured(row) for row in rows], folds=True),
        Column("holds if", [wording.rule(row) for row in rows], folds=True),
        Column("verdict", [wording.word(row) for row in rows]),
    ]


def loss(row: Mapping[str, Any]) -> str:
    """The loss between two hosts. If it depends on the hosts, the smallest and the largest one."""
    ends = row.get("path_loss") or [row["loss_ratio"]]
    text = "-".join(dict.fromkeys(f"{round(each, 3):g}" for each in ends))
    return f"{text}+" if row.get("other_losses") else text


def of_trials(rows: Sequence[Row], keys: Sequence[str], among: Sequence[Row] = ()) -> list[Column]:
    """The columns of a sweep: the swept keys, and the mean values. `among` is as in `of_cells`."""
    # A trial may have several cells. The table shows the conditions in which they differ.
    paired = _paired_columns(rows, but=[key.rpartition(".")[2] for key in keys])
    rows = [
        {**row, "protocol": name} for row, name in zip(rows, names_in_trials(rows), strict=True)
    ]
    more = [name for name in ("protocol", "nodes", "loss_ratio") if name not in keys]
    heads = [*keys, *(name for name in more if len({row[name] for row in rows}) > 1)]
    key_columns = [
        Column(_key(name), [str(row.get(name, "")) for row in rows], folds=True, key=True)
        for name in heads
    ]
    return [*key_columns, *paired, *measured(rows, among)]


def _key(key: str) -> str:
    """A swept key as the head of a column, which can wrap between words: `protocol.push.fan_out`
    becomes "push fan out"."""
    return key.removeprefix("protocol.").replace(".", " ").replace("_", " ")


def measured(rows: Sequence[Row], among: Sequence[Row] = ()) -> list[Column]:
    """The number of runs of each row, and its metrics."""
    columns = [Column("runs", [runs(row) for row in rows])]
    if any(figures.stopped(row, rows) and "delivery_ratio" in row for row in rows):
        # The times of a stream are those of the hosts that it reached, so they look complete.
        columns.append(Column("runs stopped", [str(figures.stopped(row, rows)) for row in rows]))
    shown = {figure.metric: figure for figure in _shown(among or rows)}
    for figure in _cheapest.bound_figures(among or rows):
        shown.setdefault(figure.metric, figure)
    for figure in shown.values():
        if any(cells := [_cell(figure, row) for row in rows]):
            partial = figure.metric in _TO_LAST and any(
                figures.figure("delivery_ratio").mean(row).value < 1 for row in rows
            )
            note = "times to last leave out the deliveries that are missing" if partial else ""
            if figure.metric == "seconds_to_first_notice" and any(
                figures.figure("noticed").mean(row).value < 1 for row in rows
            ):
                note = "times to a notice leave out the reports that are missing"
            if figure.metric in _PER_HOST and any(figures.hosts("dead", row) > 0 for row in rows):
                note = "costs a host are means over all hosts, also the dead ones"
            if figure.metric in (_cheapest.MBIT, _cheapest.PEAK_MBIT):
                note = "Mbit/s are of all directions together; the peak is a run's busiest round"
            if figure.metric.endswith("_lateness"):
                note = "lateness is about the most that the testbed has added to a stable latency"
            columns.append(_with_terms(Column(figure.head, cells, note=note), figure, rows))
    return columns


def _with_terms(column: Column, figure: Figure, rows: Sequence[Row]) -> Column:
    """Says how long a round was for a time in seconds, and until when a cost was counted."""
    if _equal_terms.in_seconds(figure.metric) or figure.metric == _cheapest.PEAK_MBIT:
        return replace(column, terms=_equal_terms.rounds_of(rows))
    if figure.metric == figures.LOAD and not figures.is_saturated(rows):
        ends = {row.get("cost_until", "") for row in rows} - {"", _costs.UNTIL_LAST}
        until = _costs.UNTIL_END if len(ends) > 1 else "".join(ends)
        if _equal_terms.mixes_windows(figure.metric, rows):
            until = f"{until or _costs.UNTIL_LAST}, or until the end of a protocol that stops"
            until += ", and these two cannot be compared"
        return replace(column, terms=until and f"a load per round is the mean {until}")
    if figure.metric == _measures.CROSSINGS:
        return replace(column, terms=f"crossings are the core's load {_costs.UNTIL_LAST}")
    if not (words := _equal_terms.partial_words(figure.metric, rows)):
        return column
    if words == _costs.UNTIL_LAST and any(
        cell_summary.at_once(row) and row.get("cost_until") for row in rows
    ):
        words += " (linger_rounds adds the copies still under way)"
    elif any(row.get("runs_cut_short", 0) > row.get("stopped_runs", 0) for row in rows):
        words += " (the protocol had not stopped yet; see horizon_rounds)"
    column = replace(column, terms=f"{_PARTIAL} marks a partial cost, counted {words}")
    if not _equal_terms.mixes_costs(figure.metric, rows):
        return replace(column, head=column.head + _PARTIAL)
    marks = (_PARTIAL * bool(_equal_terms.counted_until(figure.metric, row)) for row in rows)
    return replace(column, cells=[*map(str.__add__, column.cells, marks)])


def _kind_of_table(rows: Sequence[Row]) -> str:
    """The place that a metric names in `shown_in` to get a column for these rows."""
    streams = any("delivery_ratio" in row for row in rows)
    results = [row for row in rows if figures.has_result(row)]
    if figures.has_detection_only(rows):
        return "detectors"
    if streams and any("noticed" in row for row in rows):
        return "members"
    if any("maelstrom_valid" in row for row in rows):
        return "maelstrom"
    if figures.has_programs(rows):
        return "program_stream" if streams else "programs"
    if results and all(in_ms(row) and "outdated" not in row for row in results):
        return "stream_at_once" if streams else "at_once"
    return "stream" if streams else "rounds"


def _shown(rows: Sequence[Row]) -> list[Figure]:
    shown = list(shown_in(_kind_of_table(rows)))
    if figures.is_saturated(rows):  # the traffic only says how long the runs were
        shown = [name for name in shown if name != "traffic"]
        if any(row.get("topology") != "two_subnets" for row in rows):
            shown += figures.BUSIEST.values()
    if any("outdated" in row for row in rows):  # it says more than `different_states`
        shown = [name for name in shown if name != "different_states"]
    if all("rounds_to_agreement" in row for row in rows):  # it takes the place of these
        shown = [name for name in shown if name not in ("rounds_to_half", "rounds_to_all")]
    if any(figures.figure("false_convictions").mean(row).value > 0 for row in rows):
        shown.append(figures._FALSE_RATE)
    if figures._FALSE_RATE in shown and "false_convictions" not in shown:
        shown.insert(shown.index(figures._FALSE_RATE), "false_convictions")
    if any(figures.figure("pause_convictions").mean(row).value > 0 for row in rows):
        shown.append("pause_convictions")
    if _measures.core_load_metric(rows) == _measures.CROSSINGS:  # as in the headline
        shown = [_measures.CROSSINGS if name == figures.LOAD else name for name in shown]
    return figures.columns(rows, shown)


def _cell(figure: Figure, row: Row) -> str:
    if _equal_terms.is_unmeasurable(figure.metric, row):
        return _added_load.NOT_MEASURABLE
    estimate = figure.mean(row)
    is_alone = figure.metric in _SPREAD and estimate.value == 0 and not figures.has_receiver(row)
    if math.isnan(estimate.value) or is_alone:
        return ""
    if any(figure.metric == each.metric for each in figures.HOSTS):
        return figures.part_of(estimate.value, row["nodes"])  # no intervals: they add up
    if math.isfinite(estimate.value):
        ends = {"low": estimate.low, "high": estimate.high} if estimate.low <= estimate.high else {}
        text = mean({"mean": estimate.value, "low": None, "high": None, **ends})
        if _equal_terms.is_lower_bound(figure.metric, row):
            text = _MORE + figures.number(estimate.value).replace(",", "")
        fewer = estimate.runs < figures.healthy(row) and measures.load(figure.metric).OF == "run"
        return f"{text} (n={estimate.runs})" if fewer else text
    word = "never" if figure.metric in _SPREAD else _NOT_YET
    if figure.metric in _SPREAD and row.get("stopped_runs"):
        period = row["round_s"] * figure.factor if figure.metric.startswith("seconds") else 1
        word = f"{_MORE}{figures.horizon(row, period)}"
    infinite = row[figure.metric].get("infinite", estimate.runs)
    if figure.metric == "rounds_to_agreement" and figures.figure("died_out").mean(row).value == 1:
        word = "never"
    both = word.startswith(_MORE) and figures.figure("died_out").mean(row).value > 0
    if both or (word == "never" and infinite < estimate.runs):
        return f"{estimate.runs - infinite} of {estimate.runs} runs"
    return word if infinite == estimate.runs else f"{word} in {infinite}/{estimate.runs}"


def runs(row: Mapping[str, Any]) -> str:
    """The number of healthy runs, and of all runs if some were voided."""
    healthy = row["runs"] - row["voided"]
    return f"{healthy} of {row['runs']}" if row["voided"] else str(healthy)


def health_remarks(health: Mapping[str, Any]) -> list[str]:
    unchecked = (text for text in health.get("unexplained", ()) if text.startswith(NOT_CHECKED))
    return [*repeated(health), *unchecked, *program_warnings([health])]


def program_warnings(health: Sequence[Mapping[str, Any]]) -> list[str]:
    """Warnings that differ only in their numbers, such as a host's, count as one."""
    texts: dict[tuple[str, str], str] = {}
    for text in (text for each in health for text in each.get("program_warnings", ())):
        program, _, finding = text.partition(": ")
        texts.setdefault((program, re.sub(r"\d+", "", finding)), f"warning: {text}")
    return [*texts.values()]


def repeated(health: Mapping[str, Any]) -> list[str]:
    """A line on the runs that are in no table because they were late, if there are any."""
    why = "because the machine was late"
    if count := health.get("repeated_runs"):
        were = "runs were" if count > 1 else "run was"
        return [f"{count:,} {were} discarded and repeated, {why}"]
    if count := health.get("repeated_cells"):  # earlier versions counted only this
        return [f"runs were discarded and repeated {count} time{'s' * (count > 1)}, {why}"]
    return []


def mean(cell: Mapping[str, float | None] | None) -> str:
    """The mean and half the width of its 95% interval, without a space between them."""
    if cell is None:
        return ""
    value, low, high = cell["mean"], cell["low"], cell["high"]
    if value is None:
        return "never"
    half = 0.0 if low is None or high is None else (high - low) / 2
    if half > abs(value) > 0:  # the runs are too few for an interval that says something
        return f"{ABOUT}{figures.number(float(f'{value:.2g}')).replace(',', '')}"
    almost = 0.99 < value < 1  # a share that must not look whole
    if half <= EXACT * abs(value):
        digits = max(3, len(figures.part_of(value, 1)) - 2) if almost else 3
        return figures.number(value, digits).replace(",", "")
    # Only as many decimals as show one digit of the half width, because a line has 80 characters.
    places = max(0, min(4, -math.floor(math.log10(half))))
    places = max(places, len(figures.part_of(value, 1)) - 2) if almost else places
    return f"{value:.{places}f}±{half:.{places}f}"


def explained(columns: Sequence[Column]) -> str:
    """Explains the signs that the cells have; "" if they have none."""
    meanings = {
        ABOUT: "stands for about: these runs are too few for an interval",
        _MORE: "stands for more than: runs were stopped at that point",
        _NOT_YET: "means that runs ended before it happened",
    }
    cells = [cell for column in columns for cell in column.cells]
    used = [sign for sign in meanings if any(cell.startswith(sign) for cell in cells)]
    legend = [f"{sign} {meanings[sign]}" for sign in used]
    if some := next((cell.partition(" in ")[2] for cell in cells if _SOME.search(cell)), ""):
        legend.append(f"{some} stands for {some.replace('/', ' of ')} runs")
    if some := next((cell for cell in cells if re.fullmatch(r"\d+ of \d+ runs", cell)), ""):
        legend.append(f"{some} means that only so many got that far")
    notes = [*(each.note for each in columns), *(each.terms for each in columns)]
    return "; ".join([*legend, *dict.fromkeys(filter(None, notes))])


def common(columns: Sequence[Column], width: float = math.inf) -> tuple[list[Column], str]:
    """Takes out the columns in which all rows are equal. As long as the table is too wide, it also
    takes out those that repeat another column.

    Returns the columns that are left, and the others in words: `loss 0.1, runs 60, outdated the
    same as residue`.
    """
    left, shared = list(columns), []

    def is_wide() -> bool:
        return not _fits(left, width) and len(columns[0].cells) > 1

    for column in columns[1:]:
        if len(column.cells) > 1 and len(set(column.cells)) == 1:
            left.remove(column)
            shared.append(f"{column.head} {column.cells[0]}")
    for place, column in enumerate(columns):
        first = next((each for each in columns[:place] if each.cells == column.cells), None)
        if first is not None and is_wide() and first in left and column in left:
            left.remove(column)
            shared.append(f"{column.head} the same as {first.head}")
    return left, ", ".join(shared)


def table(
    columns: Sequence[Column], width: int, styles: Mapping[str, str] | None = None
) -> Table | Stacked:
    """The table for a terminal of that width, in several parts if it is too wide. The first column
    is aligned to the left, the others to the right. `styles` has colours for the words of the last
    column."""
    first, *more = (_drawn(part, width, styles) for part in _split(columns, width))
    return Stacked(first, *more) if more else first


def _fits(columns: Sequence[Column], width: float) -> bool:
    return sum(each._needed for each in columns) + len(columns) + 1 <= width


def _split(columns: Sequence[Column], width: int) -> list[list[Column]]:
    """The fewest parts of about equal length that fit. Each begins with the columns that name the
    rows."""
    keys = [each for place, each in enumerate(columns) if each.key or not place]
    rest = [each for each in columns[1:] if not each.key]
    # A name of more than half a line, such as a path, is no reason to split: it gets a footnote.
    short = [each if each._needed <= width / 2 else Column(each.head, ["(1)"]) for each in keys]
    for count in range(1, len(rest) + 1):
        ends = [math.ceil(part * len(rest) / count) for part in range(count + 1)]
        parts = [rest[start:end] for start, end in pairwise(ends)]
        if count == len(rest) or all(_fits([*short, *part], width) for part in parts):
            return [[*keys, *part] for part in parts] if count > 1 else [list(columns)]
    return [list(columns)]


def _drawn(columns: Sequence[Column], width: int, styles: Mapping[str, str] | None) -> Table:
    columns, footnotes = _with_footnotes(columns, width - len(columns) - 1)
    least = [column.least for column in columns]
    pad = 1 if sum(least) + 2 * len(least) + 1 <= width else 0
    widths = fitted(columns, width - (1 + pad) * len(least) - 1)
    drawn = Table(box=SIMPLE_HEAD, padding=(0, pad, 0, 0), caption_justify="left")
    if footnotes:  # a caption is as wide as its table
        drawn.caption, drawn.min_width = Text("\n".join(footnotes), style="none"), width
    for place, (column, room) in enumerate(zip(columns, widths, strict=True)):
        side: Any = "right" if place else "left"
        drawn.add_column(Text(column.head), justify=side, width=room, overflow="fold")
    for cells in zip(*(column.cells for column in columns), strict=True):
        last = Text(cells[-1], style=(styles or {}).get(cells[-1], ""))
        drawn.add_row(*map(Text, cells[:-1]), last)
    return drawn


def _with_footnotes(columns: Sequence[Column], room: int) -> tuple[list[Column], list[str]]:
    """Replaces the names with the longest words by numbers, until no word has to be broken."""
    left, notes = list(columns), dict[str, str]()
    while sum(each._needed for each in left) > room:
        names = [cell for each in left if each.folds for cell in each.cells]
        longest = max(names, key=lambda cell: Column("", [cell]).word, default="")
        if Column("", [longest]).word <= LEAST:
            break
        notes[longest] = f"({len(notes) + 1})"
        left = [
            replace(each, cells=[notes.get(cell, cell) for cell in each.cells]) for each in left
        ]
    return left, [f" {mark} {name}" for name, mark in notes.items()]


def fitted(columns: Sequence[Column], room: int) -> list[int]:
    """Widths that add up to `room` at most. Heads get as few lines as there is space for."""
    widths = [column.least for column in columns]
    folding = [n for n, column in enumerate(columns) if column.folds]
    while sum(widths) > room and max(widths) > 1:
        # Columns are folded between words first, then within words. Numbers are folded last.
        between = [n for n in folding if widths[n] > columns[n].word]
        names = between or [n for n in folding if widths[n] > LEAST]
        widest = max(names or range(len(widths)), key=widths.__getitem__)
        widths[widest] -= 1
    for lines in range(1, 5):
        wider = [_head_width(c.head, n, lines) for c, n in zip(columns, widths, strict=True)]
        if sum(wider) <= room:
            return wider
    return widths


def _head_width(head: str, least: int, lines: int) -> int:
    """The smallest width from `least` on at which a head has no more than so many lines."""
    widths = range(max(least, 1), len(head))
    return next((w for w in widths if len(textwrap.wrap(head, w)) <= lines), max(least, len(head)))
