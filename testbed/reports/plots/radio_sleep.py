"""What radio nodes that sleep gain by staying awake longer: nodes reached, time, and its price."""

from __future__ import annotations

from collections.abc import Sequence

import numpy as np
from matplotlib.figure import Figure

from testbed.analysis.claims.radio import SLEEPING
from testbed.analysis.verdicts import proportions
from testbed.analysis.verdicts.selection import Arm
from testbed.records.tables import RunTables
from testbed.reports.plots import _style

TITLE = "nodes that stay awake longer get more, and sooner"
NEEDS = "it needs multicasts of pbbf with several q: the experiment radio_sleep"
CLAIMS = ("radio",)
PANELS = {
    "reach": "nodes that a multicast reaches",
    "seconds_to_half": "seconds until half of the nodes\nhave it (median of the runs)",
    "awake_ratio": "time in which a node is awake",
}


def draw(tables: Sequence[RunTables]) -> Figure | None:
    lines: dict[tuple[str, float], dict[float, Arm]] = {}
    for arm in proportions.arms(tables, SLEEPING):
        if len(arm.healthy) and "q" in arm.options and arm.healthy["reach"].notna().all():
            key = str(arm.conditions["evidence"]), float(arm.options["p"])
            lines.setdefault(key, {})[float(arm.options["q"])] = arm
    lines = {key: by_q for key, by_q in lines.items() if len(by_q) > 1}
    if not lines:
        return None
    figure, panels = _style.canvas(len(PANELS), width=13.0, height=4.6, shared=False)
    chosen = sorted({p for _, p in lines})
    every = [evidence for evidence, _ in lines]
    for (evidence, p), by_q in sorted(lines.items()):
        look = _style.nth_style(chosen.index(p))
        for panel, column in zip(panels, PANELS, strict=True):
            values = [by_q[q].healthy[column] for q in sorted(by_q)]
            middle = [v.median() if column == "seconds_to_half" else v.mean() for v in values]
            panel.plot(
                sorted(by_q),
                np.where(np.isfinite(middle), middle, np.nan),
                marker=look.marker,
                ls=look.line,
                color=look.colour,
                mfc=_style.face(evidence, look),
                label=f"p = {p:g}{_style.evidence_label(evidence, every)}",
            )
    for panel, words in zip(panels, PANELS.values(), strict=True):
        panel.set_ylabel(words)
        panel.set_xlabel("probability to stay awake, q")
        panel.set_ylim(bottom=0)
    for panel in (panels[0], panels[2]):
        panel.yaxis.set_major_formatter(_style.percents())
    _style.legend(figure, "outside right upper", _style.labelled(panels[0], ()))
    _style.title(figure, "radio", TITLE)
    arms = [arm for by_q in lines.values() for arm in by_q.values()]
    _style.footnote(
        figure,
        f"p: probability to pass a multicast on at once, also to neighbours that sleep. "
        f"{_style.either(len(arm.healthy) for arm in arms)} runs each, N = "
        f"{_style.either(arm.sizes[0] for arm in arms)}, {_style.either(every, 'and')}.",
    )
    return figure
