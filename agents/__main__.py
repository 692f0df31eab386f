"""Runs one node manually, on any machine with Python 3.11, without a runner or namespaces.

python -m agents --node 0 --peers 127.0.0.1,127.0.0.2 --protocol push --multicast 64
python -m agents --node 1 --peers 127.0.0.1,127.0.0.2 --protocol push
"""

from __future__ import annotations

import argparse
import json
import signal
import sys
import time
from dataclasses import replace
from pathlib import Path
from typing import Any

from agents import registry, subnets
from agents.address_table import PORT, AddressTable
from agents.options import OptionError, make
from agents.runtime.protocol_run import RunSpec
from agents.runtime.stable_storage import StableStorage
from agents.runtime.udp_driver import UdpDriver, open_udp
from agents.timing import MODES
from agents.trace import Trace

LIFE = "agents: life"
"""The key under which a node that is run by hand stores how often it has started, and in which
group."""


class Console(UdpDriver):
    """A driver that reports to the terminal instead of a runner."""

    def report(self, message: dict[str, Any]) -> None:
        print(json.dumps(message), flush=True)


def main(arguments: list[str] | None = None) -> int:
    given = parse(arguments)
    try:
        run_node(given)
    except (OptionError, ValueError, OSError, subnets.Unknown) as error:
        print(f"agents: {error}", file=sys.stderr)
        return 2
    return 0


def parse(arguments: list[str] | None) -> argparse.Namespace:
    """Parses the command line of an agent that is started by hand."""
    parser = argparse.ArgumentParser(
        prog="python -m agents", description="Runs one node of a gossip group on this machine."
    )
    add = parser.add_argument
    add(
        "--node",
        type=int,
        required=True,
        help="this node's index in the list of peers, starting at 0",
    )
    who = parser.add_mutually_exclusive_group(required=True)
    who.add_argument("--peers", help="IPv4 addresses of all nodes, comma-separated")
    who.add_argument(
        "--hosts",
        type=Path,
        help='a JSON file: {"addresses": ["10.0.0.1", ...]}, and nested subnets',
    )
    add(
        "--subnets",
        metavar="SIZES",
        help="the number of nodes in each subnet, in the order of the peers: 8,8",
    )
    add("--port", type=int, default=PORT, help=f"UDP port of every node ({PORT})")
    add(
        "--protocol", default="push", help="a protocol name or file: " + ", ".join(registry.names())
    )
    add("--set", action="append", default=[], metavar="KEY=VALUE", help="an option of the protocol")
    add("--timing", choices=MODES, default="free")
    add("--round", type=float, default=1.0, metavar="SECONDS", help="gossip period (1.0)")
    add(
        "--run",
        type=int,
        default=1,
        help="number of the run; the node drops datagrams of other runs",
    )
    add("--seed", type=int, default=1)
    add("--multicast", metavar="BYTES", type=int, help="multicast a payload of that size")
    add("--payloads", default="", help="multicast these texts instead, one per round: 'a; b'")
    add(
        "--kept",
        type=Path,
        help="file for the values that the protocol stores; use the same file after a restart",
    )
    add("--trace", default="/dev/null", help="where to append the binary trace (/dev/null)")
    return parser.parse_args(arguments)


def run_node(given: argparse.Namespace) -> None:
    """Runs the node until SIGINT or SIGTERM. Raises `OptionError` or `OSError` with a one-line
    message."""
    hosts = (
        AddressTable.load(given.hosts) if given.hosts else AddressTable.make(given.peers.split(","))
    )
    grouped = given.hosts and "groups" in json.loads(given.hosts.read_text())
    if sizes := getattr(given, "subnets", None):
        if grouped:
            raise OptionError(
                f"--subnets {sizes}: {given.hosts} already defines groups; remove one of them"
            )
        hosts = subnets.divide_into_subnets(hosts, sizes)
    if given.port != PORT:
        hosts = replace(hosts, port=given.port)
    if not 0 < hosts.port < 1 << 16:
        raise OptionError(f"port {hosts.port}: choose one in 1..65535")
    if not 0 <= given.node < len(hosts):
        raise OptionError(f"--node {given.node}: choose one of the peers, 0..{len(hosts) - 1}")
    settings = dict(split(text) for text in given.set)
    plugin = registry.load(given.protocol)
    options = make(plugin.protocol.Options, settings)
    plugin.protocol.check(options, len(hosts))
    member_of = hosts.member_of(given.node) if plugin.protocol.GROUPS else ()
    udp = open_udp(hosts.address(given.node), hosts.port, member_of)
    runner = Console(given.node, hosts, udp)
    if not (sizes or grouped):
        runner.view = subnets.make_guarded_view(hosts, given.node, plugin.name, options)
    signal.signal(signal.SIGTERM, signal.default_int_handler)
    runner.trace = Trace(given.trace)
    runner.storage = StableStorage(given.kept)
    lives = count_start(runner.storage, given, f"{plugin.name} with {len(hosts)} nodes")
    speaks = given.multicast is not None or given.payloads
    runner.start(
        RunSpec(
            run=given.run,
            seed=given.seed,
            protocol=given.protocol,
            at_ns=time.monotonic_ns(),
            options=settings,
            timing=given.timing,
            round_s=given.round,
            sources=[given.node] if speaks else [],
            payload_bytes=given.multicast or 0,
            messages=len(given.payloads.split(";")),
            interval_s=given.round,
            payloads=given.payloads,
            # A restarted node leaves out multicasts that are due at the moment of its start.
            warm_up_s=given.round if lives else 0.0,
            restarts=lives,
            checked=False,
        )
    )
    runner.loop(runner.trace)


def count_start(kept: StableStorage, given: argparse.Namespace, group: str) -> int:
    """Counts this start in the node's stable storage, and returns the number of earlier starts.

    Raises `OptionError` if another group stored them, because its values mean something else.
    """
    lives, _, before = kept.get_values(given.run).get(LIFE, b"0").decode().partition(" ")
    if kept.torn_bytes:
        print(f"agents: {given.kept}: discarded an incomplete last value", file=sys.stderr)
    if before not in ("", group):
        raise OptionError(
            f"{given.kept}: the values belong to {before}, not to {group}; choose another file"
        )
    kept.store(given.run, LIFE, f"{int(lives) + 1} {group}".encode())
    return int(lives)


def split(text: str) -> tuple[str, str]:
    """Splits a setting such as `fan_out=3` into name and value. Raises `OptionError`."""
    name, equals, value = text.partition("=")
    if not equals:
        raise OptionError(f"--set {text!r}: write KEY=VALUE")
    return name, value


if __name__ == "__main__":
    sys.exit(main())
