"""An interval stays in its metric's range, and equal runs do not make a share certain."""

import numpy as np
import pytest

from testbed.analysis.queries.cell_conditions import Conditions
from testbed.analysis.stats import estimates
from testbed.analysis.summaries import _intervals, cell_summary, figures
from testbed.analysis.summaries._early_failure import estimate_failure_ratio
from testbed.reports import text_tables

_KILL = {"fault_kinds": ["kill"]}


def summarise(metric, values, **fields):
    row = {
        "nodes": 64,
        "runs": len(values),
        "voided": 0,
        "round_s": 0.5,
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


@pytest.mark.parametrize("fields", [_KILL, {"hosts_dead": {"mean": 1}}, {"protocol": "tree"}])
def test_hosts_that_may_fail_together_are_no_independent_trials(fields):
    row = summarise("residue", [0] * 25, **fields)
    assert row["residue"]["high"] == pytest.approx(1 - 0.025 ** (1 / 25))
    assert row["residue"]["binomial_trials"] == 25


def test_a_fault_may_cause_a_whole_multicast_to_fail():
    """With one miss in 25 runs, only the allowance for whole failures reaches the exact limit."""
    values, cell = np.array([0] * 24 + [1 / 64]), Conditions(options={"retention": "forever"})
    row = {"nodes": 64, "residue": cell_summary.summarize_values(values)}
    assert _intervals.fit_interval("residue", row, values, 0.95, cell)["high"] < 0.004
    with_fault = _intervals.fit_interval("residue", row | _KILL, values, 0.95, cell)
    assert with_fault["high"] == pytest.approx(1 - 0.025 ** (1 / 25))


@pytest.mark.parametrize(
    ("protocol", "conditions", "is_independent"),
    [
        ("push", {}, True),
        ("centralized", {}, True),
        ("centralized", {"parameters": {"level1": "loss_ratio=0.01"}}, True),
        ("centralized", {"parameters": {"access": "loss_ratio=0.01,burst_packets=5"}}, False),
        ("topology_aware", {}, False),
        ("subnet_first", {}, False),
        ("push", {"protocol_source": "./push.py"}, False),
    ],
)
@pytest.mark.parametrize("missed", [0, 1])
def test_deliveries_are_independent_only_if_that_is_declared(
    protocol, conditions, is_independent, missed
):
    options = {"retention": "rounds", "fan_out": 2, "k_counter": 2, "c": 2.0}
    cell = Conditions(
        protocol, options if protocol != "centralized" else {}, nodes=64, **conditions
    )
    samples = np.array([0.0] * 24 + [missed / 64])
    row = {"nodes": 64, "residue": cell_summary.summarize_values(samples)}
    row["has_shared_loss"] = not cell.loses_only_at_receivers
    high = _intervals.fit_interval("residue", row, samples, 0.95, cell)["high"]
    assert high < 0.004 if is_independent else high == pytest.approx(1 - 0.025 ** (1 / 25))


@pytest.mark.parametrize("mean_latency", [{"t_ave": {"sd": 0.2}}, {}], ids=["events", "rounds"])
@pytest.mark.parametrize(
    ("values", "ends"),
    [
        ([3] * 8, (3 - 0.3694, 3 + 0.3694)),  # 1 - 0.025 ** (1 / 8)
        ([3] * 19 + [4], (2.9453, 3.2487)),  # Student's low end, and that of 1 in 20
        ([3.001, 3.002] * 4, (3.0015 - 0.3694, 3.0015 + 0.3694)),  # late timers in emulation
    ],
)
def test_runs_within_one_synchronous_round_are_counted_like_a_share(values, ends, mean_latency):
    row = {"rounds_to_all": cell_summary.summarize_values(values), **mean_latency}
    samples, cell = np.array(values, float), Conditions(timing="sync")
    entry = _intervals.fit_interval("rounds_to_all", row, samples, 0.95, cell)
    assert (entry["low"], entry["high"]) == pytest.approx(ends, abs=1e-4)


@pytest.mark.parametrize(
    ("options", "ratio"),
    [
        ({"retention": "infect_and_die"}, 1 / 16),  # q = (0.2 + 0.8 q)^2
        ({"retention": "counter"}, 0.0016),  # about 0.2^4
        ({"retention": "coin"}, 1 / 12),  # q = f / (4 - 3 f), with f = 0.2 + 0.8 q
        ({"retention": "forever"}, 0),
    ],
)
def test_a_multicast_dies_early_as_often_as_a_branching_process(options, ratio):
    options = {"fan_out": 2, "k_counter": 4, "c": 2.0} | options
    cell = Conditions(options=options, nodes=100_000, loss_ratio=0.2)
    assert estimate_failure_ratio(cell) == pytest.approx(ratio, abs=1e-4)


def test_counts_of_hosts_are_as_uncertain_as_the_residue():
    row = summarise("residue", [0] * 25, protocol="tree")
    row |= summarise("hosts_missed", [0] * 25) | summarise("hosts_reached", [64] * 25)
    _intervals.widen_host_counts(row)
    missed, reached = (figures.figure(name).mean(row) for name in ("hosts_missed", "hosts_reached"))
    most = 64 * (1 - 0.025 ** (1 / 25))
    assert (missed.low, missed.high) == pytest.approx((0, most))
    assert (reached.low, reached.high) == pytest.approx((64 - most, 64))
    assert missed.binomial_trials == 25 and not missed.scatters


def test_a_time_to_half_is_cut_only_by_a_finite_time_to_all():
    half = summarise("seconds_to_half", [1, 2, 3])
    student = half["seconds_to_half"].copy()
    missed = {"seconds_to_all": cell_summary.summarize_values([3, 3, np.inf])}
    _intervals.cap_partial_times(half | missed, ["seconds_to_half"])
    assert half["seconds_to_half"] == student
    row = half | summarise("seconds_to_all", [3, 3, 3])
    _intervals.cap_partial_times(row, ["seconds_to_half"])
    mean = figures.figure("seconds_to_half").mean(row)
    assert mean.high == 3000
    assert mean.estimate.se == pytest.approx(estimates.mean([1000, 2000, 3000]).se)


@pytest.mark.parametrize("times", [[1.0000004, 1.9999996], [1.0000004, 2.5, 2.9999996]])
def test_a_time_that_differs_only_by_rounding_is_not_cut(times):
    row = summarise("seconds_to_all", times) | summarise("seconds_to_p99", np.round(times, 6))
    before = row["seconds_to_p99"].copy()
    _intervals.cap_partial_times(row, ["seconds_to_p99"])
    assert row["seconds_to_p99"] == before and before["high"] > row["seconds_to_all"]["high"]


def test_a_cut_interval_does_not_make_a_test_bolder():
    row = summarise("seconds_to_all", [0.1, 0.2, 3])
    mean = figures.figure("seconds_to_all").mean(row)
    assert mean.low == 0
    assert mean.estimate.se == pytest.approx(estimates.mean([100, 200, 3000]).se)
