"""Faults in live gossip, and the life of its rumors."""

from __future__ import annotations

import re
from pathlib import Path

import pytest
from mininet.topolib import TreeTopo

import testbed
from testbed.analysis import metrics
from testbed.emulator import Topo
from testbed.errors import Notice
from testbed.live.prompt import progress_tables
from tests.network.live.test_live import ROUND_S, Campus
from tests.network.live.test_shell import piped

pytestmark = [
    pytest.mark.network,
    pytest.mark.filterwarnings("ignore:.* late", "ignore:.*missing"),
]


class TwoCores(Topo):
    """The spanning tree reaches h3 and h4 first."""

    def build(self) -> None:
        c1, c2, d1, d2 = self.addRouters("c1", "c2", "d1", "d2")
        self.addLinks((d1, c1), (c1, c2), (c2, d2))
        for number, router in enumerate([d1, d1, d2, d2], 1):
            self.addLink(self.addHost(f"h{number}"), router)


def test_rumors_on_both_sides_of_a_cut_live_until_they_are_stopped(start_network) -> None:
    net = start_network("two_subnets", nodes=8)
    gossip = net.start_gossip("push", round_s=ROUND_S)
    net.configLinkStatus("r0", "r1", "down")
    left, ended, right = (gossip.multicast(host).wait(0.3) for host in ("h1", "h2", "h8"))
    assert left.core_packets == 0
    ended.stop()
    net.configLinkStatus("r0", "r1", "up")
    assert (right.wait(30).reached, left.wait(30).reached) == (8, 8)
    assert left.seconds == left.rounds * ROUND_S == left.arrivals()["seconds"].max()
    with pytest.warns(Notice, match="and has ended; missing: .*h8"):
        ended.wait()
    labels = {text.get_text() for text in gossip.plot().axes[0].texts if " up" in text.get_text()}
    assert labels == {"link r0-r1 up (line 1)", "link r0-r1 up (line 3)"}


@pytest.mark.long
def test_hosts_keep_the_order_of_their_names(start_network) -> None:
    spread = start_network(TwoCores()).start_gossip("push", round_s=ROUND_S).multicast()
    assert (spread.source, [*spread.arrivals()["host"]]) == ("h1", ["h1", "h2", "h3", "h4"])


@pytest.mark.thorough
@pytest.mark.parametrize(
    ("topology", "size", "side", "numbers"),
    [
        ("two_subnets", {"nodes": 6}, "s2", [4, 5, 6]),
        (Campus, {}, "s2", range(2, 17, 2)),
        (TreeTopo(2, 2), {}, "s3", [3, 4]),
        (TwoCores, {}, "d2", [3, 4]),
    ],
)
def test_a_partition_holds_until_it_heals(start_network, topology, size, side, numbers) -> None:
    net, hosts = start_network(topology, **size), [f"h{number}" for number in numbers]
    gossip = net.start_gossip("push", round_s=ROUND_S)
    gossip.partition(side)
    spread = gossip.multicast("h1").wait()
    gossip.partition("h1")
    assert spread.wait(0.2).missing == hosts
    gossip.heal()
    assert not spread.wait(30).missing
    gossip.partition("h1")
    assert gossip.multicast("h1").wait(0.2).reached == 1
    assert not net.start_gossip("push", round_s=ROUND_S).multicast().wait(30).missing


@pytest.mark.ci_cases(1)
@pytest.mark.long
@pytest.mark.parametrize(("protocol", "forgets"), [("push", True), ("bayou", False)])
def test_a_restarted_host_gets_the_rumor(start_network, protocol, forgets) -> None:
    gossip = start_network("two_subnets", nodes=6).start_gossip(protocol, round_s=ROUND_S)
    gossip.kill("s2")
    spread = gossip.multicast().wait(30)
    gossip.restart()
    assert (spread.reached, spread.wait(30).reached) == (3, 6)
    gossip.kill("h2")
    gossip.partition("h2")
    gossip.restart("h2")
    assert spread.wait(0.2).missing == ["h2"] * forgets
    for call, message in [
        (lambda: gossip.restart("h1"), "h1: not killed"),
        (lambda: gossip.partition("s1", "h1"), "h1: on two sides"),
        (lambda: gossip.partition(["s1", "s2"]), "needs hosts on two sides"),
        (lambda: gossip.partition("s3"), r"subnets \(s1, s2\)"),
        (gossip.convictions, "does not detect failures"),
    ]:
        with pytest.raises(testbed.UsageError, match=message):
            call()


