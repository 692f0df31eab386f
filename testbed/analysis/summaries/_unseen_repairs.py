"""Estimates how much repairs of lost packets may add to a mean, if the runs contain no repair.

If loss is rare, a few runs of a protocol that retransmits often lose no packet. They then agree,
although the rare runs that wait for a timeout raise the true mean. The model assumes one repair per
run, and omits faults.
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

import numpy as np

from testbed.analysis import metrics
from testbed.analysis.metrics._registry import display, traits
from testbed.analysis.queries import outcomes
from testbed.analysis.queries.cell_conditions import Conditions
from testbed.analysis.stats.estimates import Floats, Proportion

_SHORTEST_WAIT_S = 0.2
"""The minimum retransmission timeout of Linux's TCP and of the built-in protocols."""
_FIRST_WAIT_S = 1.0
"""Their timeout before the first round-trip time has been measured [RFC 6298]."""


def estimate_increase(
    metric: str, row: Mapping[str, Any], samples: Floats, level: float, cell: Conditions
) -> float:
    """Returns the amount, in the metric's unit. It is 0 if a run may contain a repair, or if the
    runs almost certainly lost a packet and agree nevertheless."""
    loss_ratio = cell.path_loss[1]
    if not (loss_ratio and cell.may_have_timers) or "retention" in cell.options:
        return 0.0
    if traits(metric).is_infinite_if_missed or metric in outcomes.ARRIVAL_TIMES:
        unit_s = 1.0 if metrics.load(metric).UNIT == "seconds" else row["round_s"]
        runs_agree = np.ptp(samples) * unit_s < _SHORTEST_WAIT_S
        per_repair = _FIRST_WAIT_S / unit_s
    elif display(metric).cost and not _never_repairs(cell):
        runs_agree = np.ptp(samples) == 0
        per_repair = float(samples[0])  # at worst, the whole multicast is sent again
    else:
        return 0.0
    multicasts = row.get("multicasts_sent", {}).get("mean") or 1
    deliveries = multicasts * (row["nodes"] - 1)
    # A lossy link before the last one may carry only one copy of each multicast.
    exposed = deliveries if cell.loses_only_at_receivers else multicasts
    if not runs_agree or (1 - loss_ratio) ** (exposed * len(samples)) < 1 - level:
        return 0.0
    with_loss = 1 - (1 - loss_ratio) ** (2 * deliveries)  # each copy has an acknowledgement
    return float(per_repair * min(with_loss, Proportion(0, len(samples)).interval(level).high))


def _never_repairs(cell: Conditions) -> bool:
    return cell.options.get("mode") == "fire_and_forget" or cell.options.get("repair") == "none"
