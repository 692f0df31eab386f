"""Claims on push, pull and push-pull: right runs support each part, a wrong one refutes it."""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import replace
from functools import cache
from typing import Any

import numpy as np
import pandas as pd
import pytest

from testbed.claims.lecture import (
    at_scale,
    atomicity,
    first_half,
    infection_curve,
    nested_subnets,
    pull_recurrence,
    pull_second_half,
    push_load,
    push_pull_rounds,
    push_reliability,
    unsynchronised,
)
from testbed.claims.rules.model_samples import ModelSampler
from testbed.verdicts import verdict
from testbed.verdicts.selection import ComparableRuns
from testbed.verdicts.verdict import REFUTED, SUPPORTED, VERIFIED, Finding
from tests.unit.testbed.claims.lecture.test_fault_claims import arm as free

pytestmark = pytest.mark.long

SIZES = {8: 300, 16: 200, 32: 150, 64: 100, 128: 80}
LARGE = {**SIZES, 256: 60}


@cache
def in_step(protocol: str, **conditions: Any) -> ComparableRuns:
    """Runs in synchronous rounds that say of themselves that b = 1 and nothing is lost."""
    drawn = ModelSampler(seed=3, factor=1.0).arm(LARGE, protocol, **conditions)
    return replace(drawn, conditions={**drawn.conditions, "fan_out": 1, "loss_ratio": 0.0})


def counted(most: float) -> ComparableRuns:
    """Hosts that send so many times what they may."""
    given = free(0.0, sizes=SIZES)
    limits = given.rows["nodes"].map(lambda n: 2 * int(np.ceil(np.log(n - 1))))
    return replace(given, rows=given.rows.assign(most_early_sends=limits * most))


def busiest(times: Callable[[Any], Any]) -> ComparableRuns:
    """The busiest host sends b messages a round, times a factor."""
    given = free(0.0, sizes=SIZES)
    return stretched("most_sends", lambda rows: 2 * rows["rounds_to_all"] * times(rows), given)


def infected_at_once(given: ComparableRuns) -> ComparableRuns:
    """All nodes but the source have the multicast after one round."""
    curves = [np.minimum(each, 1.0) for each in given.rows["infected_at"]]
    return replace(given, rows=given.rows.assign(infected_at=curves))


def stretched(column: str, law: Callable[[Any], Any], given: ComparableRuns) -> ComparableRuns:
    """Runs in which one number of each is another."""
    return replace(given, rows=given.rows.assign(**{column: law(given.rows)}))


def linear(rows: Any) -> Any:
    return rows["nodes"] / 4


def pulled(pull: ComparableRuns) -> list[Finding]:
    return [pull_second_half.assess(pull, in_step("push"))]


def crossing(packets: float) -> ComparableRuns:
    """Saturated batches of four subnets, b = 2, with so many packets a round at the core."""
    sizes = {16: 2000.0, 64: 2000.0}
    rows = pd.DataFrame({"nodes": [*sizes], "rounds": [*sizes.values()], "branches": 4, "runs": 1})
    counts = rows["rounds"] * packets
    return ComparableRuns(
        "topology_aware",
        {"evidence": "emulated", "fan_out": 2},
        rows.assign(core_packets=counts, voided=False, unhealthy=""),
    )


def busy(law: Callable[[Any], Any]) -> ComparableRuns:
    """Streams whose busiest node has so much to do, give or take a twentieth."""
    nodes = np.repeat([8, 16, 32, 64], 6)
    noise = np.random.default_rng(1).normal(1, 0.05, len(nodes))
    columns = {"nodes": nodes, "busiest_node": law(nodes) * noise, "delivery_ratio": 1.0}
    rows = pd.DataFrame(columns).assign(voided=False, unhealthy="")
    return ComparableRuns("push", {"evidence": "emulated"}, rows)


RIGHT: dict[str, tuple[Callable[[], list[Finding]], int]] = {
    "C2": (lambda: push_reliability.assess(free(0.0, sizes=SIZES)), 2),
    "C2 synchronous": (lambda: [push_reliability.assess_synchronous(in_step("push"))], 1),
    "C3": (lambda: [push_load.assess(push_load.WITHIN, counted(1.0), 1.0)], 1),
    "C3 enough": (lambda: [push_load.assess_busiest_host_growth(busiest(lambda rows: 1.0))], 1),
    "C8": (lambda: first_half.assess("push", in_step("push")), 4),
    "C8 push-pull": (lambda: first_half.assess("push_pull", in_step("push_pull")), 3),
    "C9": (lambda: [pull_recurrence.assess(in_step("pull"))], 1),
    "C10": (lambda: pulled(in_step("pull")), 1),
    "C10 runs": (lambda: [pull_second_half.assess_form(in_step("pull"))], 1),
    "C18": (lambda: unsynchronised.assess(free(0.0, sizes=SIZES)), 3),
    "C19": (lambda: [push_pull_rounds.assess(in_step("push_pull"))], 1),
    "C21": (lambda: infection_curve.assess(free(0.0, sizes=LARGE)), 2),
    "C22": (lambda: [nested_subnets.assess(crossing(8.0))], 1),
    "C23": (lambda: [at_scale.assess_load(at_scale.LOAD, busy(np.log))], 1),
    "C23 central": (lambda: [at_scale.assess_load(at_scale.CENTRAL, busy(lambda n: n))], 1),
    "C20": (lambda: [atomicity.assess(free(0.0, sizes=SIZES, retention="rounds"))], 1),
}


