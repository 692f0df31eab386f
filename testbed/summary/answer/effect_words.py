"""Formats the comparisons of cells: as table entries, as sentences, and as records for JSON.

A `line` is one comparison: of a protocol across the values of a setting (its `axis`), or of two
protocols. A *measure* is a metric that has a column in the results table, and `COVERAGE` is the
measure of how many hosts were reached. An `effect` is the change of one measure in one comparison.
Its `shape` is a growth rate or the position of a peak or dip, or else the reason why there is no
test. Its `part` names the range of the setting that it covers, if that is not the whole range.
Its `shown` lists the cells whose means are printed, and its `verdict` is the result in one word,
such as "higher". A table's `main_lines` are the comparisons that the summary prints.
"""

import math
from collections.abc import Iterator, Sequence
from typing import Any

from testbed.evaluation.effects.axes import BY_PROTOCOL
from testbed.evaluation.effects.compared_measures import (
    COVERAGE,
    NOT_SIGNIFICANT,
    SAME,
    SIGNIFICANT,
    UNTESTED,
)
from testbed.evaluation.effects.comparison_table import Table
from testbed.evaluation.effects.contrasts import (
    FLAT,
    HIGHER,
    LOWER,
    NO_TEST,
    NOT_COMPARABLE,
    CellComparison,
    MeasureEffect,
)
from testbed.evaluation.rows import figures
from testbed.spelling import join_or_count
from testbed.summary.answer.result_words import join_clauses


def describe_axes(tables: Sequence[Table]) -> str:
    """Returns a title that names the varied settings: `the effects of packet loss and the
    protocol`."""
    nouns = {"nodes": "network size", "loss_ratio": "packet loss", BY_PROTOCOL: "the protocol"}
    # `paired_settings` are those in which two compared cells differ, usually the protocol.
    axes = dict.fromkeys(
        axis
        for table in tables
        for line in table.lines
        for axis in (table.paired_settings if line.axis == BY_PROTOCOL else [line.axis])
    )
    named = join_or_count([nouns.get(axis, axis) for axis in axes] or ["nothing"], "settings")
    return f"the effects of {named}"


FIELDS = (
    *(
        "setting",
        "name",
        "comparison",
        "conditions",
        "measure",
        "metric",
        "unit",
        "counted",
        "cells",
        "trials",
    ),
    *("first", "second", "ratio", "ratio_low", "ratio_high", "level", "verdict", "text"),
)
"""The keys of a record, which give an empty DataFrame its columns."""


def format_entry(line: CellComparison, effect: MeasureEffect) -> tuple[str, str]:
    """Returns the means and the change in words: `3.7 to 9.6` and `2.6 times`."""
    change = _describe_change(effect, between_protocols=line.axis == BY_PROTOCOL)
    return _format_means(line, effect, " vs ", unit=False), f"{change} {effect.part}".rstrip()


def format_factor(line: CellComparison, index: int, *, interval: bool = False) -> str:
    """Returns the change in measure number `index` from the first cell to the last: a growth rate,
    `flat`, `×2.6`, or `(×1.1)` if it is not significant; "" if the means are missing or not
    comparable. The coverage, and a mean of 0, give a word such as `lower`, or "". `interval`
    appends the confidence interval to a ratio."""
    effect, rows = line.effects[index], [line.cells[0].row, line.cells[-1].row]
    measure, is_significant = effect.measure, effect.result == SIGNIFICANT
    # `obstacle` returns the reason why a row has no mean, if there is one.
    lacks_mean = any(measure.obstacle(row) or measure.is_lower_bound(row) for row in rows)
    is_biased = any(measure.is_biased(cell.row) for cell in line.cells)
    if lacks_mean or is_biased or effect.shape == NOT_COMPARABLE:
        return ""
    first, last = map(measure.value, rows)
    if measure.kind == COVERAGE or not first:
        return effect.verdict if is_significant else ""
    if _is_flat(line, effect) or (is_significant and effect.shape):
        return _describe_change(effect, between_protocols=False)
    if not last:
        return LOWER if is_significant else f"({LOWER})"
    ratio = last / first
    text = (
        figures.format_distinct_numbers([ratio, 1])[0]
        if is_significant
        else figures.format_number(ratio)
    )
    if len(text.lstrip("0.")) == 1:  # two digits, even if the second is a zero
        text += "0" if "." in text else ".0"
    text = f"×{text}" if is_significant else f"(×{text})"
    if interval and not math.isnan(effect.interval[0]):
        low, high = effect.interval
        ends = figures.format_distinct_numbers([low, min(high, 1e9), 1])
        text += f" [{ends[0]}, {ends[1] if math.isfinite(high) else '∞'}]"
    return text


