"""Measures how long it takes to start and remove a network of two subnets: with this testbed, with
stock Mininet, and with the least work that the kernel must do (the floor).

    python benchmarks/bringup.py --hosts 256 [--repeats 3] [--json]
    python benchmarks/bringup.py --fat-tree 8       # a fat-tree instead, without the floor

Each measurement has its own lab, and the kinds take turns. The time to remove a network ends when
the kernel has removed all interfaces. `ratio_to_mininet` is Mininet's median over ours (bigger is
better), and `ratio_to_floor` ours over the floor's (smaller is better). Our hosts start a shell
only for their first command, so `ratio_to_mininet_with_commands` includes one command on each host.
`ratio_to_bare_shells` compares those commands with as many in new shells outside any network.
"""

from __future__ import annotations

import argparse
import json
import os
import platform
import pty
import resource
import statistics
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable
from functools import partial
from pathlib import Path
from typing import Any, NamedTuple

sys.path.insert(0, str(Path(__file__).resolve().parent.parent))

from benchmarks import floor
from testbed.emulator import lab
from testbed.emulator.network import Network
from topologies import fat_tree, two_subnets
from topologies.graph import Graph


class Times(NamedTuple):
    up_s: float
    down_s: float
    commands_s: float = 0.0


def ours(hosts: int, commands: bool = False) -> Times:
    """`Network(graph)`: graph, namespaces, links, Mininet's objects; and `stop`."""
    return _timed(lambda: Network(two_subnets.build(hosts=hosts)), commands)


def _timed(make: Callable[[], Any], commands: bool = False) -> Times:
    # This is Mininet's own limit. A lab's is higher, which would slow down every `mnexec -c`.
    _, hard = resource.getrlimit(resource.RLIMIT_NOFILE)
    resource.setrlimit(resource.RLIMIT_NOFILE, (min(hard, 16_384), hard))
    begin = time.perf_counter()
    net = make()
    net.start()
    built = time.perf_counter()
    if commands:
        for host in net.hosts:
            host.cmd("true")
    used = time.perf_counter()
    net.stop()
    return Times(built - begin, time.perf_counter() - used, used - built)


def stock(hosts: int) -> Times:
    """Stock hosts have a shell from the start, so one network serves for both comparisons."""
    return _timed(partial(_make_stock_network, hosts), commands=True)


