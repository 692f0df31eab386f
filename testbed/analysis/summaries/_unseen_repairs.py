"""Estimates how much repairs of lost packets may add to a mean, if the runs contain no repair.

If loss is rare, a few runs of a protocol that retransmits often lose no packet. They then agree,
although the rare runs that wait for a timeout raise the true mean. The model assumes one repair per
run, and omits faults.
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

import numpy as np
import scipy

from testbed.analysis import metrics
from testbed.analysis.metrics._registry import display, traits
from testbed.analysis.queries import outcomes
from testbed.analysis.queries.cell_conditions import Conditions
from testbed.analysis.stats.estimates import Floats, Proportion
from testbed.experiment._bound import DEFAULT_HOSTS

_SHORTEST_WAIT_S = 0.2
"""The minimum retransmission timeout of Linux's TCP and of the built-in protocols."""
_FIRST_WAIT_S = 1.0
"""Their timeout before the first round-trip time has been measured [RFC 6298]."""
_FRACTIONS_OF_HOSTS = {
    **dict.fromkeys(("rounds_to_half", "seconds_to_half", "seconds_to_p50"), 0.5),
    **dict.fromkeys(("rounds_to_reach", "seconds_to_reach"), DEFAULT_HOSTS),
    "seconds_to_p95": 0.95,
    "seconds_to_p99": 0.99,
}
"""The times that do not wait for every host."""
_MEANS_OVER_HOSTS = ("t_ave", "seconds_to_arrival")


def estimate_increase(
    metric: str, row: Mapping[str, Any], samples: Floats, level: float, cell: Conditions
) -> float:
    """Returns the amount, in the metric's unit. It is 0 if a run may contain a repair, or if the
    runs almost certainly lost a packet and no host had to wait nevertheless."""
    loss_ratio = cell.path_loss[1]
    if not (loss_ratio and cell.may_have_timers) or "retention" in cell.options:
        return 0.0
    if _never_repairs(cell) and not cell.over_tcp:
        return 0.0
    fraction = row.get("reach_shares", {}).get(metric, _FRACTIONS_OF_HOSTS.get(metric, 1.0))
    later_hosts_waited = False
    if traits(metric).is_infinite_if_missed or metric in outcomes.ARRIVAL_TIMES:
        unit_s = 1.0 if metrics.load(metric).UNIT == "seconds" else row["round_s"]
        runs_agree = np.ptp(samples) * unit_s < _SHORTEST_WAIT_S
        per_repair = _FIRST_WAIT_S / unit_s
        later_hosts_waited = fraction < 1 and _did_last_host_wait(row, samples * unit_s)
    elif display(metric).cost and not _never_repairs(cell):  # TCP's repairs are no messages
        runs_agree = np.ptp(samples) == 0
        per_repair = float(samples[0])  # at worst, the whole multicast is sent again
    else:
        return 0.0
    multicasts = row.get("multicasts_sent", {}).get("mean") or 1
    deliveries = multicasts * (row["nodes"] - 1)
    # A lossy link before the last one may carry only one copy of each multicast.
    exposed = deliveries if cell.loses_only_at_receivers else multicasts
    has_lost_packets = (1 - loss_ratio) ** (exposed * len(samples)) < 1 - level
    if not runs_agree or (has_lost_packets and not later_hosts_waited):
        return 0.0
    copy_loss = 1 - (1 - loss_ratio) ** cell.packets_a_message
    # Each copy has an acknowledgement.
    delayed = 1 - ((1 - copy_loss) * (1 - loss_ratio)) ** deliveries
    # No host relays in this protocol, so a lost copy delays only its receiver.
    if cell.protocol_source == "centralized" and cell.loses_only_at_receivers:
        if metric in _MEANS_OVER_HOSTS:
            delayed = 2 * copy_loss
        elif fraction < 1 and not (cell.has_bursts or _may_lack_hosts(row)):
            spare_hosts = int((1 - fraction) * (row["nodes"] - 1))
            delayed = multicasts * scipy.special.bdtrc(spare_hosts, row["nodes"] - 1, copy_loss)
    return float(per_repair * min(delayed, Proportion(0, len(samples)).interval(level).high))


def _did_last_host_wait(row: Mapping[str, Any], samples_s: Floats) -> bool:
    """Returns whether the time to reach all hosts shows a timeout, which the time to reach some of
    them lacks. Without timeouts, the remaining hosts do not double the time."""
    to_all_s = row.get("seconds_to_all", {}).get("mean")
    if to_all_s is None:
        return True
    return bool(to_all_s >= 2 * samples_s.mean() + _SHORTEST_WAIT_S / len(samples_s))


def _may_lack_hosts(row: Mapping[str, Any]) -> bool:
    """Returns whether hosts may be dead or cut off, so that a percentile can spare fewer."""
    return bool(row.get("fault_kinds") or row.get("hosts_dead", {}).get("mean"))


def _never_repairs(cell: Conditions) -> bool:
    return cell.options.get("mode") == "fire_and_forget" or cell.options.get("repair") == "none"
