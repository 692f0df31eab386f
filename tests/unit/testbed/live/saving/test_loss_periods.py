"""Which drops of a running network belong to which period."""

from __future__ import annotations

import time
from types import SimpleNamespace

from testbed.live.link_losses import DirectionLoss
from testbed.live.saving import loss_periods


def test_a_period_has_the_growth_of_each_links_own_counts(monkeypatch) -> None:
    # The links differ from the first in the sender, in the receiver, and not at all.
    ends = [("r0", "h1"), ("r1", "h1"), ("r0", "h2"), ("r0", "h1")]
    readings = [
        [(0.1, 1, 10), (0.1, 2, 20), (0.1, 3, 30), (0.1, 4, 40)],
        [(0.1, 2, 15), (0.1, 4, 26), (0.1, 6, 37), (0.1, 8, 48)],
        # The second link has a new loss, and the counts of the third have restarted.
        [(0.1, 3, 20), (0.5, 50, 100), (0.1, 1, 9), (0.1, 9, 50)],
    ]
    links = SimpleNamespace(net=SimpleNamespace(graph=None))
    periods = loss_periods.LossPeriods(links, {"h1", "h2"}, time.monotonic_ns)
    for reading in readings:
        directions = [
            DirectionLoss(*pair, ratio, "nftables", (dropped, offered))
            for pair, (ratio, dropped, offered) in zip(ends, reading, strict=True)
        ]
        monkeypatch.setattr(loss_periods, "list_shaped_directions", lambda _, now=directions: now)
        periods.end_period()
    first, second = periods.select(0, 2**63)
    assert [link.counts for link in first.links] == [(1, 5), (2, 6), (3, 7), (4, 8)]
    assert [link.counts for link in second.links] == [(1, 5), (50, 100), (1, 9), (1, 2)]
    assert periods.select(first.until_ns, 2**63) == [second]
