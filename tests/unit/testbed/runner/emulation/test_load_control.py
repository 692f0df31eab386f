"""What is asked of a machine follows how late its runs were, and nothing else."""

from __future__ import annotations

import pandas as pd
import pytest

from testbed import experiment
from testbed.experiment.plan.run_records import compute_concurrency, compute_spacing_s
from testbed.records.fidelity.health import MAX_LATE_SHARE
from testbed.runner.emulation.load_control import (
    INITIAL_DATAGRAMS_PER_S,
    LOW_DATAGRAMS_PER_S,
    MAX_CPU_UTILIZATION,
    MAX_PRECAUTIONARY_ROUND_S,
    MAX_ROUND_S,
    MIN_ROUND_S,
    SENDING_SAFETY_FACTOR,
    SLOW_DOWN_FACTOR,
    LoadController,
)

pytestmark = pytest.mark.long

ON_TIME, JUST, LATE = 0.01, 0.06, MAX_LATE_SHARE


def cell(*settings):
    given = ["protocol=push", "nodes=64", "run.datagrams_per_s=30000", *settings]
    (found,) = experiment.load("latency", settings=given).cells
    return found


def test_a_punctual_machine_gets_more_load_up_to_the_experiments_limit():
    controller = LoadController()
    asked = []
    for _ in range(4):
        asked.append(controller.limit_rate(cell()).run.datagrams_per_s)
        controller.learn(ON_TIME, MIN_ROUND_S)
    assert asked == [
        INITIAL_DATAGRAMS_PER_S,
        INITIAL_DATAGRAMS_PER_S * 1.5,
        INITIAL_DATAGRAMS_PER_S * 2.25,
        30000,
    ]


def test_the_load_stays_below_a_rate_that_made_a_cell_late():
    controller = LoadController()
    for _ in range(2):
        controller.learn(ON_TIME, MIN_ROUND_S)
    asked = controller.limit_rate(cell()).run.datagrams_per_s
    controller.learn(LATE, MIN_ROUND_S)
    assert controller.limit_rate(cell()).run.datagrams_per_s < asked
    controller.learn(ON_TIME, MIN_ROUND_S)
    assert controller.limit_rate(cell()).run.datagrams_per_s < asked, (
        "what was too much is remembered"
    )


def test_late_runs_lower_the_load_and_barely_punctual_runs_keep_it():
    controller = LoadController()
    controller.learn(JUST, MIN_ROUND_S)
    assert controller.datagrams_per_s == INITIAL_DATAGRAMS_PER_S
    controller.learn(LATE, MIN_ROUND_S)
    assert controller.datagrams_per_s < INITIAL_DATAGRAMS_PER_S


def test_rounds_become_longer_when_late_and_go_back_to_the_shortest():
    controller = LoadController()
    assert controller.choose_round_s(cell()) == MIN_ROUND_S
    controller.learn(LATE, MIN_ROUND_S)
    assert controller.choose_round_s(cell()) == pytest.approx(1.25 * MIN_ROUND_S)
    controller.learn(ON_TIME, MIN_ROUND_S)
    assert controller.choose_round_s(cell()) == MIN_ROUND_S


def test_a_round_that_an_experiment_names_is_kept():
    controller = LoadController()
    controller.learn(LATE, MIN_ROUND_S)
    assert controller.choose_round_s(cell("run.round_s=0.3")) == 0.3


def test_a_round_is_long_enough_for_all_nodes_to_send():
    controller = LoadController()
    paced = controller.limit_rate(cell("nodes=1024"))
    assert controller.choose_round_s(paced) == pytest.approx(
        SENDING_SAFETY_FACTOR * 1024 * 2 / INITIAL_DATAGRAMS_PER_S
    )


