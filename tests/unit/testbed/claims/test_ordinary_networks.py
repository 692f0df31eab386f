"""Unequal losses, delays and unused rates are no obstacle to a verdict; a real one is named."""

from __future__ import annotations

import math
from pathlib import Path

import numpy as np
import pytest

from testbed import claims
from testbed.analysis.queries import cell_conditions
from testbed.analysis.queries.conditions import Conditions
from testbed.analysis.stats import estimates
from testbed.analysis.theory.network_time import sample_infection_times
from testbed.analysis.theory.target_laws import UNIFORM
from testbed.claims.registry import standing
from testbed.simulator.oracles import reference
from testbed.verdicts import assumptions as assume
from testbed.verdicts.verdict import NOT_RUN, VERIFIED
from tests.unit.testbed.claims.test_assumptions import simulated, verdicts
from topologies import catalog

CAMPUS = "source,target,loss_ratio\ntop,west,0.3\ntop,east,0.02\neast,lab,0.1\n"
LOSS = ("half_the_packets_die", "nodes=16,32", "fan_out=2", "round_s=0.3")


def network(folder: Path, text: str) -> tuple[str, ...]:
    (folder / "campus.csv").write_text(text)
    return f"topology={folder / 'campus.csv'}", "weights=*=1,top=0"


def rows_of(claim, *tables):
    return {row.part: row for row in claims.decide_claims(claims.load(claim).judge(tables, {}))}


def test_both_references_agree_if_half_of_the_hosts_are_dead():
    ours = sample_infection_times(
        catalog.build("two_subnets", hosts=16), UNIFORM, 2, True, 1.0, 2000, 8
    )
    theirs = reference.sample(16, 2, runs=2000, replacement=True, crashed=8).rounds_to_all
    assert ours.shape == (2000, 8) and np.all(ours[:, 0] == 0)
    a, b = estimates.mean(ours[:, -1]), estimates.mean(theirs)
    assert abs(a.value - b.value) < 4 * math.hypot(a.se, b.se)


@pytest.mark.thorough
def test_loss_and_dead_hosts_are_judged_on_a_file_with_unequal_losses(tmp_path):
    campus = network(tmp_path, CAMPUS)
    lossy = simulated(tmp_path, *LOSS, *campus, repeats=400)
    dead = simulated(tmp_path, "half_the_nodes_die", "nodes=32", *campus, repeats=400)
    failures = rows_of("C6", lossy, dead)
    halved = failures["half the group"]  # 1.05 is too near its margin for so few runs
    assert halved.low < halved.predicted < halved.high
    for row in (rows_of("C5", lossy)["same reliability"], failures["same reliability"]):
        assert row.verdict == VERIFIED and row.conditions["topology"] == "campus"
        assert row.measured == pytest.approx(row.predicted, rel=0.1)


@pytest.mark.thorough
def test_a_small_network_of_one_size_gets_the_verdicts_that_it_can_show(tmp_path):
    lossy = simulated(tmp_path, "half_the_packets_die", "nodes=12", "fan_out=2", repeats=300)
    dead = simulated(tmp_path, "half_the_nodes_die", "nodes=12", repeats=300)
    loss = rows_of("C5", lossy)["same reliability"]
    assert not loss.blocked and loss.low < loss.predicted < loss.high
    failures = rows_of("C6", lossy, dead)
    assert failures["half the group"].verdict == NOT_RUN
    judged = standing([failures["reach"], failures["half the group"]])
    assert (judged.word, judged.status) == ("was judged in part", 0)


@pytest.mark.long
def test_sizes_that_cannot_be_compared_are_named(tmp_path):
    lossy = simulated(tmp_path, "half_the_packets_die", "nodes=4,6", "fan_out=2", repeats=5)
    dead = simulated(tmp_path, "half_the_nodes_die", "nodes=4,6", repeats=5)
    assert "there are at least 8 hosts" in rows_of("C5", lossy)["same reliability"].assumption
    (reason,) = rows_of("C6", lossy, dead)["half the group"].reasons
    assert reason.endswith("one group size is half of another (here: 4, 6 hosts)")


@pytest.mark.thorough
@pytest.mark.long
def test_long_delays_do_not_refute_the_factor_of_two(tmp_path):
    tables = simulated(tmp_path, *LOSS, "access_delay_ms=600", repeats=60)
    row = rows_of("C5", tables)["same reliability"]
    assert row.verdict == NOT_RUN and row.predicted < 1.5
    assert row.reasons[0].endswith("; remove access_delay_ms")


