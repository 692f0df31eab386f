"""Faults on hosts where a program runs: one group of serfs goes through all of them.

A multicast every quarter of a second shows who can reach whom. serf's gossip misses a host now and
then, so the test asks for almost all deliveries.
"""

from __future__ import annotations

import dataclasses
from pathlib import Path

import pandas as pd
import pytest

from testbed import experiment
from testbed.experiment.plan import void_reasons
from testbed.progress import Progress
from testbed.records import run_directory
from testbed.records.tables import RunTables
from testbed.runner import emulation
from tests import packages

pytestmark = [pytest.mark.long, pytest.mark.network, pytest.mark.in_lab]

FROM_S, UNTIL_S = 1.0, 3.0
DELAY_S = 0.2
HALF_S = DELAY_S / 2
MARGIN_S = 0.2
"""After the end of a fault, a multicast takes a while to pass."""
ALMOST_ALL, MOST = 0.97, 0.8
HIT = 1
NODES = 10
CUT_OFF = [8, 9]
"""serf tells three hosts at once, so one of them is on the source's side. With five hosts behind
the cut, some multicasts never leave their source."""

WEATHER = f"""time_s,link,delay_ms
0,core,{DELAY_S * 500:.0f}
{UNTIL_S - FROM_S},core,0
"""
EXPERIMENT = f"""
[grid]
protocol = "serf"
nodes = {NODES}
loss_ratio = 0.0
[run]
kind = "stream"
messages = 28
interval_s = 0.25
horizon_rounds = 15
repeats = 1
[[faults]]
"""
LASTS = f"at_s = {FROM_S}\nfor_s = {UNTIL_S - FROM_S}\n"
FAULTS = {
    "pause": f'kind = "pause"\nnodes = [{HIT}]\n{LASTS}',
    "weather": f'kind = "weather"\nprofile = "core.csv"\nat_s = {FROM_S}\n',
    "loss": f'kind = "loss"\nnodes = [{HIT}]\nsource = "excluded"\nloss_ratio = 1.0\n{LASTS}',
    "partition": f'kind = "partition"\nsets = [{CUT_OFF}]\nsource = "excluded"\n{LASTS}',
    "churn": f'kind = "churn"\nnodes = [1, 2, 3]\nleave_ratio = 0.1\naway_rounds = 5.0\n{LASTS}',
}
CHURN = [*FAULTS].index("churn")


def played(folder: Path) -> RunTables:
    """A run with each fault, in the order of `FAULTS`. They share one network and its programs."""
    (folder / "core.csv").write_text(WEATHER)
    cells = []
    for number, (name, fault) in enumerate(FAULTS.items()):
        file = folder / f"{name}.toml"
        file.write_text(EXPERIMENT + fault)
        loaded = experiment.load(str(file))
        cells += [dataclasses.replace(cell, index=number) for cell in loaded.cells]
    together = dataclasses.replace(loaded, cells=tuple(cells))
    path = emulation.emulate(together, seed=3, folder=folder / "results", progress=Progress())
    return run_directory.load(path)


def arrivals(tables: RunTables, fault: str) -> pd.DataFrame:
    """For each multicast and host: when it was sent and when it arrived, in seconds, and whether
    the host is in the sender's subnet."""
    cell = [*FAULTS].index(fault)
    (run,) = tables.runs.loc[tables.runs["cell"] == cell, "run"]
    found = tables.deliveries[tables.deliveries["run"] == run]
    subnets = tables.hosts.set_index("node")["subnet"]
    rows = []
    for (origin, _), each in found.groupby(["origin", "sequence"]):
        times = each.set_index("host")["time_ns"] / 1e9
        near = subnets == subnets[origin]
        mine = pd.DataFrame({"sent_s": times[origin], "at_s": times, "near": near})
        rows.append(mine.drop(index=origin))
    found = pd.concat(rows).rename_axis("host").reset_index()
    return found.assign(took_s=found["at_s"] - found["sent_s"])


def span(tables: RunTables, fault: str) -> tuple[float, float]:
    """The seconds between which a fault was in force. On a busy machine it begins and ends late."""
    cell = [*FAULTS].index(fault)
    (timeline,) = (each for each in tables.manifest["timelines"] if each["cell"] == cell)
    first, last = timeline["played"]
    return (first["at_ns"] + first["took_ns"]) / 1e9, last["at_ns"] / 1e9


@pytest.fixture
def serf(tmp_path: Path) -> Path:
    """The folder of its command; a lab could not fetch it."""
    return packages.unpacked("serf", tmp_path) / "usr/bin"


@pytest.mark.thorough
@pytest.mark.quiet
def test_each_fault_has_its_intended_effect_on_serf(tmp_path, monkeypatch, serf) -> None:
    monkeypatch.setenv("PATH", str(serf), prepend=":")
    monkeypatch.setattr("testbed.runner.emulation.networks.IDLE_S", 0.3)
    tables = played(tmp_path)
    assert tables.health["unexplained"] == []
    assert set(tables.runs["causes"]) <= {"", void_reasons.LATE}, set(tables.runs["reasons"])

    for fault in ("pause", "loss"):  # the host hears nothing, the others everything
        found = arrivals(tables, fault)
        from_s, until_s = span(tables, fault)
        hit = found["host"] == HIT
        during = found["sent_s"].between(from_s, until_s)
        assert during.any(), fault
        assert not (found.loc[hit & during, "at_s"] < until_s).any(), fault
        assert found.loc[~hit, "at_s"].notna().mean() > ALMOST_ALL, fault
        after = hit & (found["sent_s"] > until_s + MARGIN_S)
        assert found.loc[after, "at_s"].notna().mean() > MOST, fault

    found = arrivals(tables, "partition")
    from_s, until_s = span(tables, "partition")
    inside = found["sent_s"].between(from_s, until_s)
    beyond = found["host"].isin(CUT_OFF)
    assert not (found.loc[inside & beyond, "at_s"] < until_s).any()
    assert found.loc[inside & ~beyond, "at_s"].notna().mean() > MOST
    later = found["sent_s"] > until_s + MARGIN_S
    assert found.loc[later, "at_s"].notna().mean() > ALMOST_ALL

    found = arrivals(tables, "weather")
    from_s, until_s = span(tables, "weather")
    inside = found["sent_s"].between(from_s, until_s - MARGIN_S)
    assert found.loc[inside & ~found["near"], "took_s"].min() > HALF_S
    # serf itself waits up to 0.2 s for its next round. Two delayed links would take DELAY_S.
    assert found.loc[inside & found["near"], "took_s"].min() < DELAY_S
    assert found.loc[~inside & ~found["near"], "took_s"].min() < HALF_S
    assert found["at_s"].notna().mean() > ALMOST_ALL

    found = arrivals(tables, "churn")
    (timeline,) = (each for each in tables.manifest["timelines"] if each["cell"] == CHURN)
    back_s = {
        n: s["at_ns"] / 1e9 for s in timeline["played"] if s["do"] == "restart" for n in s["nodes"]
    }
    assert back_s and tables.runs.set_index("cell")["survivors"][CHURN] == NODES
    assert found.loc[~found["host"].isin(back_s), "at_s"].notna().mean() > ALMOST_ALL
    for host, since_s in back_s.items():
        assert (found.loc[found["host"] == host, "at_s"] > since_s).any(), host