def is_in_parentheses(line: CellComparison, index: int) -> bool:
    """Returns whether the table shows the ratio of measure number `index` in parentheses,
    because the difference is not significant."""
    effect = line.effects[index]
    return (
        effect.result != SIGNIFICANT
        and not _is_flat(line, effect)
        and bool(format_factor(line, index))
    )


def _is_flat(line: CellComparison, effect: MeasureEffect) -> bool:
    return effect.shape == FLAT or (effect.result == SAME and line.axis != BY_PROTOCOL)


def describe_comparison(line: CellComparison) -> str:
    """The means and changes of all measures, as one sentence of the headline."""
    clauses = []
    for effect in line.effects:
        noun, amounts = effect.measure.noun, _format_means(line, effect, " against ", unit=True)
        if amounts:
            verb = {HIGHER: "rose from", LOWER: "fell from"}.get(effect.verdict, "went from")
            verb = "went from" if effect.part else verb
            has_no_trend = line.axis == BY_PROTOCOL or effect.is_constant
            verb = "was" if has_no_trend else verb
            change = format_entry(line, effect)[1]
            verb_states_change = not has_no_trend and change in (HIGHER, LOWER)
            clauses.append(
                f"{noun} {verb} {amounts}" + ("" if verb_states_change else f" ({change})")
            )
    return f"{line.name} {line.heading}: {join_clauses(clauses) or 'nothing can be compared'}"


def _format_means(line: CellComparison, effect: MeasureEffect, against: str, *, unit: bool) -> str:
    """Returns the compared means as text. `against` separates those of two protocols, and `unit`
    appends the unit."""
    # If the effect covers only part of the range, `cells_with_endpoints` also has the range's first
    # and last cell.
    rows, separator = [cell.row for cell in effect.cells_with_endpoints or effect.shown], " to "
    if not rows:
        return ""
    if line.axis == BY_PROTOCOL:
        rows, separator = rows[::-1], against
    elif effect.is_constant:
        rows = rows[:1]
    # With `apart`, means that would look equal get more digits.
    return effect.measure.amounts(rows, separator, unit=unit, apart=effect.result == SIGNIFICANT)


def list_records(line: CellComparison) -> Iterator[dict[str, Any]]:
    """Yields a dictionary for each effect, for JSON and DataFrames."""
    for effect in line.effects:
        cells, figure = effect.shown or line.cells, effect.measure.figure
        values = effect.values or [math.nan]
        numbers = {"first": values[0], "second": values[-1], "ratio": effect.ratio}
        numbers |= dict(zip(("ratio_low", "ratio_high"), effect.interval, strict=True))
        yield {
            "setting": line.axis,
            "name": line.name,
            "comparison": line.span,
            "conditions": line.conditions,
            "measure": effect.measure.kind,
            "metric": figure.metric,
            "unit": effect.measure.head,  # the column heading
            # For a cost that is not a total, this says when the count ended.
            "counted": figure.counted([cell.row for cell in cells]),
            "cells": [cell.row.get("cell") for cell in cells],
            # In a sweep, a trial is one of the experiments that it ran.
            "trials": [cell.row["trial"] for cell in cells if "trial" in cell.row],
            **{key: value if math.isfinite(value) else None for key, value in numbers.items()},
            "level": effect.level,
            "verdict": effect.verdict,
            "text": ", ".join(filter(None, format_entry(line, effect))),
        }


def _describe_change(effect: MeasureEffect, *, between_protocols: bool) -> str:
    """Returns the change in words, such as `2.6 times`, `like N`, `flat` or `unclear`."""
    if effect.shape:
        return effect.shape
    if effect.result != SIGNIFICANT:
        same = "alike" if between_protocols else FLAT
        return {SAME: same, NOT_SIGNIFICANT: "unclear", UNTESTED: NO_TEST}[effect.result]
    if effect.measure.kind == COVERAGE or not effect.ratio > 0:
        return effect.verdict
    return f"{figures.format_distinct_numbers([effect.ratio, 1])[0]} times"


def describe_omitted_lines(table: Table) -> str:
    """Returns a sentence that counts the comparisons which the summary omits, because they are not
    among the `main_lines`; "" if there are none."""
    count = len(table.lines) - len(table.main_lines)
    noun = "comparisons" if count > 1 else "comparison"
    return f"the HTML report lists {count:,} more {noun}" if count else ""
