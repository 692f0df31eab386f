"""The time for an article to reach the other news servers, with and without packet loss."""

from __future__ import annotations

from collections.abc import Sequence

import numpy as np
from matplotlib.figure import Figure
from matplotlib.ticker import FuncFormatter

from testbed.analysis.claims.usenet import ASKING, INN
from testbed.analysis.queries import streams
from testbed.analysis.summaries import _settings
from testbed.analysis.verdicts import proportions
from testbed.records.tables import RunTables
from testbed.reports.plots import _captions, _selection, _style

TITLE = "when the other news servers receive an article"
NEEDS = "it needs streams of news servers at several loss ratios, such as the experiment news"
KIND = "stream"
CLAIMS = ("usenet",)


def draw(tables: Sequence[RunTables]) -> Figure | None:
    every = [arm for name in (INN, ASKING) for arm in proportions.select_arms(tables, name)]
    every = _selection.split_by_size(every)
    arms = [arm for arm in every if arm.sizes == every[0].sizes][: _style.ROOM]
    if len({arm.cells[0].path_loss for arm in arms}) < 2:
        return None
    figure, axes = _style.make_canvas()
    for place, (arm, name) in enumerate(zip(arms, _settings.name_arms(arms), strict=True)):
        style = _style.nth_style(place)
        delays_s = _selection.query_runs(tables, arm, streams.tabulate_first_deliveries)["delay_s"]
        due = _selection.query_runs(tables, arm, streams.count_due_receivers)["hosts"].sum()
        at, share = np.sort(np.maximum(delays_s, 1e-3)), np.arange(1, len(delays_s) + 1) / due
        axes.step(at, share, where="post", color=style.colour, ls=style.line, label=name)
    axes.set_xscale("log")
    axes.xaxis.set_major_formatter(FuncFormatter(lambda value, _: f"{value:g}"))
    axes.set_xlabel("seconds since posting (log scale)")
    axes.set_ylabel("other servers reached")
    axes.yaxis.set_major_formatter(_style.make_percent_formatter())
    axes.set_ylim(0, 1.02)
    _style.set_title(figure, "usenet", TITLE)
    _style.set_footnote(
        figure,
        f"All articles of {_style.join_distinct(len(arm.healthy) for arm in arms)} runs each. "
        f"{_captions.describe_conditions(arms)}{_style.left_out(len(every) - len(arms))}",
    )
    _captions.add_legend(figure, axes, _style.collect_legend_entries(axes, ()))
    return figure
