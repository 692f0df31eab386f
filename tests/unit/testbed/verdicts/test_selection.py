"""Runs are pooled under equal conditions, and kept apart otherwise."""

from __future__ import annotations

import dataclasses
import math
from typing import Any

import pandas as pd
import pytest

import testbed
from testbed import claims
from testbed.evaluation.rows import row_settings
from testbed.records.tables import RunTables
from testbed.verdicts.assumptions import UNDISTURBED
from testbed.verdicts.selection import (
    distinguishing_conditions,
    select_dissemination_arms,
    select_saturated_arms,
)
from tests import synthetic

pytestmark = pytest.mark.long


@pytest.fixture(scope="module")
def tables() -> RunTables:
    return synthetic.latency((8, 16), repeats=20)


def with_runs(tables: RunTables, **columns: Any) -> RunTables:
    return dataclasses.replace(tables, runs=tables.runs.assign(**columns))


def test_an_arm_holds_all_sizes_of_a_protocol(tables: RunTables) -> None:
    (arm,) = select_dissemination_arms([tables], "push")
    assert (arm.sizes, arm.runs, arm.voided) == ([8, 16], 40, 0)
    assert len(arm.values("rounds_to_all", 8)) == 20


def test_two_run_directories_under_equal_conditions_are_one_arm(tables: RunTables) -> None:
    (arm,) = select_dissemination_arms([tables, tables], "push")
    assert arm.runs == 80


@pytest.mark.parametrize("column", ["fan_out", "timing", "loss_ratio", "retention"])
def test_other_conditions_are_another_arm(tables: RunTables, column: str) -> None:
    value = 0.5 if column == "loss_ratio" else 4 if column == "fan_out" else "other"
    assert (
        len(select_dissemination_arms([tables, with_runs(tables, **{column: value})], "push")) == 2
    )


def test_runs_on_another_network_are_another_arm_and_match_no_more(tables: RunTables) -> None:
    def on(delay_ms: int) -> RunTables:
        cells = [
            {"index": cell, "parameters": {"core_delay_ms": delay_ms}}
            for cell in tables.runs["cell"].unique()
        ]
        return dataclasses.replace(tables, manifest={"experiment": {"name": "own", "cells": cells}})

    near, far = select_dissemination_arms([on(10), on(50), on(10)], "push")
    assert (near.runs, far.runs) == (80, 40)
    assert not near.matches(far)
    assert row_settings.name_arms([near, far]) == [
        "push (core_delay_ms = 10)",
        "push (core_delay_ms = 50)",
    ]


def test_arms_of_several_protocols_are_named_by_their_differing_conditions(
    tables: RunTables,
) -> None:
    (push,) = select_dissemination_arms([tables], "push")
    (aware,) = select_dissemination_arms([with_runs(tables, loss_ratio=0.1)], "topology_aware")
    assert row_settings.name_arms([push, aware]) == [
        "push (loss 0%)",
        "topology_aware (loss 10%)",
    ]


def test_simulated_runs_are_never_pooled_with_emulated_ones(tables: RunTables) -> None:
    simulated = dataclasses.replace(tables, manifest={"evidence": "simulated"})
    assert len(select_dissemination_arms([tables, simulated], "push")) == 2


def test_voided_runs_are_counted_and_not_used(tables: RunTables) -> None:
    (arm,) = select_dissemination_arms([with_runs(tables, voided=tables.runs["run"] == 1)], "push")
    assert arm.voided == 1
    assert len(arm.values("rounds_to_all", 8)) == 19
    assert arm.list_problems() == ()


def test_more_than_a_twentieth_voided_blocks(tables: RunTables) -> None:
    late = tables.runs["run"] <= 2
    (arm,) = select_dissemination_arms([with_runs(tables, voided=late)], "push")
    assert arm.list_problems() == ("push N=8: 10% of 20 voided, but a verdict allows at most 5%",)
    reasons = late.map({True: "tick lateness", False: ""})
    (arm,) = select_dissemination_arms([with_runs(tables, voided=late, reasons=reasons)], "push")
    assert arm.list_problems() == ("push N=8: 10% of 20 voided, e.g. tick lateness",)


def test_too_few_runs_block() -> None:
    (arm,) = select_dissemination_arms([synthetic.latency((8,), 5)], "push")
    assert "5 healthy runs, fewer than 10" in arm.list_problems()[0]


def test_an_unexplained_datagram_blocks_every_arm_of_its_directory(tables: RunTables) -> None:
    health = {"ok": False, "unexplained": ["h3: 1 datagram unexplained"]}
    unhealthy = dataclasses.replace(tables, health=health)
    (arm,) = select_dissemination_arms([unhealthy], "push")
    assert arm.list_problems() == ("h3: 1 datagram unexplained",)


def test_saturated_batches_are_no_disseminations() -> None:
    core = synthetic.core_load((16, 32), 100)
    assert select_dissemination_arms([core], "push") == []
    (arm,) = select_saturated_arms([core], "push")
    assert isinstance(arm.rows, pd.DataFrame)
    assert arm.sizes == [16, 32]


def test_an_option_of_the_protocols_own_is_another_arm_too(tables: RunTables) -> None:
    few, many = (with_runs(tables, options=f'{{"k": {k}}}') for k in (2, 3))
    arms = select_dissemination_arms([few, many, few], "push")
    assert [(arm.options, arm.runs) for arm in arms] == [({"k": 2}, 80), ({"k": 3}, 40)]
    assert arms[0].conditions == arms[1].conditions


def test_an_arm_matches_one_that_lacks_its_options_not_one_that_differs(tables: RunTables) -> None:
    (few,) = select_dissemination_arms([with_runs(tables, options='{"k": 2}')], "push")
    (many,) = select_dissemination_arms([with_runs(tables, options='{"k": 3}')], "push")
    (other,) = select_dissemination_arms([with_runs(tables, options='{"c": 1}')], "topology_aware")
    assert few.matches(other)
    assert not few.matches(many)


def test_only_the_conditions_that_differ_are_described() -> None:
    one = {"fan_out": 2, "timing": "free", "options": {"k": 2, "c": 1.0}}
    other = {"fan_out": 1, "timing": "sync", "options": {"k": 3, "c": 1.0}}
    assert distinguishing_conditions(one, [one, other]) == "fan_out = 2, free, k = 2"
    assert distinguishing_conditions(one, [one]) == ""


def test_runs_over_lossy_links_are_not_undisturbed(tmp_path) -> None:
    small = {"nodes": 8, "repeats": 2, "seed": 1, "plots": False, "results": tmp_path}
    result = testbed.simulate("latency", protocols="push", link_loss_ratio=[0, 0.6], **small)
    arms = select_dissemination_arms([result.tables], "push")
    (arm,) = [each for each in arms if each.meets(*UNDISTURBED)]
    assert not arm.parameters.get("link_loss_ratio")


def test_half_of_the_packets_lost_on_each_link_is_not_half_of_the_packets_lost(tmp_path) -> None:
    small = {"nodes": 8, "repeats": 10, "seed": 1, "plots": False, "results": tmp_path}
    result = testbed.simulate("half_the_packets_die", loss="per_link", **small)
    assert not any(row.runs for row in claims.judge(["C5", "C7"], [result.tables]))


def test_a_single_size_has_no_exponent(tmp_path) -> None:
    small = {"nodes": 8, "repeats": 10, "seed": 1, "plots": False, "results": tmp_path}
    rows = claims.judge(["C8"], [testbed.simulate("in_step", **small).tables])
    growth = [row for row in rows if row.part == "form"]
    assert growth and all(row.verdict == "not run" and math.isnan(row.measured) for row in growth)
