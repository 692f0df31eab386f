"""Runs do not share links that have a state, unless the user asks for it."""

from __future__ import annotations

from pathlib import Path

import pytest

from testbed import experiment
from testbed.errors import Notice
from testbed.experiment.plan import link_state
from testbed.experiment.plan.run_records import compute_concurrency


def at_once(*settings: str, name: str = "latency") -> int:
    loaded = experiment.load(name, settings=["nodes=8", "loss_ratio=0.3", *settings])
    return compute_concurrency(loaded.cells[0], 1.0)


@pytest.mark.parametrize(
    ("setting", "state"),
    [
        ("access=burst_packets=10", "bursts of loss"),
        ("core=delay_ms=9,jitter_ms=2,jitter_correlation=0.5", "correlated jitter"),
        ("access_up=rate_mbit=1", "rates"),
        ("core=delay_ms=9,queue_packets=2", "queues"),
    ],
)
def test_auto_is_one_run_and_a_larger_number_gets_a_warning(setting: str, state: str) -> None:
    assert at_once(setting) == 1
    with pytest.warns(Notice, match=f"concurrent = 5: .* share the {state} in emulation"):
        assert at_once(setting, "concurrent=5") == 5


def test_a_line_says_why_runs_take_place_one_at_a_time() -> None:
    settings = ["nodes=8", "loss_ratio=0.3", "access=burst_packets=9,rate_mbit=1,queue_packets=9"]
    cells = experiment.load("latency", settings=settings).cells
    with pytest.warns(Notice, match="links have bursts of loss, rates and queues, so runs take"):
        link_state.announce_serial_runs(cells)


def test_runs_share_links_without_state() -> None:
    assert at_once("access=delay_ms=9,jitter_ms=2,duplicate_ratio=0.1,corrupt_ratio=0.1") > 1


def test_small_messages_share_gigabit_links() -> None:
    gigabit = "core=rate_mbit=1000"
    assert at_once(gigabit) == at_once() > 1
    for setting in ("access=rate_mbit=10", "payload_bytes=9000", "access=queue_packets=5"):
        assert at_once(gigabit, setting, "loss_ratio=0") == 1


def test_a_state_that_only_the_weather_brings_counts(tmp_path: Path) -> None:
    (tmp_path / "storm.csv").write_text("time_s,link,rate_mbit\n1,h1,2\n")
    (tmp_path / "mine.toml").write_text(
        '[run]\nconcurrent = "auto"\nround_s = 1.0\n'
        '[[faults]]\nkind = "weather"\nat_s = 0\nprofile = "storm.csv"\n'
    )
    assert at_once(name=str(tmp_path / "mine.toml")) == 1
