"""Whether the nodes of a replicated database agree at the end of a run.

Only correct nodes count, those that are up and connected then. Missing for protocols that keep no
replicas (`AGREES` in `agents.api`).
"""

import pandas as pd

from agents.parts.sessions import LOG
from agents.parts.write_log import TENTATIVES
from testbed.analysis.metrics import metric
from testbed.analysis.queries import notes
from testbed.analysis.queries.protocols import bit_flips, replica_agreement
from testbed.records.tables import RunTables


@metric(unit="states", needs=notes.has_notes, shown_in={"stream": 40}, better="less")
def different_states(tables: RunTables) -> pd.Series[float]:
    """Number of distinct final states among the replicas; 1 if all agree."""
    return replica_agreement.count_final_states(tables)


@metric(unit="orders", needs=notes.has_notes, better="less")
def different_orders(tables: RunTables) -> pd.Series[float]:
    """Number of distinct state sequences among the replicas; 1 if all apply the same order."""
    return replica_agreement.count_state_sequences(tables)


@metric(unit="updates", needs=notes.has_notes, better="less")
def log_length(tables: RunTables) -> pd.Series[float]:
    """Updates that a replica keeps in its log at the end, averaged over the replicas.

    Missing for protocols without such a log.
    """
    return replica_agreement.average_last_notes(tables, LOG)


@metric(unit="writes", needs=notes.has_notes, better="less")
def tentative_writes(tables: RunTables) -> pd.Series[float]:
    """Bayou: writes that are not committed at the end, averaged over the servers."""
    return replica_agreement.average_last_notes(tables, TENTATIVES)


@metric(unit="states")
def states_while_parted(tables: RunTables) -> pd.Series[float]:
    """Number of distinct states among the replicas when a partition ends.

    Missing for runs without a partition.
    """
    return replica_agreement.count_states_at_heal(tables)


@metric(
    unit="ratio of nodes",
    needs=notes.has_notes,
    words="outdated replicas",
    shown_in={"rounds": 40, "stream": 30},
    better="less",
)
def outdated(tables: RunTables) -> pd.Series[float]:
    """Fraction of the replicas that do not end in the state after the source's last update.

    Missing if several nodes wrote.
    """
    return replica_agreement.compute_outdated_share(tables)


@metric(unit="periods", needs=notes.has_notes, shown_as="round{s}")
def rounds_to_agreement(tables: RunTables) -> pd.Series[float]:
    """Time from the last update until all replicas agree permanently; infinite if they never do."""
    return replica_agreement.compute_rounds_to_agreement(tables)


@metric(unit="ratio of nodes", needs=bit_flips.has_flips, words="misled replicas", better="less")
def misled(tables: RunTables) -> pd.Series[float]:
    """Fraction of nodes that adopt wrong data after a bit flips at one node.

    Missing for runs without a fault `flip`, and if updates still spread when the bit flips.
    """
    return (
        bit_flips.compute_misled_shares(tables)
        .set_index("run")["misled"]
        .reindex(tables.runs["run"])
    )


@metric(unit="datagrams per node and period", needs=bit_flips.has_flips, kind="cost")
def data_after_flip(tables: RunTables) -> pd.Series[float]:
    """Data datagrams that a node sends after a bit flips at one node.

    Missing for runs without a fault `flip`.
    """
    return bit_flips.compute_data_rate_after_flip(tables)
