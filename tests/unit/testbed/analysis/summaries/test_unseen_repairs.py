"""Runs that may have lost no packet allow for a repair, by what is declared about the protocol."""

import numpy as np
import pytest

import testbed
from testbed.analysis.queries._link_use import LinkUse
from testbed.analysis.queries.cell_conditions import Conditions
from testbed.analysis.summaries import _intervals, cell_summary
from testbed.analysis.verdicts._expect import allowances
from testbed.experiment.settings import RunSettings

DELAYED = 1 - 0.999**30
"""One of 15 copies or of their acknowledgements is lost."""
BURSTS = {"parameters": {"access": "burst_packets=5"}}
ONE_LOSSY_HOST = {"parameters": {"links": "; ".join(f"h{n} loss_ratio=0" for n in range(2, 17))}}
EQUAL = [0.0] * 10
EVEN = [0.04 * run for run in range(10)]
"""Jitter or the phase of a round spreads times like this, without any loss."""


def fit(protocol, values=EQUAL, metric="seconds_to_all", round_s=0.5, traffic=1, **conditions):
    entry = cell_summary.summarize_values(values) | {"n": len(values)}
    row = {"nodes": 16, "round_s": round_s, "traffic": {"mean": traffic}, metric: entry}
    cell = Conditions(protocol, nodes=16, **{"loss_ratio": 0.001} | conditions)
    return _intervals.fit_interval(metric, row, np.array(values), 0.95, cell)


@pytest.mark.parametrize(
    ("protocol", "settings", "wait_s"),
    [
        ("centralized", {}, 1),
        ("centralized", {"options": {"rto_min_ms": 5000}}, 5),
        ("centralized", {"options": {"rto_max_ms": 300}}, 0.3),
        ("centralized", BURSTS, 40),
        ("centralized", {"protocol_source": "./centralized.py"}, 40),
        ("centralized", {"options": {"mode": "fire_and_forget"}}, 0),
        ("srm", {}, 40),
        ("srm", {"run": RunSettings(horizon_rounds=2)}, 40),
        ("srm", {"round_s": 10}, 400),
        ("tree", {"options": {"repair": "none"}}, 0),
        ("tree", {"options": {"repair": "none"}, "run": RunSettings(transport="tcp")}, 1),
        ("pbcast", {"defines_on_timer": False}, 40),
        ("subnet_first", {}, 0),
    ],
)
def test_equal_times_allow_for_the_declared_wait_or_for_40_rounds(protocol, settings, wait_s):
    entry = fit(protocol, **settings)
    assert (entry["low"], entry["high"]) == pytest.approx((0, wait_s * DELAYED))
    assert entry.get("unseen_repair", {"size": 0})["size"] == wait_s


@pytest.mark.parametrize(
    ("metric", "increase"),
    [
        ("rounds_to_all", 2 * DELAYED),
        ("seconds_to_arrival", 2 * 0.001),
        ("seconds_to_p95", 1 - 0.999**15),
        ("seconds_to_half", 6435 * 0.001**8),  # 8 of 15 copies are lost
    ],
)
def test_a_lost_copy_delays_a_metric_only_if_it_waits_for_that_host(metric, increase):
    assert fit("centralized", metric=metric)["high"] == pytest.approx(increase, rel=0.01, abs=0)


def test_an_equal_cost_allows_for_a_repeated_multicast():
    assert fit("srm", [4.0] * 10, "traffic")["high"] == pytest.approx(4 + 4 * DELAYED)


@pytest.mark.parametrize(
    ("values", "settings", "allows"),
    [
        ([0.0] * 245, {}, True),
        ([0.0] * 246, {}, False),  # 0.999 ** (15 * 246) < 0.025
        ([0.0] * 246, ONE_LOSSY_HOST, True),
        ([*EQUAL, 0.1], {"round_s": 0.05}, True),
        ([*EQUAL, 0.1], {"round_s": 0.05, "defines_on_timer": False}, False),
        ([*EQUAL, 1], {"round_s": 10, "defines_on_timer": False}, True),
        ([*EQUAL, 1], {}, False),
        ([*EQUAL, 1], BURSTS, True),
        ([0.0] * 5000, BURSTS, True),
        (EVEN, {}, True),
        (EVEN, {"traffic": 50}, False),  # 0.999 ** (10 * 16 * 50 / 2) < 0.025
        (EVEN, {"defines_on_timer": False}, True),
        (EVEN, {"defines_on_timer": False, "timing": "sync"}, False),
        (EVEN, {"defines_on_timer": False, "round_s": 0.3}, False),
    ],
)
def test_the_allowance_ends_if_the_runs_contain_a_repair(values, settings, allows):
    assert ("unseen_repair" in fit("mine", values, **settings)) == allows


