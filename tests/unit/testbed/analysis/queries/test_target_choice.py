"""Right contacts fit the assumed law whatever the messages are, and each wrong kind shows."""

from __future__ import annotations

from collections.abc import Callable, Iterator
from random import Random
from typing import Any

import pandas as pd
import pytest

from testbed.analysis.queries.target_choice import fits_of
from testbed.records.tables import RunTables

NODES, RUNS, ROUNDS, FAN_OUT = 32, 8, 15, 2
Draw = Callable[[Random, int, int, int], list[int]]
"""The targets of a node in a run and round."""


def other(rng: Random, me: int) -> int:
    return (me + 1 + rng.randrange(NODES - 1)) % NODES


def uniform(rng: Random, run: int, me: int, k: int) -> list[int]:
    return [other(rng, me) for _ in range(FAN_OUT)]


def events(draw: Draw, answers: bool) -> Iterator[dict[str, Any]]:
    rng = Random(1)
    for run in range(1, RUNS + 1):
        for k in range(ROUNDS):
            for me in range(NODES):
                at = {"run": run, "host": me, "time_ns": 1000 * k + me, "origin": 0}
                yield {**at, "event": "tick", "peer": -1, "type": 0}
                for target in draw(rng, run, me, k):
                    yield {**at, "event": "send", "peer": target, "type": 7}
                if answers:
                    yield {**at, "event": "receive", "peer": 0, "type": 7}
                    yield {**at, "event": "send", "peer": 0, "type": 7}


def p_values(draw: Draw, answers: bool = False) -> pd.Series[float]:
    columns = {"cell": 0, "protocol": "mine", "kind": "dissemination", "voided": False}
    options = {"fan_out": FAN_OUT, "replacement": True, "retention": "forever", "faults": ""}
    runs = pd.DataFrame({"run": range(1, RUNS + 1), **columns, **options})
    table = pd.DataFrame(events(draw, answers)).assign(sequence=1)
    table["event"] = table["event"].astype("category")
    cell = {"index": 0, "topology": "two_subnets", "nodes": NODES, "parameters": {}}
    none = pd.DataFrame()
    tables = RunTables({"experiment": {"cells": [cell]}}, {}, runs, table, *[none] * 4)
    return fits_of(tables, "mine", "uniform").set_index("table")["p"]


@pytest.mark.parametrize("answers", [False, True])
def test_uniform_contacts_fit_and_answers_are_no_contacts(answers: bool) -> None:
    assert p_values(uniform, answers).min() > 1e-3


def few_known(rng: Random, run: int, me: int, k: int) -> list[int]:
    known = Random(1000 * run + me)
    mine = [other(known, me) for _ in range(15)]
    return [rng.choice(mine) for _ in range(FAN_OUT)]


def shared_source(rng: Random, run: int, me: int, k: int) -> list[int]:
    return uniform(Random(100 * run + k), run, me, k)


def same_targets(rng: Random, run: int, me: int, k: int) -> list[int]:
    drawn = Random(100 * run + k)
    return [target for target in drawn.sample(range(NODES), 4) if target != me][:FAN_OUT]


def same_in_all_runs(rng: Random, run: int, me: int, k: int) -> list[int]:
    return uniform(Random(100 * me + k), run, me, k)


def one_too_many(rng: Random, run: int, me: int, k: int) -> list[int]:
    return [*uniform(rng, run, me, k), other(rng, me)]


def every_other_round(rng: Random, run: int, me: int, k: int) -> list[int]:
    return uniform(rng, run, me, k) if k % 2 else []


@pytest.mark.parametrize(
    ("table", "wrong"),
    [
        ("repeats", few_known),
        ("other nodes, distances", shared_source),
        ("other nodes", same_targets),
        ("other runs", same_in_all_runs),
        ("rounds", one_too_many),
        ("rounds", every_other_round),
    ],
)
def test_wrong_contacts_do_not(table: str, wrong: Draw) -> None:
    assert p_values(wrong)[table] < 1e-6
