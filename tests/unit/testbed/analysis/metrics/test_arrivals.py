"""Arrival times and bytes of runs whose values follow from their network."""

from __future__ import annotations

import math
from pathlib import Path
from typing import Any

import pytest

from testbed import experiment
from testbed.evaluation.rows import cell_summary
from testbed.progress import Progress
from testbed.records import run_directory
from testbed.reports.terminal import text_tables
from testbed.runner import simulation
from testbed.summary.answer import headline

pytestmark = pytest.mark.long

FILE = """
[grid]
protocol = "hyparview"
nodes = 40
[topology.default]
access_delay_ms = 5
[run]
round_s = 1.0
repeats = 2
"""


def summary(folder: Path, *settings: str, more: str = "") -> list[dict[str, Any]]:
    (folder / "mine.toml").write_text(FILE + more)
    loaded = experiment.load(str(folder / "mine.toml"), settings=settings)
    path = simulation.simulate(loaded, folder=folder, progress=Progress(), seed=1)
    return cell_summary.summarize_cells(run_directory.load(path))


@pytest.mark.parametrize("kind", [[], ["kind=stream", "messages=3", "interval_s=1"]])
def test_half_of_the_hosts_are_100_ms_farther(tmp_path: Path, kind: list[str]) -> None:
    (row,) = rows = summary(tmp_path, "protocol=centralized", "core_delay_ms=50", *kind)
    found = [row[f"seconds_to_{name}"]["mean"] for name in ("p50", "p95", "p99", "arrival")]
    assert found == pytest.approx([0.01, 0.11, 0.11, (19 * 0.01 + 20 * 0.11) / 40])
    assert "all 40 hosts in a mean of 110 ms" in headline.make_headline(rows)
    table = {column.head: column.cells for column in text_tables.make_summary_columns(rows)}
    times = {"mean ms to 50%": ["10"], "mean ms to 95%": ["110"], "ms to all": ["110"]}
    times = {"mean ms to last": ["110"], "max ms to last": ["110"]} if kind else times
    assert {head: cells for head, cells in table.items() if "ms" in head} == times


def test_a_flood_of_a_ring_costs_one_copy_more_than_it_has_nodes(tmp_path: Path) -> None:
    (tmp_path / "ring.edges").write_text("".join(f"{n} {(n + 1) % 5}\n" for n in range(5)))
    settings = "nodes=5", "overlay=ring.edges", "timing=sync", "kind=stream", "messages=2"
    (row,) = summary(tmp_path, *settings, "interval_s=0.1")
    # The run ends before the two spare copies of the second multicast arrive.
    size = 28 + 40 + 64
    assert row["sent_bytes"]["mean"] == pytest.approx(6 * size / 5)
    assert row["received_bytes"]["mean"] == pytest.approx(5 * size / 5)
    assert row["duplicate_share"]["mean"] == pytest.approx(2 / 10)


def test_a_percentile_that_is_never_reached_is_not_a_number(tmp_path: Path) -> None:
    (row,) = summary(tmp_path, "loss_ratio=0.95", "horizon_rounds=1")
    assert row["seconds_to_p95"]["mean"] is None
    assert math.isfinite(row["seconds_to_arrival"]["mean"])


def test_gossip_in_rounds_is_still_reported_in_rounds(tmp_path: Path) -> None:
    rows = summary(tmp_path, "protocol=push,pull,push_pull", "timing=free,sync")
    assert not any(map(cell_summary.forwards_on_receipt, rows))
    assert " rounds" in headline.make_headline(rows)
