"""A program's packets at the core, against a count by hand. Of 4 hosts, 2 are beyond the core."""

from __future__ import annotations

import json
from pathlib import Path

import pytest

import testbed
from testbed.analysis import metrics
from testbed.evaluation.rows import cell_summary
from testbed.experiment.plan.void_reasons import VoidReason
from testbed.runner.emulation.dissemination import Dissemination
from tests.lateness import assert_healthy
from tests.network.programs.test_programs import play
from tests.unit.testbed.summary.answer.test_headline import with_remarks

pytestmark = [pytest.mark.long, pytest.mark.network, pytest.mark.in_lab]

EXPERIMENT = "[grid]\nnodes = 4\n[run]\nhorizon_rounds = 2\nrepeats = 2\n"
RESENDS = "resends=" + ",".join(str(n / 10) for n in range(1, 10))


@pytest.fixture(autouse=True)
def short_steps(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("testbed.runner.emulation.networks.IDLE_S", 2.0)


def describe(folder: Path, habits: str = "") -> Path:
    start = ["python3", str(Path(__file__).with_name("load_node.py")), *habits.split()]
    (folder / "mine.toml").write_text(f"start = {json.dumps(start)}")
    return folder / "mine.toml"


def summary(folder: Path, habits: str, faults: str = "", **settings: object) -> dict:
    tables = play(folder, describe(folder, habits), text=faults + EXPERIMENT, **settings)
    assert_healthy(tables)
    (row,) = cell_summary.summarize_cells(tables)
    return row


@pytest.mark.thorough
@pytest.mark.parametrize(
    ("habits", "repeats", "packets"),
    [(RESENDS, 7, 20), ("resends=1 tcp=1", 2, 2 + 2 * 3)],  # a handshake has three packets
)
def test_packets_after_the_last_delivery_count(tmp_path, habits, repeats, packets) -> None:
    row = summary(tmp_path, habits, repeats=repeats)
    for name in ("added_core_packets", "busiest_link_packets_per_multicast"):
        assert (row[name]["mean"], row[name]["sd"]) == (packets, 0)
    assert not row["cost_until"]


@pytest.mark.thorough
def test_without_a_core_they_count_between_the_groups(tmp_path: Path) -> None:
    (sites := tmp_path / "sites.csv").write_text("rtt_ms,a,b\na,0,2\nb,2,0\n")
    row = summary(tmp_path, RESENDS, repeats=2, topology=str(sites))
    assert row["between_groups_packets_per_multicast"]["mean"] == 20


@pytest.mark.thorough
def test_the_resends_of_a_void_run_do_not_count_for_the_next(tmp_path: Path, monkeypatch) -> None:
    original = Dissemination.run

    def second_is_void(dissemination: Dissemination, start, ended) -> None:
        started: list = []
        original(dissemination, lambda runs: (started.extend(runs), start(runs))[1], ended)
        if started[0].start_command.run == 2:
            started[0].void_reasons.append(VoidReason("could not multicast"))

    monkeypatch.setattr(Dissemination, "run", second_is_void)
    tables = play(tmp_path, describe(tmp_path, RESENDS), text=EXPERIMENT, repeats=3)
    assert [*tables.runs["voided"]] == [False, True, False]
    assert metrics.load("added_core_packets").compute(tables).dropna().tolist() == pytest.approx(
        [20, 20]
    )


@pytest.mark.thorough
@pytest.mark.quiet
def test_heartbeats_do_not_count(tmp_path: Path) -> None:
    row = summary(tmp_path, f"{RESENDS} heartbeat=0.4")
    for name in ("added_core_packets", "busiest_link_packets_per_multicast"):
        assert row[name]["mean"] == pytest.approx(20, abs=2)  # one host's heartbeat


@pytest.mark.thorough
def test_a_dead_host_stays_dead_until_the_count_ends(tmp_path: Path) -> None:
    """A closed port answers with a reset, so a connection has two packets in place of three."""
    kill = '[[faults]]\nkind = "kill"\nat_s = 0.0\nnodes = 3\n'
    row = summary(tmp_path, "resends=1 tcp=1", kill)
    assert row["added_core_packets"]["mean"] == 2 * (2 + 2)  # the datagram gets an ICMP error


@pytest.mark.thorough
def test_the_count_of_a_program_that_never_stops_is_cut_short(tmp_path: Path) -> None:
    assert "cut short in 2 of 2 runs" in with_remarks([summary(tmp_path, "forever=0.1")])


def test_a_live_count_has_the_first_packets_of_the_source(tmp_path: Path) -> None:
    with testbed.Network("hierarchy", nodes=4, depth=1) as net:
        gossip = net.start_gossip(str(describe(tmp_path)))
        assert [gossip.multicast().wait().core_packets for _ in range(5)] == [2] * 5
