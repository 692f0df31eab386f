"""Estimates how much repairs of lost packets may add to a mean, if few runs contain one.

If loss is rare, a few runs of a protocol that retransmits often lose no packet. They then agree,
although the rare runs that wait for a timeout raise the true mean. The model assumes one repair per
run, and omits faults.
"""

from __future__ import annotations

import math
from collections.abc import Mapping
from typing import Any

import numpy as np
import scipy

from testbed.analysis import metrics
from testbed.analysis.metrics._registry import display, traits
from testbed.analysis.queries.cell_conditions import Conditions
from testbed.analysis.stats.estimates import Floats, Proportion
from testbed.analysis.summaries._protocol_facts import get_facts, has_independent_copies
from testbed.experiment._path_ranges import LOSS_RATIO, compute_path_range
from topologies.parts import _effects

_SHORTEST_WAIT_S = 0.2
"""The minimum retransmission timeout of Linux's TCP and of the built-in protocols."""
_AGREEMENT = 0.1
"""Runs agree if they differ by at most this fraction of the range of all runs."""
_TCP_WAIT_S = 1.0
"""TCP's timeout before the first round-trip time has been measured [RFC 6298]."""
_UNKNOWN_WAIT = 40.0
"""An unknown wait is this many rounds, as in the default time limit, and at least as many seconds.
The run's own limit is not used, because a short one would make a false claim hold."""


def estimate_increase(
    metric: str, row: Mapping[str, Any], samples: Floats, level: float, cell: Conditions
) -> tuple[float, dict[str, float]]:
    """Returns the amount in the metric's unit, and the entry's `unseen_repair`. That is empty if
    the runs show a repair, or almost certainly lost a packet for which no host had to wait."""
    own_wait_s = get_facts(cell).repair_wait_s(cell.options)
    if own_wait_s == 0 and not cell.over_tcp:
        return 0.0, {}
    loss_ratio = _compute_highest_loss(cell)
    may_overflow = cell.may_overflow and not cell.skips_idle_time  # virtual time has no queues
    if not (0 < loss_ratio < 1 or may_overflow):
        return 0.0, {}
    packets_to_loss = _count_packets_to_loss(loss_ratio, level, cell)
    fraction = row.get("reach_shares", {}).get(metric, traits(metric).waits_for)
    later_hosts_waited = False
    if fraction:
        unit_s = 1.0 if metrics.load(metric).UNIT == "seconds" else row["round_s"]
        wait_s = _TCP_WAIT_S if cell.over_tcp else own_wait_s
        if wait_s is None or cell.has_bursts:
            wait_s = max(wait_s or 0, _UNKNOWN_WAIT * max(1, row["round_s"]))
        size = wait_s / unit_s
        messages = (row.get("traffic", {}).get("mean") or 0) * row["nodes"]
        # Half of the messages may be acknowledgements.
        lost_some = len(samples) * messages / 2 >= packets_to_loss
        has_repair = _shows_repair(samples * unit_s, row["round_s"], cell, lost_some=lost_some)
        if fraction < 1 and np.ptp(samples) * unit_s < _SHORTEST_WAIT_S:
            later_hosts_waited = _did_last_host_wait(row, samples * unit_s)
    elif display(metric).cost and own_wait_s != 0:  # TCP's repairs are no messages
        size = float(samples[0])  # at worst, the whole multicast is sent again
        has_repair = bool(np.ptp(samples))
    else:
        return 0.0, {}
    multicasts = row.get("multicasts_sent", {}).get("mean") or 1
    receivers = max(1, row["nodes"] - 1)
    # Unless every receiver has this loss, it may affect only one copy of each multicast.
    affects_all = cell.loses_only_at_receivers and cell.uniform_loss and not cell.corrupts
    exposed = multicasts * (receivers if affects_all else 1)
    # With bursts, the rare long ones dominate the mean, and runs with a few losses lack them.
    is_lasting = cell.has_bursts or later_hosts_waited or math.isinf(packets_to_loss)
    runs = 0 if is_lasting else math.ceil(packets_to_loss / exposed)
    observed = _count_rare_repairs(samples, level)
    if has_repair or len(samples) >= runs > 0:
        return observed, {}
    copy_loss = 1 - (1 - loss_ratio) ** cell.packets_a_message
    # Each copy has an acknowledgement.
    delayed = 1 - ((1 - copy_loss) * (1 - loss_ratio)) ** (multicasts * receivers)
    if may_overflow:  # how often a queue is full is unknown
        delayed = 1.0
    elif has_independent_copies(cell):
        if traits(metric).mean_over == "deliveries":
            delayed = 2 * copy_loss
        elif 0 < fraction < 1:
            delayed = scipy.special.bdtrc(int((1 - fraction) * receivers), receivers, copy_loss)
    unseen = Proportion(0, len(samples)).interval(level).high
    assumed = float(size * min(delayed, unseen))
    if cell.has_bursts and observed > assumed:
        return observed, {}
    return assumed, {"size": size, "runs": runs}


