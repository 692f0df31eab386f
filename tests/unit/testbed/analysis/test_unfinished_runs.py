"""What headlines, tables and verdicts say of runs that missed hosts or ended early."""

from __future__ import annotations

import re
from collections.abc import Callable
from pathlib import Path
from typing import Any

import pytest

import testbed
from testbed import Result
from testbed.evaluation.effects import differences
from testbed.evaluation.effects.groups import Group
from testbed.reports.terminal import text_tables

pytestmark = pytest.mark.long

Simulate = Callable[..., Result]
KILL = '[[faults]]\nkind = "kill"\n'
WAITS = """
from dataclasses import dataclass
from agents.api import Deliver, Protocol, SetTimer
from agents.options import option

class Waits(Protocol):
    @dataclass(frozen=True)
    class Options:
        delays_ms: str = option("10,20", help="a text, although its name has a unit")
        wakes: bool = option(True, help="whether the source sets a timer")

    MESSAGES = ()

    def multicast(self, payload, now):
        id, store = self.new_id()
        return [store, Deliver(id), *[SetTimer("later", now + 100)] * self.options.wakes]

    def on_message(self, message, sender, now):
        return []
"""


@pytest.fixture
def simulate(tmp_path: Path) -> Simulate:
    def simulate(text: str = "", **settings: Any) -> Result:
        path = tmp_path / "mine.toml"
        path.write_text(f"[grid]\nnodes = 8\n[run]\nrepeats = 6\n{text}")
        return testbed.simulate(str(path), seed=1, plots=False, results=tmp_path, **settings)

    return simulate


def column(result: Result, head: str) -> list[str]:
    return next(
        [*each.cells]
        for each in text_tables.make_summary_columns(result.summary)
        if each.head == head
    )


@pytest.mark.ci_cases(1)
@pytest.mark.parametrize("metric", ["t_last", "traffic", "rounds_to_all"])
def test_a_bound_does_not_hold_because_its_runs_were_stopped(
    simulate: Simulate, metric: str
) -> None:
    bound = f"[expect]\n{metric} = {{ most = 2, share = 0.5 }}"
    (row,) = simulate(bound, nodes=32, horizon_rounds=1).verdicts
    assert row.verdict == "inconclusive"
    assert "6 of 6 runs ended too early for a verdict; raise horizon_rounds" in row.reasons


@pytest.mark.thorough
@pytest.mark.parametrize(("most", "verdict"), [(30, "inconclusive"), (0.1, "refuted")])
def test_a_pending_report_breaks_only_a_bound_that_has_passed(
    simulate: Simulate, most: float, verdict: str
) -> None:
    text = f"{KILL}nodes = 1\nat_s = 1\n[expect]\nseconds_to_conviction = {{ most = {most} }}"
    result = simulate(text, protocols="cassandra", kind="stream", messages=4, interval_s=0.5)
    assert [row.verdict for row in result.verdicts] == [verdict]
    printed = " ".join([result.headline, *result.remarks])
    assert "the runs may have ended too early, with reports outstanding; see" in printed


def test_a_bound_under_a_fault_that_never_came_stays_open(simulate: Simulate) -> None:
    text = f"{KILL}nodes = 4\nat_round = 30\n[expect]\nresidue = {{ most = 0, share = 0.5 }}"
    assert [row.verdict for row in simulate(text, retention="forever").verdicts] == ["inconclusive"]


def test_hosts_are_counted_in_the_runs_with_a_multicast(simulate: Simulate) -> None:
    text = f'{KILL}nodes = 4\nat_s = 0\nsource = "any"'
    result = simulate(text, retention="forever", concurrent=1, repeats=12)
    assert 0 < result.summary[0]["runs_without_multicast"] < 12
    assert column(result, "hosts reached") == column(result, "hosts dead") == ["4"]
    assert "missed" not in result.headline


def test_the_parts_of_the_cores_load_add_up_if_the_source_dies(simulate: Simulate) -> None:
    stream = {"kind": "stream", "messages": 4, "interval_s": 1.0, "horizon_rounds": 2}
    (row,) = simulate(f'{KILL}nodes = "source"\nat_s = 1.5', protocols="tree", **stream).summary
    data, control, both = (
        row[f"core_{n}_per_message"]["mean"] for n in ("data", "control", "packets")
    )
    assert row["multicasts_sent"]["mean"] == 2 and data + control == pytest.approx(both)
    assert row["core_packets_per_multicast"]["mean"] == pytest.approx(2 * both)


def test_the_simulator_knows_whether_a_timer_is_left(simulate: Simulate, tmp_path: Path) -> None:
    (file := tmp_path / "waits.py").write_text(WAITS)
    result = simulate(protocols=str(file), wakes=[True, False], horizon_rounds=1)
    assert column(result, "rounds to all") == [">1", "never"]


@pytest.mark.filterwarnings("error::RuntimeWarning")
def test_a_model_tells_a_stopped_run_from_a_dead_one(simulate: Simulate) -> None:
    model = {"engine": "rounds", "timing": "sync", "nodes": 1024}
    assert column(simulate(**model, horizon_rounds=3), "rounds to all") == [">3"]
    assert column(simulate(**model, retention="infect_and_die"), "rounds to all") == ["never"]


def test_the_horizon_of_a_stream_counts_from_its_last_multicast(simulate: Simulate) -> None:
    result = simulate(kind="stream", messages=6, interval_s=1.0, horizon_rounds=1)
    assert result.headline.endswith("ended at horizon_rounds, after 1 round.")


def test_pull_under_loss_gets_the_time_that_it_needs(simulate: Simulate) -> None:
    (row,) = simulate(protocols="pull", loss_ratio=0.8, nodes=4).summary
    assert row["residue"]["mean"] == 0 and row["rounds_to_all"]["mean"] > 40


