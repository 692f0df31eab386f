"""Tests the growth rates that a user claims, such as `rounds_to_all = O(log N)`.

A *series* is a set of cells that differ only in the number of hosts. Each series gets a verdict,
based on the same means that the results table shows. So a sweep, a script's runs and a stored
result are tested alike. `stats/growth_tests.py` has the statistical test.

A row's field "laws" has an *entry* for each claim, with its text ("bound") and its growth rate
("law"). `Evidence` pairs a cell's row with that entry. An *obstacle* (a `Flaw`) is a reason why no
verdict can be given. A *remedy* (a `Change`) is advice on how to decide an open claim.
"""

import math
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import replace
from functools import partial
from typing import Any

import numpy as np

from testbed.analysis.metrics.registry import traits
from testbed.analysis.stats import growth_tests
from testbed.analysis.stats.growth_classes import Growth
from testbed.evaluation.effects.axes import Grid, TableCell, group_by
from testbed.evaluation.expect import series_obstacles
from testbed.evaluation.expect.series_obstacles import Evidence
from testbed.evaluation.rows import figures, row_settings, run_kinds
from testbed.evaluation.rows.cell_row import Row
from testbed.experiment.expect import growth_laws
from testbed.verdicts import curves
from testbed.verdicts.advice import more_runs, remedy_text
from testbed.verdicts.advice.remedies import Change
from testbed.verdicts.advice.remedy_text import RemedyWriter
from testbed.verdicts.bounds.flaws import Flaw
from testbed.verdicts.verdict import BOUND, INCONCLUSIVE, Curve, Finding, Verdict, decide


def evaluate_growth_rates(
    rows: Sequence[Row],
    swept: Sequence[str] = (),
    advise: RemedyWriter = remedy_text.describe_remedy,
) -> list[Verdict]:
    """Returns a verdict for each claimed growth rate and each series of sizes among the summary
    rows."""
    verdicts = []
    metrics = {rate["bound"]: rate["metric"] for row in rows for rate in row.get("laws", ())}
    for rate, metric in metrics.items():
        kinds = run_kinds.select_kinds_with_metric(
            [row for row in rows if _find_entry(row, rate)], metric
        )
        for kind, rows_of_kind in kinds.items():
            for settings, series in split_series(Grid(rows_of_kind, swept)):
                name = " ".join(_name_series(settings, kind if len(kinds) > 1 else ""))
                cells = [
                    Evidence(r, _find_entry(r, rate), f"with {r['nodes']:,} hosts") for r in series
                ]
                verdicts.append(_evaluate_series(cells, name, settings, advise))
    return verdicts


def _find_entry(row: Row, rate: str) -> Mapping[str, Any]:
    return next((each for each in row.get("laws", ()) if each["bound"] == rate), {})


def split_series(grid: Grid) -> Iterator[tuple[dict[str, Any], list[Row]]]:
    """Splits the cells into series that differ only in size. Yields the settings that identify each
    series, and its rows sorted by size."""
    axes = ["protocol", *_list_series_axes(grid)]
    for cells in group_by(grid.cells, partial(TableCell.values, names=axes)):
        settings = {axis: cells[0].settings[axis] for axis in axes if axis in cells[0].settings}
        yield settings, sorted((cell.row for cell in cells), key=lambda row: row["nodes"])


def _list_series_axes(grid: Grid) -> list[str]:
    """Returns the settings that tell series of sizes apart. If several parameters of the topology
    each set the size, a series follows the one with the most values, and each value of the others
    has a series of its own."""
    settings = [cell.settings for cell in grid.cells]
    names = {name for cell in grid.cells for name in cell.row.get("parameters", ())}
    parameters = [name for name in grid.varied if name.removeprefix("topology.") in names]

    def varies_size(fixed: Sequence[str]) -> bool:
        keys = (cell.values(["protocol", "topology", *fixed]) for cell in grid.cells)
        return row_settings.varies_within(settings, "nodes", keys)

    size_parameters = [
        name for name in parameters if varies_size([p for p in parameters if p != name])
    ]
    axes = [axis for axis in grid.axes if axis != "nodes"]
    if len(size_parameters) < 2 or varies_size(parameters):
        return axes
    longest = max(size_parameters, key=lambda name: len({each.get(name) for each in settings}))
    return [name for name in dict.fromkeys([*axes, *size_parameters]) if name != longest]


