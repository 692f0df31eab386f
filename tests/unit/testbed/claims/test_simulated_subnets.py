"""C12 on simulations of unusual protocols and networks."""

from __future__ import annotations

from pathlib import Path

import pytest

from agents import registry
from testbed import claims, experiment
from testbed.analysis import metrics
from testbed.evaluation.rows import cell_summary
from testbed.progress import Progress
from testbed.records import run_directory
from testbed.records.tables import RunTables
from testbed.runner import simulation
from testbed.verdicts.verdict import Verdict

pytestmark = pytest.mark.long


def judged(*tables: RunTables) -> dict[str, Verdict]:
    return {v.part: v for v in claims.judge(["C12"], list(tables))}


def test_a_report_of_each_first_copy_to_one_node_is_refuted(tmp_path: Path) -> None:
    """Saturated rounds have no first copies, so they cannot show this load."""
    source = registry.load("topology_aware").path.read_text(encoding="utf-8")
    reports = "[*(new := self.rumours.hear(message)), *[Send(0, message)] * len(new)]"
    file = tmp_path / "reports.py"
    file.write_text(
        source.replace("    TYPE = 0x11\n", "")
        .replace("Protocol, View", "Protocol, Send, View")
        .replace("self.rumours.hear(message)", reports)
    )
    loaded = experiment.load("latency", protocols=[str(file)], settings=["nodes=128"], repeats=10)
    path = simulation.simulate(loaded, seed=1, folder=tmp_path, progress=Progress())
    rows = claims.judge(["C12"], [run_directory.load(path)], {"topology_aware": "reports"})
    assert {row.part: row.verdict for row in rows}["load: while spreading"] == "refuted"


@pytest.mark.thorough
@pytest.mark.parametrize("first", [2, None])
def test_a_subnet_that_stays_small_refutes_the_time(first: int | None, tmp_path: Path) -> None:
    """It waits about N/16 rounds. A small subnet that grows with the others does not."""
    hosts = [[first or n // 2, n, n] for n in (5, 11, 23, 47, 95)]
    settings = ["topology=star", "subnets=3", f"hosts_per_subnet={hosts}"]
    loaded = experiment.load("latency", protocols=["topology_aware"], settings=settings, repeats=40)
    path = simulation.simulate(loaded, seed=1, folder=tmp_path, progress=Progress(), thin=True)
    time = judged(run_directory.load(path))["time: form"]
    assert (time.verdict == "refuted") == bool(first)
    assert any("rounds for one, about N/" in reason for reason in time.reasons) == bool(first)
    assert time.refutation.endswith("about N/16" if first else "")


def test_packets_that_are_lost_before_the_core_are_not_its_load(tmp_path: Path) -> None:
    settings = ["nodes=16", "loss_ratio=0.3", "loss=per_link"]
    loaded = experiment.load("latency", protocols=["topology_aware"], settings=settings, repeats=10)
    tables = run_directory.load(
        simulation.simulate(loaded, seed=1, folder=tmp_path, progress=Progress())
    )
    (row,) = cell_summary.summarize_cells(tables)
    counted, sent = (row[f"core_{kind}_per_round"]["mean"] for kind in ("packets", "crossings"))
    assert counted < 0.7 * sent
    assert judged(tables)["load: while spreading"].measured == pytest.approx(counted, rel=0.15)


def test_runs_shorter_than_a_round_have_the_load_of_the_table(tmp_path: Path) -> None:
    loaded = experiment.load(
        "latency", protocols=["topology_aware"], settings=["nodes=6"], repeats=40
    )
    tables = run_directory.load(
        simulation.simulate(loaded, seed=1, folder=tmp_path, progress=Progress())
    )
    assert metrics.per_run(tables)["rounds_to_all"].min() < 1
    (row,) = cell_summary.summarize_cells(tables)
    counted = row["core_packets_per_round"]["mean"]
    assert judged(tables)["load: while spreading"].measured == pytest.approx(counted)


AT_ONCE = """
from agents.api import Send
from agents.protocols import topology_aware


class AtOnce(topology_aware.TopologyAware):
    def multicast(self, payload, now):
        id, store = self.new_id()
        copy = topology_aware.LocalRumour(*id, body=payload)
        sends = [Send(node, copy) for node in range(self.view.nodes) if node != self.view.me]
        return [*self.rumours.begin(id, payload), store, *sends]
"""


def test_a_multicast_that_is_over_within_a_round_has_its_load_in_that_round(tmp_path: Path) -> None:
    """A central sender's copies to the other subnet are N/2 packets at the core."""
    file = tmp_path / "at_once.py"
    file.write_text(AT_ONCE)
    settings = ["nodes=8,16,32,64"]
    loaded = experiment.load("latency", protocols=[str(file)], settings=settings, repeats=10)
    path = simulation.simulate(loaded, seed=1, folder=tmp_path, progress=Progress())
    rows = claims.judge(["C12"], [run_directory.load(path)], {"topology_aware": "at_once"})
    (load,) = (row for row in rows if row.part == "load: while spreading")
    assert load.verdict == "refuted" and "4 to 32 packets per round" in load.shown
