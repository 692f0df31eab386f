"""The rule for claimed laws of growth, on means that are known."""

from math import ceil, log, log2, sqrt

import pytest

from testbed.analysis.stats import _laws
from testbed.analysis.stats.estimates import Estimate
from testbed.experiment._growth_laws import LAWS
from tests.generated import known_curves

SIZES = (8, 16, 32, 64, 256)


def make_means(curve, sizes=SIZES, error=0.0):
    return {n: Estimate(curve(n), error * curve(n), 19) for n in sizes}


@pytest.mark.parametrize("error", [0, 0.01])
@pytest.mark.parametrize(
    ("at", "curve"),
    [*enumerate([lambda n: 4, log, sqrt, lambda n: n - 1, lambda n: n * log(n), lambda n: n * n])],
)
def test_a_law_and_faster_ones_hold_and_slower_ones_are_refuted(at, curve, error):
    means = make_means(curve, error=error)
    assert [_laws.judge(means, law).word for law in LAWS] == ["refuted"] * at + ["holds"] * (6 - at)
    assert _laws.find_slowest(means) == LAWS[at]


@pytest.mark.parametrize("sizes", [*known_curves.SIZES, (4, 8, 16, 32, 64)])
@pytest.mark.parametrize(
    ("law", "curve"),
    [
        ("O(log N)", lambda n: ceil(log(n))),
        ("O(log N)", lambda n: ceil(log2(n) / 2)),
        ("O(log N)", lambda n: ceil(log2(n) / 3)),
        ("O(1)", lambda n: 2 + (n > 100)),
        ("O(1)", lambda n: min(n, 40)),
        ("O(1)", lambda n: n / (n + 8)),
        ("O(N)", lambda n: n - sqrt(n)),
    ],
)
def test_steps_limits_and_lesser_terms_refute_nothing(law, curve, sizes):
    assert _laws.judge(make_means(curve, sizes), law).word != "refuted"


@pytest.mark.parametrize(
    ("curve", "word"), [(log, "open"), (sqrt, "refuted"), (lambda n: 3, "holds")]
)
def test_below_256_hosts_only_a_constant_is_logarithmic(curve, word):
    assert _laws.judge(make_means(curve, (8, 16, 32, 64, 128)), "O(log N)").word == word


@pytest.mark.parametrize(
    ("law", "curve", "error"),
    [("O(log N)", log, 0.08), ("O(N)", lambda n: n + 500, 0.01)],
    ids=["only the next law is ruled out", "only MAX_EXCESS is ruled out"],
)
def test_a_law_holds_only_if_both_limits_on_the_excess_are_ruled_out(law, curve, error):
    """The limits are the excess of the next faster law and `MAX_EXCESS`."""
    noisy = _laws.judge(make_means(curve, error=error), law)
    assert (noisy.word, noisy.reason) == ("open", "faster growth is not ruled out")
    assert _laws.judge(make_means(curve, error=error / 4), law).word == "holds"


def test_zero_is_constant_but_a_rise_from_zero_is_open():
    assert _laws.judge(make_means(lambda n: 0), "O(1)").word == "holds"
    assert _laws.judge(make_means(lambda n: n // 200), "O(1)").word == "open"


def test_a_rise_after_a_fall_is_not_constant():
    assert _laws.judge(make_means(lambda n: 80 / n + n / 60), "O(1)").word == "open"


@pytest.mark.parametrize("sizes", [range(16, 257, 16), (16, 200, 220, 240, 256)])
def test_close_sizes_do_not_make_a_step_constant(sizes):
    depths = make_means(lambda n: ceil(log2(n) / 2), sizes)
    assert _laws.judge(depths, "O(1)").word == "open"


def test_a_size_just_below_the_largest_hides_no_excess():
    means = make_means(lambda n: 500 + n * log(n), (8, 16, 32, 64, 250, 256))
    assert _laws.judge(means, "O(N)").word == "refuted"


@pytest.mark.parametrize(
    ("curve", "sizes"),
    [
        (lambda n: max(32, n), SIZES),
        (lambda n: ceil(n / 64), (16, 32, 64, 128, 256)),
        (lambda n: 100 / n + n / 100, (16, 64, 256, 1024, 4096)),
    ],
)
def test_a_rise_after_a_floor_or_a_fall_refutes_only_slower_laws(curve, sizes):
    means = make_means(curve, sizes, 0.02)
    assert [_laws.judge(means, law).word for law in ("O(sqrt N)", "O(N)")] == ["refuted", "open"]


def test_the_line_ignores_the_largest_size():
    line = _laws.fit_line(make_means(lambda n: 99 if n == 256 else log2(n)), "O(log N)")
    assert line(256) == pytest.approx(8)


@pytest.mark.parametrize(("values", "law"), [((229, 588, 1284), ""), ((31, 63, 127), "O(N)")])
def test_a_table_does_not_call_n_log_n_linear(values, law):
    means = make_means(dict(zip((32, 64, 128), values, strict=True)).get, (32, 64, 128), 0.01)
    assert _laws.choose_law_for_table(means, is_claimed=False) == law


def test_a_table_names_no_law_beside_an_open_verdict():
    means = make_means(log, (8, 16, 32, 64, 128), 0.01)
    assert _laws.choose_law_for_table(means, is_claimed=False) == "O(log N)"
    assert _laws.choose_law_for_table(means, is_claimed=True) == ""


@pytest.mark.long
def test_the_rule_keeps_its_error_rates():
    series = known_curves.draw_curves(known_curves.CURVES, range(1))
    true, slower = known_curves.count_verdicts(series)["all"]
    assert true["refuted"] <= 0.01 * true.total() and true["holds"] > true.total() / 2
    assert slower["holds"] <= 0.02 * slower.total() and slower["refuted"] > slower.total() / 2
