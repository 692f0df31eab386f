"""How soon the other news servers have an article, with and without lost packets."""

from __future__ import annotations

from collections.abc import Sequence

import numpy as np
import pandas as pd
from matplotlib.figure import Figure
from matplotlib.ticker import FuncFormatter

from testbed.analysis.claims.usenet import ASKING, INN
from testbed.analysis.queries import streams
from testbed.records.tables import RunTables
from testbed.reports.plots import _style

TITLE = "articles reach every news server; lost packets only delay them"
NEEDS = "it needs streams of news servers at several loss ratios: the experiment news"
KIND = "stream"
CLAIMS = ("usenet",)


def draw(tables: Sequence[RunTables]) -> Figure | None:
    found: dict[tuple[str, float], list[pd.Series[float]]] = {}
    servers: dict[tuple[str, float], int] = {}
    runs: dict[tuple[str, float], int] = {}
    sizes: set[int] = set()
    for each in tables:
        pairs, wanted = streams.pairs(each), streams.wanted(each)
        healthy = each.runs[each.runs["protocol"].isin((INN, ASKING)) & ~each.runs["voided"]]
        for (protocol, loss), mine in healthy.groupby(["protocol", "loss_ratio"]):
            key = str(protocol), float(str(loss))
            delays = pairs.loc[pairs["run"].isin(mine["run"]), "delay_s"]
            found.setdefault(key, []).append(delays)
            due = int(wanted.loc[wanted["run"].isin(mine["run"]), "hosts"].sum())
            servers[key] = servers.get(key, 0) + due
            runs[key] = runs.get(key, 0) + len(mine)
            sizes |= {*mine["nodes"]}
    if len({loss for _, loss in found}) < 2:
        return None
    figure, axes = _style.canvas()
    several = len({protocol for protocol, _ in found}) > 1
    for place, (protocol, loss) in enumerate(sorted(found)):
        look = _style.nth_style(place)
        at = np.sort(np.maximum(pd.concat(found[protocol, loss]).to_numpy(), 1e-3))
        share = np.arange(1, len(at) + 1) / servers[protocol, loss]
        label = f"{_style.percent(loss)} loss" + f", {protocol}" * several
        axes.step(at, share, where="post", color=look.colour, ls=look.line, label=label)
    axes.set_xscale("log")
    axes.xaxis.set_major_formatter(FuncFormatter(lambda value, _: f"{value:g}"))
    axes.set_xlabel("seconds since a server got the article from its author (logarithmic)")
    axes.set_ylabel("other servers that have it")
    axes.yaxis.set_major_formatter(_style.percents())
    axes.set_ylim(0, 1.02)
    _style.legend(axes, "lower right", _style.labelled(axes, ()))
    _style.title(figure, "usenet", TITLE)
    _style.footnote(
        figure,
        f"All articles of {_style.either(runs.values())} runs each, N = {_style.either(sizes)}. "
        "Every server feeds every other.",
    )
    return figure
