"""The setting `dead_ratio`, and faults whose share is 0."""

from __future__ import annotations

from dataclasses import asdict
from pathlib import Path

import pytest

import testbed
from testbed import experiment
from testbed.analysis.queries.cell_conditions import from_cell
from testbed.errors import Notice, UsageError
from testbed.experiment import faults
from testbed.experiment.faults.sampling import FaultSampler

OWN_TOPOLOGY = """
from topologies.graph import Router, topology

@topology
def build(dead_ratio: float = 0.0):
    routers = [Router("r0", level=0)]
    return routers, routers
"""
OWN_PROTOCOL = """
from dataclasses import dataclass
from agents.options import option
from agents.protocols import push

class Mine(push.Push):
    @dataclass(frozen=True)
    class Options(push.Push.Options):
        dead_ratio: float = option(0.0, help="mine")
"""


def cells(name: str, *settings: str) -> tuple[experiment.Cell, ...]:
    return experiment.load(name, settings=["nodes=8", "protocol=push", *settings]).cells


def test_it_is_the_fault_of_half_the_nodes_die() -> None:
    short = cells("latency", "dead_ratio=0,0.25,0.5")
    long = cells("half_the_nodes_die", "faults.0.nodes=0,0.25,0.5")
    assert [cell.faults for cell in short] == [cell.faults for cell in long]
    assert [cell.dead_ratio for cell in short] == [0, 0.25, 0.5]


def test_it_replaces_the_share_of_that_fault_and_is_added_to_others() -> None:
    (shipped,) = cells("half_the_nodes_die")
    with pytest.warns(Notice, match="dead_ratio replaces nodes = 0.5"):
        quarter, half = cells("half_the_nodes_die", "dead_ratio=0.25,0.5")
    assert faults.describe(quarter.faults) == "kill 0.25 at_round 0"
    assert from_cell(asdict(half)) == from_cell(asdict(shipped)) != from_cell(asdict(quarter))
    (both,) = cells("half_the_nodes_die", "faults.0.at_round=2", "round_s=1", "dead_ratio=0.25")
    assert faults.describe(both.faults) == "kill 0.5 at_round 2; kill 0.25 at_round 0"


def test_a_manifest_without_it_has_no_such_key() -> None:
    assert "dead_ratio" not in experiment.load("half_the_nodes_die").manifest()["cells"][0]


@pytest.mark.parametrize(
    ("name", "value", "words"),
    [
        ("core_load", "0.5", "dead_ratio = 0.5: .* no faults in runs of kind saturated"),
        ("latency", "0.1", "dead_ratio = 0.1: .* is 0 nodes"),
        ("latency", "1", "the source must live"),
        ("latency", "25", "dead_ratio = 25: give a number from 0 to 1"),
        ("latency", "half", "dead_ratio = 'half'"),
        ("latency", "[]", "name at least one"),
    ],
)
def test_a_wrong_use_names_the_setting(name: str, value: str, words: str) -> None:
    with pytest.raises(UsageError, match=words):
        cells(name, f"dead_ratio={value}")


@pytest.mark.parametrize(("kind", "text"), [("topology", OWN_TOPOLOGY), ("protocol", OWN_PROTOCOL)])
def test_a_users_own_dead_ratio_wins_in_any_order(tmp_path: Path, kind: str, text: str) -> None:
    (tmp_path / "mine.py").write_text(text)
    settings = "dead_ratio=0.5", f"{kind}={tmp_path / 'mine.py'}"
    for order in (settings, settings[::-1]):
        (cell,) = cells("latency", *order)
        assert {**cell.options, **cell.parameters}["dead_ratio"] == 0.5
        assert not cell.faults
    (cell,) = cells("latency", *settings, "grid.dead_ratio=0.25")
    assert from_cell(asdict(cell)).settings["dead_ratio"] == 0.25
    assert from_cell(asdict(cell)).settings[f"{kind}.dead_ratio"] == 0.5


@pytest.mark.parametrize("table", [{"kind": "restart"}, {"kind": "loss", "loss_ratio": 1.0}])
def test_a_share_of_0_does_not_mean_all_nodes(table: dict[str, object]) -> None:
    parsed = faults.parse("mine", [{**table, "nodes": 0, "at_s": 1}])
    assert not FaultSampler(parsed, cells("latency")[0].graph(), 1.0, 10).draw(1).steps


@pytest.mark.long
def test_the_live_hosts_are_reached_and_the_cells_are_compared(tmp_path: Path) -> None:
    result = testbed.simulate(
        "latency",
        protocol="push",
        nodes=8,
        dead_ratio=[0, 0.25, 0.5],
        repeats=4,
        seed=1,
        results=tmp_path,
    )
    reached = result.tables.deliveries.groupby("run")["host"].nunique()
    assert reached.tolist() == [8] * 4 + [6] * 4 + [4] * 4
    assert "dead_ratio" in result.headline + str(result.effects)
    assert "not comparable" not in " ".join(result.remarks)