def test_hosts_that_fall_silent_in_the_warm_up_are_named(simulate: Simulate) -> None:
    result = simulate(kind="saturated", sources="all", retention="infect_and_die", rounds=4)
    assert "No host sent after the warm-up in 6 of 6 runs; see retention" in result.headline


def test_the_runs_that_reached_all_hosts_are_counted(simulate: Simulate) -> None:
    result = simulate(retention="infect_and_die", fan_out=3, repeats=20)
    complete = (result.tables.deliveries.groupby("run").size() == 8).sum()
    assert column(result, "rounds to all") == [f"{complete} of 20 runs"]
    assert f"(all hosts in {complete} of 20 runs)" in result.headline


@pytest.mark.thorough
def test_stopped_runs_do_not_hide_the_largest_size(simulate: Simulate) -> None:
    result = simulate(nodes=[3, 128, 256], horizon_rounds=4, retention="forever")
    assert "with 256 hosts also had incomplete coverage" in result.headline
    assert re.search(r"from 3 to 256 hosts: [a-z ]+ [\d.]+ rounds? to n/a", result.headline)


def test_two_protocols_at_three_losses_get_a_headline_about_loss(simulate: Simulate) -> None:
    text = simulate(protocols=["push_pull", "pull"], loss_ratio=[0, 0.2, 0.4]).headline
    assert re.match(r"push_pull from 0% to 40% loss: .*\. Pull from 0% to 40% loss: ", text)


def test_the_table_names_the_loss_of_a_fault(simulate: Simulate) -> None:
    result = simulate('[[faults]]\nkind = "loss"\nnodes = "all"\nloss_ratio = 0.1\nat_s = 0')
    assert column(result, "loss") == ["0"]
    assert "by the fault loss" in text_tables.explain_columns(
        text_tables.make_summary_columns(result.summary)
    )


def test_a_partition_that_outlasts_its_runs_is_named(simulate: Simulate) -> None:
    result = simulate('[[faults]]\nkind = "partition"\nsets = [0.5]\nat_s = 0\nfor_rounds = 60')
    assert "6 of 6 runs ended during a temporary fault." in result.headline


def test_churn_that_drew_no_host_did_not_come_too_late(simulate: Simulate) -> None:
    churn = "nodes = 1\nat_s = 0\nfor_rounds = 1\nleave_ratio = 1e-9\naway_rounds = 1"
    result = simulate(f'[[faults]]\nkind = "churn"\n{churn}')
    assert result.headline.endswith("The fault churn did not occur in 6 of 6 runs.")


def test_networks_from_files_are_compared_at_each_size(simulate: Simulate, tmp_path: Path) -> None:
    (file := tmp_path / "regions.csv").write_text("rtt_ms,a,b\na,2,20\nb,20,2\n")
    one, other = (simulate(nodes=[4, 8], topology=name) for name in (str(file), "two_subnets"))
    groups = (Group("", each.tables) for each in (one, other))
    assert {row.nodes for row in differences.compare_groups(*groups).rows} == {4, 8}


@pytest.mark.ci_cases(1)
@pytest.mark.parametrize(("at_round", "misled"), [(0, None), (8, 0), (30, None)])
def test_an_intact_update_does_not_count_as_misleading(
    simulate: Simulate, at_round: int, misled: int | None
) -> None:
    flip = f'[[faults]]\nkind = "flip"\nnodes = "source"\nbit = 31\nat_round = {at_round}'
    (row,) = simulate(flip, protocols="state_gossip", checksum="sha256", linger_rounds=10).summary
    assert row.get("misled", {}).get("mean") == misled


def test_a_large_backlog_is_named(simulate: Simulate) -> None:
    result = simulate(payload_bytes=30000, access_up="rate_mbit=0.1", horizon_rounds=2)
    assert "kB per host was still queued at the end" in result.headline


@pytest.mark.parametrize(
    ("faults", "bound", "settings", "verdict"),
    [
        ("", "rounds_to_all = { most = 1", {"nodes": 32, "horizon_rounds": 1}, "refuted"),
        (
            "",
            "t_ave = { most = 0.99",
            {"kind": "stream", "nodes": 32, "horizon_rounds": 1},
            "inconclusive",
        ),
        (f"{KILL}nodes = 7\nat_s = 0", "rounds_to_all = { most = 1", {}, "inconclusive"),
        (
            f"{KILL}nodes = 1\nat_s = 0\n{KILL}nodes = 3\nat_round = 30",
            "residue = { most = 0",
            {"retention": "forever"},
            "inconclusive",
        ),
    ],
    ids=["stopped at the bound", "a stopped stream", "no receiver", "before the second fault"],
)
def test_unfinished_runs_decide_a_bound_only_if_their_outcome_is_certain(
    simulate: Simulate, faults: str, bound: str, settings: dict[str, Any], verdict: str
) -> None:
    result = simulate(f"{faults}\n[expect]\n{bound}, share = 0.5 }}", **settings)
    assert [row.verdict for row in result.verdicts] == [verdict]


def test_rounds_of_different_lengths_are_not_compared(simulate: Simulate) -> None:
    result = simulate("round_s = { push_pull = 2.0, pull = 0.1 }", protocols=["push_pull", "pull"])
    assert re.match(r"Pull against push_pull: the time .+ ms \(0\.\d+ times", result.headline)
    assert "Round lengths differ (2 s for push_pull, 0.1 s for pull)" in result.headline


def test_the_outdated_metric_is_omitted_while_an_update_is_not_yet_applied(
    simulate: Simulate,
) -> None:
    waits, applies = simulate(protocols=["refdbms", "clearinghouse"], linger_rounds=0).summary
    assert "outdated" not in waits and applies["outdated"]["mean"] == 0
