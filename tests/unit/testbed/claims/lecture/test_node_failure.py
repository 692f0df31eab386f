"""C6 on runs whose factors between half of the nodes dead and none dead are known."""

import math
from collections.abc import Mapping
from dataclasses import replace
from functools import cache

import pytest

from testbed.claims.lecture.node_failure import (
    HALF_DEAD,
    HALVED,
    REACH,
    RELIABILITY,
    assess,
    find_arm_without_failures,
    judge,
    model,
)
from testbed.claims.rules.model_samples import ModelSampler
from testbed.experiment.faults import describe
from testbed.records.tables import RunTables
from testbed.verdicts.selection import ComparableRuns
from tests import synthetic
from tests.handmade_arms import add_curves, by_part, decide, make_arm, make_runs

pytestmark = pytest.mark.long


def make_push(rounds: Mapping[int, int], **settings: object) -> ComparableRuns:
    """The runs take the `rounds` of their size. One node is missing then, and half a node one round
    later."""
    return make_arm(add_curves(make_runs(rounds_to_all=rounds), rounds), **settings)


def make_failed(rounds: Mapping[int, int], **settings: object) -> ComparableRuns:
    return make_push(rounds, faults=HALF_DEAD[0], **settings)


LOSSY = make_push({8: 7, 16: 9, 32: 11}, loss_ratio=0.5)
CLEAN = make_push({8: 3, 32: 5, 64: 6})


def test_the_time_of_half_the_group_and_twice_the_rounds_support_c6() -> None:
    """Half a survivor is missing after 10 and 12 rounds, and one node of `CLEAN` after 5 and 6."""
    reach, halved, reliability = assess(make_failed({32: 9, 64: 11}), LOSSY, CLEAN)
    assert decide(reach, halved, reliability) == ["supported"] * 3
    assert (reach.part, reach.measured.value, reach.runs) == (REACH, 1, 120)
    assert reach.unit == "fraction of runs that reach every survivor"
    assert (halved.part, halved.notes) == (HALVED, ("N=32: 1.00, N=64: 1.00",))
    assert halved.predicted == pytest.approx(1.025, abs=0.025)
    assert halved.unit == "mean time, divided by that of N/2 nodes at 50% loss"
    assert (reliability.part, reliability.notes) == (RELIABILITY, ("N=32: 2.00, N=64: 2.00",))
    assert reliability.predicted == pytest.approx(1.9, abs=0.05)
    assert reliability.unit.startswith("rounds until 1/N of the nodes is missing")


def test_fewer_dead_nodes_than_stated_refute_both_factors() -> None:
    _, halved, reliability = assess(make_failed({32: 6}), LOSSY, CLEAN)
    assert (halved.measured.value, reliability.measured.value) == pytest.approx((6 / 9, 7 / 5))
    assert decide(halved, reliability) == ["refuted", "refuted"]


def test_an_odd_size_is_compared_with_its_half_rounded_down() -> None:
    _, halved, reliability = assess(make_failed({33: 9}), LOSSY, make_push({33: 5}))
    assert (halved.notes, reliability.notes) == (("N=33: 1.00",), ("N=33: 2.00",))


def test_survivors_that_are_missed_refute_the_reach() -> None:
    failed = make_failed({32: 9})
    failed.rows.loc[::4, "rounds_to_all"] = math.inf
    reach, halved, _ = assess(failed, LOSSY, CLEAN)
    assert reach.measured.value == 0.75
    assert decide(reach, halved) == ["refuted", "refuted"]


def test_void_runs_give_no_verdict() -> None:
    failed = make_failed({32: 9})
    failed.rows.loc[:29, "voided"] = True
    assert [
        "50% of 60 voided" in each.no_verdict_reasons[0] for each in assess(failed, LOSSY, CLEAN)
    ] == [True] * 3


@pytest.mark.parametrize(("lossy", "clean"), [(None, CLEAN), (LOSSY, None)])
def test_the_factors_need_runs_with_and_without_loss(lossy, clean) -> None:
    reach, *factors = assess(make_failed({32: 9}), lossy, clean)
    assert decide(reach) == ["supported"]
    assert [each.part for each in factors] == [HALVED, RELIABILITY]
    assert factors[0].no_verdict_reasons[0].startswith("not run: no failure-free runs")


