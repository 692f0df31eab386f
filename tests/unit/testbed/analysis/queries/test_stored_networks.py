"""A stored run keeps the network on which it ran, also if its settings give another one today."""

from __future__ import annotations

from typing import Any

import pytest

from testbed import experiment
from testbed.analysis.queries import networks
from testbed.analysis.queries.cell_conditions import parse_conditions

pytestmark = pytest.mark.filterwarnings("ignore::testbed.errors.Notice")


def stored(*settings: str, first_rule: bool = False) -> dict[str, Any]:
    loaded = experiment.load("latency", settings=["nodes=4", "loss_ratio=0.5", *settings])
    cell: dict[str, Any] = loaded.manifest()["cells"][0]
    if first_rule:
        cell["impairment_rule"] = 1
    return cell


@pytest.mark.parametrize(
    ("settings", "loss"),
    [
        (["access=loss_ratio=0.1"], (0.19, 0.19)),
        (["access=loss_ratio=0.1", "loss=per_link", "core=loss_ratio=0"], (0.19, 0.19)),
        (["links=h1 loss_ratio=0.1"], (0.1, 0.55)),
    ],
)
def test_under_the_first_rule_a_later_loss_replaces_loss_ratio(
    settings: list[str], loss: tuple[float, float]
) -> None:
    cell = stored(*settings, first_rule=True)
    assert networks.path_loss(cell) == pytest.approx(loss)
    assert parse_conditions(cell).path_loss == pytest.approx(loss)


@pytest.mark.parametrize(
    ("settings", "loss"),
    [
        (["access=loss_ratio=0.1"], (0.595, 0.595)),
        (["host_classes=100% loss_ratio=0.1"], (0.19, 0.19)),
        (["links=h1 loss_ratio=0"], (0, 0.5)),
        (["loss=per_link", "access_up=loss_ratio=0", "core=loss_ratio=0.1"], (0.5, 0.595)),
    ],
)
def test_under_the_second_rule_only_the_loss_of_access_is_added(
    settings: list[str], loss: tuple[float, float]
) -> None:
    assert networks.path_loss(stored(*settings) | {"impairment_rule": 2}) == pytest.approx(loss)


def test_today_both_losses_act() -> None:
    assert parse_conditions(stored("access=loss_ratio=0.1")).uniform_loss == pytest.approx(
        1 - 0.81 * 0.5
    )


@pytest.mark.parametrize(("access", "pooled"), [("loss_ratio=0.1", False), ("delay_ms=5", True)])
def test_old_and_new_runs_are_pooled_only_on_the_same_network(access: str, pooled: bool) -> None:
    old, new = (
        parse_conditions(stored(f"access={access}", first_rule=first)) for first in (True, False)
    )
    assert (old == new) == pooled


def test_an_old_run_with_lossy_weather_opens_and_is_not_pooled(tmp_path) -> None:
    (tmp_path / "w.csv").write_text("time_s,link,loss_ratio\n0,access,0.1")
    (tmp_path / "x.toml").write_text(
        "[grid]\nloss_ratio = 0.5\n[run]\nround_s = 1\n"
        '[[faults]]\nkind = "weather"\nat_round = 0\nprofile = "w.csv"'
    )
    cell = experiment.load(str(tmp_path / "x.toml")).manifest()["cells"][0]
    assert parse_conditions(cell | {"impairment_rule": 1}) != parse_conditions(cell)


@pytest.mark.parametrize(
    ("weights", "sizes", "pooled"),
    [("s2=9,s3=8,s4=7", [1, 5, 6, 4], False), ("s2=5", [2, 10, 2, 2], True)],
)
def test_an_old_run_keeps_the_sizes_of_its_subnets(weights, sizes, pooled) -> None:
    new = stored("topology=hierarchy", "nodes=16", f"weights={weights}")
    old = new | {"impairment_rule": 3}
    graph = networks.rebuild_graph(old)
    assert [len(graph.span(subnet.name)) for subnet in graph.subnets] == sizes
    assert (parse_conditions(old) == parse_conditions(new)) == pooled
