"""Metrics that only some protocols have: SRM, RMTP, and protocols with a buffer.

Missing for all others. Metrics of SRM are means over the losses of a run [Floyd et al. 1997], so
they are missing if nothing was lost.
"""

import pandas as pd

from agents.parts.buffer import AGE_AT_LOSS, INVERSIONS
from agents.protocols.pbbf import AWAKE
from agents.protocols.rmtp import RmtpData, RmtpRepair
from agents.protocols.srm import SrmData
from testbed.analysis.metrics import metric
from testbed.analysis.queries import message_types, notes
from testbed.analysis.queries.protocols import rmtp_repairs, rmtp_statuses, srm_losses
from testbed.records.tables import RunTables


@metric(unit="requests", needs=message_types.make_sent_condition(SrmData), better="less")
def requests_per_loss(tables: RunTables) -> pd.Series[float]:
    """SRM: requests for a lost multicast that are sent before any node backs off."""
    return srm_losses.average_per_run(tables, "requests")


@metric(unit="requests", needs=message_types.make_sent_condition(SrmData), better="less")
def request_peak(tables: RunTables) -> pd.Series[float]:
    """SRM: peak number of requests for a lost multicast within one network delay, before any
    backoff.

    The delay is that of the first copies, see `testbed.analysis.queries.protocols.srm_losses`.
    """
    return srm_losses.average_per_run(tables, "peak")


@metric(unit="requests", needs=message_types.make_sent_condition(SrmData), better="less")
def late_requests_per_loss(tables: RunTables) -> pd.Series[float]:
    """SRM: requests for a lost multicast that come more than 12 one-way delays after the first.

    If a repair takes long, backoff makes them fewer.
    """
    return srm_losses.average_per_run(tables, "late")


@metric(
    unit="ratio of multicasts",
    needs=message_types.make_sent_condition(SrmData),
    words="multicasts requested",
    head="multicasts requested",
)
def requested_ratio(tables: RunTables) -> pd.Series[float]:
    """SRM: fraction of the multicasts for which some node requested a repair."""
    shares = srm_losses.tabulate_multicasts(tables).groupby("run")["asked"].mean()
    return shares.reindex(tables.runs["run"]).astype(float)


@metric(unit="one-way delays", needs=message_types.make_sent_condition(SrmData), kind="time")
def request_delay(tables: RunTables) -> pd.Series[float]:
    """SRM: time from detecting a loss to sending the first request."""
    return srm_losses.average_per_run(tables, "delay")


@metric(unit="repairs", needs=message_types.make_sent_condition(SrmData), better="less")
def repairs_per_loss(tables: RunTables) -> pd.Series[float]:
    """SRM: repairs that are sent for a lost multicast."""
    return srm_losses.average_per_run(tables, "repairs")


@metric(
    unit="status messages per multicast",
    needs=message_types.make_sent_condition(RmtpData),
    head="status messages per multicast",
    words="status messages",
    kind="cost",
)
def status_per_message(tables: RunTables) -> pd.Series[float]:
    """RMTP: status messages in the whole network while the source sends.

    Missing for a single multicast, and for several sources.
    """
    return rmtp_statuses.count_per_multicast(tables, at_source=False)


@metric(
    unit="status messages per multicast",
    needs=message_types.make_sent_condition(RmtpData),
    head="status messages to the source per multicast",
    words="status messages to the source",
    kind="cost",
)
def source_status_per_message(tables: RunTables) -> pd.Series[float]:
    """RMTP: status messages that the source receives while it is sending.

    The others go to designated receivers [Paul et al. 1997]. Missing for a single multicast, and
    for several sources.
    """
    return rmtp_statuses.count_per_multicast(tables, at_source=True)


@metric(unit="share", needs=message_types.make_sent_condition(RmtpRepair))
def designated_repairs(tables: RunTables) -> pd.Series[float]:
    """RMTP: fraction of missing multicasts that the nearest designated receiver retransmitted.

    Missing if nothing was repaired.
    """
    return rmtp_repairs.compute_designated_share(tables)


@metric(unit="rounds", needs=notes.has_notes)
def age_at_loss(tables: RunTables) -> pd.Series[float]:
    """Buffers: mean age of a multicast when a full buffer discards it.

    [Rodrigues et al. 2003]. It counts all nodes, also those that had delivered the multicast. A
    multicast that is lost young has hardly spread. Missing if no buffer discarded anything.
    """
    return notes.average_notes(tables, AGE_AT_LOSS)


@metric(unit="rumors per packet", needs=notes.has_notes, better="less")
def priority_inversions(tables: RunTables) -> pd.Series[float]:
    """Buffers: rumors that were put in a packet although a higher-priority rumor was left out.

    A packet is what a node sends in one of its rounds, to all targets of that round.
    """
    return notes.average_notes(tables, INVERSIONS)


@metric(unit="ratio of time", needs=notes.has_notes, words="time awake", better="less")
def awake_ratio(tables: RunTables) -> pd.Series[float]:
    """PBBF: mean fraction of time that a node is awake."""
    return notes.average_notes(tables, AWAKE)
