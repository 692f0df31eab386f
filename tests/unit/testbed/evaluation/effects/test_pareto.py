"""Which cells no rival beats, on means that are given by hand."""

import math

import pytest

from testbed.evaluation.effects.pareto import Candidate, find_unbeaten, get_cost_sign
from testbed.evaluation.rows.figures import Mean

TIME, COST = "rounds_to_all", "traffic"
ROW = {"nodes": 8, "runs": 20, "voided": 0}


def rival(time, cost, *, width=0.1, bounds=(), until="", **further):
    values = {TIME: time, COST: cost, **further}
    means = {name: Mean(value, value - width, value + width, 20) for name, value in values.items()}
    return Candidate(ROW | {COST: {}, "cost_until": until}, means, frozenset(bounds))


CASES = {
    "each is better in one": ([rival(3, 9), rival(5, 2)], [True, True]),
    "one is better in both": ([rival(3, 2), rival(5, 9), rival(2, 9)], [True, False, True]),
    "equal time, and clearly cheaper": ([rival(3, 2), rival(3, 9)], [True, False]),
    "better only by chance": ([rival(3, 2, width=1), rival(3.1, 2.1, width=1)], [True, True]),
    "single runs": ([rival(3, 2, width=math.nan), rival(5, 9, width=math.nan)], [True, True]),
    "a lower bound beats nothing": ([rival(3, 2, bounds=[TIME]), rival(5, 9)], [True, True]),
    "a lower bound can lose": ([rival(3, 2), rival(5, 9, bounds=[TIME])], [True, False]),
    "no run finished": ([rival(3, 2), rival(math.inf, 2, bounds=[TIME])], [True, False]),
    "a partial cost beats no total": ([rival(3, 2, until="early"), rival(5, 9)], [True, True]),
    "fast by delivering less": ([rival(3, 2, reach=0.5), rival(5, 9, reach=1)], [True, True]),
    "delivers more": ([rival(3, 2, reach=0.5), rival(3, 2, reach=1)], [False, True]),
}


@pytest.mark.parametrize("case", CASES)
def test_a_cell_is_beaten_only_by_a_clear_and_fair_advantage(case):
    rivals, unbeaten = CASES[case]
    assert find_unbeaten(rivals) == unbeaten


@pytest.mark.parametrize(("round_s", "is_unbeaten"), [(0.1, False), (0.4, True)])
def test_a_load_per_round_is_compared_only_between_equal_rounds(round_s, is_unbeaten):
    """With rounds of 0.4 s, 9 packets a round are fewer a second than 8 with rounds of 0.1 s."""
    rivals = [
        rival(3, 2, core_packets_per_round=load)._replace(row=ROW | {"given_round_s": given})
        for load, given in ((8, 0.1), (9, round_s))
    ]
    assert find_unbeaten(rivals) == [True, is_unbeaten]


def test_a_metric_that_is_neither_cost_nor_success_has_no_direction():
    names = ("core_mbit_per_second", "residue", "delivery_ratio", "hosts_dead", "reached_all")
    assert [*map(get_cost_sign, names)] == [1, 1, -1, 0, -1]
