"""A host is reached if it has the multicast at the end. One that nobody offers has died out."""

from __future__ import annotations

import pytest

from agents import registry
from testbed import experiment
from testbed.experiment.probes import protocol_traits
from tests.unit.testbed.summary.answer.test_headline import simulated, with_remarks

pytestmark = pytest.mark.long

GRID = '[grid]\nnodes = 8\nprotocol = "{}"\n{}\n[run]\nrepeats = 3\nhorizon_rounds = 40\n'
OUTAGE = '[[faults]]\nkind = "kill"\nat_round = 15\nfor_rounds = 1\nnodes = {}'


def means(row: dict, *metrics: str) -> list[float]:
    return [row[name]["mean"] for name in metrics]


@pytest.mark.ci_cases(1)
@pytest.mark.parametrize(
    ("protocol", "victims", "missed"),
    [("centralized", 2, 2), ("pull", '"all"', 8), ("bayou", '"all"', 0)],
)
def test_restarted_hosts_forget_a_multicast_unless_they_stored_it(
    tmp_path, protocol, victims, missed
) -> None:
    (row,) = simulated(tmp_path, GRID.format(protocol, "") + OUTAGE.format(victims))
    assert means(row, "hosts_missed", "residue", "reach") == [missed, missed / 8, 1]
    assert means(row, "died_out", "censored") == [missed > 0, 0]
    assert row["rounds_to_half"]["mean"] < 15
    assert ("had lost the multicast at the end of 3 of 3" in with_remarks([row])) == bool(missed)


def test_a_run_waits_until_a_restarted_host_has_the_multicast_again(tmp_path) -> None:
    (row,) = simulated(tmp_path, GRID.format("pull", "") + OUTAGE.format(2))
    reached, rounds = means(row, "hosts_reached", "rounds_to_all")
    assert reached == 8 and 16 < rounds < 20
    assert "after the last delivery" not in with_remarks([row])
    assert "includes a delivery after a restart in 3 of 3 runs" in with_remarks([row])
    assert "horizon_rounds" not in with_remarks([row])


def test_late_restarts_do_not_delay_the_time_to_half(tmp_path) -> None:
    """All hosts have the multicast before six of them are killed in round 15."""
    (row,) = simulated(tmp_path, GRID.format("pull", "") + OUTAGE.format(6))
    half, median_s, to_all, last = means(
        row, "rounds_to_half", "seconds_to_p50", "rounds_to_all", "t_last"
    )
    assert half < 15 < to_all == last
    assert median_s == pytest.approx(half * row["round_s"])


@pytest.mark.ci_cases(1)
@pytest.mark.parametrize("protocol", ["bayou", "clearinghouse"])
def test_a_restart_with_the_stored_data_does_not_delay_agreement(tmp_path, protocol) -> None:
    """The replicas agree long before two of them are killed in round 15."""
    (row,) = simulated(tmp_path, GRID.format(protocol, "") + OUTAGE.format(2))
    assert row["rounds_to_agreement"]["mean"] < 15


def test_a_flapping_link_does_not_keep_an_ended_multicast_alive(tmp_path) -> None:
    flap = '[[faults]]\nkind = "flap"\nat_round = 0\nnodes = 2\nshare = 0.5\nperiod_s = 2'
    (row,) = simulated(tmp_path, GRID.format("push", "loss_ratio = 0.95") + flap)
    assert means(row, "died_out", "censored") == [1, 0]


def test_endless_churn_says_that_the_time_follows_the_horizon(tmp_path) -> None:
    churn = (
        '[[faults]]\nkind = "churn"\nat_round = 0\nnodes = 4\nleave_ratio = 0.02\naway_rounds = 1'
    )
    (row,) = simulated(tmp_path, GRID.format("push_pull", "") + churn)
    assert "this time and the costs grow with horizon_rounds" in with_remarks([row])


@pytest.mark.ci_cases(1)
@pytest.mark.parametrize(("length", "died_out"), [("", 1), ("for_rounds = 99", 0)])
def test_a_multicast_dies_with_its_only_host_if_a_pause_never_ends(tmp_path, length, died_out):
    pause = f'[[faults]]\nkind = "pause"\nnodes = "source"\nat_round = 1e-6\n{length}'
    (row,) = simulated(tmp_path, GRID.format("pull", "") + pause)
    assert means(row, "died_out", "censored") == [died_out, 1 - died_out]


@pytest.mark.ci_cases(1)
@pytest.mark.parametrize("protocol", ["hyparview", "plumtree", "gossipsub", "swim"])
def test_a_flood_has_died_out_although_heartbeats_go_on(tmp_path, protocol) -> None:
    (row,) = simulated(tmp_path, GRID.format(protocol, "loss_ratio = 0.95"))
    assert means(row, "died_out", "censored") == [1, 0]


def test_lpbcast_offers_a_multicast_however_old_it_is(tmp_path) -> None:
    (row,) = simulated(tmp_path, GRID.format("lpbcast", "loss_ratio = 0.95"))
    assert means(row, "died_out", "censored") == [0, 1]


@pytest.mark.thorough
@pytest.mark.parametrize(("protocol", "erased"), [("push", 3), ("pull", 0), ("bayou", 0)])
def test_a_stream_names_the_deliveries_that_a_restart_erased(tmp_path, protocol, erased) -> None:
    stream = 'kind = "stream"\nmessages = 2\nlinger_rounds = 30\n'
    (row,) = simulated(tmp_path, GRID.format(protocol, "") + stream + OUTAGE.format(2))
    assert row["runs_with_restarted_receiver"] == erased
    assert ("erased counted deliveries in 3 of 3 runs" in with_remarks([row])) == bool(erased)


def test_only_the_databases_store_their_multicasts() -> None:
    cells = experiment.load("churn", protocols=registry.names()).cells
    storing = {cell.protocol for cell in cells if not protocol_traits.forgets_on_restart(cell)}
    assert storing == {"bayou", "clearinghouse", "refdbms"}