def test_a_cut_network_gets_the_name_of_its_dead_link(tmp_path):
    cut = network(tmp_path, "source,target,loss_ratio\ntop,west,1\ntop,east,0\n")
    tables = simulated(tmp_path, "half_the_packets_die", "nodes=4", "fan_out=2", *cut, repeats=1)
    (row,) = rows_of("C5", tables).values()
    assert row.verdict == NOT_RUN and "100% loss on the link top-west" in row.reasons[0]


@pytest.mark.ci_cases(1)
@pytest.mark.long
@pytest.mark.parametrize(
    ("access", "remedy"),
    [
        ("rate_mbit=100,queue_packets=1000", None),
        ("rate_mbit=0.005", "remove rate_mbit from access"),
        ("rate_mbit=100,queue_packets=1", "remove queue_packets from access"),
    ],
)
def test_only_a_limit_that_runs_come_near_prevents_a_verdict(tmp_path, access, remedy):
    settings = "protocol=push", "nodes=8", "rounds=20", f"access={access}"
    (cell,) = cell_conditions.read_conditions(simulated(tmp_path, "core_load", *settings)).values()
    assert assume.hold(assume.SATURATED, [cell]) == (remedy is None)
    assert remedy is None or assume.SPARE_CAPACITY.remedy(cell) == remedy


def test_the_use_of_a_link_is_that_of_its_sends(tmp_path):
    settings = "protocol=push", "nodes=8", "rounds=20", "round_s=0.5", "access_up=rate_mbit=0.1"
    tables = simulated(tmp_path, "core_load", *settings)
    frame_bytes = tables.events.query("event == 'send'")["bytes"].max() + 42
    (cell,) = cell_conditions.read_conditions(tables).values()
    assert cell.link_use.transmission_ms == pytest.approx(8 * frame_bytes / 100)
    assert cell.link_use.busy_ratio == pytest.approx(2 * 8 * frame_bytes / 100 / 500)


@pytest.mark.parametrize(
    ("assumption", "given", "remedy"),
    [
        (assume.NO_LOSS, {"loss_ratio": 0.2}, "remove loss_ratio"),
        (assume.CONNECTED, {"parameters": {"link_loss_ratio": 1.0}}, "remove link_loss_ratio"),
        (
            assume.NEGLIGIBLE_DELAY,
            {"parameters": {"core_delay_ms": 50.0, "access": "delay_ms=30"}},
            "remove core_delay_ms and remove delay_ms from access",
        ),
        (
            assume.NO_CORRUPTION,
            {"loss_ratio": 0.2, "parameters": {"core": "corrupt_ratio=0.1"}},
            "remove corrupt_ratio from core",
        ),
    ],
)
def test_a_failed_assumption_names_the_setting_to_remove(assumption, given, remedy):
    cell = Conditions(nodes=8, **given)
    assert not assumption.holds(cell) and assumption.remedy(cell) == remedy


def test_no_time_is_predicted_under_a_new_kind_of_loss(monkeypatch):
    cell = Conditions(nodes=8)
    assert assume.hold(assume.SPREADS_TO_ALL, [cell])
    monkeypatch.setattr(Conditions, "other_link_losses", ["fading"])
    assert "lose them only by loss_ratio" in assume.unmet(assume.SPREADS_TO_ALL, [cell])


@pytest.mark.long
def test_a_subnet_of_one_host_passes_the_check_of_targets(tmp_path):
    star = "topology=star", "subnets=3", "hosts_per_subnet=[[3,2,1]]"
    tables = simulated(tmp_path, "core_load", "protocol=topology_aware", "rounds=400", *star)
    (check,) = (row for row in verdicts("C12", tables) if row.part == "check: targets")
    assert check.verdict == VERIFIED


@pytest.mark.long
def test_a_remedy_names_the_option_of_a_script_for_mininet(tmp_path):
    (tmp_path / "slow.py").write_text(
        "from mininet.topo import Topo\n\n\n"
        "class Slow(Topo):\n"
        "    def build(self):\n"
        "        switches = self.addSwitch('s1'), self.addSwitch('s2')\n"
        "        self.addLink(*switches, bw=0.001)\n"
        "        for n in range(4):\n"
        "            self.addLink(switches[n % 2], self.addHost(f'h{n + 1}'))\n"
    )
    settings = "protocol=push", "nodes=4", "rounds=20", f"topology={tmp_path / 'slow.py'}"
    (cell,) = cell_conditions.read_conditions(simulated(tmp_path, "core_load", *settings)).values()
    assert assume.SPARE_CAPACITY.remedy(cell) == "remove bw from the links of slow"
