"""Compares runs of Bimodal Multicast with the exact distribution of the number of nodes reached.

Only runs count that `testbed.analysis.theory.pbcast` models: synchronous rounds, the same age at
all nodes, gossip among all nodes, no limit on retransmissions, and equal loss for all receivers and
for all senders.
"""

from collections.abc import Mapping
from dataclasses import dataclass
from typing import Any

import numpy as np
import pandas as pd
from numpy.typing import NDArray

from testbed.analysis.queries import cell_conditions
from testbed.analysis.queries.conditions import Conditions
from testbed.analysis.stats import estimates
from testbed.analysis.theory import pbcast
from testbed.records.tables import RunTables
from testbed.verdicts import assumptions as assume

Floats = NDArray[np.float64]
PROTOCOL = "pbcast"
OPTIONS = frozenset(
    {"buffer_rounds", "fan_out", "first_phase", "independent_rounds", "multicast_after"}
    | {"neighbours", "retransmission_limit"}
)
"""The options on which the exact distribution depends."""


@dataclass(frozen=True)
class Histogram:
    """The runs of one cell: how many nodes each multicast reached, and the expected numbers."""

    cell: Mapping[str, Any]
    """The cell's entry in the manifest."""
    runs: pd.DataFrame
    """All runs, including voided ones. The counts leave out voided runs."""
    loss_ratio: float
    """The loss on the way into each receiver."""
    send_loss_ratio: float
    """The loss on the way out of each sender."""
    counts: NDArray[np.int64]
    """The number of multicasts that reached 0, 1, ... nodes, counting the source."""
    exact: Floats
    """The probabilities of these numbers of nodes."""

    @property
    def nodes(self) -> int:
        return len(self.exact) - 1

    @property
    def multicasts(self) -> int:
        return int(self.counts.sum())

    @property
    def p(self) -> float:
        """The p-value of a G-test of the counts against the exact distribution."""
        return estimates.g_test(self.counts[1:], self.exact[1:])


def make_histograms(tables: RunTables, protocol: str = PROTOCOL) -> list[Histogram]:
    """Returns a histogram for each cell of the protocol that the theory models and that has a
    healthy run."""
    reached = tables.deliveries.groupby("run")["host"].nunique()
    results = []
    for cell in tables.manifest["experiment"].get("cells", ()):
        runs = tables.runs[tables.runs["cell"] == cell["index"]]
        healthy = runs.loc[~runs["voided"].astype(bool), "run"]
        conditions = cell_conditions.read_conditions(tables)[cell["index"]]
        if len(healthy) and _is_modelled(cell, protocol) and assume.hold(REQUIRES, [conditions]):
            host = conditions.graph.hosts[0]
            losses = host.receive.loss_ratio, host.send.loss_ratio
            of_each = reached.reindex(healthy).fillna(0).astype(int)
            counts = np.bincount(of_each, minlength=cell["nodes"] + 1)
            results.append(
                Histogram(cell, runs, *losses, counts, _compute_exact_distribution(cell, *losses))
            )
    return results


def _compute_exact_distribution(
    cell: Mapping[str, Any], loss_ratio: float, send_loss_ratio: float
) -> Floats:
    options = cell["options"]
    return pbcast.delivery_distribution(
        cell["nodes"],
        options["buffer_rounds"],
        fan_out=options["fan_out"],
        loss_ratio=loss_ratio,
        send_loss_ratio=send_loss_ratio,
        shared_loss_ratio=0.0 if options["first_phase"] == "multicast" else 1.0,
    )


def _is_modelled(cell: Mapping[str, Any], protocol: str) -> bool:
    options = cell["options"]
    return bool(
        cell["protocol"] == protocol
        # The model may not describe a user's replacement that lacks any of these options.
        and options.keys() >= OPTIONS
        and cell["run"]["kind"] == "dissemination"
        and cell["run"]["sources"] != "all"
        and not (options["neighbours"] or options["multicast_after"])
    )


def _has_equal_loss_only_at_hosts(cell: Conditions) -> bool:
    graph = cell.graph
    ends = {(host.receive.loss_ratio, host.send.loss_ratio) for host in graph.hosts}
    return len(ends) == 1 and not any(
        each.up.loss_ratio or each.down.loss_ratio for each in graph.links
    )


REQUIRES = (
    assume.SYNC_TIMING,
    assume.setting("independent_rounds", False),
    assume.setting("retransmission_limit", 0),
    assume.NO_FAULTS,
    assume.Assumption(
        "only the hosts' links lose packets, all at the same rate", _has_equal_loss_only_at_hosts
    ),
    *(assume.NO_BURSTS, assume.NO_CORRUPTION, assume.NO_DUPLICATES, assume.ONE_PACKET),
    *(assume.WIRED, *assume.INSTANT),
    assume.Assumption(
        "a run lasts longer than nodes keep a multicast",
        lambda cell: cell.run.horizon_rounds > cell.options.get("buffer_rounds", 0),
    ),
)
"""What the exact distribution assumes."""
