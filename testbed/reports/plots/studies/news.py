"""The time for an article to reach the other news servers, with and without packet loss."""

from collections.abc import Sequence

import numpy as np
from matplotlib.figure import Figure
from matplotlib.ticker import FuncFormatter

from testbed.analysis.queries import streams
from testbed.claims.rules import proportions
from testbed.claims.studies.usenet import ASKING, INN
from testbed.evaluation.rows import row_settings
from testbed.records.tables import RunTables
from testbed.reports.plots import selection
from testbed.reports.plots.style import captions, theme

TITLE = "when the other news servers receive an article"
NEEDS = "it needs streams of news servers at several loss ratios, such as the experiment news"
KIND = "stream"
CLAIMS = ("usenet",)


def draw(tables: Sequence[RunTables]) -> Figure | None:
    every = [arm for name in (INN, ASKING) for arm in proportions.select_arms(tables, name)]
    every = selection.split_by_size(every)
    arms = [arm for arm in every if arm.sizes == every[0].sizes][: theme.MAX_CURVES]
    if len({arm.cells[0].path_loss for arm in arms}) < 2:
        return None
    figure, axes = theme.make_canvas()
    for place, (arm, name) in enumerate(zip(arms, row_settings.name_arms(arms), strict=True)):
        style = theme.nth_style(place)
        delays_s = selection.query_runs(tables, arm, streams.tabulate_first_deliveries)["delay_s"]
        due = selection.query_runs(tables, arm, streams.count_due_receivers)["hosts"].sum()
        at, share = np.sort(np.maximum(delays_s, 1e-3)), np.arange(1, len(delays_s) + 1) / due
        axes.step(at, share, where="post", color=style.colour, ls=style.line, label=name)
    axes.set_xscale("log")
    axes.xaxis.set_major_formatter(FuncFormatter(lambda value, _: f"{value:g}"))
    axes.set_xlabel("seconds since posting (log scale)")
    axes.set_ylabel("other servers reached")
    axes.yaxis.set_major_formatter(theme.make_percent_formatter())
    axes.set_ylim(0, 1.02)
    theme.set_title(figure, "usenet", TITLE)
    theme.set_footnote(
        figure,
        f"All articles of {theme.join_distinct(len(arm.valid_runs) for arm in arms)} runs each. "
        f"{captions.describe_conditions(arms)}"
        f"{theme.describe_omitted_groups(len(every) - len(arms))}",
    )
    captions.add_legend(figure, axes, theme.collect_legend_entries(axes, ()))
    return figure
