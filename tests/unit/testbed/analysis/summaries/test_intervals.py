"""An interval stays in its metric's range, and equal runs do not make a share certain."""

import numpy as np
import pytest

from testbed.analysis.stats import estimates
from testbed.analysis.summaries import _intervals, cell_summary, figures
from testbed.reports import text_tables


def summarise(metric, values, **fields):
    row = {
        "nodes": 64,
        "runs": len(values),
        "voided": 0,
        metric: cell_summary.summarize_values(values),
    }
    row["protocol"] = "push"
    fitted = _intervals.fit_interval(metric, row | fields, np.array(values, float), 0.95)
    return row | {metric: fitted}


@pytest.mark.parametrize(
    ("metric", "values", "text"),
    [
        ("reached_all", [1] * 23 + [0] * 2, "0.92 [0.74, 0.99]"),
        ("reached_all", [1] * 25, "1 [0.86, 1]"),
        ("died_out", [0] * 25, "0 [0, 0.14]"),
        ("residue", [0] * 25, "0 [0, 0.0023]"),  # 1 - 0.025 ** (1 / (25 * 63))
        ("delivery_ratio", [1] * 23 + [0] * 2, "0.92 [0.74, 0.99]"),  # whole runs failed
        ("outdated", [0] * 25, "0 [0, 0.14]"),
        ("false_convictions", [0, 0, 3], "1 [0, 5.3]"),
        ("last_hop", [-1, 2, 2], "1.0±4.3"),  # a negative sample overrules the range
        ("awake_ratio", [0.9, 1, 1.1], "1.0±0.2"),
        ("reached_all", [1], "1"),
    ],
)
def test_the_table_has_an_interval_that_is_possible(metric, values, text):
    column = text_tables.make_metric_column(figures.figure(metric), [summarise(metric, values)])
    assert column.cells == [text]


@pytest.mark.parametrize("fields", [{"fault_kinds": ["kill"]}, {"protocol": "tree"}])
def test_hosts_that_may_fail_together_are_no_independent_trials(fields):
    row = summarise("residue", [0] * 25, **fields)
    assert row["residue"]["high"] == pytest.approx(1 - 0.025 ** (1 / 25))


def test_counts_of_hosts_are_as_uncertain_as_the_residue():
    row = summarise("residue", [0] * 25, protocol="tree")
    row |= summarise("hosts_missed", [0] * 25) | summarise("hosts_reached", [64] * 25)
    _intervals.widen_host_counts(row)
    missed, reached = (figures.figure(name).mean(row) for name in ("hosts_missed", "hosts_reached"))
    most = 64 * (1 - 0.025 ** (1 / 25))
    assert (missed.low, missed.high) == pytest.approx((0, most))
    assert (reached.low, reached.high) == pytest.approx((64 - most, 64))
    assert missed.binomial_trials == 25 and not missed.scatters


def test_a_cut_interval_does_not_make_a_test_bolder():
    row = summarise("seconds_to_all", [0.1, 0.2, 3])
    mean = figures.figure("seconds_to_all").mean(row)
    assert mean.low == 0
    assert mean.estimate.se == pytest.approx(estimates.mean([100, 200, 3000]).se)
