"""Rumor mongering against the enumeration of every call, coin and loss in groups of 3 and 4.

The enumeration is written from the description of the protocols, node by node, and shares no code
with the engine. The whole family of settings is one family of G-tests at 1e-3 / its size: a right
engine with fresh seeds would fail any of them with probability below 1e-3.
"""

from __future__ import annotations

from collections.abc import Iterator
from itertools import combinations, product
from typing import Any

import numpy as np
import pytest

from testbed.analysis.stats.estimates import g_test
from testbed.analysis.theory.demers_1987 import PUBLISHED, SITES, Row
from testbed.analysis.theory.rumor import feedback_coin_residue
from testbed.errors import UsageError
from testbed.simulator.rounds import rumor
from testbed.simulator.rounds.rumor import RumorParameters
from tests.formulas import (
    blind_coin_residue,
    push_counter_residue,
    residue_of_limited_traffic,
    residue_of_traffic,
)
from tests.tiers import further

FAMILY = 1e-3

Node = tuple[str, int]  # ("s" | "hot" | "removed" | "dead", counter)


def tries(
    callers: list[int], taken: dict[int, int], setting: RumorParameters, attempt: int
) -> Iterator[tuple[list[tuple[int, int]], float]]:
    """Every outcome of the callers' looking for partners, with its probability."""
    nodes = setting.nodes
    for partners in product(range(nodes - 1), repeat=len(callers)):
        chance = (nodes - 1.0) ** -len(callers)
        queues: dict[int, list[int]] = {}
        for caller, pick in zip(callers, partners, strict=True):
            queues.setdefault(pick + (pick >= caller), []).append(caller)
        if setting.limit is None:
            yield [(c, partner) for partner, queue in queues.items() for c in queue], chance
            continue
        options = []
        for partner, queue in queues.items():
            room = min(max(setting.limit - taken.get(partner, 0), 0), len(queue))
            options.append([(partner, queue, won) for won in combinations(queue, room)])
        for picked in product(*options):
            share = chance / float(np.prod([len(option) for option in options]))
            calls = [(caller, partner) for partner, _, won in picked for caller in won]
            lost = [caller for _, queue, won in picked for caller in queue if caller not in won]
            if not lost or attempt == setting.hunts:
                yield calls, share
                continue
            now = dict(taken)
            for _, partner in calls:
                now[partner] = now.get(partner, 0) + 1
            for more, next_share in tries(lost, now, setting, attempt + 1):
                yield calls + more, share * next_share


def cycle(
    state: tuple[Node, ...], setting: RumorParameters
) -> Iterator[tuple[tuple[Node, ...], int, float]]:
    """Every (next state, updates sent, probability)."""
    kinds = [kind for kind, _ in state]
    callers = [
        node
        for node, kind in enumerate(kinds)
        if (kind == "hot" if setting.protocol == "push" else kind != "dead")
    ]
    for calls, chance in tries(callers, {}, setting, 0):
        flows = []
        for caller, partner in calls:
            if setting.protocol != "pull" and kinds[caller] == "hot":
                flows.append((caller, partner))
            if setting.protocol != "push" and kinds[partner] == "hot":
                flows.append((partner, caller))
        losses = [(True, False) if setting.loss_ratio else (True,)] * len(flows)
        for arrivals in product(*losses):
            weight = chance
            if setting.loss_ratio:
                for arrived in arrivals:
                    weight *= 1 - setting.loss_ratio if arrived else setting.loss_ratio
            useful, tested, learning = set(), set(), set()
            for (sender, receiver), arrived in zip(flows, arrivals, strict=True):
                arrived = arrived and kinds[receiver] != "dead"
                if arrived and kinds[receiver] == "s":
                    useful.add(sender)
                    learning.add(receiver)
                known = arrived and kinds[receiver] != "s"
                spared = (
                    setting.minimization
                    and kinds[receiver] == "hot"
                    and state[receiver][1] < state[sender][1]
                )
                if (known or not setting.feedback) and not spared:
                    tested.add(sender)
            losers = sorted(tested - useful if setting.feedback else tested)
            coins = [(True, False) if setting.coin and setting.k > 1 else (True,)] * len(losers)
            for tossed in product(*coins):
                after, toss_weight = list(state), weight
                for node in useful if setting.feedback else ():
                    after[node] = ("hot", 0)
                for node, gone in zip(losers, tossed, strict=True):
                    if setting.coin:
                        toss_weight *= 1 / setting.k if gone else 1 - 1 / setting.k
                    else:
                        gone = state[node][1] + 1 >= setting.k
                    after[node] = ("removed", 0) if gone else ("hot", state[node][1] + 1)
                    if setting.coin and not gone:
                        after[node] = ("hot", 0)
                for node in learning:
                    after[node] = ("hot", 0)
                yield tuple(after), len(flows), toss_weight


