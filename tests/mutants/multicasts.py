"""SRM and Bimodal Multicast with something wrong, and the numbers of requests, seconds and nodes
that must give it away."""

from __future__ import annotations

import math
from dataclasses import replace
from typing import Any

import numpy as np

from agents.api import Message, Send
from agents.parts import delay_estimates, rmtp_tree, srm_timers
from agents.protocols import pbcast, srm
from testbed.analysis.stats import estimates
from testbed.analysis.theory import pbcast as theory
from tests.mutants.patching import put, wrapped
from tests.unit.agents.protocols.test_srm import WINDOWS, adapting
from tests.unit.testbed.simulator.events.test_recovery import (
    D_MS,
    LEAST_P,
    pbcast_ends,
    srm_star_of,
)


def star_of_srm() -> str:
    """Requests for a packet that all lose, and the time to the first, against their formulas."""
    wrong = []
    for name, (mean, truth) in srm_star_of(nodes=16, c2=2.0, seeds=5).items():
        low, high = mean.interval(1 - LEAST_P)
        if not low <= truth <= high:
            wrong.append(f"{name} {mean.value:.2f}, not {truth:.2f}")
    return "; ".join(wrong)


def windows_of_srm() -> str:
    """How adaptive timers move after six losses of which everything is known."""
    found = adapting()
    return "" if found == WINDOWS else f"{found}, not {WINDOWS}"


def deliveries_of_pbcast() -> str:
    """How many of 12 nodes get a multicast, against the exact distribution, by a G-test."""
    nodes, rounds, loss = 12, 3, 0.3
    ends = pbcast_ends(nodes, rounds, loss)
    exact = theory.delivery_distribution(nodes, rounds, loss_ratio=loss)
    p = estimates.g_test(np.bincount(ends, minlength=nodes + 1)[1:], exact[1:])
    return f"p = {p:.1g}" if p < LEAST_P else ""


def _half_the_window(true: Any) -> Any:
    def draw(self: Any, rng: Any, *given: Any) -> float:
        self.width, width = self.width / 2, self.width
        drawn: float = true(self, rng, *given)
        self.width = width
        return drawn

    return draw


def _a_distance_early(true: Any) -> Any:
    return lambda self, rng, distance, *given: true(self, rng, distance, *given) - distance / 2


def _never_heeds(true: Any) -> Any:
    def make(self: Any, since: float) -> None:
        true(self, since)
        self.ignore_until = math.inf

    return make


def _never_the_closest(true: Any) -> Any:
    def sent(self: Any) -> None:
        true(self)
        self._closest = False

    return sent


def _the_closest_for_good(true: Any) -> Any:
    def duplicate(self: Any, *given: Any) -> None:
        closest = self._closest
        true(self, *given)
        self._closest |= closest

    return duplicate


def _as_if_first(true: Any) -> Any:
    def heed(self: Any, heard: Message, *given: Any) -> Any:
        first = srm.SrmRequest(heard.origin, heard.sequence, heard.hop, 0, heard.body)
        return true(self, first, *given)

    return heed


def _from_zero(before: float | None, sample: float) -> float:
    return (before or 0.0) + srm_timers.WEIGHT * (sample - (before or 0.0))


def _a_round_longer(true: Any) -> Any:
    return lambda self, hop, payload, born, since: true(self, hop, payload, born, since + 1)


def _one_more(true: Any) -> Any:
    return lambda self: [*true(self), *self._draw_other_nodes(1)]


def _to_the_next(true: Any) -> Any:
    def repair(self: Any, *given: Any) -> Any:
        neighbour = (self.view.me + 1) % self.view.nodes
        return [
            replace(done, to=neighbour) if isinstance(done, Send) else done
            for done in true(self, *given)
        ]

    return repair


MULTICASTS = (
    (
        "RMTP has no designated receivers: all report to the source",
        "C15, RMTP",
        put(rmtp_tree, "find_designated_receiver", lambda group, source: source),
    ),
    (
        "SRM sends its repairs to one node",
        "C15, SRM",
        wrapped(srm.Srm, "_send_repair", _to_the_next),
    ),
    (
        "SRM draws its timers from half of the window",
        "SRM star",
        wrapped(srm_timers.Window, "draw", _half_the_window),
    ),
    (
        "SRM asks half a distance too early",
        "SRM star",
        wrapped(srm_timers.Window, "draw", _a_distance_early),
    ),
    (
        "SRM ignores the requests of other nodes",
        "SRM star",
        wrapped(srm.Missing, "__init__", _never_heeds),
    ),
    (
        "SRM takes the round trip for the distance",
        "SRM star",
        put(delay_estimates.DelayEstimates, "to", lambda self, peer: D_MS / 500),
    ),
    (
        "in SRM, the node that asks first does not count as the closest",
        "SRM windows",
        wrapped(srm_timers.AdaptiveWindow, "sent", _never_the_closest),
    ),
    (
        "in SRM, a node stays the closest although another one is as near",
        "SRM windows",
        wrapped(srm_timers.AdaptiveWindow, "duplicate", _the_closest_for_good),
    ),
    (
        "SRM counts repeated requests as duplicates",
        "SRM windows",
        wrapped(srm.Srm, "_handle_request", _as_if_first),
    ),
    (
        "SRM's averages start at zero",
        "SRM windows",
        put(srm_timers, "_update_average", _from_zero),
    ),
    (
        "pbcast keeps a multicast a round too long",
        "pbcast",
        wrapped(pbcast.Kept, "__init__", _a_round_longer),
    ),
    (
        "pbcast sends its digest to one node too many",
        "pbcast",
        wrapped(pbcast.Pbcast, "_draw_targets", _one_more),
    ),
    (
        "pbcast never answers",
        "pbcast",
        put(pbcast.Pbcast, "_retransmit_copies", lambda self, names, sender: iter(())),
    ),
)
