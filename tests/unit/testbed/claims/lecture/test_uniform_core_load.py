"""C11 on synthetic counts: supported when true, and each of its rules can fail."""

from __future__ import annotations

import dataclasses

import pytest

from testbed import claims
from testbed.verdicts.verdict import Verdict
from tests import synthetic

pytestmark = pytest.mark.long


def judged(rounds: int = 100, **given: object) -> dict[str, Verdict]:
    tables = synthetic.core_load(rounds=rounds, **given)  # type: ignore[arg-type]
    return {v.part: v for v in claims.judge(["C11"], [tables])}


def test_uniform_choice_is_supported_in_form_and_constant() -> None:
    found = judged()
    assert {part: v.verdict for part, v in found.items()} == {
        "form": "supported",
        "constant": "supported",
    }
    assert found["form"].predicted == pytest.approx(0.979, abs=0.001)
    assert found["constant"].predicted == 1.0


def test_contacts_to_oneself_leave_the_constant_unsupported_at_the_smallest_size() -> None:
    found = judged(rounds=300, chances={"push": lambda n: 0.5})
    assert found["form"].verdict == "supported"
    assert found["constant"].verdict != "supported" and found["constant"].unit.endswith("at N=16")
    assert found["constant"].measured == pytest.approx(1 - 1 / 16, abs=0.015)


@pytest.mark.parametrize("factor", [0.9, 1.1])
def test_a_tenth_more_or_less_refutes_the_constant_alone(factor: float) -> None:
    found = judged(chances={"push": lambda n: factor * synthetic.uniform_chance(n)})
    assert found["constant"].verdict == "refuted"
    assert found["form"].verdict == "supported"


@pytest.mark.parametrize(
    "chance", [synthetic.aware_chance, lambda n: 0.5 / n**0.25, lambda n: 0.4 * (n / 256) ** 0.3]
)
def test_another_power_of_n_refutes_the_form(chance: object) -> None:
    assert judged(rounds=400, chances={"push": chance})["form"].verdict == "refuted"


def test_a_constant_besides_the_linear_load_is_still_o_n() -> None:
    form = judged(rounds=400, chances={"push": lambda n: (5 + n / 2) / (2 * n)})["form"]
    assert form.verdict == "supported"
    assert form.shown.startswith("the core load grows like N over 16 to")


def test_a_few_rounds_are_inconclusive() -> None:
    tables = synthetic.core_load(rounds=1, sizes=(2, 4, 8, 16, 32), fan_out=1)
    rows = tables.batches.groupby("cell").head(1).assign(rounds=0.1)
    rows["core_packets"] = (rows["core_packets"] * 0.1).astype(int)
    found = claims.judge(["C11"], [dataclasses.replace(tables, batches=rows)])
    assert {v.part: v.verdict for v in found}["constant"] == "inconclusive"


def test_voided_batches_block_both_parts() -> None:
    tables = synthetic.core_load(rounds=100)
    late = tables.batches.assign(voided=tables.batches["cell"] == 0)
    found = claims.judge(["C11"], [dataclasses.replace(tables, batches=late)])
    assert [(v.part, v.verdict) for v in found] == [
        ("form", "inconclusive"),
        ("constant", "inconclusive"),
    ]
    assert "push N=16: 100% of 10 voided" in found[0].reasons[0]


def test_four_sizes_are_not_judged() -> None:
    found = judged(sizes=(16, 32, 64, 128))
    assert {v.verdict for v in found.values()} == {"inconclusive"}


def test_a_bump_at_one_size_leaves_the_form_open_although_the_exponent_fits() -> None:
    form = judged(rounds=400, chances={"push": lambda n: 0.65 if n == 64 else 0.5})["form"]
    assert form.margin.low < form.low and form.high < form.margin.high
    assert form.verdict == "inconclusive" and "straight line" in form.reasons[0]
