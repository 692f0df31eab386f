"""A script chooses its sources, so the predictions are for those."""

from dataclasses import replace
from pathlib import Path

import pytest

import testbed
from testbed import claims
from testbed.analysis.theory.network_time import sample_rounds_to_all
from testbed.analysis.theory.target_laws import NESTED
from testbed.experiment.plan import run_records
from testbed.verdicts.verdict import NOT_RUN, REFUTED
from topologies import catalog


@pytest.fixture
def judge(tmp_path: Path, monkeypatch):
    """Returns the verdicts of C12 on a star, with every rumor from the first host. The first are
    for an experiment, whose sources count as random, and the second for a script."""
    make_command = run_records.StartCommand
    monkeypatch.setattr(
        run_records, "StartCommand", lambda **fields: make_command(**fields | {"sources": [0]})
    )

    def judge(part: str, **settings):
        star = {"topology": "star", "subnets": 3, "results": tmp_path, "plots": False}
        tables = testbed.simulate("latency", seed=1, **star, **settings).tables
        assert {*tables.deliveries["origin"]} == {0}
        both = tables, replace(tables, manifest={**tables.manifest, "script": {}})
        return [row for each in both for row in claims.judge(["C12"], [each]) if row.part == part]

    return judge


def test_the_reference_takes_its_sources_in_equal_shares() -> None:
    graph = catalog.build("star", hosts=21, subnets=3, hosts_per_subnet=(1, 10, 10))
    lonely, other, mixed = (
        sample_rounds_to_all(graph, NESTED, 2, True, 1.0, 1000, sources).mean()
        for sources in ((0,), (5,), (0, 0, 0, 5))
    )
    assert lonely < 0.7 * other
    assert mixed == pytest.approx((3 * lonely + other) / 4, rel=0.05)


@pytest.mark.thorough
def test_the_slowdown_is_predicted_for_the_scripts_source(judge) -> None:
    drawn, chosen = judge("time: constant", hosts_per_subnet=[[1, 10, 10]], repeats=40)
    assert drawn.verdict == REFUTED != chosen.verdict
    assert chosen.low < chosen.predicted < chosen.high


@pytest.mark.thorough
@pytest.mark.long
def test_growth_is_not_judged_from_within_the_subnet_that_waits_longest(judge) -> None:
    sizes = [[1, hosts, hosts] for hosts in (2, 4, 8, 16, 40)]
    drawn, chosen = judge("time: form", hosts_per_subnet=sizes, repeats=10)
    assert chosen.verdict == NOT_RUN != drawn.verdict
    assert 'source="random"' in " ".join(chosen.reasons)
