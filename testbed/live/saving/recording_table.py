"""Builds the table `recording`, which has each router's load over time in a live network.

Each call of `start_gossip` has one `Recording`: periodic readings of the routers' counters, and the
changes made to the network. The manifest lists these calls under "gossips", and the table's column
`gossip` numbers them. If a call's results are saved again, it keeps its number, and its rows are
replaced.
"""

from collections.abc import Sequence
from typing import Any

lazy import numpy as np
lazy import pandas as pd

lazy from testbed.live.measuring.recorder import Recording
lazy from testbed.live.saving.measurement import Measurement
lazy from testbed.records import load_series
lazy from testbed.records.tables import ROUTER_TRAFFIC_COLUMNS, RunTables


def merge_recordings(
    stored: RunTables | None, measurements: Sequence[Measurement]
) -> tuple[list[dict[str, Any]], pd.DataFrame | None]:
    """Adds the recordings of `measurements` to the `stored` result, if there is one. Returns the
    manifest's list "gossips", and the table, which is None if it has no rows."""
    earlier = stored.manifest["script"]["gossips"] if stored else ()
    entries = {entry["id"]: {**entry} for entry in earlier}
    recordings = {each.gossip_id: each.recording for each in measurements if each.recording}
    frames = []
    for gossip_id, recording in recordings.items():
        entry = entries.setdefault(gossip_id, {"id": gossip_id, "gossip": len(entries) + 1})
        entry["changes"], entry["late"] = _list_changes(recording), bool(recording.lateness)
        frames.append(_make_rows(entry["gossip"], recording))
    if stored:
        replaced = [entries[gossip_id]["gossip"] for gossip_id in recordings]
        frames.append(stored.recording[~stored.recording["gossip"].isin(replaced)])
    frames = [frame for frame in frames if len(frame)]
    table = pd.concat(frames).sort_values("gossip", kind="stable") if frames else None
    return [*entries.values()], table


def _list_changes(recording: Recording) -> list[dict[str, Any]]:
    """Returns a manifest entry for each change of the network. A change from before the first
    reading, such as a link that was already down, has time 0."""
    start_ns, entries = recording.readings[0].time_ns, []
    for change in sorted(recording.changes, key=lambda change: change.time_ns):
        time_ns = max(0, change.time_ns - start_ns)
        entries.append({"time_ns": time_ns, "kind": change.kind, "text": change.description})
    return entries


def _make_rows(gossip: int, recording: Recording) -> pd.DataFrame:
    start_ns = recording.readings[0].time_ns
    times_ns = [reading.time_ns - start_ns for reading in recording.readings]
    totals = np.stack([reading.totals for reading in recording.readings])
    of_core = ["core_packets", "core_bytes"]
    names = [*ROUTER_TRAFFIC_COLUMNS, *of_core]
    columns = load_series.subtract_totals(recording.levels, times_ns, totals, names)
    rows = pd.DataFrame({"gossip": gossip, **columns}).astype({"level": "Int64"})
    if not recording.has_core:
        rows[["level_packets", "level_bytes", *of_core]] = np.nan
    return rows
