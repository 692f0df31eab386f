"""Writes the lines below a threshold: each configuration, its verdict, and the deciding figure.

push  no loss   open     met by 20 of 20 runs, but 59 are needed
push  40% loss  refuted  met by 14 of 20 runs
"""

import math
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import replace
from typing import Any, NamedTuple

from testbed.analysis import metrics
from testbed.analysis.metrics.registry import traits
from testbed.analysis.queries.load import cost_period
from testbed.evaluation.effects.axes import group_by
from testbed.evaluation.rows import figures, row_settings
from testbed.evaluation.rows.cell_row import Row
from testbed.experiment.expect.bound import Bound, count_needed_runs
from testbed.experiment.probes import recurring_timers, steady_state
from testbed.reports.terminal import text_tables
from testbed.summary.answer import remark_lines
from testbed.summary.verdicts import claim_text, wording
from testbed.summary.verdicts.bound_claims import WORST_FIRST, BoundSummary, CellVerdict
from testbed.verdicts.advice.limit_advice import TOO_FEW_RUNS
from testbed.verdicts.verdict import ALPHA, INCONCLUSIVE, NOT_RUN, REFUTED

MAX_LINES = 8
"""A threshold on more configurations lists only this many failures, and summarizes the rest."""
_SLOW_TIMER = "the runs do not cover the protocol's schedule, as explained below"


class VerdictLine(NamedTuple):
    name: str
    word: str
    text: str
    conditions: str = ""
    """The settings that distinguish this line from the others of its protocol."""

    @property
    def label(self) -> str:
        return ", ".join(filter(None, [self.name, self.conditions]))


def make_lines(summary: BoundSummary, max_lines: int | None) -> list[VerdictLine]:
    """Returns a line for each configuration. If there are more than `max_lines`, it lists the
    refuted and open ones, and adds one line for all others with the same verdict. Without
    `max_lines`, a line on a mean also states the cap of its test."""
    differing = row_settings.list_differing([cell.settings for cell in summary.cells])
    shared_notes = list_shared_notes(summary)
    advised_runs = max((_count_advised_runs(cell.entry) for cell in summary.cells), default=0)
    lines = []
    for cell in summary.cells:
        notes = [note for note in _list_notes(cell) if note not in shared_notes]
        if max_lines is None and cell.entry.get("cap"):
            factor, unit = _choose_scale(cell.entry["metric"])
            cap = figures.format_number(factor * cell.entry["cap"], 3)
            notes.insert(0, f"tested with a cap of {cap}{unit} per run")
        parts = dict.fromkeys([_describe_result(cell, advised_runs), *_list_reasons(cell), *notes])
        text = "; ".join(filter(None, parts))
        lines.append(VerdictLine(cell.name, cell.word, text, _name_conditions(cell, differing)))
    if max_lines is None or len(lines) <= max_lines:
        return lines
    ranked = sorted(range(len(lines)), key=lambda at: WORST_FIRST.index(lines[at].word))
    listed = [at for at in ranked[:max_lines] if lines[at].word != "holds"]
    shortened = [lines[at] for at in listed]
    for alike in group_by(ranked[len(listed) :], lambda at: lines[at].word):
        cells = [summary.cells[at] for at in alike]
        if len(cells) == 1:
            shortened.append(lines[alike[0]])
        else:
            name = f"{len(cells):,} others" if shortened else f"all {len(cells):,} configurations"
            shortened.append(VerdictLine(name, cells[0].word, _summarize(cells, shared_notes)))
    return shortened


def list_shared_notes(summary: BoundSummary) -> list[str]:
    """Returns the notes that apply to all of several configurations, and so are printed once."""
    first, *others = summary.cells
    shared = []
    for note in _list_notes(first) if others else ():
        if note not in _list_reasons(first) and all(note in _list_notes(c) for c in others):
            shared.append(note)
    return shared