def test_pauses_of_a_busy_machine_cost_a_cell_two_repetitions_however_long_they_are():
    pause_s = 0.09  # as beside a build at the lowest priority, whatever agents send
    controller = LoadController()
    rounds = []
    while not rounds or pause_s / rounds[-1] >= MAX_LATE_SHARE:
        rounds.append(controller.choose_round_s(controller.limit_rate(cell())))
        controller.learn(pause_s / rounds[-1], rounds[-1], timer_late_ratio=pause_s / rounds[-1])
    assert len(rounds) == 3
    assert controller.datagrams_per_s == pytest.approx(
        SLOW_DOWN_FACTOR**2 * INITIAL_DATAGRAMS_PER_S
    )


def test_a_single_pause_slows_no_later_cell_but_a_second_one_does():
    controller = LoadController()
    controller.learn(2.0, MIN_ROUND_S, timer_late_ratio=2.0)
    assert controller.round_s == MAX_PRECAUTIONARY_ROUND_S
    controller.learn(0.001, MAX_PRECAUTIONARY_ROUND_S, timer_late_ratio=0.001)
    assert (controller.datagrams_per_s, controller.round_s) == (
        INITIAL_DATAGRAMS_PER_S,
        MIN_ROUND_S,
    )
    controller.learn(2.0, MIN_ROUND_S, timer_late_ratio=2.0)
    controller.learn(0.001, controller.round_s, timer_late_ratio=0.001)
    assert controller.datagrams_per_s < INITIAL_DATAGRAMS_PER_S
    assert controller.round_s > 1


def test_late_datagrams_with_punctual_timers_lower_the_load_but_keep_the_round():
    controller = LoadController()
    controller.learn(3 * LATE, MIN_ROUND_S, timer_late_ratio=ON_TIME)
    assert controller.datagrams_per_s < INITIAL_DATAGRAMS_PER_S
    assert controller.choose_round_s(cell()) == MIN_ROUND_S


def test_a_machine_in_use_gets_more_processes_for_the_next_network():
    controller = LoadController()
    controller.learn(ON_TIME, MIN_ROUND_S)
    assert controller.processes_per_core == 1
    controller.learn(JUST, MIN_ROUND_S)
    controller.learn(ON_TIME, MIN_ROUND_S)
    assert controller.processes_per_core == 2


def test_no_lateness_leads_to_rounds_that_nobody_waits_for():
    controller = LoadController()
    for _ in range(10):
        controller.learn(5.0, controller.choose_round_s(cell()))
    assert controller.round_s == MAX_ROUND_S


def after_six_late_cells(late_share, *settings):
    controller = LoadController()
    for _ in range(6):
        controller.learn(
            late_share,
            controller.choose_round_s(controller.limit_rate(cell(*settings))),
            timer_late_ratio=ON_TIME,
        )
    return controller


def test_a_machine_that_is_late_with_a_light_load_gets_longer_rounds_and_keeps_the_load():
    controller = after_six_late_cells(LATE)
    assert controller.datagrams_per_s == pytest.approx(
        SLOW_DOWN_FACTOR**2 * INITIAL_DATAGRAMS_PER_S
    )
    assert controller.round_s > 2 * MIN_ROUND_S


def test_the_load_falls_further_if_rounds_cannot_become_longer():
    assert after_six_late_cells(LATE, "run.round_s=0.3").datagrams_per_s < 1000
    assert after_six_late_cells(5.0).datagrams_per_s < 1000


def saturated(nodes):
    (found,) = experiment.load("core_load", settings=["protocol=push", f"nodes={nodes}"]).cells
    return found


@pytest.mark.parametrize("nodes", [16, 256, 1024])
@pytest.mark.parametrize("rate", [6000, 10_000, 14_500])
def test_a_saturated_cell_sends_as_many_datagrams_as_the_pace_allows(nodes, rate):
    controller = LoadController()
    controller.datagrams_per_s = rate
    paced = controller.limit_rate(saturated(nodes))
    round_s = controller.choose_round_s(paced)
    assert round_s >= MIN_ROUND_S
    assert compute_concurrency(paced, round_s) * nodes * 2 / round_s == pytest.approx(rate)


def test_an_automatic_round_lets_packets_arrive_within_the_warm_up():
    settings = ["protocol=push", "nodes=16", "core_delay_ms=200", "concurrent=1"]
    (slow,) = experiment.load("core_load", settings=settings).cells
    assert LoadController().choose_round_s(slow) * slow.run.warmup_rounds == pytest.approx(0.4)


