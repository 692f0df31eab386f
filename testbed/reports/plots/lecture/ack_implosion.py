"""C15: the sender's acknowledgement load and its time per copy, against the group size.

The plots compare a central sender with three kinds of trees: each node acknowledges to the source;
inner nodes collect the acknowledgements of their subtrees; or nodes only ask for missing multicasts
(NAK). There are three figures: the datagrams without data that the source receives, the copies that
it sends, and the time until the last node has the multicast. Theory has no prediction for the time
in a tree. Each variant has its own line.
"""

import math
from collections.abc import Sequence
from dataclasses import replace
from statistics import fmean

from matplotlib.figure import Figure

from testbed.analysis.queries.conditions import Conditions
from testbed.analysis.theory import k_ary_tree
from testbed.claims.rules import proportions
from testbed.evaluation.rows import row_settings
from testbed.records.tables import RunTables
from testbed.reports.plots import general
from testbed.reports.plots.general import by_size
from testbed.reports.plots.style import theme
from testbed.verdicts import assumptions as assume

TITLE = "what acknowledgements cost the sender"
NEEDS = (
    "it needs lossless streams with at least three acknowledgement schemes, at several sizes, "
    "such as the experiment ack_implosion"
)
KIND = "stream"
CLAIMS = ("C15",)
CENTRAL, DIRECT, AGGREGATED, NAK = SCHEMES = (
    "central sender",
    "tree, direct",
    "tree, aggregated",
    "tree, NAK",
)
REPLIES, COPIES, TIME = METRICS = (
    "source_heard_control_per_message",
    "source_data_per_message",
    "seconds_to_last",
)


def draw(tables: Sequence[RunTables]) -> dict[str, Figure] | None:
    all_series = _collect_series(tables)
    cells = [cell.conditions for series in all_series for cell in series.cells.values()]
    if len({*map(_name_scheme, cells)}) < 3 or len({cell.nodes for cell in cells}) < 2:
        return None
    note = (
        f"Each run sends {theme.join_distinct(cell.run.messages for cell in cells)} multicasts. "
        "In a tree, ACKs either go directly to the source or are aggregated on the way up."
    )
    curves = {}
    for series in all_series:
        if times := _predict_times(series):
            curves[f"{series.name}: predicted slope, fitted offset"] = times
    charts = {
        "": by_size.Chart(
            "How many replies does the sender of a multicast receive?",
            (REPLIES,),
            labels={REPLIES: "replies at the sender"},
            predict=_predict_count,
        ),
        "_copies": by_size.Chart(
            "How many copies of a multicast does its sender send?",
            (COPIES,),
            labels={COPIES: "copies from the sender"},
            predict=_predict_count,
        ),
        "_time": by_size.Chart(
            "When does the last host receive the multicast?",
            (TIME,),
            xscale="linear",
            curves=curves,
        ),
    }
    return {
        ending: by_size.draw(all_series, replace(chart, claim="C15", note=note))
        for ending, chart in charts.items()
    }


def _collect_series(tables: Sequence[RunTables]) -> list[by_size.Series]:
    """Returns the streams without loss and faults whose receivers send ACKs or NAKs."""
    arms = []
    for protocol in ("centralized", "tree"):
        for arm in proportions.select_arms(tables, protocol):
            lossless = assume.hold((assume.NO_FAULTS, assume.NO_LOSS), arm.cells)
            if lossless and arm.cells[0].run.kind == "stream" and len(arm.valid_runs):
                arms.append(arm)
    all_series = []
    for scheme in SCHEMES:
        own = [arm for arm in arms if _name_scheme(arm.cells[0]) == scheme]
        for arm, variant in zip(own, row_settings.name_variants(own), strict=True):
            name = row_settings.format_label(scheme, variant)
            all_series.append(by_size.make_series(tables, arm, name, METRICS))
    return all_series


def _name_scheme(cell: Conditions) -> str:
    """Returns one of `SCHEMES`; "" if the receivers send neither ACKs nor NAKs."""
    if cell.protocol == "centralized":
        return CENTRAL if cell.options.get("mode") == "ack" else ""
    repair = cell.options.get("repair", "none")
    if repair == "ack":
        return AGGREGATED if cell.options["aggregate"] else DIRECT
    return NAK if repair == "nak" else ""


def _predict_count(cell: general.PlotCell, metric: str) -> float:
    """Predicts the data or control packets per multicast at the source, for a central sender or a
    complete K-ary tree.

    An inner node answers twice where answers are aggregated: that it has the copy, and that all
    below it have it. With NAK a child says once that it is there.
    """
    own = cell.conditions
    if not assume.hold((assume.NO_DUPLICATES, assume.ONE_PACKET), [own]):
        return math.nan
    scheme = _name_scheme(own)
    if scheme == CENTRAL or (scheme, metric) == (DIRECT, REPLIES):
        return own.nodes - 1
    if own.options.get("tree") != "kary":
        return math.nan
    children = k_ary_tree.most_children(own.nodes, own.options["k"])
    if metric == COPIES:
        return children
    if scheme == NAK:
        return children / own.run.messages
    tops = range(1, children + 1)
    inner = [top for top in tops if k_ary_tree.list_descendants(own.nodes, own.options["k"], top)]
    return children + len(inner)


def _predict_times(series: by_size.Series) -> dict[int, float]:
    """Returns a paced central sender's times in ms, by size: each receiver adds the time to send
    one copy, and the offset is fitted to the means. Other senders have no prediction."""
    arm, means = series.arm, series.estimate_means(TIME)
    rate_mbit = arm.options.get("rate_mbit")
    if not (arm.protocol == "centralized" and rate_mbit and means):
        return {}
    sending_ms = {n: n * 8 * fmean(arm.values("data_bytes", n)) / (rate_mbit * 1e3) for n in means}
    offset_ms = fmean(means[n].value - sending_ms[n] for n in means)
    return {n: sending_ms[n] + offset_ms for n in means}
