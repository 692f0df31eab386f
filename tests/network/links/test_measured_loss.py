"""The measured loss that the prompt, scripts and results show is the loss that packets had."""

from __future__ import annotations

import html
import io
import re
from pathlib import Path
from typing import Any

import pytest

import testbed
from testbed.emulator.network import impaired_links
from testbed.emulator.routing import neighbour_tables
from testbed.emulator.shaping import Backend
from testbed.emulator.shaping.frame_relay import Relay
from testbed.emulator.shaping.nftables import Nftables
from testbed.live import pace
from tests.network import tc_losses
from tests.network.dead_links import Star, make_prompt
from tests.network.traffic import plausible

pytestmark = [pytest.mark.long, pytest.mark.network]

SENT = 200
"""So many datagrams fit into a socket's buffer."""


def count_missing(net: Any, one: str, other: str) -> int:
    """Sends datagrams, and returns how many did not arrive."""
    neighbour_tables.add_static_entries(net)
    with net.socket(one) as sender, net.socket(other) as receiver:
        receiver.bind(("", 7007))
        for _ in range(SENT):
            sender.sendto(b"x", (net[other].IP(), 7007))
        receiver.settimeout(1)
        for received in range(SENT):
            try:
                receiver.recv(8)
            except TimeoutError:
                return SENT - received
    return 0


def get_row(net: Any, sender: str, receiver: str) -> Any:
    return net.link_losses().set_index(["sender", "receiver"]).loc[sender, receiver]


@pytest.mark.in_lab
@pytest.mark.parametrize("delay_ms", [0, 1])
def test_the_drops_of_one_lossy_link_are_the_missing_datagrams(delay_ms: int) -> None:
    with testbed.Network("two_subnets", nodes=4, core_delay_ms=delay_ms) as net:
        assert net.link_losses().empty
        for ratio in 0.6, 0.3:  # the second count begins anew
            net.set_link_loss(ratio, "r0", "r2")
            missing = count_missing(net, "h1", "h3")
            row = get_row(net, "r0", "r2")
            assert (row["offered"], row["dropped"]) == (SENT, missing)
            assert (row["measured_ratio"], row["configured_ratio"]) == (missing / SENT, ratio)
        net.set_loss(0.5, "h2")
        net["h2"].intf().config(delay="1ms")  # it may need another backend
        assert get_row(net, "r0", "r2")["dropped"] == missing


@pytest.mark.in_lab
def test_a_cable_counts_each_direction() -> None:
    with testbed.Network(Star()) as net:
        net.set_loss(1, "h2")
        assert count_missing(net, "h3", "h2") == SENT
        assert get_row(net, "r", "h2")["dropped"] >= SENT  # IPv6 sends packets of its own
        assert len(net.link_losses()) == 1


@pytest.mark.in_lab
def test_the_arp_frames_that_a_relay_spares_have_not_crossed_a_dead_link() -> None:
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(impaired_links, "FOR_CABLES", (Relay(),))
        with testbed.Network(Star()) as net:
            net.set_link_loss(1, "h1", "r")
            net["h1"].cmd("ip neigh flush all nud all; ping -c1 -W0.5", net["h2"].IP())
            assert sum(each.passed for each in net["h1"].intf().link.cable.count_sides())
            assert get_row(net, "h1", "r")["measured_ratio"] == 1


@pytest.mark.in_lab
def test_a_change_that_is_undone_at_once_voids_no_run() -> None:
    with testbed.Network(Star()) as net:
        sender = net["h2"].intf()
        sender.config(loss=50)
        count_missing(net, "h2", "h3")
        gossip = net.start_gossip("push", round_s=0.05)
        balance = gossip._state.controller.balance
        balance.begin()
        with gossip._state.controller.monitor.lock:  # the monitor sees neither change
            sender.config(loss=10)
            sender.config(loss=50)
        last = balance._read_kernel_counts()
        assert last.terms.total() < balance._first.terms.total()  # the drops were reset
        assert "was changed" in balance._explain_incomplete_counts(last)


@pytest.mark.in_lab
def test_counts_that_survive_a_backends_apply_are_not_doubled() -> None:
    with testbed.Network("two_subnets", nodes=4) as net:
        net.set_loss(1, "h3")
        assert count_missing(net, "h1", "h3") == SENT
        before = get_row(net, "r2", "h3")["dropped"]
        with pytest.MonkeyPatch.context() as patch:

            def apply(self: Any, *args: Any) -> None:
                nodes, node, ports, seed = args
                update(self, nodes, node, [port for port in ports if port.to == "h2"], [], seed)

            update = Nftables._update
            patch.setattr(Nftables, "_update", Backend._update)
            patch.setattr(Nftables, "apply", apply)
            net.set_loss(0.5, "h2")
        assert before <= get_row(net, "r2", "h3")["dropped"] < before + SENT


@pytest.mark.in_lab
def test_counters_sums_host_links_by_subnet() -> None:
    def run_counters(line: str) -> str:
        prompt.stdout = io.StringIO()
        prompt.do_counters(line)
        return prompt.stdout.getvalue()

    with testbed.Network("two_subnets", nodes=6) as net:
        prompt = make_prompt(net)
        net.set_loss(1, "h6")
        assert "r2 -> h6" in run_counters("r2")
        net.set_loss(0)
        net.start_gossip("push")
        assert "loss" not in run_counters("")
        net.set_loss(0.5)
        net.set_loss(1, "h6")
        count_missing(net, "h1", "h6")
        said = run_counters("")
        assert re.search(r"r1 -> s1 hosts +3 .* 50%\n", said)
        assert re.search(r"r2 -> s2 hosts +2 .* 50%\n", said)
        assert re.search(r"r2 -> h6 +1 +(20\d) +\1 +100% +100%\n", said)
        assert said.splitlines()[-1].startswith("core r0: ")
        assert "s1 hosts" not in run_counters("r2")


