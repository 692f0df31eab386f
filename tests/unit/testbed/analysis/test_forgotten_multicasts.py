"""A host is reached if it has the multicast at the end. One that nobody offers has died out."""

from __future__ import annotations

import pytest

from agents import registry
from testbed import experiment
from testbed.analysis.summaries import headline
from testbed.experiment import _memory
from tests.unit.testbed.analysis.summaries.test_headline import simulated

GRID = '[grid]\nnodes = 8\nprotocol = "{}"\n{}\n[run]\nrepeats = 3\nhorizon_rounds = 40\n'
OUTAGE = '[[faults]]\nkind = "kill"\nat_round = 15\nfor_rounds = 1\nnodes = {}'


def means(row: dict, *metrics: str) -> list[float]:
    return [row[name]["mean"] for name in metrics]


@pytest.mark.parametrize(
    ("protocol", "victims", "missed"),
    [("centralized", 2, 2), ("pull", '"all"', 8), ("bayou", '"all"', 0)],
)
def test_restarted_hosts_have_only_what_they_stored(tmp_path, protocol, victims, missed) -> None:
    (row,) = simulated(tmp_path, GRID.format(protocol, "") + OUTAGE.format(victims))
    assert means(row, "hosts_missed", "residue", "reach") == [missed, missed / 8, 1]
    assert means(row, "died_out", "censored") == [missed > 0, 0]


def test_a_run_waits_until_a_restarted_host_has_the_multicast_again(tmp_path) -> None:
    (row,) = simulated(tmp_path, GRID.format("pull", "") + OUTAGE.format(2))
    reached, rounds = means(row, "hosts_reached", "rounds_to_all")
    assert reached == 8 and 16 < rounds < 20
    assert "after the last delivery" not in headline.of([row])


@pytest.mark.parametrize(("length", "died_out"), [("", 1), ("for_rounds = 99", 0)])
def test_a_multicast_dies_with_its_only_host_if_a_pause_never_ends(tmp_path, length, died_out):
    pause = f'[[faults]]\nkind = "pause"\nnodes = "source"\nat_round = 1e-6\n{length}'
    (row,) = simulated(tmp_path, GRID.format("pull", "") + pause)
    assert means(row, "died_out", "censored") == [died_out, 1 - died_out]


@pytest.mark.parametrize("protocol", ["hyparview", "plumtree", "gossipsub", "swim"])
def test_a_flood_has_died_out_although_heartbeats_go_on(tmp_path, protocol) -> None:
    (row,) = simulated(tmp_path, GRID.format(protocol, "loss_ratio = 0.95"))
    assert means(row, "died_out", "censored") == [1, 0]


def test_lpbcast_offers_a_multicast_however_old_it_is(tmp_path) -> None:
    (row,) = simulated(tmp_path, GRID.format("lpbcast", "loss_ratio = 0.95"))
    assert means(row, "died_out", "censored") == [0, 1]


@pytest.mark.parametrize(("protocol", "erased"), [("push", 3), ("pull", 0), ("bayou", 0)])
def test_a_stream_names_the_deliveries_that_a_restart_erased(tmp_path, protocol, erased) -> None:
    stream = 'kind = "stream"\nmessages = 2\nlinger_rounds = 30\n'
    (row,) = simulated(tmp_path, GRID.format(protocol, "") + stream + OUTAGE.format(2))
    assert row["runs_with_restarted_receiver"] == erased
    assert ("erased counted deliveries in 3 of 3 runs" in headline.of([row])) == bool(erased)


def test_only_the_databases_store_their_multicasts() -> None:
    cells = experiment.load("churn", protocols=registry.names()).cells
    storing = {cell.protocol for cell in cells if not _memory.forgets(cell)}
    assert storing == {"bayou", "clearinghouse", "refdbms"}
