"""The rule that ends a run. Rounds last one second here."""

import pytest

from testbed import experiment
from testbed.experiment.plan.horizon import Horizon, Phase, RunStatus, WaitLimit
from testbed.experiment.plan.run_records import plan_runs

S = 10**9
START_NS = 1000 * S


def make_horizon(*settings: str) -> Horizon:
    (cell,) = experiment.load("latency", settings=["protocol=push", "nodes=8", *settings]).cells
    (run,) = plan_runs(1, iter([1]), 0, cell, 1, round_s=1.0)
    run.start_ns = START_NS
    return Horizon.for_run(run)


def update(horizon: Horizon, seconds: int, done: int, *, sending: bool = False):
    """Returns the new phase, and the second of the next update."""
    phase = horizon.update(
        RunStatus(START_NS + seconds * S, done, done == 8, None, lambda: sending)
    )
    return phase, (horizon.next_ns - START_NS) / S


@pytest.mark.parametrize(
    ("done", "sending", "expected"),
    [
        (3, False, (Phase.ENDED, 40)),
        (4, False, (Phase.SPREADING, 80)),
        (3, True, (Phase.SPREADING, 80)),
    ],
)
def test_the_limit_doubles_only_while_the_multicast_spreads(done, sending, expected):
    horizon = make_horizon()
    assert update(horizon, 1, 1) == (Phase.SPREADING, 20)
    assert update(horizon, 20, 3) == (Phase.SPREADING, 40)
    assert update(horizon, 40, done, sending=sending) == expected


def test_a_complete_run_lingers_but_not_past_its_limit():
    horizon = make_horizon("linger_rounds=30")
    assert update(horizon, 5, 8) == update(horizon, 6, 8) == (Phase.LINGERING, 35)
    assert update(horizon, 7, 7) == (Phase.SPREADING, 20)
    assert update(horizon, 15, 8) == (Phase.LINGERING, 40)
    assert update(horizon, 40, 8) == (Phase.ENDED, 40)


@pytest.mark.parametrize(("seconds", "sending"), [(7, False), (640, True)])
def test_a_complete_run_waits_for_a_protocol_that_stops_by_itself(seconds, sending):
    horizon = make_horizon("retention=rounds")
    assert update(horizon, 5, 8) == update(horizon, 6, 8, sending=True) == (Phase.STOPPING, 640)
    assert update(horizon, seconds, 8, sending=sending) == (Phase.ENDED, seconds)


def test_a_script_waits_for_40_rounds_after_the_last_progress():
    horizon = Horizon(WaitLimit(START_NS, 1.0))
    assert update(horizon, 30, 2) == update(horizon, 69, 2) == (Phase.SPREADING, 70)
    assert update(horizon, 70, 2) == (Phase.ENDED, 70)


def test_progress_does_not_extend_the_timeout_of_a_script():
    horizon = Horizon(WaitLimit(START_NS, 1.0, timeout_s=100))
    assert update(horizon, 1, 1) == update(horizon, 99, 2) == (Phase.SPREADING, 100)
    assert update(horizon, 100, 3) == (Phase.ENDED, 100)