@pytest.mark.thorough
@pytest.mark.quiet
def test_a_detector_has_an_idle_load_and_convicts(start_network, tmp_path: Path) -> None:
    gossip = start_network("two_subnets", nodes=4).start_gossip("swim", round_s=0.2)
    assert gossip.core_load(12) == pytest.approx(4 * 2 * 2 / 3, abs=1.5)  # pings and their answers
    assert gossip.convictions().empty
    gossip.kill("h3")
    gossip.core_load(25)
    convictions = gossip.convictions()[["host", "convicted", "alive"]].to_numpy().tolist()
    assert sorted(convictions) == [[host, "h3", False] for host in ("h1", "h2", "h4")]
    assert gossip.plot().axes[0].lines[0].get_ydata()[-1] == 3
    (run,) = metrics.per_run(gossip.save(results=tmp_path, plots=False).tables).to_dict("records")
    assert (run["messages"], run["hosts_dead"]) == (0, 1)


@pytest.mark.long
@pytest.mark.quiet
def test_failure_reports_after_a_rumor_are_saved(start_network, tmp_path):
    gossip = start_network("two_subnets", nodes=4).start_gossip("swim", round_s=0.3)
    spread = gossip.multicast("h1").wait()
    gossip.core_load(1)
    gossip.kill("h3")
    gossip.core_load(25)
    gossip.save(results=tmp_path, plots=False)
    gossip.stop()
    rumor, reports = metrics.per_run(gossip.save(results=tmp_path, plots=False).tables).to_dict(
        "records"
    )
    assert reports["true_convictions"] == len(gossip.convictions()) == 3
    assert rumor["hosts_dead"] == 0
    assert rumor["rounds_to_all"] == pytest.approx(spread.rounds)


@pytest.mark.long
@pytest.mark.late  # with such short rounds they may be
def test_the_prompt_shows_faults_and_saves(tmp_path: Path, monkeypatch) -> None:
    monkeypatch.chdir(tmp_path)
    dialogue = {
        "gossip push round_s=0.05": "push on 4 hosts",
        "kill h3": "3 of 4",
        "restart h3": "4 of 4",
        "partition s1": r"sides: h1, h2 \| h3, h4",
        "loss 20% s1": "20% loss: r1->h1, r1->h2",
        "rumor h1 h4": "(?s)h1 reached 2 of 4.*h4 reached 2 of 4.*type `heal`, then `watch`",
        "heal": "has ended",
        "watch": "(?s)  heal\n.*h1 reached 4 of 4.*h4 reached 4 of 4",
        "rumor h2 &": "sent from h2",
        "rumor stop": "the rumor from h2",
        "kill 10%": "10% of 4 live hosts is no host",
        "kill 50%": r"killed h\d h\d\nlive agents: 2 of 4",
        "kill 49%": r"killed h\d\nlive agents: 1 of 4",
        "save": r"\nresults: results/live/\S+\nsaved; `testbed show live`",
    }
    typed = "\n".join(dialogue)
    _, *answers, _ = piped(typed, "two_subnets", "--nodes", "4").stdout.split("mininet> ")
    for pattern, answer in zip(dialogue.values(), answers, strict=True):
        assert re.search(pattern, answer), answer
    assert len(testbed.load("live").runs) == 3
    assert "faults:" not in answers[-1]


@pytest.mark.long
def test_watch_shows_each_round_with_the_hosts_that_were_alive(start_network) -> None:
    gossip = start_network("two_subnets", nodes=4).start_gossip("push", round_s=ROUND_S)
    gossip.partition("s1")
    spread = gossip.multicast("h1")
    # A row that is printed live may lack an arrival whose report is still under way.
    assert [*progress_tables.format_spread_rows(spread)]
    before = [*progress_tables.format_spread_rows(spread)]
    gossip.kill("h2")
    gossip.heal()
    after = [*progress_tables.format_spread_rows(spread)]
    assert after[:2] == before[:2]
    assert after[-1].split()[1:4] == ["1/1", "2/2", "3/3"]
