"""No built-in claim gets a verdict from a mean or a count that the time limit has cut short."""

from __future__ import annotations

import math
from dataclasses import replace
from functools import cache
from pathlib import Path
from random import Random
from typing import Any

import numpy as np
import pandas as pd
import pytest

import testbed
from testbed import claims
from testbed.records.tables import RunTables
from testbed.verdicts import rules
from testbed.verdicts.selection import ComparableRuns, select_dissemination_arms
from testbed.verdicts.verdict import INCONCLUSIVE, NOT_RUN, VERIFIED, Verdict
from tests import synthetic
from tests.plain_epidemic import Epidemic

SIZES = (8, 16, 32, 64, 128)


def simulate(experiment: str, claim: str, folder: Path, **settings: Any) -> dict[str, Verdict]:
    tables = testbed.simulate(experiment, seed=1, results=folder, plots=False, **settings).tables
    return {row.part: row for row in claims.judge([claim], [tables])}


@pytest.mark.thorough
def test_a_short_limit_does_not_refute_the_slowdown_of_a_small_subnet(tmp_path: Path) -> None:
    network = {"topology": "star", "hosts_per_subnet": [[2, 63, 63]], "repeats": 30}
    short, complete = (
        simulate("latency", "C12", tmp_path, horizon_rounds=limit, **network)["time: constant"]
        for limit in (21, 400)
    )
    assert complete.low < complete.predicted < complete.high
    assert short.verdict == NOT_RUN and math.isnan(short.measured)
    assert "stopped at horizon_rounds = 21" in short.reasons[0]
    assert short.remedy == "raise horizon_rounds"


@pytest.mark.thorough
@pytest.mark.parametrize(
    ("retention", "part"), [("rounds", "altogether"), ("forever", "within c ln n rounds")]
)
def test_an_incomplete_count_does_not_keep_the_bound(tmp_path: Path, retention, part) -> None:
    small = {"protocols": "push", "nodes": 32, "repeats": 10, "retention": retention}
    short, complete = (
        simulate("latency", "C3", tmp_path, horizon_rounds=limit, **small)[part]
        for limit in (2, 40)
    )
    assert (short.verdict, complete.verdict) == (INCONCLUSIVE, VERIFIED)
    assert "horizon_rounds" in short.reasons[0]


@cache
def push_arm() -> ComparableRuns:
    """Has 60 runs per size, which take 1, 1.1 or 1.2 times log2 N rounds."""
    tables = synthetic.latency(SIZES, 1, protocols={"push": synthetic.linear_flood})
    (arm,) = select_dissemination_arms([tables], "push")
    rows = pd.concat([arm.rows] * 60, ignore_index=True)
    rounds = np.log2(rows["nodes"]) * (1 + rows.index % 3 / 10)
    return replace(arm, rows=rows.assign(run=rows.index + 1, rounds_to_all=rounds))


def lose_one_run(arm: ComparableRuns, nodes: int, *, censored: int) -> ComparableRuns:
    rows = arm.rows.copy()
    first = rows.index[rows["nodes"] == nodes][0]
    rows.loc[first, ["rounds_to_all", "censored"]] = math.inf, censored
    return replace(arm, rows=rows)


def test_a_run_that_was_cut_short_casts_doubt_on_log_growth_unlike_one_that_died_out() -> None:
    assert not rules.assess_log_growth(lose_one_run(push_arm(), 8, censored=0)).no_support_reasons
    (doubt,) = rules.assess_log_growth(lose_one_run(push_arm(), 8, censored=1)).no_support_reasons
    assert "1 of 300 runs of push were stopped at horizon_rounds = 40" in doubt


@pytest.mark.parametrize(("nodes", "refutes"), [(8, False), (128, True)])
def test_lower_bounds_refute_only_if_they_understate_the_growth(nodes: int, refutes: bool) -> None:
    rows = push_arm().rows
    linear = replace(
        push_arm(), rows=rows.assign(rounds_to_all=rows["rounds_to_all"] * rows["nodes"])
    )
    growth = rules.assess_log_growth(lose_one_run(linear, nodes, censored=1))
    assert (growth.p_refute < 0.01) == refutes


def spread_with_one_unfinished_run() -> RunTables:
    runs = iter(range(10**6))

    def push(nodes: int, fan_out: int, rng: Random) -> Epidemic:
        if next(runs):
            return synthetic.push(nodes, fan_out, rng)
        return synthetic.push_for_one_round(nodes, 1, rng)

    return synthetic.latency(SIZES, 20, protocols={"push": push})


@pytest.mark.ci_cases(1)
@pytest.mark.long
@pytest.mark.parametrize(("claim", "part"), [("C1", "check: time"), ("twins", "push: time")])
def test_no_comparison_of_means_leaves_out_an_unfinished_run(claim: str, part: str) -> None:
    tables = [spread_with_one_unfinished_run()]
    if claim == "twins":
        twin = synthetic.latency(SIZES, 20, protocols={"push": synthetic.push})
        tables.append(replace(twin, manifest={"evidence": "simulated"}))
    (row,) = [row for row in claims.judge([claim], tables) if row.part == part]
    assert row.verdict == INCONCLUSIVE and "were stopped at horizon_rounds" in row.reasons[0]
