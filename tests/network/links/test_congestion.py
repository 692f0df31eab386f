"""Emulated routers count no more packets than the link before them can carry."""

from __future__ import annotations

from pathlib import Path

import pytest

import testbed
from tests.network.steady_load import FRAME_BITS, write_experiment

pytestmark = [pytest.mark.long, pytest.mark.network]


def test_the_core_load_is_limited_by_the_rate_of_its_link(tmp_path: Path) -> None:
    path = write_experiment(tmp_path, "r0-r1 rate_mbit=0.2")
    result = testbed.run(str(path), seed=1, results=tmp_path, plots=False)
    runs, routers = result.tables.valid_runs(), result.routers.set_index("router")
    capacity = 0.2e6 * (runs["stop_ns"] - runs["start_ns"]).mean() / 1e9 / FRAME_BITS
    assert routers["packets_per_run"]["r0"] == pytest.approx(capacity, rel=0.2)
    assert routers["packets_per_run"]["r1"] > 3 * capacity
    (line,) = (note for note in result.notes if "congest" in note)
    assert line.startswith("congestion: the link r1 -> r0 was offered")


@pytest.mark.thorough
def test_the_core_load_omits_each_runs_backlog_at_the_senders(tmp_path: Path) -> None:
    """Each informed host offers twice what its link carries."""
    settings = {"protocols": "push", "nodes": 8, "fan_out": 6, "round_s": 0.5, "repeats": 2}
    settings |= {"access": "rate_mbit=0.06", "payload_bytes": 1200, "linger_rounds": 2}
    result = testbed.run("latency", seed=1, results=tmp_path, plots=False, **settings)
    events, counted = result.tables.events, result.tables.batches.groupby("batch")["core_packets"]
    runs = result.tables.valid_runs()
    assert len(runs) == 2
    for run, packets in zip(runs.itertuples(), counted.sum(), strict=True):
        sends = events[(events["run"] == run.run) & (events["event"] == "send")]
        end_ns = run.stop_ns - run.start_ns
        carried = 0
        for host, own in sends.sort_values("time_ns", kind="stable").groupby("host"):
            free_ns = 0.0
            for send in own.itertuples():
                free_ns = max(free_ns, send.time_ns) + (send.bytes + 42) * 8 / 0.06e6 * 1e9
                carried += free_ns <= end_ns and (host < 4) != (send.peer < 4)
        assert packets == pytest.approx(carried, abs=8)  # one per host may be on its link
