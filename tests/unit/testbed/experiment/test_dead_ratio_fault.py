"""The setting `dead_ratio`, and faults whose share is 0."""

from __future__ import annotations

from dataclasses import asdict
from itertools import count
from pathlib import Path

import pytest

import testbed
from testbed import experiment
from testbed.analysis.queries.cell_conditions import parse_conditions
from testbed.analysis.queries.conditions import find_differences
from testbed.errors import Notice, UsageError
from testbed.experiment import faults
from testbed.experiment.faults.sampling import FaultSampler
from testbed.experiment.faults.timeline import State, Timeline
from testbed.experiment.plan.batches import batches
from testbed.experiment.plan.horizon import DoublingLimit, RunStatus

pytestmark = pytest.mark.long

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


def test_dead_ratio_gives_the_same_fault_as_half_the_nodes_die() -> None:
    short = cells("latency", "dead_ratio=0,0.25,0.5")
    long = cells("half_the_nodes_die", "faults.0.nodes=0,0.25,0.5")
    assert [cell.faults for cell in short[1:]] == [cell.faults for cell in long[1:]]
    assert [cell.dead_ratio for cell in short] == [0, 0.25, 0.5]


def test_dead_ratio_replaces_an_initial_kill_and_adds_to_other_faults() -> None:
    (shipped,) = cells("half_the_nodes_die")
    with pytest.warns(Notice, match="dead_ratio replaces nodes = 0.5"):
        quarter, half = cells("half_the_nodes_die", "dead_ratio=0.25,0.5")
    assert faults.describe(quarter.faults) == "kill 0.25 at_round 0"
    assert (
        parse_conditions(asdict(half))
        == parse_conditions(asdict(shipped))
        != parse_conditions(asdict(quarter))
    )
    (both,) = cells("half_the_nodes_die", "faults.0.at_round=2", "round_s=1", "dead_ratio=0.25")
    assert faults.describe(both.faults) == "kill 0.5 at_round 2; kill 0.25 at_round 0"


def draw(cell: experiment.Cell) -> list[Timeline]:
    return [batch.timeline for batch in batches(1, count(1), 0, cell, 1.0, simulated=True)]


def draw_with(folder: Path, dead_ratio: float, *later: str) -> list[Timeline]:
    """The faults of 30 runs with 8 hosts. Those of `dead_ratio` have the last place."""
    (folder / "mine.toml").write_text("".join(f"[[faults]]\nat_s = 1\n{each}\n" for each in later))
    return draw(*cells(str(folder / "mine.toml"), f"dead_ratio={dead_ratio}", "repeats=30"))


@pytest.mark.parametrize(
    ("fault", "hit"),
    [
        ('kind = "kill"\nnodes = 1', 1),
        ('kind = "pause"\nnodes = 3', 3),
        ('kind = "kill"\nnodes = 0.5', 2),
        ('kind = "link_down"\nnodes = 0.125', 1),
        ('kind = "partition"\nsets = [1, 2]', 3),
    ],
)
def test_a_random_fault_draws_among_the_living(tmp_path: Path, fault: str, hit: int) -> None:
    for timeline in draw_with(tmp_path, 0.5, fault):
        assert len({*timeline.targets[0]} - {*timeline.targets[1]}) == hit


def test_a_partition_into_halves_splits_the_live_hosts_and_covers_all(tmp_path: Path) -> None:
    for timeline in draw_with(tmp_path, 0.375, 'kind = "partition"\nsets = [0.5, 0.5]'):
        assert [len(side - {*timeline.targets[1]}) for side in timeline.sides[0]] == [3, 2]
        assert len(timeline.targets[0]) == 8


def test_a_restart_may_draw_dead_hosts(tmp_path: Path) -> None:
    timelines = draw_with(tmp_path, 0.5, 'kind = "restart"\nnodes = 2')
    assert any({*each.targets[0]} & {*each.targets[1]} for each in timelines)


def test_a_fault_for_more_hosts_than_live_is_named_and_spares_a_source(tmp_path: Path) -> None:
    with pytest.warns(Notice, match="kill 5 at_s 1: dead_ratio leaves only 3 of 8 hosts"):
        timelines = draw_with(tmp_path, 0.5, 'kind = "kill"\nnodes = 5')
    assert {len(each.sources) for each in timelines} == {1}


