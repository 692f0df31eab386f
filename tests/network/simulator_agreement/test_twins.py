"""Emulated agents and their simulated twins are the same objects with the same seeds."""

from __future__ import annotations

from pathlib import Path

import pytest

from agents import registry
from testbed import experiment
from testbed.progress import Progress
from testbed.records import run_directory
from testbed.records.tables import RunTables
from testbed.runner import simulation
from testbed.runner.emulation import emulate
from tests.lateness import assert_healthy
from tests.network.pairs import due, seeds
from tests.tiers import further

pytestmark = [pytest.mark.long, pytest.mark.network, pytest.mark.in_lab]

SETTINGS = ("nodes=8", "run.round_s=0.2", "concurrent=2", "horizon_rounds=20")
DRAWN = {
    "push": [0x10],
    "topology_aware": [0x11],
    "pull": [0x12],
    "push_pull": [0x14, 0x1B],
    "rumor": [0x16],
}
"""The messages that each protocol sends to the targets that it draws."""
IN_A_TIER = (*DRAWN, "tree", "swim")
"""test_same_records.py compares every protocol with its twin, on the clock that skips."""


def both(protocol: str, folder: Path) -> tuple[RunTables, RunTables]:
    loaded = experiment.load("latency", settings=SETTINGS, protocols=[protocol], repeats=2)
    emulated = emulate(loaded, seed=7, folder=folder / "emulated", progress=Progress())
    simulated = simulation.simulate(
        loaded, seed=7, folder=folder / "simulated", progress=Progress()
    )
    return run_directory.load(emulated), run_directory.load(simulated)


def targets(tables: RunTables, kinds: list[int]) -> dict[tuple[int, int], list[int]]:
    """Whom each host drew in each run, by seed and host, in order."""
    events = tables.events.sort_values("time_ns", kind="stable")
    sends = events[(events["event"] == "send") & events["type"].isin(kinds)]
    groups = sends.groupby([seeds(tables, sends), "host"])["peer"]
    return {key: list(peers) for key, peers in groups}  # type: ignore[misc]


@pytest.mark.ci_cases(1)
@pytest.mark.parametrize(
    "protocol", [name if name in IN_A_TIER else further(name) for name in registry.names()]
)
def test_twins_have_the_same_rounds_and_draw_the_same_targets(
    protocol: str, tmp_path: Path
) -> None:
    emulated, simulated = both(protocol, tmp_path)
    assert emulated.health["unexplained"] == []
    assert list(emulated.runs["seed"]) == list(simulated.runs["seed"])
    one, other = due(emulated), due(simulated)
    shared = one.index.intersection(other.index)
    assert one[shared].equals(other[shared])
    for tables in (emulated, simulated):
        assert (tables.deliveries.groupby("run")["host"].nunique() >= 4).all()
    if protocol not in DRAWN:  # its rounds decide nothing, and a run may be over before the first
        return
    assert len(shared) >= 2 * 8
    mine, theirs = (targets(tables, DRAWN[protocol]) for tables in (emulated, simulated))
    alike = mine.keys() & theirs.keys()
    assert len(alike) >= 2
    for key in alike:
        length = min(len(mine[key]), len(theirs[key]))
        assert mine[key][:length] == theirs[key][:length]


def test_lateness_explains_every_difference_from_a_replay(tmp_path: Path) -> None:
    settings = ["nodes=8", "round_s=0.3", "loss_ratio=0.3", "protocol=push_pull"]
    loaded = experiment.load("twins", settings=settings, repeats=10)
    tables = run_directory.load(emulate(loaded, seed=7, folder=tmp_path, progress=Progress()))
    assert_healthy(tables)
    assert set(tables.valid_runs()["replay"]) <= {"same", "late"}