def _name_series(settings: Mapping[str, Any], kind: str) -> Iterator[str]:
    yield settings["protocol"]
    if words := [row_settings.format_setting(name, value) for name, value in settings.items()][1:]:
        yield f"({', '.join(words)})"
    if kind:
        yield kind


def _evaluate_series(
    cells: Sequence[Evidence], name: str, settings: Mapping[str, Any], advise: RemedyWriter
) -> Verdict:
    rows, entries = [cell.row for cell in cells], [cell.entry for cell in cells]
    bound, metric, rate = (entries[0][key] for key in ("bound", "metric", "law"))
    figure = figures.make_figure(metric)
    means = {row["nodes"]: replace(figure, factor=1.0).mean(row).estimate for row in rows}
    growth, obstacle = Growth(means), next(_find_obstacles(cells), None)
    problems = series_obstacles.list_unreliability_reasons(cells)
    tested = [cell for cell in cells if cell.row["nodes"] in growth_laws.choose_tested_sizes(means)]
    decision, factor, uncertain = growth_tests.Decision(growth_tests.OPEN), 0.0, list[int]()
    if not obstacle:
        decision, factor, uncertain = _test_means(means, rate, tested)
    runs = sum(row["runs"] for row in rows)
    finding = Finding(
        claim=BOUND,
        part=bound,
        statement=f"{bound}, over {growth.size_range}",
        source="the experiment",
        expected="supported",  # the user expects the claim to hold
        conditions={**settings, "sizes": [*means]},
        measured=growth.exponent if growth.has_enough_sizes and not obstacle else None,
        unit="exponent of N",
        p_support=decision.p if decision.word == growth_tests.HOLDS else 1.0,
        p_refute=decision.p if decision.word == growth_tests.REFUTED else 1.0,
        no_verdict_reasons=(obstacle.reason,) if obstacle else (),
        no_support_reasons=tuple(problems),
        refutation=_describe_refutation(means, decision, problems),
        notes=() if obstacle else _note_missed_hosts(metric, rows),
        runs=runs,
        voided=sum(row["voided"] for row in rows),
        evidence=entries[0]["evidence"],  # "emulated" or "simulated"
        clock=entries[0]["clock"],
        shown=_format_end_means(figure, rows),
        curves=() if obstacle else _make_growth_curves(means, rate, metric, name),
        details=tuple(_describe_cell(cell, name, tested, uncertain) for cell in cells),
        needed_runs=0 if problems else math.ceil(factor * runs),
    )
    [verdict] = decide([finding], {})
    if verdict.verdict != INCONCLUSIVE:
        return verdict
    if obstacle:
        reasons, change = [obstacle.reason], obstacle.remedy
    elif problems:
        reasons, change = problems, series_obstacles.join_remedies(cells)
    elif factor:
        reasons = [decision.reason, "more runs may decide"]
        change = _add_runs(rows, rate, factor, uncertain)
    else:
        reasons, change = [decision.reason], _add_sizes(rows, rate)
    return replace(verdict, reasons=tuple(reasons), remedy=advise(change, rows) if change else "")


def _note_missed_hosts(metric: str, rows: Sequence[Row]) -> tuple[str, ...]:
    has_misses = any(figures.count_hosts("missed", row) for row in rows)
    return ("missed hosts are excluded",) if has_misses and traits(metric).kind == "time" else ()


def _test_means(
    means: growth_tests.Means, rate: str, tested: Sequence[Evidence]
) -> tuple[growth_tests.Decision, float, list[int]]:
    """Returns the decision on a growth rate, the factor by which the runs must grow to decide it,
    and the sizes that need them. The factor is 0 if the growth rate is decided, or more runs would
    not help."""
    least = growth_tests.count_min_runs(is_saturated=figures.is_saturated([tested[0].row]))
    figure = figures.make_figure(tested[0].entry["metric"])
    fewest = min(tested, key=lambda cell: figure.mean(cell.row).samples)
    if (samples := figure.mean(fewest.row).samples) < least:
        reason = f"too few independent runs {fewest.where}"
        decision = growth_tests.Decision(growth_tests.OPEN, reason=reason)
        return decision, least / max(1, samples), [cell.row["nodes"] for cell in tested]
    decision = growth_tests.judge(means, rate)
    # `word` is the verdict. `hosts` is a missing network size without which it stays open.
    if decision.word != growth_tests.OPEN or decision.hosts:
        return decision, 0, []
    factor = growth_tests.estimate_run_factor(means, rate)
    return decision, factor, growth_tests.list_uncertain_sizes(means, rate) if factor else []


