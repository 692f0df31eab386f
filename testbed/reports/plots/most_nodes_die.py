"""Gossip over overlays after most nodes have died at once: multicasts delivered, copies and hops.

For each share of dead nodes, the protocols are side by side.
"""

from __future__ import annotations

from collections.abc import Sequence

from matplotlib.figure import Figure

from testbed.analysis.claims.overlays import copies, deaths
from testbed.analysis.stats import estimates
from testbed.analysis.verdicts import proportions
from testbed.analysis.verdicts.selection import Arm
from testbed.records.tables import RunTables
from testbed.reports.plots import _style

TITLE = "an overlay repairs itself after most nodes have died"
NEEDS = "it needs streams that begin with the death of some nodes: the experiment most_nodes_die"
CLAIMS = ("overlays",)
LEVEL = _style.LEVEL
PANELS = {
    "delivered": "survivors that get\na multicast",
    "copies": "copies that reach a node,\nper multicast",
    "last_hop": "hops of the longest path",
}


def draw(tables: Sequence[RunTables]) -> Figure | None:
    if not any((each.runs["faults"] != "").any() for each in tables):
        return None
    protocols = sorted({str(name) for each in tables for name in each.runs["protocol"].unique()})
    arms = [arm for name in protocols for arm in proportions.arms(tables, name) if _shown(arm)]
    if not arms:
        return None
    lines: dict[tuple[str, str], dict[float, Arm]] = {}
    for arm in arms:
        key = arm.protocol, str(arm.conditions["evidence"])
        lines.setdefault(key, {})[deaths(arm) or 0.0] = arm
    figure, panels = _style.canvas(len(PANELS), width=13.0, height=4.6, shared=False)
    shown = list(dict.fromkeys(protocol for protocol, _ in lines))
    for (protocol, evidence), by_share in lines.items():
        look = _style.nth_style(shown.index(protocol))
        dead = sorted(by_share)
        means = [_means(by_share[share]) for share in dead]
        for panel, name in zip(panels, PANELS, strict=True):
            _style.intervals(
                panel,
                dead,
                [each[name] for each in means],
                look,
                mfc=_style.face(evidence, look),
                label=_style.words(protocol)
                + _style.evidence_label(evidence, (e for _, e in lines)),
            )
    for panel, words in zip(panels, PANELS.values(), strict=True):
        panel.set_ylabel(words)
        panel.set_xlabel("nodes that die at once")
        panel.xaxis.set_major_formatter(_style.percents())
        panel.set_ylim(bottom=0)
    panels[0].yaxis.set_major_formatter(_style.percents())
    _style.legend(figure, "outside right upper", _style.labelled(panels[0], ()))
    _style.title(figure, "overlays", TITLE)
    first = arms[0].healthy.iloc[0]
    counts = _style.means((len(arm.healthy) for arm in arms), LEVEL)
    _style.footnote(
        figure,
        f"{counts}. A run has {first['messages']} "
        f"multicasts, one each {first['interval_s']:g} s, the first right after the deaths. "
        f"N = {_style.either(arm.sizes[0] for arm in arms)}, rounds of {first['round_s']:g} s, "
        f"{_style.either((evidence for _, evidence in lines), 'and')}.",
    )
    return figure


def _shown(arm: Arm) -> bool:
    return deaths(arm) is not None and len(arm.healthy) > 0


def _means(arm: Arm) -> dict[str, estimates.Estimate]:
    """The value of each panel. A single run has no error."""
    runs = arm.healthy
    values = {
        "delivered": runs["delivery_ratio"],
        "copies": copies(runs),
        "last_hop": runs["last_hop"],
    }
    return {name: _style.estimate(each) for name, each in values.items()}
