"""C12 on loads and times calculated by hand."""

import math
from collections.abc import Mapping
from dataclasses import replace
from functools import cache
from statistics import NormalDist

import pandas as pd
import pytest

from testbed.analysis.stats.estimates import Estimate
from testbed.claims.lecture.topology_aware import (
    LOAD,
    SLOWDOWN,
    SPREADING,
    TIME,
    assess_load,
    assess_slowdown,
    assess_spreading,
    assess_time,
    judge,
)
from testbed.claims.rules import predicted_time
from testbed.records.tables import RunTables
from testbed.verdicts.selection import ComparableRuns
from tests import synthetic
from tests.handmade_arms import (
    by_part,
    compute_reference_times,
    decide,
    make_arm,
    make_runs,
    make_saturated_arm,
)

pytestmark = pytest.mark.long

AWARE = "topology_aware"
GROWTH = "load: form"
SIZES = (16, 32, 64, 128, 256)
TWO_B = dict.fromkeys(SIZES, 4.0)
PHI = NormalDist().cdf


# The saturated load


def test_2b_packets_at_every_size_support_the_load() -> None:
    load = assess_load(make_saturated_arm(TWO_B, AWARE, rounds=400))
    assert (load.part, load.predicted, load.runs) == (LOAD, 4, 10)
    assert (load.measured.value, load.measured.se) == pytest.approx((4, math.sqrt(4 / 2000)))
    assert load.margin == pytest.approx((3.8, 4.2))
    assert load.p_support == pytest.approx(PHI(-0.2 / math.sqrt(4 / 2000)))
    assert load.p_refute == 1
    assert load.unit == "core packets per round, all sizes together"
    assert load.notes[:-1] == ("N=16: 4.00, N=32: 4.00, N=64: 4.00, N=128: 4.00, N=256: 4.00",)
    assert {row["nodes"]: row["mean"] for row in load.details} == TWO_B
    assert "20%" in load.further_test and not load.summary


def test_the_pooled_load_is_refuted_beyond_5_percent() -> None:
    """Six two-sided tests share the error rate."""
    load = assess_load(make_saturated_arm(dict.fromkeys(SIZES, 4.5), AWARE, rounds=90))
    assert load.p_refute == pytest.approx(6 * 2 * PHI(-0.3 / 0.1))
    assert load.refutation.startswith("over all sizes, the load is 4.5 packets per round")
    assert load.refutation.endswith("should give 4 (allowed: 3.8 to 4.2)")


@pytest.mark.parametrize(
    ("loads", "nodes"),
    [({64: 5}, 64), ({32: 5, 128: 2.9}, 128), ({32: 5.2, 128: 2.9}, 32), ({256: 40}, 256)],
)
def test_the_size_farthest_beyond_20_percent_is_reported(
    loads: dict[int, float], nodes: int
) -> None:
    load = assess_load(make_saturated_arm(TWO_B | loads, AWARE))
    assert decide(load) == ["refuted"]
    assert (load.predicted, load.measured.value) == (4, pytest.approx(loads[nodes]))
    assert load.margin == pytest.approx((3.2, 4.8))
    assert load.unit == f"core packets per round, with {nodes} hosts"


def test_one_size_near_20_percent_withholds_support() -> None:
    load = assess_load(make_saturated_arm(TWO_B | {16: 4.8}, AWARE))
    assert load.p_support == pytest.approx(0.5)
    assert load.measured.value == pytest.approx(4.16)


def test_a_load_that_rises_within_the_margins_is_not_called_constant() -> None:
    load = assess_load(make_saturated_arm(TWO_B | {32: 3.7, 256: 4.3}, AWARE))
    assert (decide(load), load.summary) == (["supported"], "the load is as predicted")


@pytest.mark.parametrize(("topology", "packets"), [("hierarchy", 4), ("star", 8)])
def test_each_branch_of_the_core_adds_b_packets(topology: str, packets: int) -> None:
    load = assess_load(make_saturated_arm({16: 4, 32: 4, 64: 4}, AWARE, topology=topology))
    assert load.predicted == packets
    assert load.notes[1] == f"predicted: {packets}.00, {packets}.00, {packets}.00"
    assert "fixed number of subnets" in load.notes[2]
    assert load.summary == "the load is as predicted"


def test_loss_before_the_core_lowers_the_prediction() -> None:
    load = assess_load(make_saturated_arm({16: 3.6}, AWARE, parameters={"link_loss_ratio": 0.1}))
    assert (load.predicted, *load.margin) == pytest.approx((3.6, 3.42, 3.78))


