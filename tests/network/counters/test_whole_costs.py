"""On hosts, a protocol that stops by itself runs to its end, and its packets arrive."""

from __future__ import annotations

from pathlib import Path

import pytest

from testbed.analysis import metrics
from tests.lateness import assert_in_time
from tests.network import faulty

pytestmark = [pytest.mark.network, pytest.mark.in_lab]

STREAM = ("kind=stream", "messages=3", "interval_s=0.1", "concurrent=2")
SLOW_LINKS = ("payload_bytes=20000", "access=rate_mbit=2", "concurrent=1")


@pytest.mark.ci_cases(1)
@pytest.mark.long
@pytest.mark.parametrize(
    ("settings", "sends"),
    [
        (("retention=rounds", "fan_out=4"), 8 * 4 * 4),  # N b ceil(2 ln 7)
        pytest.param(
            ("retention=rounds", "fan_out=4", *STREAM), 3 * 8 * 4 * 4, marks=pytest.mark.long
        ),
        pytest.param(
            ("retention=infect_and_die", "fan_out=7", "replacement=false", *SLOW_LINKS),
            8 * 7,
            marks=pytest.mark.long,
        ),
        pytest.param(
            ("retention=rounds", "fan_out=4", "access=delay_ms=100", "agents=process"),
            8 * 4 * 4,
            marks=pytest.mark.long,
        ),
    ],
)
def test_all_messages_are_sent_and_received(
    settings: tuple[str, ...], sends: int, tmp_path: Path
) -> None:
    tables = faulty.run(tmp_path, "", "nodes=8", "repeats=2", "round_s=0.3", *settings)
    runs = metrics.per_run(tables)
    assert (8 * runs["traffic"]).tolist() == [sends] * 2
    assert tables.events["event"].isin(["receive", "duplicate"]).sum() == 2 * sends
    silent_s = (runs["stop_ns"] - runs["quiet_ns"]) / 1e9
    assert (silent_s >= 0).all()
    assert_in_time(silent_s.max(), 1)
