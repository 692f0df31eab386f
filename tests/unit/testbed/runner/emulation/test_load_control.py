"""What is asked of a machine follows how late its runs were, and nothing else."""

from __future__ import annotations

import pandas as pd
import pytest

from testbed import experiment
from testbed.experiment.plan.replicates import compute_concurrency, compute_spacing_s
from testbed.records.fidelity.health import MAX_LATE_SHARE
from testbed.runner.emulation.load_control import (
    CALM,
    FULL,
    LIGHT,
    LONGEST_S,
    ROOMY_S,
    SHORTEST_S,
    SLOWER,
    START,
    LoadController,
)

pytestmark = pytest.mark.long

ON_TIME, JUST, LATE = 0.01, 0.06, MAX_LATE_SHARE


def cell(*settings):
    given = ["protocol=push", "nodes=64", "run.datagrams_per_s=30000", *settings]
    (found,) = experiment.load("latency", settings=given).cells
    return found


def test_a_punctual_machine_gets_more_load_up_to_the_experiments_limit():
    pace = LoadController()
    asked = []
    for _ in range(4):
        asked.append(pace.set(cell()).run.datagrams_per_s)
        pace.learn(ON_TIME, SHORTEST_S)
    assert asked == [START, START * 1.5, START * 2.25, 30000]


def test_the_load_stays_below_a_rate_that_made_a_cell_late():
    pace = LoadController()
    for _ in range(2):
        pace.learn(ON_TIME, SHORTEST_S)
    asked = pace.set(cell()).run.datagrams_per_s
    pace.learn(LATE, SHORTEST_S)
    assert pace.set(cell()).run.datagrams_per_s < asked
    pace.learn(ON_TIME, SHORTEST_S)
    assert pace.set(cell()).run.datagrams_per_s < asked, "what was too much is remembered"


def test_late_runs_lower_the_load_and_barely_punctual_runs_keep_it():
    pace = LoadController()
    pace.learn(JUST, SHORTEST_S)
    assert pace.datagrams_per_s == START
    pace.learn(LATE, SHORTEST_S)
    assert pace.datagrams_per_s < START


def test_rounds_become_longer_when_late_and_go_back_to_the_shortest():
    pace = LoadController()
    assert pace.round_of(cell()) == SHORTEST_S
    pace.learn(LATE, SHORTEST_S)
    assert pace.round_of(cell()) == pytest.approx(1.25 * SHORTEST_S)
    pace.learn(ON_TIME, SHORTEST_S)
    assert pace.round_of(cell()) == SHORTEST_S


def test_a_round_that_an_experiment_names_is_kept():
    pace = LoadController()
    pace.learn(LATE, SHORTEST_S)
    assert pace.round_of(cell("run.round_s=0.3")) == 0.3


def test_a_round_is_long_enough_for_all_nodes_to_send():
    pace = LoadController()
    paced = pace.set(cell("nodes=1024"))
    assert pace.round_of(paced) == pytest.approx(CALM * 1024 * 2 / START)


def test_pauses_of_a_busy_machine_cost_a_cell_two_repetitions_however_long_they_are():
    pause_s = 0.09  # as beside a build at the lowest priority, whatever agents send
    pace = LoadController()
    rounds = []
    while not rounds or pause_s / rounds[-1] >= MAX_LATE_SHARE:
        rounds.append(pace.round_of(pace.set(cell())))
        pace.learn(pause_s / rounds[-1], rounds[-1], timers=pause_s / rounds[-1])
    assert len(rounds) == 3
    assert pace.datagrams_per_s == pytest.approx(SLOWER**2 * START)


def test_a_single_pause_slows_no_later_cell_but_a_second_one_does():
    pace = LoadController()
    pace.learn(2.0, SHORTEST_S, timers=2.0)
    assert pace.round_s == ROOMY_S
    pace.learn(0.001, ROOMY_S, timers=0.001)
    assert (pace.datagrams_per_s, pace.round_s) == (START, SHORTEST_S)
    pace.learn(2.0, SHORTEST_S, timers=2.0)
    pace.learn(0.001, pace.round_s, timers=0.001)
    assert pace.datagrams_per_s < START
    assert pace.round_s > 1


def test_late_datagrams_with_punctual_timers_lower_the_load_but_keep_the_round():
    pace = LoadController()
    pace.learn(3 * LATE, SHORTEST_S, timers=ON_TIME)
    assert pace.datagrams_per_s < START
    assert pace.round_of(cell()) == SHORTEST_S


def test_a_machine_in_use_gets_more_processes_for_the_next_network():
    pace = LoadController()
    pace.learn(ON_TIME, SHORTEST_S)
    assert pace.processes_per_core == 1
    pace.learn(JUST, SHORTEST_S)
    pace.learn(ON_TIME, SHORTEST_S)
    assert pace.processes_per_core == 2


def test_no_lateness_leads_to_rounds_that_nobody_waits_for():
    pace = LoadController()
    for _ in range(10):
        pace.learn(5.0, pace.round_of(cell()))
    assert pace.round_s == LONGEST_S