def _make_stock_network(hosts: int) -> Any:
    """Mininet with its own Host, Link and LinuxBridge, and a stock Node as router."""
    from mininet.link import Link
    from mininet.net import Mininet
    from mininet.node import Host, Node
    from mininet.nodelib import LinuxBridge

    net = Mininet(host=Host, link=Link, switch=LinuxBridge, controller=None)
    router = net.addHost("r0", cls=Node, ip=None)
    for number, first, last in ((1, 0, hosts // 2), (2, hosts // 2, hosts)):
        switch = net.addSwitch(f"s{number}")
        gateway = f"10.{number}.255.254"
        net.addLink(router, switch, params1={"ip": f"{gateway}/16"})
        for node in range(first, last):
            address = f"10.{number}.{(node - first) // 250}.{(node - first) % 250 + 1}/16"
            host = net.addHost(f"h{node + 1}", ip=address, defaultRoute=f"via {gateway}")
            net.addLink(host, switch)
    net.build()
    router.cmd("sysctl -w net.ipv4.ip_forward=1")
    return net


def bare(hosts: int) -> Times:
    """The floor; see benchmarks.floor."""
    begin = time.perf_counter()
    namespaces = floor.up(hosts)
    built = time.perf_counter()
    floor.down(namespaces)
    return Times(built - begin, time.perf_counter() - built)


def bare_shells(hosts: int) -> Times:
    """The floor of the commands: each starts an interactive bash. They end with the lab."""
    command = ["bash", "--norc", "--noediting", "-is"]
    environment = os.environ | {"PS1": "\x7f", "HISTFILE": ""}
    begin = time.perf_counter()
    for _ in range(hosts):
        master, slave = pty.openpty()
        subprocess.Popen(
            command,
            stdin=slave,
            stdout=slave,
            stderr=slave,
            env=environment,
            close_fds=False,
            start_new_session=True,
        )
        _wait_for_prompt(master)
        os.write(master, b"true\n")
        _wait_for_prompt(master)
    return Times(0.0, 0.0, time.perf_counter() - begin)


def _wait_for_prompt(terminal: int) -> None:
    while not os.read(terminal, 1024).endswith(b"\x7f"):
        pass


def measure(hosts: int, repeats: int) -> dict[str, list[Times]]:
    """Runs each kind `repeats` times, in turns."""
    kinds: dict[str, Callable[[int], Times]] = {
        "ours": ours,
        "ours_with_commands": partial(ours, commands=True),
        "floor": bare,
        "bare_shells": bare_shells,
        "mininet_with_commands": stock,
    }
    found: dict[str, list[Times]] = {name: [] for name in kinds}
    for turn in range(repeats):
        for name, kind in kinds.items():
            print(f"{turn + 1}/{repeats} {name}, {hosts} hosts", file=sys.stderr)
            found[name].append(lab.call(partial(kind, hosts)))
    return found


def summarize(hosts: int, found: dict[str, list[Times]]) -> dict[str, object]:
    """Medians and ratios, with all single times."""
    total = {name: statistics.median(sum(times) for times in all_) for name, all_ in found.items()}
    total["mininet"] = statistics.median(
        times.up_s + times.down_s for times in found["mininet_with_commands"]
    )
    commands_s = statistics.median(times.commands_s for times in found["ours_with_commands"])
    return {
        "schema": 2,
        "hosts": hosts,
        "ratio_to_mininet": round(total["mininet"] / total["ours"], 2),
        "ratio_to_mininet_with_commands": round(
            total["mininet_with_commands"] / total["ours_with_commands"], 2
        ),
        "ratio_to_bare_shells": round(commands_s / total["bare_shells"], 2),
        "first_command_ms": round(1000 * commands_s / hosts, 1),
        "ratio_to_floor": round(total["ours"] / total["floor"], 2),
        "total_s": {name: round(value, 3) for name, value in total.items()},
        "times_s": {
            name: [[round(value, 3) for value in times] for times in all_]
            for name, all_ in found.items()
        },
        "kernel": platform.release(),
        "cores": os.cpu_count(),
    }


def _stock_of(graph: Graph) -> Any:
    """The same routers and routes with Mininet's classes. Each router gets all its routes in one
    command, which is faster than the usual command for each route."""
    from mininet.net import Mininet
    from mininet.nodelib import LinuxBridge

    from topologies.mn import GraphTopo

    topo = GraphTopo(graph)
    routes = {name: topo.nodeInfo(name).pop("routes") for name in graph.numbers}
    net = Mininet(topo, switch=LinuxBridge, controller=None)
    for name, own in routes.items():
        with tempfile.NamedTemporaryFile("w") as batch:
            print(*(f"route add {route}" for route in own), sep="\n", file=batch, flush=True)
            if said := net[name].cmd(f"ip -batch {batch.name}").strip():
                raise RuntimeError(f"{name}: {said}")
    return net


def measure_fat_tree(k: int, repeats: int) -> dict[str, object]:
    """The start alone, from a graph whose next hops are known."""
    graph = fat_tree.build(k=k)
    found: dict[str, list[float]] = {"ours": [], "mininet": []}
    for _ in range(repeats):
        for name, make in (("ours", Network), ("mininet", _stock_of)):
            found[name].append(round(lab.call(partial(_timed, partial(make, graph))).up_s, 3))
    ratio = statistics.median(found["mininet"]) / statistics.median(found["ours"])
    return {"schema": 1, "k": k, "ratio_to_mininet": round(ratio, 2), "up_s": found}


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__.split("\n\n")[0])
    parser.add_argument("--hosts", type=int, default=256, help="even, 2..2046 (default 256)")
    parser.add_argument("--fat-tree", type=int, choices=range(2, 17, 2), help="its k")
    parser.add_argument("--repeats", type=int, default=3, help="of each kind (default 3)")
    parser.add_argument("--json", action="store_true", help="print one JSON document")
    arguments = parser.parse_args()
    if arguments.hosts % 2 or not 2 <= arguments.hosts <= 2046:
        parser.error(f"--hosts {arguments.hosts}: give an even number in 2..2046")
    if arguments.repeats < 1:
        parser.error(f"--repeats {arguments.repeats}: give at least 1")
    if arguments.fat_tree:
        result = measure_fat_tree(arguments.fat_tree, arguments.repeats)
    else:
        result = summarize(arguments.hosts, measure(arguments.hosts, arguments.repeats))
    if arguments.json:
        print(json.dumps(result))
    else:
        for name, value in result.items():
            print(f"{name:30} {value}")
    return 0


if __name__ == "__main__":
    sys.exit(main())
