"""Right draws fit the law of their protocol; each kind of wrong one shows in a table of its own."""

import numpy as np
import pytest

from testbed.analysis.theory.target_laws import (
    fit_draw_tables,
    fit_equal_pairs,
    target_probabilities,
)

pytestmark = pytest.mark.long

NODES, DRAWS = 16, 8000
GROUPS = [[range(8), range(NODES)]] * 8 + [[range(8, NODES), range(NODES)]] * 8


def drawn(law, wrong=None):
    """Draws of all nodes in turn; `wrong` makes another one of a sender, its target and number."""
    rng = np.random.default_rng(1)
    matrix = np.array([target_probabilities(law, me, GROUPS[me]) for me in range(NODES)])
    senders = np.repeat(np.arange(NODES), DRAWS // NODES)
    targets = np.array([rng.choice(NODES, p=matrix[me]) for me in senders])
    if wrong:
        numbers = range(DRAWS)
        targets = np.array([wrong(*each) for each in zip(senders, targets, numbers, strict=True)])
    following = np.flatnonzero(senders[1:] == senders[:-1]) + 1
    return fit_draw_tables(matrix.__getitem__, senders, targets, following)


def test_nested_target_probabilities_match_a_worked_example():
    expected = [0, 1 / 4, 1 / 4, 1 / 4, *[1 / 16] * 4]
    assert target_probabilities("nested", 0, [range(4), range(8)]) == pytest.approx(expected)


@pytest.mark.parametrize("law", ["uniform", "nested"])
def test_right_draws_fit(law):
    assert all(fit.p > 1e-3 and not fit.impossible for fit in drawn(law).values())


@pytest.mark.parametrize(
    ("table", "wrong"),
    [
        ("targets", lambda me, to, _: 0 if me and to == 1 else to),
        ("distances", lambda me, to, n: (me + 1) % NODES if n % 20 == 0 else to),
        ("steps", lambda me, to, n: (me + 1 + n % (NODES - 1)) % NODES),
    ],
)
def test_wrong_draws_fail_the_fit_test(table, wrong):
    assert drawn("uniform", wrong)[table].p < 1e-6


def test_a_choice_of_oneself_is_ruled_out():
    found = drawn("uniform", lambda me, to, n: me if n == 5 else to)["targets"]
    assert (found.impossible, found.p) == (1, 0.0)


def test_equal_pairs_are_as_many_as_chance_makes():
    rng = np.random.default_rng(1)
    groups, values = np.repeat(np.arange(200), 20), rng.integers(0, 50, 4000)
    choices = np.full(4000, 50.0)
    assert fit_equal_pairs(groups, values, choices).p > 0.01
    assert fit_equal_pairs(groups, values // 2, choices).p < 1e-6  # twice as many
    assert fit_equal_pairs(groups, np.arange(4000) % 20, choices).p < 1e-6  # none at all
