"""The fraction of nodes that push misses if nodes stop after a fixed number of rounds."""

import math
from collections.abc import Sequence

import numpy as np
from matplotlib.figure import Figure

from agents.parts.retention import round_limit
from testbed.analysis.queries.conditions import Conditions
from testbed.records.tables import RunTables
from testbed.reports.plots import general, selection
from testbed.reports.plots.general.predictions import MAX_NODES
from testbed.simulator.oracles import reference
from testbed.verdicts import assumptions as assume
from testbed.verdicts import rules

TITLE = "hosts that push never reaches"
NEEDS = 'it needs dissemination runs with retention "rounds", such as the experiment reliability'
CLAIMS: tuple[str, ...] = ()


def draw(tables: Sequence[RunTables]) -> Figure | None:
    if not (cells := selection.select_cells(tables, _has_round_limit)):
        return None
    limits = {(c.row["nodes"], round_limit(c.settings["c"], c.row["nodes"])) for c in cells}
    rounds = ", ".join(f"{limit} at N = {nodes}" for nodes, limit in sorted(limits))
    note = f"Gossip rounds per host: {rounds}."
    x = "loss_ratio" if selection.is_varied(cells, "loss_ratio") else ""
    return general.draw(
        cells, general.View(x=x, y=("residue",)), title=TITLE, note=note, predict=_predict_residue
    )


def _has_round_limit(cell: Conditions) -> bool:
    return selection.is_single_push(cell, "rounds")


def _predict_residue(cell: general.PlotCell, _: str) -> float:
    """Returns the mean share of missed nodes in the reference simulation; NaN if that does not
    cover the cell."""
    own = cell.conditions
    assumed = (assume.FREE_TIMING, assume.setting("sources", "one"), *assume.LOSS_RATIO_ONLY)
    if cell.is_users or own.nodes > MAX_NODES["reference"]:
        return math.nan
    if not assume.hold((*assumed, assume.LONG_HORIZON), [own]):
        return math.nan
    drawn = reference.sample(
        own.nodes,
        own.options["fan_out"],
        runs=rules.reference_runs(own.nodes),
        replacement=own.options["replacement"],
        loss_ratio=own.loss_ratio,
        rounds=round_limit(own.options["c"], own.nodes),
    )
    return float(np.isinf(drawn.infected_at).mean())