def _describe_cell(
    cell: Evidence, series: str, tested: Sequence[Evidence], uncertain: Sequence[int]
) -> dict[str, Any]:
    return series_obstacles.describe_cell(cell, series) | {
        "is_tested": cell in tested,
        "needs_runs": cell.row["nodes"] in uncertain,
        "excluded_growth": growth_tests.describe_excluded_growth(cell.entry["law"]),
    }


def _describe_refutation(
    means: growth_tests.Means, decision: growth_tests.Decision, problems: Sequence[str]
) -> str:
    """Returns the text for a refuted growth rate. It names the slowest rate that holds, unless the
    test of the next slower rate is inconclusive, because that one may then be the true rate."""
    slowest = growth_tests.find_slowest(means) if decision.word == growth_tests.REFUTED else ""
    if slowest and not problems:
        slower = growth_laws.LAWS[max(growth_laws.LAWS.index(slowest) - 1, 0)]
        if growth_tests.judge(means, slower).word != growth_tests.OPEN:
            return f"{slowest} holds"
    return "it grows faster"


def _format_end_means(figure: figures.Figure, rows: Sequence[Row]) -> str:
    """Formats the means of the first and the last row; "" unless both are finite. They get their
    unit if it is not the metric's own, such as ms for `seconds_to_all`."""
    ends = [figure.mean(row).value for row in (rows[0], rows[-1])]
    if not math.isfinite(sum(ends)):
        return ""
    text = " to ".join(map(_format_mean, ends))
    return text if figure.factor == 1 else figure.say(text)


def _format_mean(value: float) -> str:
    return f"{value:.1f}" if 1 <= value < 9.95 else figures.format_number(value)


def _find_obstacles(cells: Sequence[Evidence]) -> Iterator[Flaw]:
    """Yields the reasons why a series of sizes cannot decide a growth rate. Use only the first:
    each check relies on the checks before it."""
    yield from series_obstacles.find_obstacles(cells)
    sizes = [cell.row["nodes"] for cell in cells]
    if len({*sizes}) < len(sizes):
        yield Flaw("several cells have the same size and settings")
    if lack := growth_laws.explain_too_few_sizes(sizes):
        rows, rate = [cell.row for cell in cells], cells[0].entry["law"]
        yield Flaw(lack, remedy=_add_sizes(rows, rate))
    for obstacle in series_obstacles.find_too_few_runs(cells):
        # If the remedy changes how many runs take place at once, more runs alone would not help.
        if obstacle.remedy and "concurrent" in obstacle.remedy.settings:
            yield obstacle


def _add_runs(rows: Sequence[Row], rate: str, factor: float, uncertain: Sequence[int]) -> Change:
    """Returns the change that multiplies the runs of the `uncertain` sizes by `factor`, and adds
    any sizes that the growth rate still needs."""
    fewest = min(row["runs"] for row in rows if row["nodes"] in uncertain)
    settings = {"repeats": math.ceil(more_runs.RUN_SAFETY_FACTOR * factor * fewest)}
    sizes = [row["nodes"] for row in rows]
    if growth_laws.complete_sizes(sizes, rate) == sizes:
        return Change("Add runs", settings)
    return Change("Add sizes and runs", {**_add_sizes(rows, rate).settings, **settings})


def _add_sizes(rows: Sequence[Row], rate: str) -> Change:
    """Returns the change that adds the sizes which a growth rate needs, or else a larger one."""
    sizes, smallest = [row["nodes"] for row in rows], rows[0]
    enough = growth_laws.complete_sizes(
        sizes, rate, smallest["subnets"], smallest.get("fan_out") or 0
    )
    added = [nodes for nodes in enough if nodes not in sizes] or [4 * max(sizes)]
    return Change("Add sizes" if added[1:] else "Add a size", {"nodes": added})


def _make_growth_curves(
    means: growth_tests.Means, rate: str, metric: str, name: str
) -> tuple[Curve, ...]:
    if not (line := growth_tests.fit_line(means, rate)):
        return ()
    between = dict.fromkeys(map(round, np.geomspace(min(means), max(means), 16)))
    label = f"{rate} fitted to the smaller sizes"
    return (
        curves.make_curve(
            figures.name_metric(metric), {**between, **means}, label, line, name=name
        ),
    )
