"""The rule for claimed laws of growth, on means that are known."""

from math import ceil, log, log2, sqrt

import pytest

from testbed.analysis.stats import growth_tests
from testbed.analysis.stats.estimates import Estimate
from testbed.experiment.expect.growth_laws import LAWS, choose_tested_sizes
from tests.generated import known_curves

SIZES = (8, 16, 32, 64, 256, 1024)


def make_means(curve, sizes=SIZES, error=0.0):
    return {n: Estimate(curve(n), error * curve(n), 19) for n in sizes}


@pytest.mark.parametrize("error", [0, 0.002])
@pytest.mark.parametrize(
    ("at", "curve"),
    [*enumerate([lambda n: 4, log, sqrt, lambda n: n - 1, lambda n: n * log(n), lambda n: n * n])],
)
def test_a_law_and_faster_ones_hold_and_slower_ones_are_refuted(at, curve, error):
    means = make_means(curve, error=error)
    assert [growth_tests.judge(means, law).word for law in LAWS] == ["refuted"] * at + ["holds"] * (
        6 - at
    )
    assert growth_tests.find_slowest(means) == LAWS[at]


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
    assert growth_tests.judge(make_means(curve, sizes), law).word != "refuted"


@pytest.mark.parametrize(
    ("curve", "word"), [(log, "open"), (sqrt, "refuted"), (lambda n: 3, "holds")]
)
def test_below_1024_hosts_only_a_constant_is_logarithmic(curve, word):
    assert growth_tests.judge(make_means(curve, (8, 16, 32, 64, 512)), "O(log N)").word == word


@pytest.mark.parametrize("error", [0, 0.002, 0.02])
@pytest.mark.parametrize(
    ("law", "curve"),
    [
        ("O(1)", lambda n: 50 + log(n)),
        ("O(log N)", lambda n: n**0.25),
        ("O(log N)", lambda n: log(n) + sqrt(n) / 10),
        ("O(N)", lambda n: n * (20 + log(n))),
    ],
)
def test_a_large_constant_hides_no_faster_growth(law, curve, error):
    assert growth_tests.judge(make_means(curve, error=error), law).word != "holds"


@pytest.mark.parametrize(("law", "curve"), [("O(log N)", log), ("O(1)", lambda n: 4)])
def test_the_estimated_runs_are_the_fewest_that_decide(law, curve):
    factor = growth_tests.estimate_run_factor(make_means(curve, error=0.05), law)
    words = [
        growth_tests.judge(make_means(curve, error=0.05 / sqrt(times)), law).word
        for times in (factor / 2, factor * 1.2)
    ]
    assert words == ["open", "holds"]


def test_only_sizes_that_add_much_error_need_runs_unless_the_means_rise():
    means = {n: Estimate(4, 0.2 if n == 1024 else 0.05, 19) for n in SIZES}
    assert growth_tests.list_uncertain_sizes(means, "O(1)") == [1024]
    means[1024] = Estimate(5, 0.2, 19)
    assert growth_tests.list_uncertain_sizes(means, "O(1)") == [16, 64, 256, 1024]


def test_an_unlucky_sample_gets_more_runs_but_a_clear_excess_does_not():
    unlucky = make_means(lambda n: 4.3 if n == 1024 else 4, error=0.04)
    assert 0 < growth_tests.estimate_run_factor(unlucky, "O(1)") <= 16
    late = make_means(lambda n: 50 + log(n), error=0.002)
    assert growth_tests.estimate_run_factor(late, "O(1)") == 0


@pytest.mark.parametrize(
    ("sizes", "tested"),
    [
        ((8, 16, 32, 64, 128, 256, 512, 1024), [16, 64, 256, 1024]),
        ((8, 16, 32, 64, 1024), [16, 32, 64, 1024]),
        ((16, 20, 64, 128, 256), [16, 64, 128, 256]),
        ((16, 32, 240, 256), []),
    ],
)
def test_four_sizes_are_tested_that_span_a_factor_of_16(sizes, tested):
    assert choose_tested_sizes(sizes) == tested


def test_a_message_between_all_pairs_is_quadratic():
    assert growth_tests.judge(make_means(lambda n: n * (n - 1)), "O(N^2)").word == "holds"


def test_zero_is_constant_but_a_rise_from_zero_is_open():
    assert growth_tests.judge(make_means(lambda n: 0), "O(1)").word == "holds"
    assert growth_tests.judge(make_means(lambda n: n // 200), "O(1)").word == "open"


def test_a_rise_after_a_fall_is_not_constant():
    assert growth_tests.judge(make_means(lambda n: 80 / n + n / 60), "O(1)").word == "refuted"


@pytest.mark.parametrize("sizes", [range(16, 257, 16), (16, 200, 220, 240, 256)])
def test_close_sizes_do_not_make_a_step_constant(sizes):
    depths = make_means(lambda n: ceil(log2(n) / 2), sizes)
    assert growth_tests.judge(depths, "O(1)").word == "open"


def test_a_size_just_below_the_largest_hides_no_excess():
    means = make_means(lambda n: 500 + n * log(n), (8, 16, 32, 64, 250, 256))
    assert growth_tests.judge(means, "O(N)").word == "refuted"


@pytest.mark.parametrize(
    ("curve", "sizes", "of_slower"),
    [
        (lambda n: max(32, n), SIZES, "refuted"),
        (lambda n: ceil(n / 64), SIZES, "open"),  # it rises in only two steps
        (lambda n: 100 / n + n / 100, (16, 64, 256, 1024, 4096), "refuted"),
    ],
)
def test_a_rise_after_a_floor_or_a_fall_refutes_only_slower_laws(curve, sizes, of_slower):
    means = make_means(curve, sizes, 0.02)
    assert growth_tests.judge(means, "O(sqrt N)").word == of_slower
    assert growth_tests.judge(means, "O(N)").word != "refuted"


def test_the_line_ignores_the_largest_size():
    line = growth_tests.fit_line(make_means(lambda n: 99 if n == 1024 else log2(n)), "O(log N)")
    assert line(1024) == pytest.approx(10)


@pytest.mark.parametrize(("values", "law"), [((229, 588, 1284), ""), ((31, 63, 127), "O(N)")])
def test_a_table_does_not_call_n_log_n_linear(values, law):
    means = make_means(dict(zip((32, 64, 128), values, strict=True)).get, (32, 64, 128), 0.01)
    assert growth_tests.choose_law_for_table(means, is_claimed=False) == law


def test_a_table_names_no_law_beside_an_open_verdict():
    means = make_means(log, (8, 16, 32, 64, 128), 0.01)
    assert growth_tests.choose_law_for_table(means, is_claimed=False) == "O(log N)"
    assert growth_tests.choose_law_for_table(means, is_claimed=True) == ""


@pytest.mark.thorough
def test_the_rule_keeps_its_error_rates():
    series = known_curves.draw_curves(known_curves.CURVES, range(1))
    true, slower = known_curves.count_verdicts(series)["all"]
    assert true["refuted"] <= 0.05 * true.total()
    assert slower["holds"] <= 0.05 * slower.total() and slower["refuted"] > slower.total() / 2


@pytest.mark.parametrize("sizes", [(8, 12, 16, 24, 32), (16, 20, 22, 24, 256)])
def test_more_runs_do_not_make_up_for_missing_sizes(sizes):
    assert growth_tests.estimate_run_factor(make_means(lambda n: n, sizes, 0.01), "O(N)") == 0
