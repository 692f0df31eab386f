"""The bound on the time that `clock = skip` neglects, and the line that gives it."""

from dataclasses import asdict
from types import SimpleNamespace

import pandas as pd
import pytest

from testbed import experiment
from testbed.analysis.queries import cell_conditions
from testbed.analysis.queries.load import link_utilization
from testbed.reports.terminal import clock_lines
from testbed.runner.emulation import ignored_limits


def longest_wait_ms(setting, rows):
    """Each of the `rows` is (run, time in ms, host, peer) of a frame of 125 bytes."""
    sends = pd.DataFrame(rows, columns=["run", "time_ns", "host", "peer"], dtype="int64")
    sends = sends.assign(time_ns=sends["time_ns"] * 10**6, bytes=125 - 42)
    graph = experiment.load("latency", settings=["nodes=8", setting]).cells[0].graph()
    return link_utilization.estimate_longest_wait_ms(
        link_utilization.tabulate_sends(sends, 0.5), graph
    )


@pytest.mark.parametrize(
    ("setting", "rows", "wait_ms"),
    [
        ("access_up=rate_mbit=10", [(1, 0, 0, 1)] * 10, 0.9),
        ("access_up=rate_mbit=1", [(1, 0, 0, 1)] * 3 + [(1, 2, 0, 1)] * 3, 3),
        ("access_up=rate_mbit=1", [(1, 0, 0, 1)] + [(1, 50, 0, 1)] * 3, 2),
        ("access_up=rate_mbit=1", [(1, 0, 0, 1), (2, 0, 0, 1), (1, 0, 2, 1)], 0),
        ("access=rate_mbit=1", [(1, 0, 0, 3), (1, 0, 1, 3), (1, 0, 2, 3)], 2),
        ("access=rate_mbit=1", [(1, 0, 0, -2), (1, 0, 1, -2)], 1),
        ("core=rate_mbit=1", [(1, 0, 0, 4), (1, 0, 1, 5), (1, 0, 2, 3)], 1),
        ("access_up=rate_mbit=1,delay_ms=5,jitter_ms=2", [], 4),
    ],
    ids=["burst", "rest", "idle", "apart", "receiver", "group", "core", "order"],
)
def test_packets_wait_behind_those_of_their_own_run_and_link(setting, rows, wait_ms):
    assert longest_wait_ms(setting, rows) == pytest.approx(wait_ms)


def test_the_line_rounds_bounds_up():
    cell = {"limits": ["bw"], "busy_ratio": 0.0121, "neglected_ms": 9.01, "round_s": 0.5}
    (line,) = clock_lines.describe_omitted_limits([{"limits_left_out": [cell]}, {}])
    assert line == (
        "clock = skip ignored bw: a message would take at most 9.1 ms longer, no link would be "
        "busy for over 1.3% of a round, no queue would overflow"
    )


def test_the_line_promises_nothing_of_void_runs():
    cell = {"limits": ["queue_packets"], "busy_ratio": 0, "neglected_ms": 0, "round_s": 0.5}
    assert clock_lines.describe_omitted_limits(
        iter([{"limits_left_out": [cell]}, {"voided": 3}])
    ) == ["clock = skip ignored queue_packets: in the valid runs, no queue would overflow"]


@pytest.mark.parametrize(("evidence", "loses"), [("emulated", False), ("simulated", True)])
def test_a_queue_that_was_left_out_loses_no_packets(evidence, loses):
    settings = ["nodes=8", "clock=skip", "access=rate_mbit=1,queue_packets=5"]
    cell = asdict(experiment.load("latency", settings=settings).cells[0])
    assert cell_conditions.parse_conditions(cell, evidence).loses_packets == loses


@pytest.mark.parametrize(("second_ms", "is_void"), [(501, True), (999, False)])
def test_a_burst_across_the_end_of_a_round_must_fit_into_the_queue(second_ms, is_void):
    """Twice five frames of 1 ms: 2 ms apart, eight of them would wait in a queue for five."""
    settings = ["nodes=8", "clock=skip", "access_up=rate_mbit=1,queue_packets=5"]
    cell = experiment.load("latency", settings=settings).cells[0]
    times_ns = [499 * 10**6] * 5 + [second_ms * 10**6] * 5
    sends = {"event": "send", "run": 1, "time_ns": times_ns, "host": 0, "peer": 1, "bytes": 83}
    run = SimpleNamespace(start_command=SimpleNamespace(round_s=0.5), void_reasons=[])
    entries = ignored_limits.check_spare_capacity(cell, [run], pd.DataFrame(sends))
    assert (bool(run.void_reasons), bool(entries)) == (is_void, not is_void)


@pytest.mark.parametrize(("second_ms", "second_run"), [(501, 1), (999, 1), (501, 2)])
def test_the_verdicts_also_count_a_burst_across_the_end_of_a_round(second_ms, second_run):
    settings = ["nodes=8", "access_up=rate_mbit=1,queue_packets=5"]
    graph = experiment.load("latency", settings=settings).cells[0].graph()
    rows = [(1, 499 * 10**6)] * 5 + [(second_run, second_ms * 10**6)] * 5
    sends = pd.DataFrame(rows, columns=["run", "time_ns"]).assign(host=0, peer=1, bytes=83)
    use = link_utilization.compute_use(link_utilization.tabulate_sends(sends, 0.5), 0.5, graph)
    assert use.may_overflow == ((second_ms, second_run) == (501, 1))
