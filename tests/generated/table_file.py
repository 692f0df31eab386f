"""Reads `table.csv` back: each setting, mean, interval and verdict must equal the recount."""

from __future__ import annotations

import csv
import math
from collections.abc import Mapping, Sequence
from pathlib import Path
from statistics import fmean

from tests.generated import bounds, tables
from tests.generated.comparisons import Effect
from tests.generated.figures import FAILURES
from tests.generated.recount import OF_RUN, Cell
from tests.generated.screen import Screen, require

_SHARES = ("noticed", "misled", "outdated", "delivery_ratio", "residue")


def check(file: Path, screen: Screen, cells: Sequence[Cell], effects: Sequence[Effect]) -> set[str]:
    """Returns the metrics that the file has. `effects` are those of the printed table."""
    rows = [*csv.DictReader(file.read_text().splitlines())]
    require(len(rows) == len(cells), f"{len(rows)} rows for {len(cells)} cells")
    metrics = {head.removesuffix("_mean") for head in rows[0] if head.endswith("_mean")}
    stated = {each["metric"] for each in effects if each["measure"] != "coverage"}
    require(stated <= metrics, f"it lacks {stated - metrics}")
    keepers, breakers = bounds.keepers(screen, cells), bounds.breakers(screen, cells)
    for row, cell in zip(rows, cells, strict=True):
        keys = row["protocol"], int(row["nodes"]), float(row["loss_ratio"]), int(row["runs"])
        due = cell.protocol, cell.nodes, cell.stated["loss_ratio"], len(cell.runs)
        require(keys == due, f"{cell} has the row {keys}")
        for metric in metrics - {"coverage"}:
            _check_mean(row, metric, cell)
        if row.get("coverage_mean"):
            shares = (abs((m in FAILURES) - fmean(v)) for m in _SHARES if (v := cell.values(m)))
            require(any(_equals(row["coverage_mean"], x) for x in shares), f"coverage of {cell}")
        words = [text for head, text in row.items() if head.endswith("_verdict")]
        broken = sum(cell in each for each in breakers.values())
        require(words.count("broken") == broken, f"{cell} broke {broken} bounds, not {words}")
        require(({*words} == {"kept"}) == (cell in keepers), f"{cell} has the verdicts {words}")
    tables.check_differences_named(cells, [" ".join([*row, *row.values()]) for row in rows])
    return metrics


def _check_mean(row: Mapping[str, str], metric: str, cell: Cell) -> None:
    mean, low, high = (row[f"{metric}_{part}"] for part in ("mean", "low", "high"))
    note, values = row.get(f"{metric}_note", ""), cell.values(metric)
    if not mean:
        has_missed = any(run.hosts["missed"] for run in cell.runs) or any(cell.values("outdated"))
        has_cause = has_missed or "notice" in metric or not any(values) or math.inf in values
        return require(note and has_cause, f"{metric} of {cell} is empty, but is {values}")
    if "busiest" in metric:
        labels = cell.busiest("link" if "link" in metric else "router")
        candidates = (cell.values(metric, label) for label in labels)
        values = min(candidates, key=lambda each: abs(fmean(each) - float(mean)))
    require(values and _equals(mean, fmean(values)), f"{metric} of {cell} is {values}, not {mean}")
    if metric in OF_RUN and len(values) > 1 and metric != "false_conviction_rate":
        ends = tables.interval(metric, values, cell)
        if math.isclose(*ends, rel_tol=1e-8):
            is_right = not (low or high)
        else:
            is_right = low and high and all(map(_equals, (low, high), ends))
        require(is_right, f"{metric} of {cell} is {values}, not {low} to {high}")
    require(not low or float(low) <= float(mean) <= float(high), f"{mean} is not {low} to {high}")
    if metric in tables.COSTS.split():
        require(("counted" in note) != cell.has_totals, f"{metric} of {cell} has the note {note!r}")
    return None


def _equals(text: str, value: float) -> bool:
    return math.isclose(float(text), value, rel_tol=0.005, abs_tol=1e-6)
