"""Finds deliveries of multicasts that no node sent, which a receiver cannot detect on its own."""

import numpy as np
import pandas as pd
from numpy.typing import NDArray

from testbed.experiment.plan.void_reasons import FAILED, VoidReason

_NAME = ["run", "origin", "sequence"]


def flag_unsent(events: pd.DataFrame, deliveries: pd.DataFrame) -> NDArray[np.bool_]:
    """Returns a mask of the deliveries whose multicast nobody sent.

    A source names its multicast when it sends it, or else when it delivers it. If a source has not
    named one, every multicast with that origin counts. Runs without a recorded multicast are not
    checked: in some, every node holds one from the start.
    """
    rows = np.flatnonzero((events["event"] == "multicast").to_numpy())
    if not len(rows):
        return np.zeros(len(deliveries), bool)
    sent = {name: events[name].to_numpy()[rows].astype(np.int64) for name in (*_NAME, "host")}
    got = {name: deliveries[name].to_numpy().astype(np.int64) for name in (*_NAME, "host")}
    origins, sources = got["run"] << 32 | got["origin"], sent["run"] << 32 | sent["host"]
    nameless = sent["origin"] != sent["host"]
    own = (got["origin"] == got["host"]) & np.isin(origins, sources)
    places = np.unique(np.append(origins, sources), return_inverse=True)[1].astype(np.int64)
    names = places << 32 | np.append(got["sequence"], sent["sequence"]) & 0xFFFFFFFF
    delivered, named = names[: len(origins)], names[len(origins) :][~nameless]
    known = np.isin(delivered, np.append(named, delivered[own]))
    known |= np.isin(origins, sources[nameless])
    return ~known & np.isin(got["run"], sent["run"])


def find_void_reasons(events: pd.DataFrame) -> dict[int, VoidReason]:
    """Returns a void reason for each run in which a node delivers a multicast that nobody sent."""
    deliveries = events.loc[events["event"] == "deliver", [*_NAME, "host"]]
    first = deliveries[flag_unsent(events, deliveries)].drop_duplicates("run")
    return {
        int(run): VoidReason(
            f"node {host} delivers ({origin}, {sequence}), which nobody sent; deliver a "
            "multicast with the id that its source gave it",
            FAILED,
        )
        for run, origin, sequence, host in first.itertuples(index=False)
    }
