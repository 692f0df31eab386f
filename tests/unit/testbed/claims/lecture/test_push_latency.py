"""C1 on times and messages that are known multiples of their predictions."""

import math
from dataclasses import replace
from functools import cache
from types import SimpleNamespace

import numpy as np
import pytest

from testbed.claims.lecture.push_latency import assess, judge, model, predict_exponent
from testbed.claims.rules.model_samples import ModelSampler
from testbed.records.tables import RunTables
from testbed.verdicts.selection import ComparableRuns
from tests import synthetic
from tests.handmade_arms import by_part, compute_reference_times, decide, make_arm, make_runs

pytestmark = pytest.mark.long

SIZES = (4, 8, 16, 32, 64)
SENDS = {4: 5.5, 8: 18.15, 16: 49.7734, 32: 124.8446, 64: 297.8807}
"""The coupon collector's (N-1) H_(N-1)."""


def make_push(time: float = 1.0, sends: float = 1.0, **settings: object) -> ComparableRuns:
    """`time` multiplies the reference's times, and `sends` the messages without loss."""
    times = compute_reference_times(SIZES, time, **settings)
    messages = {n: sends * SENDS[n] for n in SIZES}
    return make_arm(make_runs(rounds_to_all=times, sends_to_last_infection=messages), **settings)


def test_logarithmic_times_and_the_predicted_messages_support_c1() -> None:
    """The logarithms of the times are 0.9476, 1.1856, 1.3777, 1.5388 and 1.6775."""
    rows = make_runs(
        rounds_to_all={n: math.log(n) + 0.5 for n in (8, 16, 32, 64, 128)},
        sends_to_last_infection=SENDS | {128: 689.0},
    )
    form, sends, time = assess(make_arm(rows))
    assert decide(form, sends, time) == ["supported"] * 3
    assert form.measured.value == pytest.approx(0.2616, abs=0.0001)


def test_each_check_divides_by_its_prediction() -> None:
    form, sends, time = assess(make_push(time=1.05, sends=0.95))
    assert [each.part for each in (form, sends, time)] == ["form", "check: sends", "check: time"]
    assert form.measured.value == pytest.approx(form.predicted)
    assert (sends.predicted, sends.measured.value) == (1, pytest.approx(0.95))
    assert sends.measured.se == pytest.approx(0.95 * 0.01 / math.sqrt(59 * 5))
    assert sends.notes == ("N=4: 0.95, N=8: 0.95, N=16: 0.95, N=32: 0.95, N=64: 0.95",)
    assert sends.unit == "messages until the last infection, divided by (N-1) H_(N-1) / q"
    assert (time.predicted, time.measured.value) == (1, pytest.approx(1.05))
    assert time.unit == "mean time, divided by that of the reference model"
    assert sends.runs == time.runs == 300


def test_the_prediction_of_push_does_not_depend_on_the_subnets() -> None:
    arm = make_push(topology="star")
    form, _, time = assess(arm)
    assert time.measured.value == pytest.approx(1)
    assert (form.predicted, predict_exponent(arm)) == pytest.approx([form.measured.value] * 2)
    assert form.margin.high == 0.4


def test_20_percent_loss_needs_a_quarter_more_messages() -> None:
    _, sends, time = assess(make_push(sends=1.25, loss_ratio=0.2))
    assert (sends.measured.value, time.measured.value) == pytest.approx((1, 1))


@pytest.mark.parametrize(
    ("factors", "part"), [({"time": 1.11}, "check: time"), ({"sends": 0.89}, "check: sends")]
)
def test_a_failed_check_withholds_support(factors: dict[str, float], part: str) -> None:
    passed, *_ = assess(make_push())
    failed, *_ = assess(make_push(**factors))
    assert failed.no_support_reasons == (*passed.no_support_reasons, f"{part} did not pass")


def test_checks_that_do_not_apply_to_the_network_withhold_nothing() -> None:
    arm = make_push(sends=2)
    cells = tuple(replace(cell, parameters={"link_loss_ratio": 0.2}) for cell in arm.cells)
    form, sends, time = assess(replace(arm, cells=cells))
    assert sends.skipped and time.skipped
    assert not any("did not pass" in reason for reason in form.no_support_reasons)


def test_linear_times_refute_c1() -> None:
    sizes = (8, 16, 32, 64, 128)
    by_size = {n: n / 2 for n in sizes}
    form, *_ = assess(make_arm(make_runs(rounds_to_all=by_size, sends_to_last_infection=by_size)))
    assert (form.measured.value, decide(form)) == (pytest.approx(1), ["refuted"])


def test_runs_that_never_finish_refute_c1_and_leave_the_checks_open() -> None:
    arm = make_push()
    arm.rows.loc[arm.rows["nodes"] == 64, "rounds_to_all"] = math.inf
    form, _, time = assess(arm)
    assert decide(form, time) == ["refuted", "inconclusive"]
    assert (time.predicted, time.runs) == (1, 300) and time.unit.startswith("mean time")
    assert time.no_verdict_reasons


