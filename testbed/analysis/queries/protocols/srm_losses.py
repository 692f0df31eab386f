"""The cost of each loss in SRM: requests, their peak, repairs and delay.

A *loss* is a multicast that a node requested again. SRM draws new timers for each loss, so the
losses of one run are as independent as those of several runs. The one-way delay is the median time
of the first copies in a run, as measured, not as configured.
"""

from collections.abc import Sequence
from typing import Any

import numpy as np
import pandas as pd
from numpy.typing import NDArray

from agents.protocols.srm import SrmData, SrmRepair, SrmRequest
from testbed.analysis.queries import message_types, notes
from testbed.records.tables import RunTables, cached_frame

NAME = ["run", "origin", "sequence"]
COLUMNS = [*NAME, "missed", "requests", "late", "peak", "repairs", "delay"]
PROTOCOL = "srm"
KINDS = (SrmData, SrmRequest, SrmRepair)
LATE = 12.0
"""Number of delays after which a request can only come from a second backoff or a later one. All
timers of the first backoff have fired by then."""
DELAY = "request_delay"


@cached_frame
def tabulate_losses(tables: RunTables) -> pd.DataFrame:
    """Returns a row for each multicast for which an SRM node requested a repair.

    `missed` counts the nodes that did not get the first copy. `requests` counts the requests before
    any backoff, and `peak` is the most of them within one delay. `late` counts the requests that
    came more than `LATE` delays after the first. `delay` is the time from when a node noticed the
    loss until it sent the first request.
    """
    events = _select_srm_events(tables)
    if events.empty:
        return pd.DataFrame(columns=COLUMNS, dtype=float)
    data, requesting, repairing = (message_types.find_type_numbers(tables, kind) for kind in KINDS)
    sent = events[events["event"] == "send"]
    asked = sent[sent["type"].isin(requesting)]
    heard = _time_first_copies(events, sent, data)
    one_way_ns = heard.groupby("run")["took_ns"].median().to_dict()
    nodes = dict(zip(tables.runs["run"], tables.runs["nodes"], strict=True))
    copies = heard.groupby(NAME).size().to_dict()
    repairs = sent[sent["type"].isin(repairing)].groupby(NAME).size().to_dict()
    delays = _read_request_delays(events)
    rows = []
    time_ns, hosts, rounds = (asked[name].to_numpy() for name in ("time_ns", "host", "round"))
    by_loss: dict[Any, Any] = asked.groupby(NAME).indices
    for name, requests in sorted(by_loss.items()):
        run, origin, sequence = map(int, name)
        first = requests[rounds[requests] == 0]
        first = first[time_ns[first].argsort()]
        times = time_ns[first]
        late_ns = LATE * one_way_ns.get(run, np.nan)
        began = (run, int(hosts[first[0]]), int(times[0])) if len(first) else (run, -1, 0)
        rows.append(
            (
                *(run, origin, sequence),
                nodes[run] - 1 - copies.get(name, 0),
                len(first),
                int((time_ns[requests] > time_ns[requests].min() + late_ns).sum()),
                count_most_within(times, one_way_ns.get(run, np.nan)),
                repairs.get(name, 0),
                delays.get(began, np.nan),
            )
        )
    return pd.DataFrame(rows, columns=COLUMNS)


def tabulate_multicasts(tables: RunTables) -> pd.DataFrame:
    """Returns a row for each multicast. Its columns are run, origin and sequence; `asked`, 1 if a
    node requested a repair; `heard`, how often any node received a request or a repair; and
    `listeners`, the mean number of receivers of one request or repair (NaN if none was sent)."""
    events = _select_srm_events(tables)
    if events.empty:
        return pd.DataFrame(columns=[*NAME, "asked", "heard", "listeners"], dtype=float)
    data, requesting, repairing = (message_types.find_type_numbers(tables, kind) for kind in KINDS)
    sent = events[events["event"] == "send"]
    rows = sent[sent["type"].isin(data)][NAME].drop_duplicates()
    asked = sent[sent["type"].isin(requesting)].groupby(NAME).size()
    received = events[events["event"].isin(["receive", "duplicate"])]
    heard = received[received["type"].isin([*requesting, *repairing])].groupby(NAME).size()
    answers = sent[sent["type"].isin([*requesting, *repairing])].groupby(NAME).size()
    names = pd.MultiIndex.from_frame(rows)
    return rows.assign(
        asked=names.isin(asked.index).astype(float),
        heard=heard.reindex(names, fill_value=0).to_numpy(dtype=float),
        listeners=(heard.reindex(answers.index, fill_value=0) / answers).reindex(names).to_numpy(),
    )


def count_most_within(times: NDArray[np.int64], stretch: float) -> float:
    """Returns the largest number of these sorted times within any interval of this length; NaN if
    the length is NaN."""
    if np.isnan(stretch):
        return float("nan")
    until = np.searchsorted(times, times + stretch, side="right")
    return float((until - np.arange(len(times))).max(initial=0))


def average_per_run(tables: RunTables, column: str) -> pd.Series[float]:
    """Returns the mean of a column over the losses of each run; NaN if a run has none."""
    means = tabulate_losses(tables).groupby("run")[column].mean()
    return means.reindex(tables.runs["run"]).astype(float)


def list_request_times(tables: RunTables, loss: Sequence[int]) -> NDArray[np.float64]:
    """Returns the times of the requests for one loss, in one-way delays since the first request.
    `loss` is (run, origin, sequence)."""
    run, origin, sequence = loss
    events = tables.events[tables.events["run"] == run]
    sent = events[events["event"] == "send"]
    one_way_ns = _time_first_copies(events, sent, message_types.find_type_numbers(tables, SrmData))[
        "took_ns"
    ].median()
    requests = sent["type"].isin(message_types.find_type_numbers(tables, SrmRequest))
    selected = requests & (sent["sequence"] == sequence)
    times = sent[selected & (sent["origin"] == origin)]["time_ns"]
    return np.asarray((times - times.min()) / one_way_ns, dtype=float)


def _select_srm_events(tables: RunTables) -> pd.DataFrame:
    """Returns the events of runs in which SRM's first copies were sent."""
    events = tables.events
    runs = events.loc[
        events["type"].isin(message_types.find_type_numbers(tables, SrmData)), "run"
    ].unique()
    return events[events["run"].isin(runs)]


def _time_first_copies(
    events: pd.DataFrame, sent: pd.DataFrame, kinds: Sequence[int]
) -> pd.DataFrame:
    """Returns each receipt of a message of these types, with its run, origin, sequence, and its
    delay in `took_ns`."""
    data = sent[sent["type"].isin(kinds)][[*NAME, "time_ns"]]
    received = events["event"].isin(["receive", "duplicate"]) & events["type"].isin(kinds)
    heard = events[received][[*NAME, "time_ns"]].merge(data, on=NAME, suffixes=("", "_sent"))
    return heard.assign(took_ns=heard["time_ns"] - heard["time_ns_sent"])


def _read_request_delays(events: pd.DataFrame) -> dict[tuple[int, int, int], float]:
    """Returns the delay of each first request, which SRM notes, by run, host and time."""
    delays = notes.named(events, DELAY)
    keys = zip(delays["run"], delays["host"], delays["time_ns"], strict=True)
    return dict(zip(keys, delays["value"].astype(float), strict=True))