def _summarize(cells: Sequence[CellVerdict], shared_notes: Sequence[str]) -> str:
    """Returns the range of the figures of several configurations, and their distinct warnings."""
    measured = [cell for cell in cells if cell.entry.get("measured") is not None]
    parts = []
    if measured:
        entry, values = measured[0].entry, [cell.entry["measured"] for cell in measured]
        if not entry["share"]:
            factor, unit = _choose_scale(entry["metric"])
            parts.append(figures.format_span([factor * value for value in values], unit=unit))
        elif _is_about_event(entry):
            percentages = [100 * _count_events(c.entry) / c.entry["runs"] for c in measured]
            parts.append(f"happened in {figures.format_span(percentages, 100, '%')} of the runs")
        else:
            percentages = [100 * value for value in values]
            parts.append(f"met by {figures.format_span(percentages, 100, '%')} of the runs")
    warnings = dict.fromkeys(text for c in cells for text in (*_list_reasons(c), *_list_notes(c)))
    distinct = [text for text in warnings if text not in shared_notes]
    if len(distinct) > 1:
        distinct = [f"for example, {distinct[0]}"]
    return "; ".join([*parts, *distinct])


def _name_conditions(cell: CellVerdict, differing: Iterable[str]) -> str:
    words = []
    for name in differing:
        if name == "protocol" or name not in cell.settings:
            continue
        value = cell.settings[name]
        if name == "loss_ratio" and cell.row is not None:
            amount = f"{100 * value:.4g}%" if value else "no"
            words.append(f"{amount} {row_settings.name_loss([cell.row])}")
        else:
            words.append(row_settings.format_settings({name: value}))
    return ", ".join(words)


def _describe_result(cell: CellVerdict, advised_runs: int) -> str:
    """Returns the tested figure. If the claim has a formula, it adds this configuration's limit.
    `advised_runs` is the number of runs in the claim's remedy."""
    figure = _describe_figure(cell, advised_runs)
    if "limit" not in cell.entry:
        return figure
    factor, unit = _choose_scale(cell.entry["metric"])
    limit = f"limit {figures.format_number(factor * cell.entry['limit'], 4)}{unit}"
    if not figure:
        return limit
    if cell.entry["share"]:
        return f"{limit}, {figure}"
    return f"measured {figure}, {limit}" if figure[0].isdigit() else f"{figure}, {limit}"


def _describe_figure(cell: CellVerdict, advised_runs: int) -> str:
    """Returns the count or mean that was tested; "" if the runs gave none."""
    entry, verdict = cell.entry, cell.verdict
    if cell.row is None:  # only a stored verdict remains
        has_figure = verdict and not verdict.blocked and math.isfinite(verdict.measured)
        return wording.format_measurement(verdict) if verdict and has_figure else ""
    if entry.get("measured") is None:
        return ""
    if verdict and verdict.refutation and entry["metric"] in figures.BUSIEST_LOAD_METRICS.values():
        return verdict.refutation  # it names the link or router
    if not entry["share"]:
        return _describe_mean(cell, cell.row)
    return _describe_count(cell, advised_runs) if entry.get("runs") else ""


def _describe_count(cell: CellVerdict, advised_runs: int) -> str:
    entry, runs = cell.entry, cell.entry["runs"]
    met = round(entry["measured"] * runs)
    of_runs = f"of {runs:,} {'runs' if runs > 1 else 'run'}"
    # Runs that ended too early were counted against the verdict, so the true count may be better.
    undecided = entry.get("undecided_runs", 0)
    is_event, is_refuted = _is_about_event(entry), entry["verdict"] == REFUTED
    count = _count_events(entry) if is_event else met
    limit = ""
    if undecided:
        limit = "at most " if is_refuted != (is_event and _limits_event(entry)) else "at least "
    text = f"{'happened in' if is_event else 'met by'} {limit}{count:,} {of_runs}"
    if not _count_advised_runs(entry):
        return text
    if met == runs and advised_runs == count_needed_runs(Bound(**entry["claim"])):
        return f"{text}, but {advised_runs:,} are needed"
    return f"{text}; {TOO_FEW_RUNS}"


