"""Sends continuous streams across links with 100% loss, while links are changed in every way.

The cases run on this kernel, and on netem in a virtual machine.
"""

from __future__ import annotations

import os
import pickle
import socket
import threading
import time
from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager, suppress
from pathlib import Path
from typing import Any, NamedTuple

import testbed
from testbed.emulator import Topo, lab
from testbed.emulator.network import Network
from testbed.emulator.routing import neighbour_tables
from testbed.emulator.shell import tc_emulation
from testbed.live.network import add_instruments
from testbed.live.prompt.mininet_cli import Commands
from topologies import catalog

PORT = 7007
DEAD = [("h1", "h5"), ("h2", "h3"), ("h4", "h2")]
"""The streams across a dead link between routers, into a host, and out of a host."""
CONTROL = ("h6", "h7")
LINKS = "r0-r2 loss_ratio=1; h3 loss_ratio=1; h4 loss_ratio=1"


class Outcome(NamedTuple):
    leaks: dict[str, int]
    """The datagrams that crossed a dead link, by the change during which they did."""
    backends: set[str]


def _count_arrivals(receiver: socket.socket) -> int:
    count = 0
    with suppress(BlockingIOError):
        while receiver.recv(8, socket.MSG_DONTWAIT):
            count += 1
    return count


@contextmanager
def _send_streams(net: Any, streams: Sequence[tuple[str, str]]) -> Iterator[list[socket.socket]]:
    """Sends until the body ends, and yields the receivers' sockets."""
    neighbour_tables.add_static_entries(net)
    senders = [(net.socket(one), (net[other].IP(), PORT)) for one, other in streams]
    receivers = [net.socket(other) for _, other in streams]
    for receiver in receivers:
        receiver.bind(("", PORT))
    done = threading.Event()

    def send() -> None:
        while not done.wait(0.001):
            for sender, target in senders:
                with suppress(OSError):  # the sender's own link has dropped it
                    sender.sendto(b"x", socket.MSG_DONTWAIT, target)

    thread = threading.Thread(target=send)
    thread.start()
    try:
        yield receivers
    finally:
        done.set()
        thread.join()


def _watch(
    net: Any,
    dead: Sequence[tuple[str, str]],
    control: tuple[str, str],
    changes: Sequence[str],
    change: Callable[[str], object],
) -> Outcome:
    leaks, backends = {}, set()
    with _send_streams(net, [*dead, control]) as (*behind_dead, behind_control):
        for words in changes:
            change(words)
            time.sleep(0.03)
            backends |= {shaper.backend for shaper in net._live_state.links.list_shapers()} - {
                "none"
            }
            if leaked := sum(map(_count_arrivals, behind_dead)):
                leaks[words] = leaked
        behind_control.settimeout(60)
        assert behind_control.recv(8)  # the streams did flow
    return Outcome(leaks, backends)


PYTHON = [
    "net.set_loss(0.1, 'h8')",
    "net.set_link_loss(0.2, 'r0', 'r1')",
    "net['h8'].intf().config(loss=5)",
    "net['h8'].intf().config(delay='2ms')",
    "net['h1'].intf().config(delay='1ms')",
    "net.set_loss(0.3, 'h8')",
    "net.set_link_loss(1, 'r0', 'r2')",
    "net['h4'].intf().config(loss=100, delay='1ms')",
    "net['h8'].intf().config(loss=0)",
    "net['h1'].intf().config(loss=0)",
    "net['h4'].intf().config(loss=100)",
]


def change_from_python() -> Outcome:
    """The backend changes from nftables to one that delays, and back."""
    with testbed.Network("two_subnets", nodes=8, links=LINKS) as net:
        outcome = _watch(net, DEAD, CONTROL, PYTHON, lambda code: eval(code, {"net": net}))
        dropped, offered = net.shaping.by_ratio()[1]
        assert dropped == offered > 0  # any difference would void the runs of `start_gossip`
        return outcome


def make_prompt(net: Any) -> Commands:
    with open(os.devnull) as keyboard:
        return Commands(net, stdin=keyboard, script=os.devnull)


def _change_at_prompt(**parameters: Any) -> Outcome:
    """The prompt's network begins with only its impaired links shaped."""
    with Network(catalog.build("two_subnets", hosts=8, links=LINKS, **parameters)) as net:
        add_instruments(net)
        prompt = make_prompt(net)
        commands = ["loss 10% h8", "loss 20% r0 r1", "py h8.intf().config(loss=5)", "loss 0 h8"]
        outcome = _watch(net, DEAD, CONTROL, [*commands, "loss 100% r0 r2"], prompt.onecmd)
        assert not prompt.failed
        return outcome


def change_at_prompt() -> Outcome:
    return _change_at_prompt()


def change_at_prompt_with_delay() -> Outcome:
    return _change_at_prompt(core_delay_ms=1)


class Star(Topo):
    def build(self) -> None:
        router = self.addRouter("r")
        for name in "h1", "h2", "h3", "h4":
            self.addLink(self.addHost(name), router, delay="1ms" if name == "h1" else None)


CABLES = [
    "tc qdisc change dev h1-eth0 root netem loss 100% delay 2ms",
    "tc qdisc replace dev h1-eth0 root netem loss 100%",
    "net['h1'].intf().config(loss=100, bw=10)",
    "net['h1'].intf().config(loss=100, bw=20, delay='1ms')",
    "tc class change dev h1-eth0 classid 5:1 htb rate 5mbit",
    "net['h1'].intf().config(loss=100)",
    "net.set_loss(0.5, 'h1')",
    "net.set_loss(0.1, 'h2')",
]


def change_cables() -> Outcome:
    """The dead link itself gets new settings, each with 100% loss."""
    with testbed.Network(Star()) as net:

        def change(words: str) -> None:
            if words.startswith("tc "):
                status, _, error = tc_emulation.execute(net["h1"].netns, words.split()[1:])
                assert not status, error
            else:
                eval(words, {"net": net})

        net.set_link_loss(1, "h1", "r")
        return _watch(net, [("h1", "h2")], ("h3", "h4"), CABLES, change)


CASES = {
    case.__name__: case
    for case in (change_from_python, change_at_prompt, change_at_prompt_with_delay, change_cables)
}


def main(names: Sequence[str]) -> None:
    outcomes = {name: lab.call(CASES[name]) for name in names}
    Path("dead_links.pickle").write_bytes(pickle.dumps(outcomes))
