"""Right contacts fit the assumed law whatever the messages are, and each wrong kind shows."""

from __future__ import annotations

from collections.abc import Callable, Collection, Iterator
from random import Random
from typing import Any

import pandas as pd
import pytest

from testbed.analysis.queries.protocols.target_choice import fit_protocol
from testbed.records.tables import RunTables

pytestmark = pytest.mark.long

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
    return fitted(pd.DataFrame(events(draw, answers)), NODES)


def fitted(table: pd.DataFrame, nodes: int) -> pd.Series[float]:
    columns = {"cell": 0, "protocol": "mine", "kind": "dissemination", "voided": False}
    options = {"fan_out": FAN_OUT, "replacement": True, "retention": "forever", "faults": ""}
    runs = pd.DataFrame({"run": table["run"].unique(), **columns, **options})
    table = table.assign(sequence=1)
    table["event"] = table["event"].astype("category")
    cell = {"index": 0, "topology": "two_subnets", "nodes": nodes, "parameters": {}}
    none = pd.DataFrame()
    tables = RunTables({"experiment": {"cells": [cell]}}, {}, runs, table, *[none] * 4)
    return fit_protocol(tables, "mine", "uniform").set_index("table")["p"]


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
def test_wrong_contacts_fail_the_fit_test(table: str, wrong: Draw) -> None:
    assert p_values(wrong)[table] < 1e-6


def epidemics(runs: int, sharing: Collection[int] = ()) -> pd.DataFrame:
    """Push among 8 nodes in free timing, so a node draws only after another one has chosen it.
    The `sharing` nodes have random sources with the same seed."""
    rng, rows = Random(1), []
    for run in range(runs):
        phases = sorted((rng.randrange(1000), me) for me in range(8))
        sources = {me: Random(run) for me in sharing}
        infected, k = {rng.randrange(8)}, 0
        while len(infected) < 8:
            for phase, me in phases:
                rows.append((run, me, 1000 * k + phase, "tick", -1))
                for _ in range(FAN_OUT if me in infected else 0):
                    target = sources.get(me, rng).choice([n for n in range(8) if n != me])
                    rows.append((run, me, 1000 * k + phase, "send", target))
                    infected.add(target)
            k += 1
    table = pd.DataFrame(rows, columns=["run", "host", "time_ns", "event", "peer"])
    return table.assign(type=7, origin=0)


def test_nodes_that_draw_because_they_were_chosen_share_no_source() -> None:
    assert fitted(epidemics(6000), 8).min() > 1e-3


@pytest.mark.parametrize(("runs", "sharing"), [(10, range(8)), (300, (2, 3))])
def test_nodes_of_an_epidemic_that_share_a_source_are_noticed(runs, sharing) -> None:
    assert fitted(epidemics(runs, sharing), 8)["other nodes"] < 1e-6
