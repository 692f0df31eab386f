"""C11 on loads calculated by hand."""

from dataclasses import replace
from functools import cache

import pytest

from testbed.claims.lecture.uniform_core_load import assess, judge
from testbed.records.tables import RunTables
from tests import synthetic
from tests.handmade_arms import by_part, decide, make_saturated_arm

pytestmark = pytest.mark.long

SIZES = (16, 32, 64, 128, 256)
LOADS = {n: n * n / (n - 1) for n in SIZES}
"""b N^2 / (2 (N-1)) for b = 2."""
EXPONENT = pytest.approx(0.979, abs=0.0005)


def test_the_formula_supports_form_and_constant() -> None:
    arm = make_saturated_arm(LOADS)
    form, constant = assess(arm)
    assert decide(form, constant) == ["supported", "supported"]
    assert (form.part, form.predicted, form.measured.value) == ("form", EXPONENT, EXPONENT)
    assert (form.margin, form.unit) == ((0.9, 1.1), "growth exponent of packets per round")
    assert form.shown.startswith("the core load grows like N over 16 to 256 hosts (17 to 257 ")
    assert form.notes[0] == "N=16: 17.1, N=32: 33.0, N=64: 65.0, N=128: 129.0, N=256: 257.0"
    assert (constant.predicted, constant.measured.value) == (1, pytest.approx(1))
    assert constant.unit == "packets per round, divided by b N^2 / (2 (N-1))"
    assert constant.notes[0].startswith("N=16: 17.1, formula 17.1, N=32: 33.0, formula 33.0, ")
    assert not constant.summary and not form.further_test
    for finding in form, constant:
        assert {row["nodes"]: row["mean"] for row in finding.details} == pytest.approx(LOADS)
        assert finding.runs == 10


@pytest.mark.parametrize("factor", [0.96, 1.04])
def test_a_load_that_is_4_percent_off_refutes_only_the_constant(factor: float) -> None:
    form, constant = assess(make_saturated_arm({n: factor * LOADS[n] for n in SIZES}))
    assert decide(form, constant) == ["supported", "refuted"]
    assert constant.measured.value == pytest.approx(factor)


def test_contacts_to_oneself_show_at_the_smallest_size() -> None:
    form, constant = assess(make_saturated_arm({n: n for n in SIZES}))
    assert decide(form, constant) == ["supported", "refuted"]
    assert constant.unit.endswith("at N=16")
    assert constant.measured.value == pytest.approx(15 / 16)


@pytest.mark.parametrize("power", [0, 0.75, 1.3])
def test_another_power_of_n_refutes_the_form(power: float) -> None:
    form, _ = assess(make_saturated_arm({n: 4 * n**power for n in SIZES}))
    assert form.measured.value == pytest.approx(power, abs=1e-9)
    assert decide(form) == ["refuted"]


def test_a_line_with_a_large_constant_is_tested_at_the_larger_sizes() -> None:
    """ln(5 + N/2) is 3.045, 3.611, 4.234 and 4.890 at the four larger sizes."""
    form, _ = assess(make_saturated_arm({n: 5 + n / 2 for n in SIZES}))
    assert form.measured.value == pytest.approx(0.889, abs=0.001)
    assert (form.predicted, form.margin) == (1, (0.8, 1.2))
    assert form.unit == "growth exponent of packets per round, for 32 to 256 hosts"
    assert decide(form) == ["supported"]


def test_a_bump_at_one_size_leaves_the_form_open_although_the_exponent_fits() -> None:
    form, _ = assess(make_saturated_arm(LOADS | {64: 85}))
    assert form.measured.value == EXPONENT
    assert "straight line" in form.no_support_reasons[0]
    assert decide(form) == ["inconclusive"]


def test_on_four_subnets_the_margin_is_centred_on_the_predicted_exponent() -> None:
    """3N/4 of the N-1 targets are in other subnets."""
    loads = {n: 2 * n * (3 * n / 4) / (n - 1) for n in SIZES}
    form, constant = assess(make_saturated_arm(loads, topology="star", parameters={"subnets": 4}))
    assert form.margin == pytest.approx((0.879, 1.079), abs=0.0005)
    assert constant.measured.value == pytest.approx(1)
    assert constant.unit.endswith("divided by the prediction from routes and losses")