def test_the_pooled_prediction_is_weighted_by_the_measured_rounds() -> None:
    """2 subnets for 100,000 rounds and 4 for 300,000 give (4 + 3 * 8) / 4 packets."""
    arm = make_saturated_arm({16: 4, 32: 8}, AWARE, topology="star")
    arm.rows.loc[1, ["runs", "core_packets"]] *= 3
    cells = [replace(cell, parameters={"subnets": cell.nodes // 8}) for cell in arm.cells]
    load = assess_load(replace(arm, cells=tuple(cells)))
    assert (load.predicted, load.measured.value) == (7, pytest.approx(7))


@pytest.mark.parametrize(
    ("sizes", "rounds", "reason"),
    [((16, 32, 48, 64, 128), 100, "at least 16 times"), (SIZES, 4, "fewer than 20 packets")],
)
def test_close_sizes_or_few_packets_give_no_verdict(sizes, rounds: int, reason: str) -> None:
    load = assess_load(make_saturated_arm(dict.fromkeys(sizes, 4), AWARE, rounds))
    assert (load.part, load.runs) == (LOAD, 10)
    assert reason in load.no_verdict_reasons[0]


# The load while a multicast spreads


def make_spreading(loads: Mapping[int, float], **settings: object) -> ComparableRuns:
    return make_arm(make_runs(core_crossings_per_round=loads), AWARE, **settings)


def test_the_highest_load_while_spreading_is_compared_with_2b() -> None:
    load = assess_spreading(make_spreading({16: 3, 32: 4.5, 64: 2}))
    assert (load.part, load.measured.value, load.runs) == (SPREADING, pytest.approx(4.5), 180)
    assert load.margin == pytest.approx((-math.inf, 4.8))
    assert load.unit.endswith("N=32")
    assert load.notes == ("N=16: 3.00, N=32: 4.50, N=64: 2.00",)
    assert (decide(load), load.p_refute) == (["supported"], 1)


def test_the_sizes_share_the_error_rate_of_a_refutation() -> None:
    load = assess_spreading(make_spreading({16: 3, 32: 4.82}))
    highest = Estimate(4.82, 0.0482 / math.sqrt(59), 59)
    assert load.p_refute == pytest.approx(2 * 2 * highest.p_above(4.8))
    assert load.p_support == pytest.approx(highest.p_below(4.8))


def test_the_own_saturated_load_of_a_protocol_replaces_2b() -> None:
    load = assess_spreading(make_spreading({16: 11}), own_load=10)
    assert (load.margin.high, decide(load)) == (12, ["supported"])


@pytest.mark.parametrize(
    ("loads", "exponent", "verdict"), [((9, 9, 9), 0, "supported"), ((8, 16, 32), 1, "refuted")]
)
def test_a_load_above_2b_must_not_grow(loads, exponent: int, verdict: str) -> None:
    load = assess_spreading(make_spreading(dict(zip(SIZES, loads, strict=False))))
    assert (load.part, load.predicted, load.runs) == (SPREADING, 0, 180)
    assert (load.measured.value, decide(load)) == (pytest.approx(exponent, abs=1e-9), [verdict])
    assert f"{loads[0]} to {loads[-1]} packets per round over 16 to 64 hosts" in load.shown
    assert load.unit == "growth exponent of core packets per round, until all are infected"


@pytest.mark.parametrize(
    ("settings", "reason"),
    [({"fan_out": None}, "needs a protocol with a fan_out"), ({"timing": "immediate"}, "timing")],
)
def test_one_size_needs_a_known_bound(settings: dict[str, object], reason: str) -> None:
    load = assess_spreading(make_spreading({16: 9}, **settings))
    assert (load.part, load.conditions["sizes"]) == (SPREADING, [16])
    assert reason in load.skipped


@pytest.mark.parametrize("finished", [1, 2])
def test_the_load_while_spreading_needs_two_traces_per_size(finished: int) -> None:
    arm = make_spreading({16: 3, 32: 3})
    arm.rows.loc[finished:59, "core_crossings_per_round"] = math.nan
    load = assess_spreading(arm)
    assert (load.part, load.runs) == (SPREADING, 120)
    assert load.no_verdict_reasons == ("too few runs with traces reached every node",) * (
        finished == 1
    )


def test_runs_without_traces_or_void_runs_give_no_verdict() -> None:
    arm = make_arm(make_runs(rounds_to_all={16: 3}), AWARE)
    assert "with traces" in assess_spreading(arm).no_verdict_reasons[0]
    arm.rows["voided"] = True
    assert "voided" in assess_spreading(arm).no_verdict_reasons[0]


# The time


def make_timed(sizes: tuple[int, ...], protocol: str, factor: float = 1.0) -> ComparableRuns:
    times = compute_reference_times(sizes, factor, topology_aware=protocol == AWARE)
    return make_arm(make_runs(rounds_to_all=times), protocol)


def test_the_growth_of_the_time_is_predicted_by_the_topology_aware_reference() -> None:
    time = assess_time(make_timed((4, 8, 16, 32, 64), AWARE))
    assert (time.part, time.runs) == (TIME, 300)
    assert time.predicted == pytest.approx(time.measured.value)


@pytest.mark.parametrize(("factor", "verdict"), [(1, "supported"), (1.11, "refuted")])
def test_the_slowdown_is_pooled_over_the_shared_sizes_from_16_on(factor, verdict: str) -> None:
    aware, push = make_timed((8, 16, 32, 64), AWARE, factor), make_timed((8, 16, 32), "push")
    slowdown = assess_slowdown(aware, push)
    assert (slowdown.part, slowdown.runs, decide(slowdown)) == (SLOWDOWN, 240, [verdict])
    assert slowdown.predicted == pytest.approx(1.16, abs=0.03)
    assert slowdown.measured.value == pytest.approx(factor * slowdown.predicted)
    assert slowdown.margin == pytest.approx((0.9 * slowdown.predicted, 1.1 * slowdown.predicted))
    assert slowdown.unit == "time, divided by that of push, N=16..32"


def test_the_slowdown_of_each_size_is_noted() -> None:
    aware = make_arm(make_runs(rounds_to_all={16: 6, 32: 9, 64: 8}), AWARE)
    slowdown = assess_slowdown(aware, make_arm(make_runs(rounds_to_all={16: 4, 32: 5, 64: 8})))
    assert slowdown.notes == ("N=16: 1.50, N=32: 1.80, N=64: 1.00",)
    assert slowdown.unit.endswith("N=16..64")


def test_the_slowdown_needs_16_hosts_and_runs_of_push_that_meet_the_assumptions() -> None:
    aware, stopping = make_timed((16,), AWARE), make_runs(rounds_to_all={16: 3})
    findings = [
        assess_slowdown(aware, None),
        assess_slowdown(aware, make_timed((32,), "push")),
        assess_slowdown(aware, make_arm(stopping, retention="rounds")),
        assess_slowdown(make_timed((4, 8), AWARE), make_timed((4, 8), "push")),
    ]
    assert {(each.part, each.conditions["protocol"]) for each in findings[:2]} == {
        (SLOWDOWN, AWARE)
    }
    assert findings[0].no_verdict_reasons[0].startswith("not run: no runs of push")
    assert findings[1].no_verdict_reasons == ("too few runs reached every node",)
    assert [each.part for each in findings[2:]] == [SLOWDOWN] * 2
    assert "retention = rounds" in findings[2].skipped
    assert "at least 16 hosts" in findings[3].assumption
    assert findings[3].skipped.endswith("(here: 8 hosts)")


@pytest.mark.parametrize("finished", [1, 2])
def test_the_slowdown_needs_two_finished_runs_per_size(finished: int) -> None:
    push = make_timed((16,), "push")
    push.rows.loc[finished:, "rounds_to_all"] = math.inf
    slowdown = assess_slowdown(make_timed((16,), AWARE), push)
    assert bool(slowdown.no_verdict_reasons) == (finished == 1)


@pytest.mark.parametrize("protocol", [AWARE, "push"])
def test_a_run_that_the_time_limit_ended_skips_the_slowdown(protocol: str) -> None:
    arms = {name: make_timed((16,), name) for name in (AWARE, "push")}
    rows = arms[protocol].rows
    rows["censored"] = rows.index == 0
    rows.loc[0, "rounds_to_all"] = math.inf
    slowdown = assess_slowdown(*arms.values())
    assert (slowdown.part, slowdown.remedy) == (SLOWDOWN, "raise horizon_rounds")
    assert slowdown.assumption == "a run has enough time to finish"
    assert f"1 of 60 runs of {protocol} were stopped" in slowdown.skipped
    rows.loc[1:10, "voided"] = True
    assert "voided" in assess_slowdown(*arms.values()).no_verdict_reasons[0]


def test_a_reference_that_does_not_finish_gives_no_verdict(monkeypatch) -> None:
    monkeypatch.setattr(predicted_time, "reference_time", lambda *_: Estimate(math.nan, math.nan))
    slowdown = assess_slowdown(make_timed((16,), AWARE), make_timed((16,), "push"))
    assert (slowdown.part, slowdown.runs) == (SLOWDOWN, 60)
    assert slowdown.no_verdict_reasons == ("the reference model does not reach every node",)


# Which runs test which part


@cache
def make_saturated(protocol: str = AWARE, load: int = 4) -> RunTables:
    tables = synthetic.core_load(
        SIZES, 10_000, chances={protocol: lambda nodes: load / (2 * nodes)}
    )
    source = protocol if protocol == AWARE else f"{protocol}.py"
    return synthetic.with_settings(tables, protocol=protocol, protocol_source=source)


@cache
def make_latency(aware: str = AWARE, uniform: str = "push", **columns: object) -> RunTables:
    protocols = {aware: synthetic.topology_aware, uniform: synthetic.push}
    return synthetic.latency((16,), 10, protocols=protocols, **{"stop_ns": 5 * 10**9, **columns})


@cache
def make_counted(
    protocol: str = AWARE,
    rounds: float = 2.0,
    sizes: tuple[int, ...] = (16,),
    loss: float = 0.0,
    **columns: object,
) -> RunTables:
    """Each run is a batch in which the core counted 6 packets in `rounds` rounds."""
    stop_ns = round(rounds * synthetic.ROUND_S * 1e9)
    protocols = {protocol: synthetic.topology_aware}
    tables = synthetic.latency(sizes, 10, protocols=protocols, stop_ns=stop_ns, **columns)
    batches = pd.DataFrame({"batch": tables.runs["run"], "cell": tables.runs["cell"]})
    batches = batches.assign(runs=1, rounds=rounds, core_packets=6, voided=False, idle=False)
    tables = replace(tables, batches=batches.assign(core_bytes=600))
    return synthetic.with_settings(tables, parameters={"link_loss_ratio": loss})


def test_saturated_runs_test_the_load() -> None:
    found = by_part(judge([make_saturated()], {}))
    assert [*found] == [GROWTH, LOAD, SPREADING, TIME, SLOWDOWN]
    assert decide(found[GROWTH], found[LOAD]) == ["supported", "supported"]
    assert not found[GROWTH].further_test
    assert (
        found[TIME]
        .no_verdict_reasons[0]
        .startswith("not run: no run of topology_aware that spreads")
    )


def test_a_replacement_must_also_pass_the_general_test_of_o_1() -> None:
    growth, *_ = judge([make_saturated("mine", 8)], {AWARE: "mine"})
    assert growth.further_test.endswith("than a constant times N^0.0144")


@pytest.mark.parametrize("names", [(AWARE, "push"), ("mine", "other")])
def test_runs_from_one_source_test_the_time_and_the_load_while_spreading(names) -> None:
    found = by_part(judge([make_latency(*names)], dict(zip((AWARE, "push"), names, strict=True))))
    assert [*found] == [GROWTH, LOAD, SPREADING, TIME, "reach at one size", SLOWDOWN]
    assert found[LOAD].no_verdict_reasons == ("not run: no saturated run of topology_aware",)
    assert found[SPREADING].margin.high == pytest.approx(4.8)
    assert found[SLOWDOWN].unit == f"time, divided by that of {names[1]}, N=16..16"


def test_each_part_names_the_assumption_that_its_runs_break() -> None:
    tables = [synthetic.core_load((16,), retention="rounds"), make_latency(retention="rounds")]
    found = by_part(judge(tables, {}))
    assert [*found] == [GROWTH, LOAD, SPREADING, TIME, SLOWDOWN]
    assert {each.assumption for each in found.values()} == {"hosts never stop gossiping"}


@pytest.mark.parametrize("loss", [0.0, 0.25])
def test_the_protocol_of_a_user_is_compared_with_its_own_saturated_load(loss: float) -> None:
    found = by_part(
        judge([make_saturated("mine", 8), make_counted("mine", loss=loss)], {AWARE: "mine"})
    )
    highest = max(row["mean"] for row in found[GROWTH].details)
    assert found[SPREADING].margin.high == pytest.approx(1.2 * highest)


def test_the_built_in_protocol_is_compared_with_2b_and_needs_push_for_the_slowdown() -> None:
    found = by_part(judge([make_saturated(load=8), make_counted()], {}))
    assert found[SPREADING].margin.high == pytest.approx(4.8)
    assert found[SLOWDOWN].no_verdict_reasons[0].startswith("not run: no runs of push")


def test_with_loss_before_the_core_its_own_counts_are_used() -> None:
    """Of 2b = 4 packets per round, 3 reach the core."""
    load = by_part(judge([make_counted(loss=0.25)], {}))[SPREADING]
    assert (load.measured.value, load.margin.high) == pytest.approx((6 / 2, 1.2 * 3))


@pytest.mark.parametrize(
    ("rounds", "first_batch", "expected"),
    [
        (0.5, {"rounds": 1.5}, 60 / (1.5 + 9)),
        (0.5, {"runs": 0}, 54 / 9),
        (2.0, {"rounds": 0.5}, 60 / (0.5 + 18)),
    ],
)
def test_a_run_counts_as_one_round_if_runs_are_shorter_on_average(rounds, first_batch, expected):
    tables = make_counted(rounds=rounds, loss=0.25 * (rounds > 1))
    batches = tables.batches.copy()
    batches.loc[0, [*first_batch]] = [*first_batch.values()]
    load = by_part(judge([replace(tables, batches=batches)], {}))[SPREADING]
    assert load.measured.value == pytest.approx(expected)


def test_the_size_closest_to_its_own_bound_is_reported() -> None:
    """The core counts 3 of at most 4 packets on two subnets, and 4 of at most 8 on four."""
    tables = make_counted(sizes=(8, 16), topology="star")
    cells = [{"index": cell, "parameters": {"subnets": 2 + 2 * cell}} for cell in (0, 1)]
    tables = replace(
        tables,
        manifest={**tables.manifest, "experiment": {"cells": cells}},
        batches=tables.batches.assign(core_packets=6 + 2 * tables.batches["cell"]),
    )
    load = by_part(judge([tables], {}))[SPREADING]
    assert (load.measured.value, load.notes[0]) == (3, "N=8: 3.00, N=16: 4.00")


def test_the_counts_of_the_core_need_a_fan_out_or_three_sizes() -> None:
    tables = make_counted(loss=0.25)
    load = by_part(judge([replace(tables, runs=tables.runs.assign(fan_out=None))], {}))[SPREADING]
    assert "needs a protocol with a fan_out" in load.skipped


@pytest.mark.parametrize("batches", [0, 10])
def test_the_core_must_have_counted_at_every_size(batches: int) -> None:
    tables = make_counted(sizes=(8, 16), loss=0.25)
    load = by_part(judge([replace(tables, batches=tables.batches[:batches])], {}))[SPREADING]
    assert (load.skipped, load.runs) == ("the core load was not measured at every size", 20)


def test_the_counts_of_void_or_saturated_runs_are_not_used() -> None:
    void = by_part(judge([make_counted(loss=0.25, voided=True)], {}))[SPREADING]
    assert "voided" in void.no_verdict_reasons[0] and void.runs == 10
    warmed_up = by_part(judge([make_counted(loss=0.25, kind="saturated")], {}))[SPREADING]
    assert "only after the warm-up" in warmed_up.skipped and warmed_up.runs == 10


def test_a_network_without_a_core_is_told_to_name_one() -> None:
    found = by_part(judge([synthetic.core_load(rounds=100, topology="ring")], {}))
    for part in GROWTH, LOAD:
        assert "has no core; name one, such as its busiest router: core=r0" in found[part].skipped


def test_each_part_needs_two_subnets() -> None:
    one = {"topology": "star", "parameters": {"subnets": 1}}
    tables = [synthetic.core_load((16,)), make_latency()]
    found = by_part(judge([synthetic.with_settings(each, **one) for each in tables], {}))
    assert [*found] == [GROWTH, LOAD, SPREADING, TIME, SLOWDOWN]
    assert {each.assumption for each in found.values()} == {"there are at least two subnets"}


def test_larger_sizes_that_break_an_assumption_are_left_out() -> None:
    larger = make_latency(retention="rounds")
    larger = replace(larger, manifest={**larger.manifest, "experiment": {"name": "larger_sizes"}})
    found = by_part(judge([larger], {}))
    assert not any(each.assumption or each.runs for each in found.values())