def test_a_check_needs_its_column_at_every_size() -> None:
    arm = make_push()
    arm.rows.loc[arm.rows["nodes"] == 64, "sends_to_last_infection"] = math.nan
    assert assess(arm)[1].no_verdict_reasons == ("too few runs reached every node",)


def test_a_run_that_the_time_limit_ended_leaves_the_checks_open() -> None:
    arm = make_push()
    arm.rows["censored"] = arm.rows.index == 0
    arm.rows.loc[0, "rounds_to_all"] = math.inf
    assert assess(arm)[2].no_verdict_reasons[0].startswith("1 of 300 runs of push were stopped")


def test_four_sizes_leave_the_claim_and_its_checks_open() -> None:
    arm = make_push()
    findings = assess(replace(arm, rows=arm.rows[arm.rows["nodes"] < 64], cells=arm.cells[:4]))
    assert ["needs at least 5 sizes" in each.no_verdict_reasons[0] for each in findings] == [
        True
    ] * 3


def test_one_size_with_too_few_runs_leaves_the_checks_open() -> None:
    arm = make_push().at_size(16)
    _, sends, _ = assess(replace(arm, rows=arm.rows[:9]))
    assert "9 healthy runs" in sends.no_verdict_reasons[0]


def test_other_timings_have_no_time_check_and_no_prediction() -> None:
    arm = make_push(timing="poisson")
    assert [*by_part(assess(arm))] == ["form", "check: sends"]
    assert math.isnan(predict_exponent(arm))


def test_draws_without_replacement_have_no_sends_check() -> None:
    assert [*by_part(assess(make_push(replacement=False)))] == ["form", "check: time"]


def test_the_exponent_is_predicted_from_two_sizes_on() -> None:
    times = compute_reference_times((16, 32))
    arm = make_arm(make_runs(rounds_to_all=times))
    assert predict_exponent(arm) == pytest.approx(math.log2(times[32] / times[16]))
    assert math.isnan(predict_exponent(arm.at_size(16)))


class Logarithmic(ModelSampler):
    """Its runs take 3 ln N rounds on average, and `scatter` more or less in turn."""

    scatter = 0.1

    def rounds(self, runs: int, *, nodes: int) -> SimpleNamespace:
        errors = np.resize([-self.scatter, self.scatter], self.runs(runs))
        return SimpleNamespace(rounds_to_all=3 * math.log(nodes) + errors)


def test_the_slope_of_the_model_is_divided_by_that_of_frieze_and_grimmett() -> None:
    (large,) = model(Logarithmic(factor=2))
    assert (large.part, large.predicted, large.runs) == ("large groups", 1, 5 * 2 * 120)
    assert large.measured.value == pytest.approx(3 / 2.442695)
    assert large.unit == "rounds per ln N, divided by 1/ln 2 + 1"
    assert large.conditions["sizes"] == [16, 256, 4096, 65_536, 1_048_576]
    assert large.shown.startswith("in the round-based model, the time grows like log N")
    assert "1,048,576 hosts rule out" in large.notes[-1]
    assert large.no_support_reasons == ()


def test_a_noisy_model_names_one_growth_rate_that_it_cannot_rule_out() -> None:
    noisy = Logarithmic()
    noisy.scatter = 25
    (large,) = model(noisy)
    assert large.no_support_reasons == ("these runs cannot distinguish log N from log log N",)


@cache
def make_tables(protocol: str, **columns: object) -> RunTables:
    return synthetic.latency((16,), 10, protocols={protocol: synthetic.push}, **columns)


def test_one_size_of_push_is_checked_and_its_reach_is_tested() -> None:
    found = by_part(judge([make_tables("push")], {}))
    assert [*found] == ["form", "check: sends", "check: time", "reach at one size"]
    assert found["form"].skipped
    assert found["reach at one size"].shown == "all 10 runs reached all 16 hosts"


def test_the_larger_sizes_of_a_validation_continue_the_series() -> None:
    larger = synthetic.latency((32,), 10, protocols={"push": synthetic.push})
    larger = replace(larger, manifest={**larger.manifest, "experiment": {"name": "larger_sizes"}})
    form, *_ = judge([make_tables("push"), larger], {})
    assert form.conditions["sizes"] == [16, 32]


def test_the_protocol_of_a_user_is_not_checked_against_the_model_of_push() -> None:
    tables = make_tables("mine")
    tables = replace(tables, runs=tables.runs.assign(fan_out=None))
    tables = synthetic.with_settings(tables, protocol="mine", protocol_source="mine.py")
    found = by_part(judge([tables], {"push": "mine"}))
    assert [*found] == ["form", "reach at one size"]
    assert found["form"].conditions["protocol"] == "mine"
    assert found["form"].conditions["fan_out"] == 2


def test_runs_with_limited_retention_are_not_tested() -> None:
    (finding,) = judge([make_tables("push", retention="rounds")], {})
    assert finding.skipped.endswith("hosts never stop gossiping (here: retention = rounds)")


def test_without_runs_of_push_the_claim_is_not_run() -> None:
    (form,) = judge([make_tables("other")], {})
    assert (form.part, form.no_verdict_reasons) == ("form", ("not run: no run of push",))
