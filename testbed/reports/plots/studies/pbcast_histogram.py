"""The number of nodes that Bimodal Multicast reaches, compared with the exact distribution.

The counts are bimodal. A multicast reaches almost all nodes, or almost none if its first copies are
lost near the source. Counts in between are rare, so the axis is logarithmic [Birman et al., ACM
TOCS 17(2), 1999].
"""

from collections.abc import Sequence
from typing import Any

import numpy as np
import pandas as pd
from matplotlib.axes import Axes
from matplotlib.figure import Figure
from matplotlib.ticker import MaxNLocator
from numpy.typing import NDArray

from testbed.analysis.stats.estimates import Proportion
from testbed.claims.rules import bimodal
from testbed.evaluation.rows import variant_names
from testbed.records.tables import RunTables
from testbed.reports.plots.style import captions, theme
from testbed.reports.plots.style.renaming import rename
from testbed.reports.plots.view import INK

TITLE = "how many hosts receive a multicast"
NEEDS = (
    "it needs runs of pbcast with synchronous rounds, the same age at all hosts and no limit on "
    "retransmissions, such as the experiment pbcast_histogram"
)
CLAIMS = ("pbcast",)
LEVEL = 0.95
SHOWN = 3
GROUP_BY = ("evidence", "variant", "nodes", "buffer_rounds", "loss_ratio", "send_loss_ratio")


def draw(tables: Sequence[RunTables]) -> Figure | None:
    every = _collect_histograms(tables)
    cells = every[:SHOWN]
    if not cells:
        return None
    figure, axes = theme.make_canvas(len(cells), width=max(7.4, 5.2 * len(cells)), height=4.8)
    panels = axes if isinstance(axes, list) else [axes]
    floor = 0.3 / max(cell["runs"] for cell in cells)
    for panel, cell in zip(panels, cells, strict=True):
        _draw_panel(panel, cell, floor)
        if where := theme.evidence_label(cell["evidence"], (each["evidence"] for each in cells)):
            panel.set_title(panel.get_title() + where)
    panels[0].set_ylabel("fraction of multicasts\n(log scale)")
    theme.set_title(figure, "pbcast", TITLE)

    def join_values(name: str, form: str = "") -> str:
        return theme.join_distinct(format(cell[name], form) for cell in cells)

    theme.set_footnote(
        figure,
        f"n = {join_values('runs')} multicasts per panel. Bars: {LEVEL:.0%} CI (Clopper-Pearson), "
        "omitted for counts that never occurred. p: G-test of all counts against the exact "
        f"distribution. Conditions: {join_values('evidence')}, {join_values('topology')}, N = "
        f"{join_values('nodes')}, fan-out b = {join_values('fan_out')}, loss "
        f"{join_values('loss_ratio', '.0%')} at the receiver and "
        f"{join_values('send_loss_ratio', '.0%')} at the "
        f"sender.{theme.describe_omitted_groups(len(every) - len(cells))}",
    )
    captions.add_legend(figure, panels, theme.collect_legend_entries(panels[0], ()))
    return figure


def table(tables: Sequence[RunTables]) -> pd.DataFrame:
    """Returns one row for each cell and number of nodes: how many multicasts reached exactly that
    many nodes, and how many were expected to."""
    rows = [
        {
            **{name: cell[name] for name in GROUP_BY},
            "delivered": number,
            "multicasts": int(cell["counts"][number]),
            "predicted": cell["runs"] * cell["exact"][number],
        }
        for cell in _collect_histograms(tables)
        for number in range(1, cell["nodes"] + 1)
    ]
    return pd.DataFrame(rows)


def _collect_histograms(tables: Sequence[RunTables]) -> list[dict[str, Any]]:
    """Returns the cells to which the exact distribution applies, with this distribution and the
    measured counts."""
    every = [bimodal.make_histograms(one) for one in tables]
    if not any(every):
        return []
    shown = [
        one.runs[one.runs["cell"].isin([cell.cell["index"] for cell in cells])]
        for one, cells in zip(tables, every, strict=True)
    ]
    named = variant_names.add_variant_column(tables, shown, omitted_settings=("buffer_rounds",))
    return [
        {
            **{name: cell.cell[name] for name in ("topology", "nodes")},
            **{name: cell.cell["options"][name] for name in ("fan_out", "buffer_rounds")},
            "loss_ratio": cell.loss_ratio,
            "send_loss_ratio": cell.send_loss_ratio,
            "evidence": one.evidence,
            "variant": runs.loc[runs["cell"] == cell.cell["index"], "variant"].iloc[0],
            "runs": cell.multicasts,
            "counts": cell.counts,
            "exact": cell.exact,
            "p": cell.p,
        }
        for one, cells, runs in zip(tables, every, named, strict=True)
        for cell in cells
    ]


def _draw_panel(panel: Axes, cell: dict[str, Any], floor: float) -> None:
    counts, exact, runs = cell["counts"], cell["exact"], cell["runs"]
    style = theme.protocol_style("pbcast")
    numbers = np.arange(1, cell["nodes"] + 1)
    seen = numbers[counts[1:] > 0]
    shares = counts[seen] / runs
    panel.bar(seen, shares - floor, bottom=floor, color=style.colour, alpha=0.8, label="runs")
    panel.errorbar(
        seen,
        shares,
        yerr=_compute_error_bars(counts[seen], runs, shares),
        fmt="none",
        ecolor=INK,
        elinewidth=0.9,
        capsize=2,
    )
    drawn = numbers[exact[1:] >= floor]
    panel.plot(
        drawn,
        exact[drawn],
        "_",
        color=INK,
        ms=theme.scale_mark(9),
        mew=2,
        label="predicted: the exact distribution",
    )
    panel.set_yscale("log")
    panel.set_ylim(floor, 1.5)
    panel.set_xlim(0, cell["nodes"] + 1)
    panel.xaxis.set_major_locator(MaxNLocator(integer=True))
    panel.set_xlabel(f"hosts reached, out of {cell['nodes']}")
    rounds = cell["buffer_rounds"]
    name = f"{rounds} round{'s' if rounds > 1 else ''} of gossip (G): p = {cell['p']:.2g}"
    panel.set_title("\n".join(map(rename, filter(None, (cell["variant"], name)))))


def _compute_error_bars(counts: NDArray[np.int64], runs: int, shares: NDArray[np.float64]) -> Any:
    """Returns how far the confidence interval of each share extends below and above it."""
    intervals = np.array([Proportion(int(count), runs).interval(LEVEL) for count in counts])
    return [(shares - intervals[:, 0]).clip(min=0), (intervals[:, 1] - shares).clip(min=0)]