@pytest.mark.parametrize("access", ["corrupt_ratio=0.001", "loss_ratio=0.001,corrupt_ratio=0.002"])
def test_corruption_counts_as_loss(access):
    arriving = (0.999 if "loss" not in access else 0.999 * 0.998) ** 2  # over two access links
    entry = fit("centralized", loss_ratio=0, parameters={"access": access})
    assert entry["high"] == pytest.approx(1 - arriving**30)


@pytest.mark.parametrize(
    ("settings", "increase"),
    [
        ({}, 1 - 0.025**0.1),
        ({"link_use": LinkUse(0.1, may_overflow=False, transmission_ms=0)}, 0),
        ({"run": RunSettings(clock="skip")}, 0),
    ],
)
def test_a_queue_that_may_overflow_counts_as_loss(settings, increase):
    entry = fit("centralized", loss_ratio=0, parameters={"core": "queue_packets=4"}, **settings)
    assert entry["high"] == pytest.approx(increase)


def test_with_bursts_the_advised_runs_narrow_the_allowance_enough():
    entry = fit("centralized", [0.0] * 50, **BURSTS)
    runs = allowances.estimate_runs(entry, 0.035, 50, 0.95)["repeats"]
    assert fit("centralized", [0.0] * runs, **BURSTS)["high"] < 0.035 < entry["high"]


def test_many_runs_with_bursts_still_allow_for_more_of_the_observed_repairs():
    values = [0.0] * 4900 + [30] * 100
    assert fit("srm", values, **BURSTS)["high"] == fit("srm", values)["high"]


@pytest.mark.parametrize(
    ("settings", "whole", "parts"),
    [
        ({}, "rounds_to_all", ["rounds_to_half", "t_ave"]),
        ({}, "seconds_to_all", ["seconds_to_half", "seconds_to_p50", "seconds_to_arrival"]),
        ({"kind": "stream", "messages": 2}, "longest_to_last", ["seconds_to_p50"]),
    ],
)
def test_some_hosts_are_reached_no_later_than_all(settings, whole, parts, tmp_path):
    """A few runs repair a loss, but half of the hosts never wait for that."""
    quiet = {"plots": False, "progress": False, "results": tmp_path}
    lossy = {"protocols": "tree", "nodes": 16, "loss_ratio": 0.01, "repeats": 20, "seed": 1}
    [row] = testbed.simulate("latency", **lossy, **settings, **quiet).summary
    assert row[parts[0]]["high"] == row[whole]["high"] > 0
    assert not allowances.describe_repair(parts[0], row[parts[0]])
    assert all(row[part]["high"] <= row[whole]["high"] for part in parts)


def test_a_single_repair_does_not_show_how_rare_repairs_are():
    """One event in 250 runs has an upper limit of 2.21%. Student's interval ends at 1.19%."""
    assert fit("srm", [0.0] * 249 + [3])["high"] == pytest.approx(3 * 0.0221, rel=0.01)


def test_a_verdict_states_the_wait_and_asks_for_the_runs_that_contain_a_repair():
    entry = fit("srm", [0.0] * 50)
    [note] = allowances.describe_repair("seconds_to_all", entry)
    assert note.endswith("assumed to take 40 s")
    assert allowances.estimate_runs(entry, 0.035, 50, 0.95) == {"repeats": 250}


@pytest.mark.parametrize(("round_s", "wait"), [(1, "1 round"), (0.5, "2 rounds")])
def test_the_wait_is_stated_in_the_unit_of_the_metric(round_s, wait):
    entry = fit("centralized", metric="rounds_to_all", round_s=round_s)
    assert allowances.describe_repair("rounds_to_all", entry)[0].endswith(f"take {wait}")
