"""Tests each kernel feature that a run needs, for `testbed doctor`.

The tests use the same code as real runs. Each raises an exception if the kernel rejects a request.
They work only inside a lab, which removes everything that they create.
"""

import os
import subprocess
import tempfile
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from pathlib import Path

from testbed.emulator.counters import by_run, routers
from testbed.emulator.hosts.fault_rules import FaultRules
from testbed.emulator.hosts.session import Session
from testbed.emulator.kernel import bridge_hooks, namespaces, rtnetlink
from testbed.emulator.kernel.netlink import NetlinkSocket, Request
from testbed.emulator.kernel.nft import Nft
from testbed.emulator.network import Network
from testbed.emulator.routing.multicast import Multicast
from testbed.errors import TestbedError
from testbed.experiment.faults import Fault
from testbed.experiment.faults.sampling import FaultSampler
from testbed.experiment.plan.start_command import StartCommand
from topologies import catalog

GRAPH = catalog.build("two_subnets", hosts=2)

TIMEOUT_S = 5.0
"""The timeout for a multicast to reach one other host. It usually takes about 0.1 s."""


def veth() -> None:
    """Tries to create a veth pair."""
    _try_link_request(lambda netns: rtnetlink.veth("doctor0", 0, None, "doctor1", 0, None, netns))


def bridge() -> None:
    """Tries to create a Linux bridge."""
    _try_link_request(lambda netns: rtnetlink.bridge("doctor0"))


def router_counters() -> None:
    """Tries to create and read the nftables counters of a router."""
    _try_rules(routers.format_table(keys=64, port=9), f"table ip {routers.TABLE}")
    _try_rules(by_run.format_table(keys=64), f"table ip {by_run.TABLE}")


def bridge_counters() -> None:
    """Tries to create and read the nftables counters at bridge ports."""
    family = bridge_hooks.detect_family()
    _try_rules(routers.format_port_table(["lo"], family), f"table {family} {routers.TABLE}")


def faults() -> None:
    """Tries to install the rules for a partition and a loss fault, and to turn one on and off."""
    sample_faults = [
        Fault("partition", at_s=0.0, sets=((0,),)),
        Fault("loss", at_s=0.0, nodes="all", loss_ratio=0.5),
    ]
    with Network(GRAPH) as net:
        rules = FaultRules(net, GRAPH)
        rules.install(sample_faults, FaultSampler(sample_faults, GRAPH, 1.0, 1.0).draw(seed=1))
        for on in (True, False):
            rules.switch(0, on)
        rules.close()


def multicast() -> None:
    """Tries to install the rules for IP multicast on a small network."""
    with Network(GRAPH) as net:
        Multicast(net, GRAPH).close()


def run() -> None:
    """Sends a multicast from one host to another, and accounts for all datagrams."""
    options = {"fan_out": 1, "retention": "forever"}
    # In run 1 with seed 1, node 0 multicasts, and each node has its own round timer of 0.1 s.
    start_command = StartCommand(1, 1, "push", options, "free", 0.1, [0], payload_bytes=64)
    with (
        tempfile.TemporaryDirectory(prefix="trace-", dir="/run") as trace,
        Session(GRAPH, ["push"], Path(trace)) as session,
    ):
        session.start([start_command])
        reached: set[int] = set()
        deadline = time.monotonic() + TIMEOUT_S
        while len(reached) < GRAPH.nodes and time.monotonic() < deadline:
            reached |= {node for _, node in session.infections(0.1)}
        session.stop([1])
        errors = session.finish().errors
    if len(reached) < GRAPH.nodes:
        raise TestbedError(f"a multicast from h1 did not reach h2 within {TIMEOUT_S:.0f} s")
    if errors:
        raise TestbedError(errors[0])


def run_command(line: str) -> None:
    """Runs a command. Raises an exception if it fails."""
    command = line.split()
    try:
        done = subprocess.run(command, capture_output=True, text=True, timeout=10, check=False)
    except FileNotFoundError:
        raise TestbedError(f"{command[0]} is missing") from None
    except subprocess.TimeoutExpired:
        raise TestbedError(f"{command[0]} did not finish within 10 s") from None
    if done.returncode:
        raise TestbedError(
            (done.stderr.strip() or f"exit status {done.returncode}").splitlines()[0]
        )


def _try_link_request(request: Callable[[int], Request]) -> None:
    with (
        _temporary_netns() as netns,
        namespaces.in_netns(netns),
        NetlinkSocket("a network namespace") as channel,
    ):
        channel.ask([request(netns)])


def _try_rules(text: str, table: str) -> None:
    """Creates nftables rules in a new namespace, and lists their table as runs do."""
    with _temporary_netns() as netns:
        nft = Nft(netns)
        try:
            nft.change(text)
            nft.listed(table)
        finally:
            nft.close()


@contextmanager
def _temporary_netns() -> Iterator[int]:
    netns = namespaces.new_netns()
    try:
        yield netns
    finally:
        os.close(netns)
