"""C15, C16: total and peak requests for one lost packet, against the group size.

SRM runs in a star where all receivers lose the packet: complete, without suppression, and without
random delays. Theory expects N-1 requests without one of them, and 1 + (N-1)/C2 with both.
"""

import math
from collections.abc import Sequence

from matplotlib.figure import Figure

from testbed.analysis.theory import srm_star
from testbed.claims.rules import srm_arms
from testbed.evaluation.rows import row_settings
from testbed.records.tables import RunTables
from testbed.reports.plots import general
from testbed.reports.plots.general import by_size
from testbed.reports.plots.style import theme
from testbed.verdicts import assumptions as assume
from testbed.verdicts.selection import ComparableRuns

TITLE = "requests for one packet that all receivers lost"
NEEDS = (
    "it needs streams of srm in which all receivers lose a multicast, and repairs that come before "
    "the second window, such as the experiment nak_implosion"
)
CLAIMS = ("C15", "C16")
TOTAL, PEAK = METRICS = "requests_per_loss", "request_peak"
VARIANTS = {
    "": "SRM",
    "suppression": "without suppression",
    "randomness": "without random delays",
}
"""The option that is switched off, and the name of that variant."""


def draw(tables: Sequence[RunTables]) -> Figure | None:
    arms = _select_arms(tables)
    if not arms:
        return None
    all_series = []
    for off, variant in VARIANTS.items():
        own = [arm for arm in arms if srm_arms.has_standard_mechanisms(arm, but=off)]
        for arm, differs in zip(own, row_settings.name_variants(own), strict=True):
            name = row_settings.format_label(variant, differs)
            all_series.append(by_size.make_series(tables, arm, name, METRICS))
    losses = theme.format_range(len(arm.values("requests", n)) for arm in arms for n in arm.sizes)
    c1, c2 = (theme.join_distinct(f"{arm.options[c]:g}" for arm in arms) for c in ("c1", "c2"))
    chart = by_size.Chart(
        TITLE,
        METRICS,
        claim="C15, C16",
        note=f"Each point covers {losses} losses. C1 = {c1}, C2 = {c2}.",
        labels={TOTAL: "total requests", PEAK: "peak requests within one network delay"},
        xscale="linear",
        predict=_predict_requests,
    )
    return by_size.draw(all_series, chart)


def _predict_requests(cell: general.PlotCell, metric: str) -> float:
    nodes, options = cell.conditions.nodes, cell.conditions.options
    if not assume.hold(srm_arms.BY_ALL, [cell.conditions]):
        return math.nan
    if not options.get("suppression", True):
        return nodes - 1.0 if metric == TOTAL else math.nan  # the peak has no formula
    if not options.get("randomness", True):
        return nodes - 1.0
    return srm_star.expected_requests(nodes, float(options["c2"]))


def _select_arms(tables: Sequence[RunTables]) -> list[ComparableRuns]:
    """Returns the SRM arms in which all receivers lose a packet, repairs come soon, and at most one
    of suppression and random delays is switched off."""
    return [
        arm
        for arm in srm_arms.select_shared_loss_arms(tables)
        if any(srm_arms.has_standard_mechanisms(arm, but=name) for name in VARIANTS)
        and not srm_arms.has_late_repairs(arm)
        and len(arm.valid_runs)
    ]