def enumerate_runs(setting: RumorParameters) -> dict[tuple[int, int, int], float]:
    """Probabilities of (never reached, updates up to 12, cycles up to 12)."""
    dead = setting.crashed
    start = [("hot", 0)] + [("s", 0)] * (setting.nodes - 1 - dead) + [("dead", 0)] * dead
    going = {(tuple(start), 0): 1.0}
    ended: dict[tuple[int, int, int], float] = {}
    steps: dict[tuple[Node, ...], list[tuple[tuple[Node, ...], int, float]]] = {}
    for number in range(1, 300):
        after: dict[tuple[tuple[Node, ...], int], float] = {}
        for (state, updates), chance in going.items():
            if state not in steps:
                merged: dict[tuple[tuple[Node, ...], int], float] = {}
                for following, sent, share in cycle(state, setting):
                    key = (following, sent)
                    merged[key] = merged.get(key, 0.0) + share
                steps[state] = [(*key, share) for key, share in merged.items()]
            for following, sent, share in steps[state]:
                total = min(updates + sent, 12)
                if any(kind == "hot" for kind, _ in following):
                    state_key = (following, total)
                    after[state_key] = after.get(state_key, 0.0) + chance * share
                else:
                    missing = sum(kind == "s" for kind, _ in following)
                    end = (missing, total, min(number, 12))
                    ended[end] = ended.get(end, 0.0) + chance * share
        going = after
        if sum(going.values()) < 1e-9:
            break
    assert sum(ended.values()) == pytest.approx(1.0, abs=1e-8)
    return ended


SETTINGS: list[dict[str, Any]] = [
    {"nodes": nodes, "protocol": protocol, "feedback": feedback, "coin": coin, "k": k}
    for nodes, protocol in ((4, "push"), (3, "pull"), (3, "push_pull"))
    for feedback in (True, False)
    for coin in (True, False)
    for k in (1, 2)
] + [
    {"nodes": 4, "protocol": "pull", "k": 2},
    {"nodes": 4, "protocol": "push", "k": 2, "limit": 1},
    {"nodes": 4, "protocol": "push", "k": 2, "limit": 1, "hunts": 1},
    {"nodes": 4, "protocol": "pull", "k": 2, "limit": 1},
    {"nodes": 3, "protocol": "pull", "k": 2, "limit": 1, "hunts": 2},
    {"nodes": 4, "protocol": "push_pull", "k": 1, "limit": 2},
    {"nodes": 3, "protocol": "push_pull", "k": 2, "limit": 1, "hunts": 1},
    {"nodes": 4, "protocol": "push_pull", "k": 2, "minimization": True},
    {"nodes": 3, "protocol": "push_pull", "k": 3, "minimization": True},
    {"nodes": 4, "protocol": "push", "k": 2, "loss_ratio": 0.3, "crashed": 1},
    {"nodes": 3, "protocol": "pull", "k": 2, "loss_ratio": 0.3},
    {"nodes": 4, "protocol": "push_pull", "k": 2, "crashed": 1, "coin": True, "feedback": False},
]


@pytest.mark.ci_cases(4)
@pytest.mark.long
@pytest.mark.parametrize(
    "setting",
    [further(each) if each["k"] == 1 and "coin" in each else each for each in SETTINGS],
    ids=str,
)
def test_residue_updates_and_cycles_have_their_exact_joint_distribution(
    setting: dict[str, Any],
) -> None:
    made = RumorParameters(**setting)
    exact = enumerate_runs(made)
    runs = 3000
    outcome = rumor.spread(made, runs, seed=1)
    alive = made.nodes - made.crashed
    seen = dict.fromkeys(exact, 0)
    for residue, traffic, cycles in zip(
        outcome.residue, outcome.traffic, outcome.cycles, strict=True
    ):
        end = (round(residue * alive), min(round(traffic * alive), 12), min(int(cycles), 12))
        assert end in exact
        seen[end] += 1
    order = sorted(exact)
    p = g_test([seen[end] for end in order], [exact[end] for end in order])
    assert p > FAMILY / len(SETTINGS)


@pytest.mark.long
@pytest.mark.parametrize(
    "row", [row if row.k <= 2 else further(row) for row in PUBLISHED if row.table < 3], ids=str
)
def test_push_on_1000_sites_gives_the_published_tables(row: Row) -> None:
    blind = row.table == 2
    outcome = rumor.spread(
        RumorParameters(nodes=SITES, k=row.k, feedback=not blind, coin=blind), 600, seed=2
    )
    # Published to two digits, and of table 2 the paper's own averages are that uncertain.
    assert outcome.residue.mean() == pytest.approx(row.residue, rel=0.15)
    assert outcome.traffic.mean() == pytest.approx(row.traffic, abs=0.08)
    assert outcome.t_ave_published.mean() == pytest.approx(row.t_ave, rel=0.1 if blind else 0.01)
    assert outcome.t_last.mean() == pytest.approx(row.t_last, rel=0.1 if blind else 0.015)
    if not blind:
        assert push_counter_residue(row.k, SITES) == pytest.approx(outcome.residue.mean(), rel=0.09)