def _compute_highest_loss(cell: Conditions) -> float:
    """Returns the highest loss on a path, with all impairments that lose a fraction of packets."""
    if _effects.list_used_fields(cell.impairments, "loses") in ([], ["loss_ratio"]):
        return cell.path_loss[1]  # this avoids building the network
    of_all_causes = LOSS_RATIO._replace(of_link=_effects.compute_loss_ratio)
    return compute_path_range(cell.graph, of_all_causes)[1]


def _count_packets_to_loss(loss_ratio: float, level: float, cell: Conditions) -> float:
    """Returns how many packets almost certainly include a lost one; infinite if that is unknown."""
    if not 0 < loss_ratio < 1:
        return math.inf
    burst_packets = max(each.burst_packets or 1 for each in cell.impairments)
    return math.log((1 - level) / 2) / math.log1p(-loss_ratio / burst_packets)


def _count_rare_repairs(samples: Floats, level: float) -> float:
    """Returns the increase if most runs agree, and the others are as frequent as their binomial
    interval allows. Student's interval is too narrow for a few outliers."""
    repairs = _find_outliers(samples)
    if not len(repairs):
        return 0.0
    share = Proportion(len(repairs), len(samples))
    return float(repairs.mean() * (share.interval(level).high - share.value))


def _find_outliers(samples: Floats) -> Floats:
    """Returns by how much the other runs exceed the lowest one, if most runs agree with it."""
    excess = samples - samples.min()
    outliers: Floats = excess[excess > _AGREEMENT * excess.max()]
    return outliers if len(outliers) < len(samples) / 2 else np.empty(0)


def _shows_repair(samples_s: Floats, round_s: float, cell: Conditions, *, lost_some: bool) -> bool:
    """Returns whether the times differ by as much as a repair takes. Without timers, a protocol can
    repair only in a later round. With timers, a burst may cost one timeout or many, so a repair
    says little about the next one. Jitter and the phase of a round also spread the times, but
    evenly. So an even spread counts only if the runs almost certainly `lost_some` messages."""
    spread_s = np.ptp(samples_s)
    if cell.defines_on_timer:
        is_enough = spread_s >= _SHORTEST_WAIT_S and not cell.has_bursts
    else:
        is_enough = spread_s >= round_s / 2
        if is_enough and (cell.timing == "sync" or spread_s >= round_s):
            return True
    return bool(is_enough and (lost_some or len(_find_outliers(samples_s))))


def _did_last_host_wait(row: Mapping[str, Any], samples_s: Floats) -> bool:
    """Returns whether the time to reach all hosts shows a timeout, which the time to reach some of
    them lacks. Without timeouts, the remaining hosts do not double the time."""
    to_all_s = row.get("seconds_to_all", {}).get("mean")
    if to_all_s is None:
        return True
    return bool(to_all_s >= 2 * samples_s.mean() + _SHORTEST_WAIT_S / len(samples_s))
