"""Sets loss with `tc` on a kernel that has netem, or fills queues, and records what the prompt
then shows."""

from __future__ import annotations

import io
import pickle
import re
from pathlib import Path
from typing import Any, NamedTuple

import testbed
from testbed.emulator import lab
from testbed.emulator.routing import neighbour_tables
from testbed.emulator.shell import tc_emulation
from tests.network.dead_links import Star, make_prompt


class Shown(NamedTuple):
    rows: dict[str, tuple[str, bool]]
    """The configured loss of each direction, and whether it has a count."""
    text: str


def _run_tc(node: Any, words: str) -> None:
    status, _, error = tc_emulation.execute(node.netns, ["qdisc", *words.split()])
    assert not status, error


def _show(net: Any) -> Shown:
    prompt = make_prompt(net)
    prompt.stdout = io.StringIO()
    prompt.do_loss("")
    prompt.do_counters("")
    table = net.link_losses()
    directions = table["sender"] + "->" + table["receiver"]
    assert directions.is_unique
    values = zip(table["configured_ratio"].map(str), table["offered"].notna(), strict=True)
    return Shown(dict(zip(directions, values, strict=True)), prompt.stdout.getvalue())


def change_a_topo() -> Shown:
    with testbed.Network(Star()) as net:
        _run_tc(net["h1"], "change dev h1-eth0 root netem delay 2ms")
        net["h2"].intf().config(bw=10, loss=20)
        _run_tc(net["h2"], "change dev h2-eth0 parent 5:1 netem loss 40%")
        _run_tc(net["h3"], "replace dev h3-eth0 root netem loss gemodel 10% 30%")
        _run_tc(net["h4"], "replace dev h4-eth0 root netem loss state 5%")
        return _show(net)


def change_a_graph() -> Shown:
    links = "r0-r2 loss_ratio=0.01, burst_packets=30; h1 loss_ratio=0.2; h2 loss_ratio=0.1"
    with testbed.Network("two_subnets", nodes=4, core_delay_ms=1, links=links) as net:
        assert net.shaping.backend == "netem"
        _run_tc(net["h1"], "replace dev h1-eth0 root netem loss 30%")
        _run_tc(net["h2"], "replace dev h2-eth0 root netem delay 1ms")
        _run_tc(net["h3"], "replace dev h3-eth0 root netem loss 50%")
        return _show(net)


def _flood(net: Any, receiver: str, *commands: str) -> str:
    """Sends 200 kB at once from h1, and returns what the prompt shows after these commands."""
    neighbour_tables.add_static_entries(net)
    with net.socket("h1") as sender:
        for _ in range(200):
            sender.sendto(bytes(1000), (net[receiver].IP(), 9))
    return _type(net, *commands, "loss", "counters")


def _type(net: Any, *commands: str) -> str:
    prompt = make_prompt(net)
    prompt.stdout = io.StringIO()
    for command in commands:
        prompt.onecmd(command)
    assert not prompt.failed, commands
    return prompt.stdout.getvalue()


def lose_without_overflow() -> Shown:
    """The testbed's netem, a user's netem, and one below htb lose packets at random."""
    links = "r0-r1 loss_ratio=0.3,delay_ms=0.001,queue_packets=1000"
    with testbed.Network("two_subnets", nodes=2, links=links) as net:
        _run_tc(net["h1"], "replace dev h1-eth0 root netem loss 30%")
        _flood(net, "h2")
        _run_tc(net["h1"], "change dev h1-eth0 root netem loss 0%")
        text = _type(net, "loss 0 r0 r1", "gossip push", "counters")
    with testbed.Network(Star()) as net:
        net["h1"].intf().config(bw=1000, loss=20)
        _run_tc(net["h1"], "change dev h1-eth0 parent 5:1 netem loss 40%")
        return Shown({}, text + _flood(net, "h2"))


def remove_a_queue() -> Shown:
    """The text has the prompt's output, and then the reasons to discard four runs: with another
    delay, with another loss, without the queue, and after `loss` has restored it."""
    with testbed.Network("two_subnets", nodes=2, access_delay_ms=1) as net:
        text = ""
        for change in "delay 2ms", "loss 1%":
            _run_tc(net["h1"], f"change dev h1-eth0 root netem {change}")
            _type(net, "gossip push", "rumor")
            text += f"{change}: {_get_error(net)}\n"
        _run_tc(net["h1"], "del dev h1-eth0 root")
        text += _type(net, "loss 10% h2", "counters", "gossip push", "rumor", "counters")
        text += f"without: {_get_error(net)}\n"
        _type(net, "loss 0 h1 r1", "gossip push", "rumor")
        return Shown({}, f"{text}restored: {_get_error(net)}\n")


def _get_error(net: Any) -> str:
    return net._gossips[-1]._state.controller.balance.get_result(0, 2**63).error


def overflow_a_parallel_link() -> Shown:
    net = testbed.Network()
    r1, r2 = net.addRouter("r1"), net.addRouter("r2")
    net.addLink(net.addHost("h1"), r1)
    net.addLink(net.addHost("h2"), r2)
    net.addLink(r1, r2, loss=10, bw=0.01, max_queue_size=10)
    net.addLink(r1, r2, loss=5, igp_metric=10)
    net.addLink(r1, r2, igp_metric=20)
    with net:
        return Shown({}, _flood(net, "h2"))


def overflow_a_graph() -> Shown:
    links = "r0-r1 rate_mbit=0.01,queue_packets=10; r0-r2 loss_ratio=0.3,duplicate_ratio=0.5"
    with testbed.Network("two_subnets", nodes=2, links=links) as net:
        return Shown({}, _flood(net, "h2"))


def check_overflows(name: str, text: str) -> None:
    """Checks the text of a case in `OVERFLOWS`. Its queue holds 10 of the 200 datagrams, and sends
    one per second. The link may lose some first."""
    found = re.search(r"queue overflows.*: (\d+) on r1->r[02]\n", text)
    assert found and 140 < int(found[1]) < 200, text
    if name == "overflow_a_graph":
        assert re.search(r"r0 -> r2 +1 +no count +no count +- +30%", text), text
    else:
        assert "5% loss: r1->r2" in text and "10% loss: r1->r2" in text, text


OVERFLOWS = {case.__name__: case for case in (overflow_a_parallel_link, overflow_a_graph)}
_WITH_NETEM = change_a_topo, change_a_graph, lose_without_overflow, remove_a_queue
CASES = {case.__name__: case for case in _WITH_NETEM} | OVERFLOWS


def main(names: list[str]) -> None:
    shown = {name: lab.call(CASES[name]) for name in names}
    Path("tc_losses.pickle").write_bytes(pickle.dumps(shown))