def test_in_tiny_groups_the_margin_is_centred_on_the_predicted_exponent() -> None:
    """The loads are 5.33, 9.14, 13.1, 17.1 and 21.1."""
    form, _ = assess(make_saturated_arm({n: n * n / (n - 1) for n in (4, 8, 12, 16, 20)}))
    assert form.predicted == pytest.approx(0.853, abs=0.001)
    assert form.margin == pytest.approx((form.predicted - 0.1, form.predicted + 0.1))


def test_loss_before_the_core_lowers_the_prediction() -> None:
    loads = {n: 0.8 * LOADS[n] for n in SIZES}
    _, constant = assess(make_saturated_arm(loads, parameters={"link_loss_ratio": 0.2}))
    assert constant.measured.value == pytest.approx(1)
    assert constant.unit.endswith("(N-1)), adjusted for loss before the core")


def test_runs_without_recorded_conditions_are_taken_for_two_lossless_subnets() -> None:
    _, constant = assess(replace(make_saturated_arm(LOADS), cells=()))
    assert constant.measured.value == pytest.approx(1)
    assert constant.unit.endswith("(2 (N-1))")


def test_a_subnet_that_does_not_grow_leaves_only_the_constant() -> None:
    """2 hosts send to N-2 others and these to the 2, so the load is below 8 at any size."""
    arm = make_saturated_arm({n: 2 * 2 * 2 * (n - 2) / (n - 1) for n in SIZES})
    cells = [replace(c, parameters={"hosts_per_subnet": [2, c.nodes - 2]}) for c in arm.cells]
    form, constant = assess(replace(arm, cells=tuple(cells)))
    assert (form.part, form.assumption.startswith("a fixed fraction of the hosts")) == (
        "form",
        True,
    )
    assert "grows like N^0.02" in form.skipped
    assert constant.measured.value == pytest.approx(1)
    assert constant.summary == "the load is as predicted"


def test_four_sizes_are_too_few_for_both_parts() -> None:
    findings = assess(make_saturated_arm({n: LOADS[n] for n in SIZES[:4]}))
    assert [(each.part, each.runs) for each in findings] == [("form", 8), ("constant", 8)]
    assert all("needs at least 5 sizes" in each.no_verdict_reasons[0] for each in findings)


def test_one_size_shows_only_the_constant() -> None:
    form, constant = assess(make_saturated_arm({16: LOADS[16]}))
    assert form.skipped and decide(constant) == ["supported"]


def test_17_packets_are_too_few_for_both_parts() -> None:
    findings = assess(make_saturated_arm(LOADS, rounds=1))
    assert [(each.part, each.runs) for each in findings] == [("form", 10), ("constant", 10)]
    assert all(
        each.no_verdict_reasons[0].startswith("N=16: fewer than 20 packets") for each in findings
    )


def test_void_runs_give_no_verdict() -> None:
    arm = make_saturated_arm(LOADS)
    arm.rows.loc[0, "voided"] = True
    assert all("push N=16: 100% of 2 voided" in each.no_verdict_reasons[0] for each in assess(arm))


@cache
def make_tables(protocol: str) -> RunTables:
    return synthetic.core_load(rounds=10_000, chances={protocol: synthetic.uniform_chance})


def test_the_saturated_runs_of_push_are_tested() -> None:
    form, constant = judge([make_tables("push")], {})
    assert decide(form, constant) == ["supported", "supported"]
    assert not form.further_test


def test_a_replacement_must_also_pass_the_general_test_of_o_n() -> None:
    form, _ = judge([make_tables("mine")], {"push": "mine"})
    assert form.conditions["protocol"] == "mine"
    assert form.further_test.startswith("growing more slowly than")


def test_without_runs_of_push_both_parts_are_not_run() -> None:
    found = by_part(judge([make_tables("mine")], {}))
    assert [*found] == ["form", "constant"]
    assert found["form"].no_verdict_reasons == ("not run: no saturated run of push",)