@pytest.mark.parametrize("name", RIGHT)
def test_right_runs_support_each_part(name: str) -> None:
    judge, parts = RIGHT[name]
    rows = verdict.decide(judge(), {})
    assert len(rows) == parts
    assert {row.verdict for row in rows} <= {SUPPORTED, VERIFIED}, rows


WRONG: dict[str, Callable[[], list[Finding]]] = {
    "C2 form": lambda: push_reliability.assess(free(0.5, stated_loss=0.0, sizes=SIZES)),
    "C2 constant": lambda: push_reliability.assess(free(0.3, stated_loss=0.0, sizes=SIZES)),
    "C2 constant: synchronous": lambda: [
        push_reliability.assess_synchronous(in_step("push", loss_ratio=0.3))
    ],
    "C3 within c ln n rounds": lambda: [push_load.assess(push_load.WITHIN, counted(1.1), 1.0)],
    "C3 enough": lambda: [
        push_load.assess_busiest_host_growth(busiest(lambda rows: rows["nodes"]))
    ],
    "C8 no faster": lambda: first_half.assess(
        "pull", stretched("rounds_to_half", lambda rows: rows["nodes"] ** 0.0, in_step("pull"))
    ),
    "C8 form": lambda: first_half.assess(
        "push", stretched("rounds_to_half", linear, in_step("push"))
    ),
    "C8 constant": lambda: first_half.assess("pull", in_step("pull", fan_out=2)),
    "C8 bound": lambda: first_half.assess("push", in_step("push", fan_out=2)),
    "C9 recurrence": lambda: [pull_recurrence.assess(in_step("pull", loss_ratio=0.2))],
    "C10 faster than push": lambda: pulled(in_step("pull", loss_ratio=0.5)),
    "C9 recurrence at once": lambda: [pull_recurrence.assess(infected_at_once(in_step("pull")))],
    "C10 runs": lambda: [pull_second_half.assess_form(in_step("pull", loss_ratio=0.3))],
    "C18 form": lambda: unsynchronised.assess(
        stretched("rounds_to_all", linear, free(0.0, sizes=SIZES))
    ),
    "C18 periods": lambda: unsynchronised.assess(free(0.5, stated_loss=0.0, sizes=SIZES)),
    "C18 messages": lambda: unsynchronised.assess(free(0.3, stated_loss=0.0, sizes=SIZES)),
    "C19 constant": lambda: [push_pull_rounds.assess(in_step("pull"))],
    "C21 growth": lambda: infection_curve.assess(free(0.3, stated_loss=0.0, sizes=LARGE)),
    "C21 saturation": lambda: infection_curve.assess(free(0.3, stated_loss=0.0, sizes=LARGE)),
    "C22 load": lambda: [nested_subnets.assess(crossing(10.0))],
    "C23 load": lambda: [at_scale.assess_load(at_scale.LOAD, busy(lambda n: n))],
    "C23 central sender": lambda: [at_scale.assess_load(at_scale.CENTRAL, busy(np.log))],
    "C20 whole": lambda: [
        atomicity.assess(free(0.0, sizes=SIZES, retention="rounds", rounds=2)),
    ],
}


@pytest.mark.parametrize("part", WRONG)
def test_a_wrong_run_refutes_its_part(part: str) -> None:
    rows = verdict.decide(WRONG[part](), {})
    found = {f"{row.claim} {row.part}": row.verdict for row in rows}
    assert found[part.removesuffix(" at once")] == REFUTED


def test_too_many_messages_in_a_small_group_refute_c3() -> None:
    """The largest group sends the most messages, but stays within its higher bound."""
    given = counted(1.0)
    is_smallest = given.rows["nodes"] == min(SIZES)
    rows = given.rows.assign(most_early_sends=given.rows["most_early_sends"] + is_smallest)
    finding = push_load.assess(push_load.WITHIN, replace(given, rows=rows), 1.0)
    assert [row.verdict for row in verdict.decide([finding], {})] == [REFUTED]