@pytest.mark.thorough
@pytest.mark.in_lab
def test_only_a_terminal_gets_the_levels_in_place_of_routers_and_links() -> None:
    def run_counters(line: str, *, terminal: bool) -> str:
        prompt.stdout = io.StringIO()
        prompt.stdout.isatty = lambda: terminal
        prompt.do_counters(line)
        return prompt.stdout.getvalue()

    with testbed.Network("hierarchy", branches="2x3x2", nodes=12, level1="loss_ratio=0.2") as net:
        prompt = make_prompt(net)
        net.start_gossip("push")
        summary = run_counters("", terminal=True)
        assert len(summary.splitlines()) <= 20 and "r8->r20" not in summary
        for said in summary, run_counters("", terminal=False), run_counters("all", terminal=True):
            assert re.search(r"(?s)\n +3 +12 .*\nr0 -> r1 .*\ncore r0: ", said)
            assert said is summary or ("\nr20 " in said and "\nr8->r20 " in said)
        assert "level" not in run_counters("r20", terminal=True)


def test_each_level_of_a_result_has_its_own_loss(tmp_path: Path) -> None:
    ratios = {"level 1": 0.1, "level 2": 0.2, "level 3": 0.3, "receivers'": 0.4}
    levels = {f"level{n}": f"loss_ratio={n / 10}" for n in (1, 2, 3)}
    result = testbed.run(
        "latency",
        **{"topology": "hierarchy", "depth": 3, "nodes": 16, "loss_ratio": 0.4, **levels},
        protocols=["push"],
        repeats=10,
        clock="skip",
        seed=1,
        results=tmp_path,
    )
    lines = [note for note in result.notes if note.startswith("loss on the ")]
    page = html.unescape(result.report().read_text())
    for line, (kind, ratio) in zip(lines, ratios.items(), strict=True):
        assert line.startswith(f"loss on the lossy {kind} links: configured {ratio:.0%}, measured ")
        dropped, offered = map(int, re.findall(r"(\d+) of (\d+)", line.replace(",", ""))[0])
        assert offered > 500 and plausible(dropped, offered, ratio)
        assert line in page


@pytest.mark.in_lab
def test_a_stopped_host_does_not_hide_the_loss_of_others() -> None:
    with testbed.Network(Star()) as net:
        net.set_loss(0.5, "h2")
        net["h3"].stop()
        assert get_row(net, "r", "h2")["configured_ratio"] == 0.5


@pytest.mark.in_lab
@pytest.mark.parametrize("name", tc_losses.OVERFLOWS)
def test_overflows_are_shown_apart_from_loss(name: str) -> None:
    tc_losses.check_overflows(name, tc_losses.OVERFLOWS[name]().text)


@pytest.mark.in_lab
def test_a_link_between_two_hosts_has_a_row_for_each_direction() -> None:
    net = testbed.Network()
    net.addLink(net.addHost("h1"), net.addHost("h2"), loss=20)
    with net:
        ends = net.link_losses()[["sender", "receiver"]].to_numpy().tolist()
    assert ends == [["h1", "h2"], ["h2", "h1"]]


@pytest.mark.thorough
@pytest.mark.in_lab
@pytest.mark.parametrize("late_attempts", [0, 2])
def test_saved_runs_count_each_drop_once_at_its_own_loss(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, late_attempts: int
) -> None:
    """The links also count the packets of late rumors, which are repeated instead of saved."""
    select = pace.select_runs_to_repeat

    def select_late(runs, attempt):
        return (
            {run.start_command.run for run in runs}
            if attempt < late_attempts
            else select(runs, attempt)
        )

    monkeypatch.setattr(pace, "select_runs_to_repeat", select_late)
    with testbed.Network("two_subnets", nodes=8) as net:
        gossip = net.start_gossip("push", round_s=0.05, retention="forever")
        totals = {}
        for ratio in 0.2, 0.5:
            net.set_loss(ratio)
            for _ in range(2):
                gossip.measure_spread(repeats=3)
                result = gossip.save("lossy", results=tmp_path, plots=False)
            totals[ratio] = net.link_losses()[["dropped", "offered"]].sum().tolist()
    lines = [note for note in result.notes if "loss on the" in note or "no count" in note]
    assert result.tables.health.get("repeated_runs", 0) >= 12 * late_attempts
    events = result.tables.events.merge(result.tables.runs[["run", "loss_ratio"]])
    sends = events[events["event"] == "send"].groupby("loss_ratio").size()
    for line, (ratio, total) in zip(lines, totals.items(), strict=True):
        assert line.startswith(
            f"loss on the lossy receivers' links: configured {ratio:.0%}, measured "
        )
        dropped, offered = map(int, re.findall(r"(\d+) of (\d+)", line.replace(",", ""))[0])
        assert sends[ratio] <= offered <= total[1] and dropped <= total[0]
        assert plausible(dropped, offered, ratio)


@pytest.mark.in_lab
def test_a_lossy_link_that_the_topology_lacks_does_not_stop_the_gossip() -> None:
    with testbed.Network("two_subnets", nodes=4) as net:
        net.addLink(net["r1"], net["r2"], loss=10)
        net.start_gossip("push", round_s=0.05).measure_spread(repeats=1)
