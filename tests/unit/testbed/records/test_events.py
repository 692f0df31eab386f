"""From the agents' traces to the table of events."""

from __future__ import annotations

from pathlib import Path

import pandas as pd

from agents.trace import Event, Trace
from testbed.records.events import read_events


def test_times_count_from_the_start_of_their_own_run(tmp_path: Path) -> None:
    trace = Trace(tmp_path / "0.trace")
    trace.write(Event.deliver, 1, 1_005)
    trace.write(Event.deliver, 2, 2_007)
    runs = pd.DataFrame({"run": [1, 2], "start_ns": [1_000, 2_000]})
    events, _ = read_events(tmp_path, runs)
    assert events[["run", "time_ns"]].to_numpy().tolist() == [[1, 5], [2, 7]]
