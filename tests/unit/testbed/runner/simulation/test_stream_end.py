"""A simulated stream ends by the rule of hosts: it waits only for nodes that may still deliver."""

from __future__ import annotations

from pathlib import Path

import pytest

from testbed import experiment
from testbed.progress import Progress
from testbed.records import run_directory
from testbed.runner import simulation

STREAM = """
[grid]
protocol = "centralized"
nodes = 8
[protocol.centralized]
mode = "fire_and_forget"  # a run would wait for retransmissions
[run]
kind = "stream"
round_s = 1.0
horizon_rounds = 12
linger_rounds = 0
repeats = 1
messages = 3
interval_s = 1.0
"""
PAUSE = '{ kind = "pause", nodes = "source+1", at_s = 0.5 }'
KILL = '{ kind = "kill", nodes = "source+1", at_s = 0.5 }'
DEAF_DROPPER = [
    '{ kind = "drop", nodes = "source+1", at_s = 0.5 }',
    '{ kind = "loss", nodes = "source+1", at_s = 0.5, loss_ratio = 1.0 }',
]
SHORT_PAUSE = '{ kind = "pause", nodes = "source+2", at_s = 0.5, for_s = 4.5 }'


@pytest.mark.long
@pytest.mark.parametrize(
    ("faults", "end_s"),
    [([PAUSE], 2), ([KILL], 2), (DEAF_DROPPER, 2), ([SHORT_PAUSE], 5), ([KILL, SHORT_PAUSE], 5)],
)
def test_a_stream_ends_without_nodes_that_stay_away(
    faults: list[str], end_s: float, tmp_path: Path
) -> None:
    (tmp_path / "mine.toml").write_text(f"faults = [{', '.join(faults)}]{STREAM}")
    loaded = experiment.load(str(tmp_path / "mine.toml"))
    folder = simulation.simulate(loaded, seed=1, folder=tmp_path, progress=Progress())
    assert [*run_directory.load(folder).runs["stop_ns"]] == [end_s * 1e9]