@pytest.mark.long
@pytest.mark.parametrize("row", [row for row in PUBLISHED if row.table == 3][:2], ids=str)
def test_pull_on_1000_sites_gives_the_published_table(row: Row) -> None:
    outcome = rumor.spread(RumorParameters(nodes=SITES, k=row.k, protocol="pull"), 600, seed=2)
    # At k = 2 the standard error of 600 runs is 5%.
    assert outcome.residue.mean() == pytest.approx(row.residue, rel=0.2)
    assert outcome.traffic.mean() == pytest.approx(row.traffic, abs=0.02)
    assert outcome.t_ave.mean() == pytest.approx(row.t_ave, abs=0.3)
    assert outcome.t_last.mean() == pytest.approx(row.t_last, abs=0.4)


@pytest.mark.parametrize("k", [1, 2])
def test_coin_comes_near_the_differential_equations(k: int) -> None:
    # Cycles are not continuous time: the residue is up to a fifth below that of the equations.
    feedback = rumor.spread(RumorParameters(nodes=1000, k=k, coin=True), 300, seed=3).residue.mean()
    assert 0.8 * feedback_coin_residue(k) < feedback < feedback_coin_residue(k)
    blind = rumor.spread(RumorParameters(nodes=1000, k=k, coin=True, feedback=False), 300, seed=4)
    assert blind.residue.mean() == pytest.approx(blind_coin_residue(k), rel=0.06)


@pytest.mark.parametrize("setting", [{"k": 2}, {"k": 1, "coin": True}, {"k": 2, "feedback": False}])
def test_any_push_leaves_e_to_the_minus_traffic(setting: dict[str, Any]) -> None:
    outcome = rumor.spread(RumorParameters(nodes=1000, **setting), 300, seed=5)
    assert outcome.residue.mean() == pytest.approx(
        residue_of_traffic(outcome.traffic.mean()), rel=0.04
    )


@pytest.mark.long
def test_a_connection_limit_makes_push_better_within_its_bound_and_pull_worse() -> None:
    free, limited = (
        rumor.spread(RumorParameters(nodes=1000, k=2, limit=limit), 200, seed=6)
        for limit in (None, 1)
    )
    m = limited.traffic.mean()
    assert residue_of_limited_traffic(m) < limited.residue.mean() < residue_of_traffic(m)
    assert limited.residue.mean() < free.residue.mean()
    pull, limited_pull = (
        rumor.spread(RumorParameters(nodes=1000, k=2, limit=limit, protocol="pull"), 100, seed=7)
        for limit in (None, 1)
    )
    assert limited_pull.residue.mean() > 5 * pull.residue.mean()


def test_the_published_delay_counts_a_node_once_for_each_that_reaches_it() -> None:
    push = rumor.spread(RumorParameters(nodes=1000, k=2), 200, seed=8)
    assert push.t_ave_published.mean() == pytest.approx(12.1, abs=0.06)
    assert push.t_ave.mean() == pytest.approx(9.96, abs=0.06)
    pull = rumor.spread(RumorParameters(nodes=1000, k=2, protocol="pull"), 50, seed=9)
    reached = 1000 * (1 - pull.residue)
    assert pull.t_ave_published * reached == pytest.approx(pull.t_ave * (reached - 1))


def test_a_rumour_that_reaches_nobody_has_no_delay() -> None:
    outcome = rumor.spread(
        RumorParameters(nodes=5, feedback=False, loss_ratio=1.0, k=3), 4, seed=10
    )
    assert np.isnan(outcome.t_ave).all()
    assert outcome.t_last.tolist() == [0.0] * 4
    assert outcome.residue.tolist() == [0.8] * 4
    assert outcome.cycles.tolist() == [3.0] * 4


def test_the_same_seed_gives_the_same_runs_bit_for_bit() -> None:
    setting = RumorParameters(nodes=300, k=2, protocol="push_pull", limit=1, hunts=1)
    one, same = rumor.spread(setting, 20, 11), rumor.spread(setting, 20, 11)
    assert (one.traffic == same.traffic).all()
    assert (one.t_ave == same.t_ave).all()


@pytest.mark.parametrize(
    ("setting", "message"),
    [
        ({"nodes": 1}, "nodes = 1"),
        ({"nodes": 8, "k": 0}, "k = 0"),
        ({"nodes": 8, "protocol": "pul"}, "did you mean pull"),
        ({"nodes": 8, "limit": 0}, "limit = 0"),
        ({"nodes": 8, "hunts": 2}, "set limit"),
        ({"nodes": 8, "minimization": True}, "works only with push_pull"),
        ({"nodes": 8, "loss_ratio": 1.0}, "with feedback, no node"),
        ({"nodes": 8, "loss_ratio": -0.1}, "loss_ratio"),
    ],
)
def test_a_setting_outside_its_domain_is_refused(setting: dict[str, Any], message: str) -> None:
    with pytest.raises(UsageError, match=message):
        RumorParameters(**setting)