def test_a_load_limit_learnt_from_disseminations_does_not_bind_saturated_cells():
    controller = LoadController()
    controller.limit_rate(cell())
    controller.learn(LATE, MIN_ROUND_S)
    for _ in range(2):
        controller.limit_rate(saturated(16))
        controller.learn(ON_TIME, MIN_ROUND_S)
    assert controller.datagrams_per_s > INITIAL_DATAGRAMS_PER_S


def test_runs_that_were_nearly_late_make_rounds_longer_but_not_without_end():
    controller = LoadController()
    controller.learn(0.04, MIN_ROUND_S)
    assert controller.choose_round_s(cell()) == pytest.approx(2 * MIN_ROUND_S)
    for _ in range(9):
        controller.learn(JUST, controller.round_s)
    assert controller.choose_round_s(cell()) == MAX_PRECAUTIONARY_ROUND_S


@pytest.mark.parametrize(
    ("used", "then"),
    [
        (0.0, 1.5 * INITIAL_DATAGRAMS_PER_S),
        (0.3, 1.5 * INITIAL_DATAGRAMS_PER_S),
        (1.0, MAX_CPU_UTILIZATION * INITIAL_DATAGRAMS_PER_S),
        (9.0, LOW_DATAGRAMS_PER_S),
    ],
)
def test_punctual_runs_raise_the_load_only_as_far_as_the_processors_allow(used, then):
    runs = pd.DataFrame({"start_ns": [0] * 100, "stop_ns": 5 * 10**9})
    for given in (cell(), saturated(16)):
        controller = LoadController()
        paced = controller.limit_rate(given)
        sending_s = 5 if given.run.kind == "saturated" else 100 * compute_spacing_s(paced)
        controller.learn(ON_TIME, MIN_ROUND_S)
        controller.limit_cpu_utilization(paced, runs, used * sending_s)
        assert controller.datagrams_per_s == pytest.approx(then)


def test_a_long_run_that_leaves_the_processors_idle_keeps_the_pace():
    controller = LoadController()
    controller.limit_cpu_utilization(
        controller.limit_rate(cell()), pd.DataFrame({"start_ns": [0], "stop_ns": 10**10}), 1.0
    )
    assert controller.datagrams_per_s == INITIAL_DATAGRAMS_PER_S


def test_a_cell_with_a_load_of_its_own_says_nothing_about_the_pace():
    controller = LoadController()
    controller.limit_cpu_utilization(
        controller.limit_rate(cell("run.concurrent=1")), pd.DataFrame({"run": [1]}), 9.0
    )
    assert controller.datagrams_per_s == INITIAL_DATAGRAMS_PER_S


def test_late_links_slow_down_agents_that_are_on_time():
    gates = dict.fromkeys(("tick_p99_s", "receive_p99_s", "start_p99_s"), 0.0)
    runs = pd.DataFrame([{"kind": "saturated", "round_s": MIN_ROUND_S, **gates}])
    controller = LoadController()
    controller.record_link_lateness(LATE)
    controller.record_link_lateness(ON_TIME)
    controller.learn_from(runs)
    assert controller.datagrams_per_s == SLOW_DOWN_FACTOR * INITIAL_DATAGRAMS_PER_S
    controller.learn_from(runs)
    assert controller.datagrams_per_s > SLOW_DOWN_FACTOR * INITIAL_DATAGRAMS_PER_S


def test_costly_links_get_fewer_datagrams_and_the_next_network_does_not():
    controller = LoadController()
    controller.datagram_cost = 4
    assert controller.limit_rate(cell()).run.datagrams_per_s == INITIAL_DATAGRAMS_PER_S / 4
    assert controller.limit_rate(cell("run.datagrams_per_s=2000")).run.datagrams_per_s == 2000
    controller.datagram_cost = 1
    assert controller.limit_rate(cell()).run.datagrams_per_s == 8000
