"""Which reading of the counters ends a live multicast."""

from __future__ import annotations

from pathlib import Path
from types import SimpleNamespace
from unittest.mock import MagicMock

from testbed.live import monitor as monitoring


def test_a_reading_that_began_before_the_last_arrival_ends_no_run(monkeypatch, tmp_path: Path):
    clock = SimpleNamespace(now_ns=0)

    def read_slowly(with_totals: bool) -> SimpleNamespace:
        """Two packets cross the core at 110 ns, early in the second reading."""
        load = SimpleNamespace(core_packets=2 * (clock.now_ns > 110))
        clock.now_ns += 100
        return load

    monkeypatch.setattr(monitoring.Monitor, "_poll_session", lambda self: None)
    monkeypatch.setattr(monitoring, "Load", lambda load, *_: load)
    monkeypatch.setattr(monitoring, "FaultInjector", MagicMock())
    monkeypatch.setattr(monitoring, "Recorder", MagicMock())
    session = MagicMock(trace=tmp_path, collector=MagicMock(read=read_slowly, counts_by_run=False))
    session.graph.nodes, session.now_ns, session.virtual_clock_driver = (
        2,
        lambda: clock.now_ns,
        None,
    )
    start_command = SimpleNamespace(round_s=1.0, protocol="push", run=1)
    monitor = monitoring.Monitor(session, MagicMock(), start_command, MagicMock())
    run = monitoring.Run(
        start_command, None, 105, {0: 105, 1: 120}, monitor.alive, [*monitor.samples]
    )
    monitor.running.append(run)
    monitor.sample()
    monitor._close_complete_runs()
    assert run.core_packets(run.end) == 2
