"""How soon a group knows who has left or died, how often it errs, and its traffic, against N."""

from __future__ import annotations

from collections.abc import Sequence

import numpy as np
import pandas as pd
from matplotlib.axes import Axes
from matplotlib.figure import Figure

from testbed.analysis import metrics
from testbed.analysis.claims.membership import LOAD, loads
from testbed.analysis.stats import estimates
from testbed.analysis.verdicts import proportions
from testbed.analysis.verdicts.selection import Arm
from testbed.records.tables import RunTables
from testbed.reports.plots import _style

TITLE = "how a group finds out who has left and who is dead"
NEEDS = "it needs runs whose nodes say whom they take for dead: the experiment membership"
CLAIMS = ("membership",)
LEVEL = _style.LEVEL
PANELS = {
    "seconds_to_goodbye": "seconds until all know\nthat a member has left",
    "seconds_to_conviction": "seconds until all know\nof a death",
    "false_convictions": "living members taken for dead,\ntimes in a run",
    LOAD: "bytes a second through the core,\nfor each member",
}


def draw(tables: Sequence[RunTables]) -> Figure | None:
    if not any(_shown(metrics.per_run(each)) for each in tables):
        return None
    names = sorted({str(name) for each in tables for name in each.runs["protocol"].unique()})
    told = [arm for name in names for arm in proportions.arms(tables, name) if _shown(arm.healthy)]
    if not any(map(_known, told)):
        return None
    protocols = dict.fromkeys(arm.protocol for arm in told)
    counted = [arm for name in protocols for arm in loads(tables, name)]
    lossy = len({arm.conditions["loss_ratio"] for arm in told}) > 1
    ways = list(dict.fromkeys(_way(arm, lossy) for arm in told))
    wide = 11.0 if lossy else 9.6  # the legend stands beside the title
    figure, panels = _style.canvas(2, rows=2, width=wide, height=7.6, shared=False)
    every = [str(arm.conditions["evidence"]) for arm in told]
    for panel, (column, words) in zip(panels, PANELS.items(), strict=True):
        for arm in counted if column == LOAD else told:
            look = _style.nth_style(ways.index(_way(arm, lossy)))
            evidence = str(arm.conditions["evidence"])
            label = _way(arm, lossy) + _style.evidence_label(evidence, every)
            _draw(panel, arm, column, look, _style.face(evidence, look), label)
        _style.size_axis(panel, sorted({nodes for arm in told for nodes in arm.sizes}))
        panel.set_ylabel(words)
        panel.set_ylim(0, max(1.0, 1.1 * panel.get_ylim()[1]))
    _style.legend(figure, "outside right upper", _style.labelled(panels[0], ()))
    _style.title(figure, "membership", TITLE)
    first = told[0].healthy.iloc[0]
    happened = [str(arm.conditions["faults"]) for arm in told]
    runs = sorted({len(arm.values("false_convictions", n)) for arm in told for n in arm.sizes})
    _style.footnote(
        figure,
        f"{_style.means(runs, LEVEL)}, "
        f"{_style.either(every, 'and')}. In each run: {_style.either(happened, 'or')}. "
        f"A multicast each {first['interval_s']:g} s goes on.",
    )
    return figure


def _way(arm: Arm, lossy: bool) -> str:
    """The name of a line: its protocol, and its loss if the runs differ in it."""
    loss = _style.percent(float(arm.conditions["loss_ratio"]))
    return f"{arm.protocol}, {loss} loss" if lossy else arm.protocol


def _shown(runs: pd.DataFrame) -> bool:
    return bool(runs["seconds_to_conviction"].notna().any())


def _known(arm: Arm) -> bool:
    """Whether a goodbye or death got known to all. The plot `beliefs` shows what did not."""
    times = arm.healthy[["seconds_to_goodbye", "seconds_to_conviction"]]
    return bool(np.isfinite(times.to_numpy(dtype=float)).any())


def _draw(
    panel: Axes, arm: Arm, column: str, look: _style.SeriesStyle, face: str, label: str
) -> None:
    """Draws the mean for each size. There is no mark if a run at this size has an infinite
    value."""
    means: dict[int, estimates.Estimate] = {}
    for nodes in arm.sizes:
        values = arm.values(column, nodes)
        values = values[~np.isnan(values)]
        if len(values) and np.isfinite(values).all():
            means[nodes] = _style.estimate(values)
    _style.intervals(panel, [*means], means.values(), look, mfc=face, label=label)
