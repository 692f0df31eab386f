"""Radio nodes on hosts: a broadcast is sent once, and all neighbours of its sender hear it."""

from __future__ import annotations

from pathlib import Path

import pytest

from testbed import experiment
from testbed.progress import Progress
from testbed.records import run_directory
from testbed.runner.emulation import emulate
from topologies import catalog

pytestmark = [pytest.mark.long, pytest.mark.network, pytest.mark.in_lab]

FLOODING = ["topology=grid", "nodes=9", "p=1.0", "copies=0", "repeats=4", "horizon_rounds=4"]


def test_hosts_hear_their_neighbours_alone(tmp_path: Path) -> None:
    loaded = experiment.load("radio_flood", settings=FLOODING)
    tables = run_directory.load(emulate(loaded, seed=1, folder=tmp_path, progress=Progress()))
    assert tables.health["unexplained"] == []
    assert (tables.deliveries.groupby("run")["host"].nunique() == 9).all()
    events, near = tables.events, catalog.build("grid", hosts=9).near
    heard = events[events["event"].isin(["receive", "duplicate"])].groupby(["run", "host"])
    assert {host: {*peers} for (_, host), peers in heard["peer"]} == dict(enumerate(near))
    assert (events[events["event"] == "send"].groupby(["run", "host"]).size() == 1).all()
