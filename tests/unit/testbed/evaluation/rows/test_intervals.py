"""An interval stays in its metric's range, follows a long tail, and is absent for equal runs."""

import numpy as np
import pytest

from testbed.analysis.stats import estimates
from testbed.evaluation.rows import cell_summary, figures, intervals
from testbed.reports.terminal import text_tables


def summarise(metric, values):
    row = {
        "nodes": 64,
        "runs": len(values),
        "voided": 0,
        "round_s": 0.5,
        metric: cell_summary.summarize_values(values),
    }
    fitted = intervals.fit_interval(metric, row, np.array(values, float), 0.95)
    return row | {metric: fitted}


@pytest.mark.parametrize(
    ("metric", "values", "text"),
    [
        ("reached_all", [1] * 23 + [0] * 2, "0.92 [0.74, 0.99]"),
        ("reached_all", [1] * 25, "1 [0.86, 1]"),
        ("died_out", [0] * 25, "0 [0, 0.14]"),
        ("residue", [0] * 25, "0"),
        ("rounds_to_all", [3] * 8, "3"),
        ("rounds_to_all", [4, 6] * 5, "5.0±0.8"),
        ("rounds_to_all", [4, 4, 5, 8] * 5, "5.2±0.9"),  # Student's margin is only 0.79
        ("rounds_to_all", [4] * 24 + [29], "5.0 [2.9, 11.6]"),
        ("false_convictions", [0, 0, 3], "1 [0, 5.3]"),
        ("last_hop", [-1, 2, 2], "1.0±4.3"),  # a negative sample overrules the range
        ("awake_ratio", [0.9, 1, 1.1], "1.0±0.2"),
        ("reached_all", [1], "1"),
    ],
)
def test_the_table_has_an_interval_that_is_possible(metric, values, text):
    column = text_tables.make_metric_column(
        figures.make_figure(metric), [summarise(metric, values)]
    )
    assert column.cells == [text]


def test_equal_runs_have_no_interval_but_can_still_differ_from_others():
    fast, slow = (summarise("rounds_to_all", [rounds] * 8) for rounds in (3, 4))
    assert (fast["rounds_to_all"]["low"], fast["rounds_to_all"]["high"]) == (None, None)
    time = figures.make_figure("rounds_to_all")
    assert time.mean(fast).is_below(time.mean(slow), 0.05)


def test_three_runs_near_95_percent_have_an_interval_near_95_percent():
    entry = summarise("delivery_ratio", [0.948, 0.961, 0.948])["delivery_ratio"]
    assert (entry["low"], entry["high"]) == pytest.approx((0.9337, 0.9710), abs=1e-4)


def test_the_interval_contains_a_skewed_mean_more_often_than_students():
    rng, fitted, student = np.random.default_rng(1), 0, 0
    for _ in range(400):
        values = rng.lognormal(-0.72, 1.2, 25)  # the mean is 1
        entry, plain = summarise("traffic", values)["traffic"], estimates.mean(values)
        fitted += entry["low"] <= 1 <= entry["high"]
        student += plain.interval(0.95).low <= 1 <= plain.interval(0.95).high
    assert student < 0.9 * 400 <= fitted


def test_a_cut_interval_does_not_make_a_test_bolder():
    row = summarise("seconds_to_all", [0.1, 0.2, 3])
    mean = figures.make_figure("seconds_to_all").mean(row)
    assert mean.low == 0
    assert mean.estimate.se == pytest.approx(estimates.mean([100, 200, 3000]).se)