def test_the_time_needs_a_group_of_half_the_size() -> None:
    _, single, _ = assess(make_failed({8: 5}), LOSSY, CLEAN)
    assert (single.part, single.runs) == (HALVED, 60)
    assert single.skipped == single.shown == "the comparison needs a second group of half the size"
    _, several, _ = assess(make_failed({8: 5, 12: 6}), LOSSY, CLEAN)
    assert several.part == HALVED
    assert several.skipped.endswith("one group size is half of another (here: 8, 12 hosts)")


def test_a_long_delay_skips_the_factor() -> None:
    slow = {"parameters": {"access": "delay_ms=2000"}}
    failed, clean = make_failed({16: 9}, **slow), make_push({16: 5}, **slow)
    *_, reliability = assess(failed, LOSSY, clean)
    assert "On this network, theory predicts a factor of 1." in reliability.skipped


def test_the_counterparts_differ_only_in_faults_and_loss() -> None:
    failed = make_failed({32: 9})
    arms = [failed, make_push({32: 3}, fan_out=4), LOSSY, CLEAN]
    assert find_arm_without_failures(failed, arms) is CLEAN
    assert find_arm_without_failures(failed, arms, loss_ratio=0.5) is LOSSY


def test_the_model_has_the_factors_of_the_exact_chain() -> None:
    sampler = ModelSampler(factor=0.02)
    found = by_part(model(sampler))
    drawn = [row["conditions"] for row in sampler.drawn]
    assert [(c["nodes"], c.get("crashed", 0), c.get("loss_ratio", 0)) for c in drawn] == [
        *[(n, n // 2, 0) for n in (64, 128, 256)],
        *[(n, 0, 0.5) for n in (32, 64, 128)],
        *[(n, 0, 0) for n in (64, 128, 256)],
    ]
    assert found[HALVED].predicted == pytest.approx(1, abs=0.01)
    assert 1.79 < found[RELIABILITY].predicted < 1.85  # 1.79 at the smallest size


@cache
def make_tables(protocol: str = "push", loss_with_faults: float = 0.0) -> RunTables:
    """The cells 0 and 1 have dead nodes, 2 and 3 have 50% loss, and 4 and 5 have neither."""
    tables = synthetic.latency((8, 16), 10, protocols=dict.fromkeys("abc", synthetic.push))
    kinds = tables.runs["protocol"]
    runs = tables.runs.assign(
        protocol=protocol,
        loss_ratio=kinds.map({"a": loss_with_faults, "b": 0.5, "c": 0.0}),
        faults=kinds.map({"a": describe(HALF_DEAD[0]), "b": "", "c": ""}),
    )
    kill = {"kind": "kill", "at_round": 0.0, "nodes": 0.5, "source": "excluded"}
    cells = [{"index": i, "parameters": {}, "faults": [kill] * (i < 2)} for i in range(6)]
    return replace(tables, runs=runs, manifest={**tables.manifest, "experiment": {"cells": cells}})


@pytest.mark.parametrize(("protocol", "replaced"), [("push", {}), ("mine", {"push": "mine"})])
def test_runs_with_dead_nodes_are_compared_with_their_counterparts(protocol, replaced) -> None:
    tables = make_tables(protocol)
    _, halved, reliability = judge([tables], replaced)
    last_ns = tables.deliveries.groupby("run")["time_ns"].max().to_numpy().reshape(6, 10).mean(1)
    assert halved.measured.value == pytest.approx(last_ns[1] / last_ns[2])
    assert reliability.predicted == pytest.approx(1.9, abs=0.2)


def test_runs_with_dead_nodes_and_loss_are_not_tested() -> None:
    (finding,) = judge([make_tables(loss_with_faults=0.2)], {})
    assert finding.skipped.startswith("it assumes that loss_ratio is 0 (here: loss_ratio = 0.2")


def test_without_runs_of_push_the_factors_are_not_run() -> None:
    found = by_part(judge([make_tables("mine")], {}))
    assert [*found] == [HALVED, RELIABILITY]
    assert found[HALVED].no_verdict_reasons[0].startswith("not run: no run of push with half")