def after_six_late_cells(late_share, *settings):
    pace = LoadController()
    for _ in range(6):
        pace.learn(late_share, pace.round_of(pace.set(cell(*settings))), timers=ON_TIME)
    return pace


def test_a_machine_that_is_late_with_a_light_load_gets_longer_rounds_and_keeps_the_load():
    pace = after_six_late_cells(LATE)
    assert pace.datagrams_per_s == pytest.approx(SLOWER**2 * START)
    assert pace.round_s > 2 * SHORTEST_S


def test_the_load_falls_further_if_rounds_cannot_become_longer():
    assert after_six_late_cells(LATE, "run.round_s=0.3").datagrams_per_s < 1000
    assert after_six_late_cells(5.0).datagrams_per_s < 1000


def saturated(nodes):
    (found,) = experiment.load("core_load", settings=["protocol=push", f"nodes={nodes}"]).cells
    return found


@pytest.mark.parametrize("nodes", [16, 256, 1024])
@pytest.mark.parametrize("rate", [6000, 10_000, 14_500])
def test_a_saturated_cell_sends_as_many_datagrams_as_the_pace_allows(nodes, rate):
    pace = LoadController()
    pace.datagrams_per_s = rate
    paced = pace.set(saturated(nodes))
    round_s = pace.round_of(paced)
    assert round_s >= SHORTEST_S
    assert compute_concurrency(paced, round_s) * nodes * 2 / round_s == pytest.approx(rate)


def test_an_automatic_round_lets_packets_arrive_within_the_warm_up():
    settings = ["protocol=push", "nodes=16", "core_delay_ms=200", "concurrent=1"]
    (slow,) = experiment.load("core_load", settings=settings).cells
    assert LoadController().round_of(slow) * slow.run.warmup_rounds == pytest.approx(0.4)


def test_a_load_limit_learnt_from_disseminations_does_not_bind_saturated_cells():
    pace = LoadController()
    pace.set(cell())
    pace.learn(LATE, SHORTEST_S)
    for _ in range(2):
        pace.set(saturated(16))
        pace.learn(ON_TIME, SHORTEST_S)
    assert pace.datagrams_per_s > START


def test_runs_that_were_nearly_late_make_rounds_longer_but_not_without_end():
    pace = LoadController()
    pace.learn(0.04, SHORTEST_S)
    assert pace.round_of(cell()) == pytest.approx(2 * SHORTEST_S)
    for _ in range(9):
        pace.learn(JUST, pace.round_s)
    assert pace.round_of(cell()) == ROOMY_S


@pytest.mark.parametrize(
    ("used", "then"), [(0.0, 1.5 * START), (0.3, 1.5 * START), (1.0, FULL * START), (9.0, LIGHT)]
)
def test_punctual_runs_raise_the_load_only_as_far_as_the_processors_allow(used, then):
    runs = pd.DataFrame({"start_ns": [0] * 100, "stop_ns": 5 * 10**9})
    for given in (cell(), saturated(16)):
        pace = LoadController()
        paced = pace.set(given)
        sending_s = 5 if given.run.kind == "saturated" else 100 * compute_spacing_s(paced)
        pace.learn(ON_TIME, SHORTEST_S)
        pace.leave_room(paced, runs, used * sending_s)
        assert pace.datagrams_per_s == pytest.approx(then)


def test_a_long_run_that_leaves_the_processors_idle_keeps_the_pace():
    pace = LoadController()
    pace.leave_room(pace.set(cell()), pd.DataFrame({"start_ns": [0], "stop_ns": 10**10}), 1.0)
    assert pace.datagrams_per_s == START


def test_a_cell_with_a_load_of_its_own_says_nothing_about_the_pace():
    pace = LoadController()
    pace.leave_room(pace.set(cell("run.concurrent=1")), pd.DataFrame({"run": [1]}), 9.0)
    assert pace.datagrams_per_s == START


def test_late_links_slow_down_agents_that_are_on_time():
    gates = dict.fromkeys(("tick_p99_s", "receive_p99_s", "start_p99_s"), 0.0)
    runs = pd.DataFrame([{"kind": "saturated", "round_s": SHORTEST_S, **gates}])
    pace = LoadController()
    pace.note_links(LATE)
    pace.note_links(ON_TIME)
    pace.learn_from(runs)
    assert pace.datagrams_per_s == SLOWER * START
    pace.learn_from(runs)
    assert pace.datagrams_per_s > SLOWER * START


def test_costly_links_get_fewer_datagrams_and_the_next_network_does_not():
    pace = LoadController()
    pace.datagram_cost = 4
    assert pace.set(cell()).run.datagrams_per_s == START / 4
    assert pace.set(cell("run.datagrams_per_s=2000")).run.datagrams_per_s == 2000
    pace.datagram_cost = 1
    assert pace.set(cell()).run.datagrams_per_s == 8000
