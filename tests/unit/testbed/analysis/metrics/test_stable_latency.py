"""Maelstrom's stable latency, against the figures of its guide and against sampled reads."""

from __future__ import annotations

from dataclasses import replace

import networkx as nx
import numpy as np
import pandas as pd
import pytest

from testbed import experiment
from testbed.analysis import metrics
from testbed.analysis.queries import notes
from testbed.emulator.programs.maelstrom import list_neighbours
from testbed.experiment.programs.note_names import TRANSIT
from testbed.progress import Progress
from testbed.records import run_directory
from testbed.runner import simulation
from testbed.verdicts.bounds import thresholds

pytestmark = pytest.mark.long


@pytest.fixture(scope="module")
def tables(tmp_path_factory):
    asked = {"folder": tmp_path_factory.mktemp("runs"), "progress": Progress(), "seed": 1}
    loaded = experiment.load("glomers_3d", repeats=1)
    return run_directory.load(simulation.run(loaded, plots=False, **asked).run_dir)


def delayed(tables, delays, transit_s: float = 0.1):
    """The tables if each multicast takes these delays between the nodes."""
    events = tables.events[tables.events["event"].isin(["multicast", "deliver"])]
    events = events.assign(time_ns=1e9 * delays[events.origin, events.host])
    timed = events[:1].assign(event="note", value=transit_s, **notes.encode_name(TRANSIT))
    return replace(tables, events=pd.concat([events, timed], ignore_index=True))


def figures(tables, kind: str = "latency") -> list[float]:
    return [metrics.load(f"{of}_stable_{kind}").compute(tables).item() for of in ("median", "max")]


def flooded(tables, shape: str, delay_s: float):
    """The delays between all nodes, and the median and maximum if each multicast takes them."""
    graph = nx.Graph({node: list_neighbours(shape, node, 25) for node in range(25)})
    delays = delay_s * nx.floyd_warshall_numpy(graph, range(25))
    return delays, figures(delayed(tables, delays))


@pytest.mark.thorough
def test_the_protocol_for_comparison_delivers_everything(tables) -> None:
    assert metrics.load("maelstrom_valid").compute(tables).item() == 1


def test_one_hop_gives_the_worked_number(tables) -> None:
    assert flooded(tables, "total", 0.1)[1][0] == pytest.approx(0.0856, abs=1e-4)


def test_the_lateness_of_the_testbed_stands_beside_the_measured_latency(tables) -> None:
    delays, measured = flooded(tables, "tree4", 0.103)
    late = delayed(tables, delays, 0.103)
    assert figures(late) == measured
    added = np.subtract(measured, flooded(tables, "tree4", 0.1)[1])
    assert figures(late, "lateness") == pytest.approx(added, abs=1e-5)


def test_a_late_driver_adds_to_each_hop_and_the_latest_message_to_the_maximum(tables) -> None:
    late = delayed(tables, 1.1 * (1 - np.eye(25)), 0.101)
    timed = late.events[-1:]
    more = [late.events, timed.assign(value=0.109), timed.assign(event="tick", value=2e6)]
    late = replace(late, events=pd.concat(more, ignore_index=True))
    assert figures(late, "lateness") == pytest.approx([0.005 + 0.002, 0.009 + 0.002], abs=1e-5)


@pytest.mark.parametrize(
    ("above_s", "verdict"),
    [(-0.001, "verified (model)"), (0.001, "inconclusive"), (0.003, "refuted")],
)
def test_a_bound_is_open_within_our_lateness_but_not_within_a_wait(
    tables, above_s, verdict
) -> None:
    """The source waits for a second, and then its one hop is 2 ms late."""
    late = delayed(tables, 1.102 * (1 - np.eye(25)), 0.102)
    share = 0.01 if above_s < 0 else 0.99  # so that one run decides
    bound = {"metric": "median_stable_latency", "most": figures(late)[0] - above_s, "share": share}
    manifest = {**late.manifest, "experiment": {**late.manifest["experiment"], "expect": [bound]}}
    (judged,) = thresholds.evaluate(replace(late, manifest=manifest))
    assert judged.verdict == verdict
    assert ("delay of up to 2 ms" in str(judged.reasons)) == (verdict == "inconclusive")


@pytest.mark.parametrize(("shape", "guide"), [("grid", [0.452, 0.791]), ("tree4", [0.386, 0.505])])
def test_the_figures_are_those_of_random_reads(tables, shape: str, guide: list[float]) -> None:
    delays, found = flooded(tables, shape, 0.1)
    assert found == pytest.approx(guide, rel=0.2)  # the guide has one test of each
    random, size = np.random.default_rng(1), (20_000, 100)
    reads = random.exponential(1 / 50, size).cumsum(axis=1)
    misses = reads < delays[random.integers(25, size=(size[0], 1)), random.integers(25, size=size)]
    assert found[0] == pytest.approx(np.median((reads * misses).max(axis=1)), rel=0.01)
