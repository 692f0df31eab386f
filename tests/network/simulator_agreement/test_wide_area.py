"""Hosts do what the simulator does: overlays, nodes that drop, rates and large messages."""

from __future__ import annotations

from pathlib import Path

import pytest

from testbed import experiment
from testbed.progress import Progress
from testbed.records import run_directory
from testbed.records.tables import RunTables
from testbed.runner import emulation, simulation

pytestmark = [pytest.mark.long, pytest.mark.network, pytest.mark.in_lab]

OVERLAYS = """
[grid]
protocol = ["gossipsub", "hyparview"]
nodes = 8
[run]
kind = "stream"
round_s = 0.5
horizon_rounds = 1
repeats = 2
concurrent = 2
overlay = { hyparview = "ring.edges", default = "" }
[[faults]]
kind = "drop"
at_round = 0
nodes = [1, 5]
"""


def both(folder: Path, text: str) -> list[RunTables]:
    """The tables of an experiment on hosts, and simulated."""
    (folder / "mine.toml").write_text(text)
    loaded = experiment.load(str(folder / "mine.toml"))
    outcomes = (
        way.run(loaded, folder=folder, progress=Progress(), seed=1)
        for way in (emulation, simulation)
    )
    return [run_directory.load(outcome.run_dir) for outcome in outcomes]


@pytest.mark.thorough
def test_hosts_have_the_overlays_of_the_simulator_and_drop_as_it_does(tmp_path: Path) -> None:
    (tmp_path / "ring.edges").write_text("".join(f"{n} {(n + 1) % 8}\n" for n in range(8)))
    on_hosts, simulated = both(tmp_path, OVERLAYS)
    assert on_hosts.health["unexplained"] == []
    found = []
    for tables in (on_hosts, simulated):
        sends = tables.events.query("event == 'send'").merge(tables.runs[["run", "seed"]])
        data = sends[sends["type"].isin(tables.manifest["data_types"])]
        assert not data["host"].isin([1, 5]).any()
        assert {1, 5} <= set(sends["host"])
        first = data.query("hop == 0")
        found.append(set(first[["seed", "host", "peer"]].itertuples(index=False)))
    assert found[0] == found[1] != set()
