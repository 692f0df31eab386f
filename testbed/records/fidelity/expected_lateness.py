"""Identifies lateness and failed sends that a fault caused, which do not make a run void.

A node that was stopped begins its rounds late and finds a full queue. A restarted node starts late.
`health` ignores events that were due at such a node during the fault, and sends of a node whose
link is down. All other events count, at this node and at all others. So a run is still voided if
the machine cannot keep up.
"""

import errno
from collections.abc import Mapping, Sequence
from typing import NamedTuple

import numpy as np
import pandas as pd

GATED = ("start", "tick", "receive", "duplicate")
NO_WAY_OUT = (errno.ENETUNREACH, errno.ENETDOWN, errno.EHOSTUNREACH)


class Window(NamedTuple):
    """A time in which a fault delayed a node, including the time to catch up. Monotonic, in
    nanoseconds."""

    node: int
    from_ns: int
    until_ns: int


def without_expected_lateness(
    events: pd.DataFrame,
    runs: pd.DataFrame,
    windows: Mapping[int, Sequence[Window]],
    unplugged: Mapping[int, frozenset[int]],
) -> pd.DataFrame:
    """Returns the events that `health` must judge. Events that were due at a node in one of its
    windows are left out, and so are sends that failed because a fault had taken the node's link
    down.

    `windows` and the nodes `unplugged` are by run; `events.time_ns` counts from the run's start,
    `runs.start_ns` says when that was. The lateness of an event is its `value`.
    """
    held: dict[tuple[int, int], list[Window]] = {}
    for run, its_windows in windows.items():
        for window in its_windows:
            held.setdefault((run, window.node), []).append(window)
    keep = np.ones(len(events), dtype=bool)
    # The time does not matter: these errors only happen while the link is down.
    stuck = ((events["event"] == "drop") & events["value"].isin(NO_WAY_OUT)).to_numpy()
    keep[stuck] = [
        host not in unplugged.get(run, ())
        for run, host in zip(events["run"][stuck], events["host"][stuck], strict=True)
    ]
    concerned = events["run"].isin({run for run, _ in held}) & events["event"].isin(GATED)
    start_ns = dict(zip(runs["run"], runs["start_ns"], strict=True))
    place = np.arange(len(events))
    for key, group in events[concerned].assign(place=place[concerned]).groupby(["run", "host"]):
        run, host = (int(str(each)) for each in key)
        due_ns = group["time_ns"].to_numpy() - group["value"].to_numpy() + start_ns[run]
        excused = np.zeros(len(group), dtype=bool)
        for window in held.get((run, host), ()):
            excused |= (due_ns >= window.from_ns) & (due_ns <= window.until_ns)
        keep[group["place"].to_numpy()] &= ~excused
    return events if keep.all() else events[keep]