def _describe_mean(cell: CellVerdict, row: Row) -> str:
    """Returns the mean with the table's interval, in the unit of the claim."""
    metric, value = cell.entry["metric"], cell.entry["measured"]
    factor, unit = _choose_scale(metric)
    mean = replace(figures.make_figure(metric), factor=1.0).mean(row)
    if not (math.isclose(mean.value, value, rel_tol=1e-6) and mean.low <= mean.high):
        return f"{figures.format_number(factor * value, 3)}{unit}"
    ends = {"mean": mean.value, "low": mean.low, "high": mean.high}
    scaled: dict[str, float | None] = {name: factor * end for name, end in ends.items()}
    scaled["is_asymmetric"] = mean.is_asymmetric
    number, space, interval = text_tables.format_mean(scaled, decimals=1).partition(" ")
    looks_complete = traits(metric).is_share and number in ("100", "100.0")
    if looks_complete and value < 1:  # some deliveries are missing
        number = figures.format_part_of_whole(factor * value, 100)
    text = f"{number}{unit}{space}{interval}"
    if "claim" not in cell.entry:
        return text
    bound = Bound(**cell.entry["claim"])
    if not any(mean.low < x < mean.high for x in (bound.least, bound.most) if x is not None):
        return text
    if cell.entry["verdict"] == INCONCLUSIVE:
        return text if bound.formula else f"{text}, which includes the limit"
    return f"{text}, by a one-sided test"  # which can be narrower than this interval


def _choose_scale(metric: str) -> tuple[float, str]:
    """Returns the factor and the unit with which a claim's line shows a metric."""
    if traits(metric).is_share:
        return 100.0, "%"
    is_time = metric in metrics.names() and metrics.load(metric).UNIT == "seconds"
    return 1.0, " s" if is_time else ""


def _is_about_event(entry: Mapping[str, Any]) -> bool:
    """Returns whether a claim says how often something happens, as `died_out <= 1%` does."""
    return "claim" in entry and claim_text.limits_share_of_runs(Bound(**entry["claim"]))


def _limits_event(entry: Mapping[str, Any]) -> bool:
    return Bound(**entry["claim"]).is_met_by(0)


def _count_events(entry: Mapping[str, Any]) -> int:
    met: int = round(entry["measured"] * entry["runs"])
    return entry["runs"] - met if _limits_event(entry) else met


def _count_advised_runs(entry: Mapping[str, Any]) -> int:
    """Returns the number of runs that would decide an open claim; 0 if it needs another change."""
    change = entry.get("change") or {"settings": {}}
    return change["settings"]["repeats"] if change["settings"].keys() == {"repeats"} else 0


def _list_reasons(cell: CellVerdict) -> Sequence[str]:
    """Returns the reasons for a verdict that its figure does not already show."""
    verdict = cell.verdict
    if verdict is None:
        metric = cell.entry.get("metric")
        is_missing = cell.row is not None and metric and metric not in cell.row
        return [f"these runs have no {metric}"] if is_missing and cell.word == "open" else []
    if verdict.verdict not in (INCONCLUSIVE, NOT_RUN):
        return ()
    reasons = [*verdict.reasons]
    if cell.entry.get("measured") is not None and verdict.p > ALPHA:
        del reasons[:1]  # the first reason says that the test failed
        if _count_advised_runs(cell.entry) and cell.entry["share"]:
            reasons = [text for text in reasons if text in verdict.notes]
    remark = _describe_slow_timer(cell)
    return [_SLOW_TIMER if text == remark else text for text in reasons]


def _list_notes(cell: CellVerdict) -> list[str]:
    """Returns the omissions of a figure, unless the title or the table's remarks state them."""
    if cell.verdict is None:
        return []
    stated = [cost_period.format_count_note(cell.verdict.cost_until), _describe_slow_timer(cell)]
    notes = [note for note in cell.verdict.notes if note not in stated]
    if cell.row is not None and cell.word != "open":
        notes += _describe_covered_rounds(cell.row)
    return notes


def _describe_covered_rounds(row: Row) -> list[str]:
    """Returns a note on the length of saturated runs, if later rounds may have another load."""
    options = {"retention": row.get("retention")}
    if "measured_rounds" not in row or steady_state.is_memoryless(row["protocol"], options):
        return []
    rounds = row["measured_rounds"][0]
    if row.get("live"):
        return [f"the verdict covers measurements of {rounds:,} rounds"]
    return [f"the verdict covers the first {rounds:,} rounds after the warm-up"]


def _describe_slow_timer(cell: CellVerdict) -> str:
    """Returns the remark below the table on a timer that biases the load; "" if there is none."""
    timer = None if cell.row is None else remark_lines.find_slowest_timer([cell.row])
    return "; ".join(recurring_timers.describe_bias(timer)) if timer else ""
