"""A family of claims is judged look by look."""

from __future__ import annotations

import dataclasses

from testbed.runner.validation import _plans
from testbed.runner.validation._judging import Family
from tests import synthetic


def test_a_verdict_stands_once_it_has_fallen() -> None:
    plan = _plans.make(["C11"], "quick", (), {})
    first, second = plan.levels("scaling")
    family = Family("scaling", ["C11"])
    more = synthetic.core_load()
    few = synthetic.core_load(rounds=100)
    few = dataclasses.replace(few, batches=few.batches[::10])  # ten rounds of each size
    assert family.look([few], plan, first) == []
    assert family.open == {"C11"}
    assert family.look([few, more], plan, second) == [
        "C11 holds: uniform choice loads the core router O(N)"
    ]
    assert not family.open
    rows = dict(family.rows)
    assert family.look([few], plan, second) == []
    assert family.rows == rows and not family.open