def test_faults_that_leave_no_source_by_chance_are_drawn_again(tmp_path: Path) -> None:
    timelines = draw_with(tmp_path, 0.5, 'kind = "kill"\nnodes = 2', 'kind = "pause"\nnodes = 3')
    assert {len(each.sources) for each in timelines} == {1}


@pytest.mark.parametrize(
    ("name", "setting", "cause", "smallest"),
    [
        ("latency", "dead_ratio=0,0.1,0.2", "dead_ratio = 0.1, which selects none of 8 hosts", 16),
        ("half_the_nodes_die", "faults.0.nodes=0.02", "the fault kill 0.02", 64),
    ],
)
def test_default_sizes_without_a_dead_host_are_left_out(name, setting, cause, smallest) -> None:
    with pytest.warns(Notice, match=f"instead of .*, because of {cause}"):
        loaded = experiment.load(name, settings=[setting], network=False)
    assert min(cell.nodes for cell in loaded.cells) == smallest


def test_0_is_no_fault() -> None:
    (zero,), (plain,) = cells("core_load", "dead_ratio=0"), cells("core_load")
    assert not zero.faults and parse_conditions(asdict(zero)) == parse_conditions(asdict(plain))
    both = [parse_conditions(asdict(cell)) for cell in cells("churn", "dead_ratio=0,0.5")[:2]]
    assert find_differences(both) == {"dead_ratio": [0, 0.5]}


@pytest.mark.parametrize(
    ("setting", "grows"),
    [
        ("fan_out=1", True),
        ("protocol={}", True),
        ("loss_ratio=1", False),
        ("retention=rounds", False),
    ],
)
def test_the_horizon_grows_while_the_source_tries_dead_hosts(tmp_path, setting, grows) -> None:
    (tmp_path / "mine.py").write_text(OWN_PROTOCOL)
    (cell,) = cells("latency", setting.format(tmp_path / "mine.py"), "grid.dead_ratio=0.5")
    timeline, limit = draw(cell)[0], DoublingLimit(cell, 1.0)
    state = State(cell.nodes, timeline)
    state.apply(*timeline.steps)
    assert [limit.allows(RunStatus(limit.next_ns, 1, False, state)) for _ in range(2)] == [
        True,
        grows,
    ]


@pytest.mark.parametrize(
    ("dead", "loss", "rounds"), [(0.125, 0, 80), (0.5, 0, 160), (0.75, 0, 640), (0.125, 0.1, 640)]
)
def test_a_standstill_lasts_as_long_as_dead_hosts_explain_it(dead, loss, rounds) -> None:
    (cell,) = cells("latency", f"dead_ratio={dead}", f"loss_ratio={loss}")
    timeline, limit = draw(cell)[0], DoublingLimit(cell, 1.0)
    state = State(cell.nodes, timeline)
    state.apply(*timeline.steps)
    while limit.allows(RunStatus(limit.next_ns, 1, False, state)):
        pass
    assert limit.end_ns == rounds * 1e9


def test_a_manifest_omits_dead_ratio_if_it_is_not_set() -> None:
    assert "dead_ratio" not in experiment.load("half_the_nodes_die").manifest()["cells"][0]


@pytest.mark.parametrize(
    ("name", "value", "words"),
    [
        ("core_load", "0.5", "dead_ratio = 0.5: .* saturated runs do not support faults"),
        ("latency", "0.1", "dead_ratio = 0.1: .* selects 0 of 8"),
        ("latency", "1", "the source must stay alive"),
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
    assert parse_conditions(asdict(cell)).settings["dead_ratio"] == 0.25
    assert parse_conditions(asdict(cell)).settings[f"{kind}.dead_ratio"] == 0.5


@pytest.mark.parametrize("table", [{"kind": "restart"}, {"kind": "loss", "loss_ratio": 1.0}])
def test_a_share_of_0_does_not_mean_all_nodes(table: dict[str, object]) -> None:
    parsed = faults.parse("mine", [{**table, "nodes": 0, "at_s": 1}])
    assert not FaultSampler(parsed, cells("latency")[0].graph(), 1.0, 10).draw(1).steps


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
