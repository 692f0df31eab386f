"""A limit in `expect` is tested separately on each kind of run in a saved result."""

from __future__ import annotations

from pathlib import Path

import pytest

import testbed
from tests.lateness import assert_healthy

pytestmark = [pytest.mark.network, pytest.mark.long]

LOAD = "core_packets_per_round"


@pytest.fixture(autouse=True)
def in_own_folder(tmp_path: Path, monkeypatch) -> None:
    monkeypatch.chdir(tmp_path)


def judge(gossip: testbed.Gossip, metric: str) -> dict[int, float]:
    """Saves the runs, and returns the figure that was compared with the limit, by cell."""
    result = gossip.save("mine", claims=[], expect=f"{metric} < 99", plots=False)
    assert_healthy(result.tables)
    details = [(row, each) for row in result.verdicts for each in row.details]
    return {each["cell"]: row.measured for row, each in details if each.get("metric") == metric}


@pytest.mark.thorough
def test_a_spread_and_a_saturated_load_are_not_pooled(start_network) -> None:
    net = start_network("hierarchy", branches="2x2", nodes=16)
    gossip = net.start_gossip("push", round_s=0.3)
    gossip.multicast().wait(30)
    load = gossip.core_load(rounds=10)
    assert judge(gossip, LOAD) == {1: pytest.approx(load, rel=0.15)}, "the rumor only prepared it"
    gossip.measure_spread(10)
    judged = judge(gossip, LOAD)
    means = testbed.load("mine").cells.set_index("cell")[f"{LOAD}_mean"]
    assert len(judged) > 1 and judged == pytest.approx({cell: means[cell] for cell in judged})
    assert judged[1] != pytest.approx(judged[max(judged.keys() - {1})])
    kinds = [
        row.conditions["kind"] for row in testbed.load("mine").verdicts if row.claim == "expect"
    ]
    assert kinds == ["kind dissemination", "kind saturated"]
    assert 1 in judge(gossip, "run_rounds")
    for metric in "rounds_to_all", "t_last", "hosts_missed", "traffic_to_last":
        assert {*judge(gossip, metric)} == judged.keys() - {1}, "only a spread measures it"
