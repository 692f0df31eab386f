"""Time to reach all nodes with and without 50% packet loss, against the group size.

The plot also shows twice the time of the runs without loss, which is what the lecture expects of
50% loss. Runs under loss with twice the fan-out should lie on those without loss ("half the
fan-out").
"""

from collections.abc import Sequence

import numpy as np
from matplotlib.figure import Figure

from testbed.analysis.queries import cell_conditions
from testbed.claims.rules.fault_tolerance import (
    ADDED_LOSS,
    NETWORK,
    find_counterpart,
    select_arms,
)
from testbed.records.tables import RunTables
from testbed.reports.plots.general import by_size
from testbed.reports.plots.style import theme
from testbed.verdicts import assumptions as assume
from testbed.verdicts.rules import mean_time
from testbed.verdicts.selection import ComparableRuns

TITLE = "half of the packets lost"
NEEDS = "it needs push with and without 50% loss, such as the experiment half_the_packets_die"
CLAIMS = ("C5",)
METRIC, LOSS = "rounds_to_all", 0.5
_DOUBLES = (assume.ONE_PACKET, *NETWORK, assume.NEGLIGIBLE_DELAY)


def fits(tables: Sequence[RunTables]) -> bool:
    """Returns whether all cells have a loss ratio of 0 or 50%."""
    cells = (cell for each in tables for cell in cell_conditions.read_conditions(each).values())
    return all(cell.loss_ratio in (0, LOSS) for cell in cells)


def draw(tables: Sequence[RunTables]) -> Figure | None:
    every = select_arms(tables, "push")
    arms = [arm for arm in every if _is_drawable(arm)]
    pairs = [
        (arm, find_counterpart(arm, arms, loss_ratio=0.0))
        for arm in arms
        if arm.conditions["loss_ratio"]
    ]
    both = [
        (lossy, clean)
        for lossy, clean in pairs
        if clean and len(_find_shared_sizes(lossy, clean)) > 1
    ]
    if not both:
        return None
    lossy, clean = min(both, key=lambda pair: int(pair[0].conditions["fan_out"]))
    b = int(lossy.conditions["fan_out"])
    all_series = [
        by_size.make_series(tables, clean, f"fan-out {b}, no loss", [METRIC]),
        by_size.make_series(tables, lossy, f"fan-out {b}, 50% loss", [METRIC]),
    ]
    factor = format_slowdown(lossy, clean)
    note, curves = f"With loss, the mean time is {factor} times as long.", {}
    if unmet := assume.unmet(_DOUBLES, clean.cells):
        note += f" The lecture's factor of 2 {unmet}."
    else:
        twice = {n: 2 * mean_time(clean, n).value for n in clean.sizes}
        curves["predicted: twice the time without loss"] = twice
    if doubled := find_counterpart(lossy, arms, fan_out=2 * b):
        name = f"fan-out {2 * b}, 50% loss"
        all_series.append(by_size.make_series(tables, doubled, name, [METRIC]))
    chart = by_size.Chart(
        f"{TITLE}: {factor} times the mean time",
        (METRIC,),
        claim="" if unmet else "C5",
        note=note + theme.describe_omitted_groups(len(every) - len(all_series)),
        curves=curves,
    )
    return by_size.draw(all_series, chart)


def format_slowdown(slow: ComparableRuns, fast: ComparableRuns) -> str:
    """Formats the range of the ratio of two mean times over the shared sizes: `1.9 to 2.0`."""
    sizes = _find_shared_sizes(slow, fast)
    ratios = [mean_time(slow, n).value / mean_time(fast, n).value for n in sizes]
    return " to ".join(dict.fromkeys(f"{end(ratios):.1f}" for end in (min, max)))


def _find_shared_sizes(one: ComparableRuns, other: ComparableRuns) -> set[int]:
    return {*one.sizes} & {*other.sizes}


def _is_drawable(arm: ComparableRuns) -> bool:
    halved = ADDED_LOSS, assume.setting("loss_ratio", 0, LOSS)
    return arm.meets(assume.KEEP_GOSSIPING, assume.NO_FAULTS, *halved) and has_complete_times(arm)


def has_complete_times(arm: ComparableRuns) -> bool:
    """Returns whether each size of an arm has at least two healthy runs, all of which reached every
    host."""
    values = [arm.values(METRIC, n) for n in arm.sizes]
    return all(len(each) > 1 and bool(np.isfinite(each).all()) for each in values)
