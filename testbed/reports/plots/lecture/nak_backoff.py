"""C16: requests over time while no repair is possible, with and without exponential backoff.

SRM runs in a star where all receivers lose the packet and the repair comes late. Without backoff, a
new window of requests opens every few delays. With backoff, each window is twice as long as the
previous one.
"""

from collections.abc import Sequence
from itertools import product

import numpy as np
import pandas as pd
from matplotlib.figure import Figure
from numpy.typing import NDArray

from testbed.analysis.queries.protocols import srm_losses
from testbed.claims.lecture.nak_storm import differ_only_in_switch
from testbed.claims.rules import srm_arms
from testbed.records.tables import RunTables
from testbed.reports.plots.style import captions, theme
from testbed.reports.plots.style.renaming import rename
from testbed.verdicts.selection import ComparableRuns

TITLE = "requests while a repair is delayed"
NEEDS = (
    "it needs streams of srm in which all receivers lose a multicast and repairs come late, with "
    "and without backoff, such as the experiment nak_backoff"
)
CLAIMS = ("C16",)
VARIANTS = {"backoff": "without backoff", "": "with backoff"}
BIN = 2.0
"""Network delays that a bar of the histogram covers."""


def draw(tables: Sequence[RunTables]) -> Figure | None:
    numbers = table(tables)
    if numbers["variant"].nunique() < 2:
        return None
    figure, axes = theme.make_canvas(2, width=9.6)
    for panel, (name, rows) in zip(axes, numbers.groupby("variant", sort=False), strict=True):
        place = list(VARIANTS.values()).index(str(name))
        style = theme.nth_style(1 - place)
        panel.bar(rows["delays"] + BIN / 2, rows["requests"], width=BIN * 0.9, color=style.colour)
        total = rows["requests"].sum() * BIN
        panel.set_title(f"{rename(str(name))}: {total:.0f} requests per loss")
        panel.set_xlabel("network delays since the first request")
        panel.set_xlim(0, numbers["delays"].max() + BIN)
    axes[0].set_ylabel("requests per network delay (mean)")
    arm, others = _find_backoff_pair(tables)[""], len(_select_arms(tables)) - len(VARIANTS)
    theme.set_title(figure, "C16", f"{TITLE}, G = {numbers['nodes'].iloc[0]}")
    theme.set_footnote(
        figure,
        f"Means over n = {theme.join_distinct(numbers['losses'])} losses. The repair is sent "
        f"{arm.options['d1']:g} delays after the first request. "
        f"C1 = {arm.options['c1']:g}, C2 = {arm.options['c2']:g}. "
        f"{captions.describe_conditions([arm])}{theme.describe_omitted_groups(others)}",
    )
    return figure


def table(tables: Sequence[RunTables]) -> pd.DataFrame:
    """Returns the mean requests per network delay for one loss, with a row for each variant and
    time bin."""
    rows, pair = [], _find_backoff_pair(tables)
    sizes = set.intersection(*(set(arm.sizes) for arm in pair.values())) if pair else set[int]()
    for off, arm in pair.items() if sizes else ():
        nodes, name = max(sizes), VARIANTS[off]
        times = _list_request_times(tables, arm, nodes)
        if not times:
            continue
        last = np.concatenate(times).max(initial=BIN)
        edges = np.arange(0.0, last + BIN, BIN)
        counts = np.mean([np.histogram(each, edges)[0] for each in times], axis=0) / BIN
        rows += [
            {"variant": name, "nodes": nodes, "losses": len(times), "delays": at, "requests": mean}
            for at, mean in zip(edges[:-1], counts, strict=True)
        ]
    columns = ["variant", "nodes", "losses", "delays", "requests"]
    return pd.DataFrame(rows, columns=columns)


def _find_backoff_pair(tables: Sequence[RunTables]) -> dict[str, ComparableRuns]:
    """Returns the first two arms that differ only in backoff, under the key "backoff" (switched
    off) and "" (switched on); empty if there are none."""
    for off, on in product(_select_arms(tables), repeat=2):
        if (
            srm_arms.has_standard_mechanisms(on)
            and srm_arms.has_standard_mechanisms(off, but="backoff")
            and differ_only_in_switch(on, off, "backoff")
        ):
            return {"backoff": off, "": on}
    return {}


def _select_arms(tables: Sequence[RunTables]) -> list[ComparableRuns]:
    return [
        arm
        for arm in srm_arms.select_shared_loss_arms(tables)
        if srm_arms.has_late_repairs(arm)
        and any(srm_arms.has_standard_mechanisms(arm, but=off) for off in VARIANTS)
        and len(arm.valid_runs)
    ]


def _list_request_times(
    tables: Sequence[RunTables], arm: ComparableRuns, nodes: int
) -> list[NDArray[np.float64]]:
    """Returns the times of the requests for each loss of an arm, in network delays since the first
    request. Runs in which no copy arrived are left out, because their delay is not known."""
    rows = arm.valid_runs[arm.valid_runs["nodes"] == nodes]
    names = rows[["directory", *srm_losses.NAME]].astype(int).itertuples(index=False, name=None)
    times = [srm_losses.list_request_times(tables[place], loss) for place, *loss in names]
    return [each for each in times if np.isfinite(each).all()]
