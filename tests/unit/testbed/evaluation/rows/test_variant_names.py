"""Variants of one protocol have names that tell them apart, and only where there are several."""

from __future__ import annotations

import dataclasses
from typing import Any

import pandas as pd
import pytest

from agents.options import OptionInfo, describe
from testbed.analysis.queries import cell_conditions
from testbed.analysis.queries.conditions import MEASUREMENT_EFFORT_SETTINGS
from testbed.evaluation.rows import variant_names
from testbed.experiment.settings import RunSettings
from testbed.records.tables import RunTables
from testbed.verdicts import selection
from tests import synthetic

KILL = {"kind": "kill", "nodes": "source", "at_s": 0.5, "for_s": None}
RUN = {"interval_s": 0.1, "messages": 20}


def recorded(*cells: dict[str, Any]) -> RunTables:
    """A directory whose manifest has these cells, alike in all that they do not say."""
    plain = {"protocol": "srm", "options": {}, "parameters": {}, "faults": [], "run": RUN}
    plain |= {"topology": "star", "nodes": 8}
    made = synthetic.latency((8,), 1)
    stated = [{**plain, "index": place, **cell} for place, cell in enumerate(cells)]
    return dataclasses.replace(made, manifest={"experiment": {"name": "own", "cells": stated}})


def named(*tables: RunTables, **more: Any) -> list[list[str]]:
    """The variant of each cell, for each directory."""
    frames = [
        pd.DataFrame(each.manifest["experiment"]["cells"]).rename(columns={"index": "cell"})
        for each in tables
    ]
    return [
        list(each["variant"]) for each in variant_names.add_variant_column(tables, frames, **more)
    ]


def names_of(*cells: dict[str, Any], **more: Any) -> list[str]:
    return named(recorded(*cells), **more)[0]


def test_a_variant_is_called_by_the_options_in_which_it_differs() -> None:
    cells = ({"options": {"c1": 2.0, "timers": each}} for each in ("fixed", "adaptive"))
    assert names_of(*cells) == ["fixed", "adaptive"]


def test_runs_of_one_variant_have_one_name_though_an_option_is_missing() -> None:
    assert names_of({}, {}, {"protocol": "push", "options": {"fan_out": 2}}) == ["", "", ""]


def test_variants_of_several_directories_are_told_apart() -> None:
    tables = (recorded({"options": {"fan_out": each}}) for each in (2, 3.0))
    assert named(*tables) == [["fan_out = 2"], ["fan_out = 3"]]


def test_faults_are_told_apart_by_the_fields_in_which_they_differ() -> None:
    later, after = {**KILL, "at_s": 1.0}, {**KILL, "nodes": "source+1"}
    assert names_of({"faults": [KILL]}, {"faults": [later]}) == [
        "kill at_s = 0.5",
        "kill at_s = 1",
    ]
    assert names_of({"faults": [KILL]}, {"faults": [after]}) == [
        "kill nodes = source",
        "kill nodes = source+1",
    ]
    assert names_of({"faults": [KILL, KILL]}, {"faults": [KILL, later]}) == [
        "kill 2 at_s = 0.5",
        "kill 2 at_s = 1",
    ]
    assert names_of({}, {"faults": [KILL]}) == [
        "",
        "kill at_s = 0.5, kill nodes = source",
    ]


def test_parameters_of_the_topology_are_told_apart_and_texts_stand_with_their_name() -> None:
    slow = {"parameters": {"access": "delay_ms=10", "core": "", "subnets": 2}}
    far = {"parameters": {"access": "", "core": "delay_ms=10", "subnets": 4}}
    assert names_of(slow, far) == [
        "access delay_ms=10, subnets = 2",
        "core delay_ms=10, subnets = 4",
    ]


def test_a_parameter_that_another_topology_lacks_names_no_variant() -> None:
    star = {"topology": "star", "parameters": {"subnets": 5}}
    tree = {"topology": "hierarchy", "parameters": {"depth": 2}}
    assert names_of(star, tree) == ["star", "hierarchy"]


def test_a_setting_of_the_run_makes_a_variant_unless_it_goes_with_the_size() -> None:
    slow, fast = recorded({}), recorded({"run": {**RUN, "interval_s": 0.05}})
    assert named(slow, fast) == [["interval_s = 0.1"], ["interval_s = 0.05"]]
    assert names_of({}, {"run": {**RUN, "messages": 10}}) == ["", ""]


def test_a_setting_that_the_plot_already_shows_is_left_out_of_variant_names() -> None:
    cells = [{"faults": [KILL]}, {"faults": [{**KILL, "at_s": 1.0}]}]
    assert names_of(*cells, omitted_settings=("kill at_s",)) == ["", ""]
    assert names_of({}, {"nodes": 16}) == ["8 hosts", "16 hosts"]
    assert names_of({}, {"nodes": 16}, omitted_settings=("nodes",)) == ["", ""]


def test_a_value_too_long_for_a_name_gets_a_number() -> None:
    days = [
        [{"time_s": 0.0, "link": "access", "fields": [["delay_ms", delay]]}] for delay in (10, 20)
    ]
    faults = [[{"kind": "weather", "at_s": 0.0, "profile": day}] for day in days]
    first, second = names_of(*({"faults": each} for each in faults))
    assert (first, second) == ("weather profile no. 1", "weather profile no. 2")


SITUATIONS: list[dict[str, Any]] = [
    {"run": RUN, "parameters": {"access": "loss_ratio=0.3,burst_packets=10"}},
    {"run": {"kind": "saturated"}},
    {"run": RUN, "timing": ""},  # a program
]
"""Each setting counts in one of these."""


@pytest.mark.ci_cases(5)
@pytest.mark.long
@pytest.mark.parametrize(
    "info",
    [each for each in describe(RunSettings) if each.name not in MEASUREMENT_EFFORT_SETTINGS],
    ids=lambda info: info.name,
)
def test_two_values_of_a_relevant_setting_give_two_arms_and_two_variants(
    info: OptionInfo,
) -> None:
    other = next((each for each in info.choices if each != info.default), None)
    other = other or (not info.default if info.kind is bool else info.default + info.kind(2))
    counted = []
    for cell in SITUATIONS:
        tables = [
            recorded(cell | {"run": cell["run"] | {info.name: value}, "overlay": edges})
            for value in (info.default, other)
            for edges in [value if info.name == "overlay" else ""]
        ]
        counted.append(
            any(
                cell_conditions.read_conditions(each)[0].is_affected_by(info.name)
                for each in tables
            )
        )
        frames = [each.runs[each.runs["cell"] == 0] for each in tables]
        variants = {
            each["variant"].iloc[0] for each in variant_names.add_variant_column(tables, frames)
        }
        rows = [*map(selection.arm_rows, frames, tables, (0, 1))]
        arms = selection.group_into_arms(rows, frames[0]["protocol"].iloc[0])
        assert len(variants) == len(arms) == 1 + counted[-1]
    assert any(counted)


def test_two_lists_along_the_sizes_are_two_variants_unless_one_continues_the_other() -> None:
    def names(*lists: dict[int, int]) -> list[set[str]]:
        tables = [
            recorded(*({"nodes": n, "run": RUN | {"messages": m}} for n, m in each.items()))
            for each in lists
        ]
        return [*map(set, named(*tables, omitted_settings=("nodes",)))]

    assert names({8: 20, 16: 10}, {8: 20, 16: 5}) == [{"messages = 20,10"}, {"messages = 20,5"}]
    assert names({8: 20, 16: 10}, {16: 10, 32: 5}) == [{""}, {""}]
