"""The hosts missed at each fan-out, beside the goal of reaching 99.9%.

Every node spreads for one round (infect and die), so only the fan-out matters: an infected node
sends b messages, and a share of the nodes receives none.
"""

from __future__ import annotations

from collections.abc import Sequence
from itertools import takewhile

import pandas as pd
from matplotlib.figure import Figure

from testbed.analysis.queries import cell_conditions
from testbed.analysis.queries.cell_conditions import Conditions
from testbed.records.tables import RunTables
from testbed.reports.plots import _general, _selection
from testbed.reports.plots._general import points, predictions

TITLE = "which fan-out reaches 99.9% of the hosts?"
NEEDS = (
    "it needs disseminations of push with retention infect_and_die at several fan-outs, such as "
    "the experiment fan_out"
)
CLAIMS: tuple[str, ...] = ()
_GOAL = _general.Goal("residue", 0.001, "99.9% reached")


def draw(tables: Sequence[RunTables]) -> Figure | None:
    cells = _selection.cells(tables, _gossips_once)
    if not _selection.varies(cells, "fan_out"):
        return None
    view = _general.View(x="fan_out", y=("residue",))
    return _general.draw(cells, view, title=TITLE, note=_answer(cells), goal=_GOAL)


def _answer(cells: Sequence[_general.Cell]) -> str:
    """The smallest fan-out from which all intervals meet the goal; "" for several lines."""
    highs = {c.settings["fan_out"]: points.of(c, "residue", None).mean.high for c in cells}
    if len(highs) < len(cells):
        return ""
    enough = [*takewhile(lambda b: highs[b] <= _GOAL.value, sorted(highs, reverse=True))]
    if not enough:
        return "To show 99.9%, it takes more runs or a higher fan-out."
    return f"The intervals show 99.9% from fan-out {enough[-1]} on."


def table(tables: Sequence[RunTables]) -> pd.DataFrame:
    """One row for each point, with its prediction if there is one."""
    cells = _selection.cells(tables, _gossips_once)
    columns = ["evidence", "nodes", "loss_ratio", "fan_out"]
    varied = cell_conditions.differences([cell.conditions for cell in cells], columns)
    rows = []
    for place, cell in enumerate(cells):
        if "residue" not in cell.row:  # all its runs are void
            continue
        residue, times = cell.row["residue"], cell.row["rounds_to_all"]
        missed, traffic = (points.of(cell, name, None).mean for name in ("residue", "traffic"))
        predicted = predictions.of(cell, "residue")
        rows.append(
            {
                "variant": ", ".join(f"{name} = {each[place]}" for name, each in varied.items()),
                **{name: cell.settings[name] for name in columns},
                "runs": residue["n"],
                "messages_per_node": cell.row["traffic"]["mean"],
                "residue": residue["mean"],
                "residue_low": missed.low,
                "residue_high": missed.high,
                "reached_all": 1 - times["infinite"] / times["n"],
                "predicted_messages_per_node": cell.settings["fan_out"] * (1 - predicted),
                "predicted_residue": predicted,
                "messages_per_node_low": traffic.low,
                "messages_per_node_high": traffic.high,
            }
        )
    return pd.DataFrame(rows)


def _gossips_once(cell: Conditions) -> bool:
    return _selection.is_single_push(cell, "infect_and_die")
