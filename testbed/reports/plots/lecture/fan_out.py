"""Hosts missed at each fan-out, compared with a target of 99.9% coverage.

Every node spreads for one round (infect and die), so only the fan-out matters: an infected node
sends b messages, and a share of the nodes receives none.
"""

from collections.abc import Sequence
from dataclasses import replace

import pandas as pd
from matplotlib.figure import Figure

from testbed.analysis.queries.conditions import Conditions, find_differences
from testbed.analysis.stats.estimates import Proportion
from testbed.evaluation.rows import cell_row, figures
from testbed.evaluation.rows.cell_summary import CONFIDENCE_LEVEL
from testbed.records.tables import RunTables
from testbed.reports.plots import general, selection
from testbed.reports.plots.general import labels, points, predictions
from testbed.reports.plots.general.cells import find_varied_settings, group_cells, make_comparable
from testbed.spelling import join_words

TITLE = "which fan-out reaches 99.9% of the hosts?"
NEEDS = (
    "it needs dissemination runs of push with retention infect_and_die at several fan-outs, such "
    "as the experiment fan_out"
)
CLAIMS: tuple[str, ...] = ()
_GOAL = general.Goal("residue", 0.001, "99.9% reached")
_ASSUMPTION = "Bars assume independent misses, unless there are faults or bursts."
_MOST_ANSWERS = 4
"""More would not fit into a footnote."""


def draw(tables: Sequence[RunTables]) -> Figure | None:
    cells = _select_cells(tables)
    if not selection.is_varied(cells, "fan_out"):
        return None
    view = general.View(x="fan_out", y=("residue",))
    note = f"{_describe_sufficient_fan_outs(cells)} {_ASSUMPTION}".strip()
    return general.draw(cells, view, title=TITLE, note=note, goal=_GOAL)


def _select_cells(tables: Sequence[RunTables]) -> list[general.PlotCell]:
    return [*map(_count_deliveries, selection.select_cells(tables, _is_infect_and_die))]


def _count_deliveries(cell: general.PlotCell) -> general.PlotCell:
    """Returns the cell with the union of Student's and the binomial interval for its residue, which
    also exists if no run missed a host. Each delivery is a trial, unless faults or bursts of loss
    can affect many hosts at once."""
    mean, conditions = figures.make_figure("residue").mean(cell.row), cell.conditions
    if not mean.is_testable:
        return cell
    is_independent = not (conditions.faults or conditions.has_bursts)
    trials = mean.samples * (max(1, cell.row["nodes"] - 1) if is_independent else 1)
    binomial = Proportion(round(mean.value * trials), trials).interval(CONFIDENCE_LEVEL)
    student = mean.estimate.interval(CONFIDENCE_LEVEL)
    residue = {
        **cell_row.get_entry(cell.row, "residue"),
        "low": max(0.0, min(binomial.low, student.low)),
        "high": min(1.0, max(binomial.high, student.high)),
        "student_half_width": student.high - mean.value,
        "binomial_trials": trials,
    }
    return replace(cell, row=cell_row.merge(cell.row, {"residue": residue}))


def _describe_sufficient_fan_outs(cells: Sequence[general.PlotCell]) -> str:
    """Returns a sentence for each line that says which fan-outs meet the goal; "" if there are too
    many lines."""
    cells = make_comparable(cells)
    others = [name for name in find_varied_settings(cells) if name != "fan_out"]
    others = [
        n
        for n in others
        if n not in ("concurrent", "round_s") or cells[0].conditions.is_affected_by(n)
    ]
    lines = group_cells(cells, others).values()
    if len(lines) > _MOST_ANSWERS:
        return ""
    names = (
        f" with {labels.describe_group(line[0], others, cells)}" if others else "" for line in lines
    )
    return " ".join(
        f"Fan-outs{name}: {_judge_fan_outs(line)}." for name, line in zip(names, lines, strict=True)
    )


def _judge_fan_outs(line: Sequence[general.PlotCell]) -> str:
    fan_outs: dict[str, list[str]] = {}
    predicted = []
    for cell in sorted(line, key=lambda cell: cell.settings["fan_out"]):
        point = points.make_point(cell, "residue", predictions.predict_mean)
        fan_out = cell.settings["fan_out"]
        if point.mean.high <= _GOAL.value:
            verdict = "enough"
        elif figures.count_stopped_runs(cell.row):
            verdict = "undecided (raise horizon_rounds)"
        else:
            verdict = "too small" if point.mean.low > _GOAL.value else "undecided (too few runs)"
        fan_outs.setdefault(verdict, []).append(str(fan_out))
        if point.predicted <= _GOAL.value:
            predicted.append(f"in theory {fan_out} is enough")
    measured = [f"{join_words(own)} {verdict}" for verdict, own in fan_outs.items()]
    return "; ".join([*measured, *predicted[:1]])


def table(tables: Sequence[RunTables]) -> pd.DataFrame:
    """Returns one row for each point, with its prediction if there is one."""
    cells = _select_cells(tables)
    columns = ["evidence", "nodes", "loss_ratio", "fan_out"]
    varied = find_differences([cell.conditions for cell in cells], columns)
    rows = []
    for place, cell in enumerate(cells):
        if "residue" not in cell.row:  # all its runs are void
            continue
        residue, times = (
            cell_row.get_entry(cell.row, "residue"),
            cell_row.get_entry(cell.row, "rounds_to_all"),
        )
        missed, traffic = (
            points.make_point(cell, name, None).mean for name in ("residue", "traffic")
        )
        predicted = predictions.predict_mean(cell, "residue")
        rows.append(
            {
                "variant": ", ".join(f"{name} = {each[place]}" for name, each in varied.items()),
                **{name: cell.settings[name] for name in columns},
                "runs": residue["n"],
                "messages_per_node": cell_row.get_entry(cell.row, "traffic")["mean"],
                "residue": residue["mean"],
                "residue_low": missed.low,
                "residue_high": missed.high,
                "reached_all": 1 - times["infinite"] / times["n"],
                "predicted_messages_per_node": cell.settings["fan_out"] * (1 - predicted),
                "predicted_residue": predicted,
                "messages_per_node_low": traffic.low,
                "messages_per_node_high": traffic.high,
                "cost_until": cell.row["cost_until"],
            }
        )
    return pd.DataFrame(rows)


def _is_infect_and_die(cell: Conditions) -> bool:
    return selection.is_single_push(cell, "infect_and_die")
