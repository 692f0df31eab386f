"""Runs an agent on every host under full load, and measures lateness, memory and lost datagrams.

    python benchmarks/agents.py --agents 1024 --round 0.2 [--fan-out 2] [--seconds 15]
        [--kind shared|process] [--json]

All agents of two subnets gossip one multicast for `--seconds`. For comparison, as many bare
processes then send and read as many datagrams on another network (benchmarks/bare_agents.py). The
aim is that no datagram is unexplained and that the p99 of tick lateness is below 10% of the round.
Memory (PSS) and processor time are for all processes together. Processor time is counted from the
first round to the last, so the start of the interpreters is left out.
"""

from __future__ import annotations

import argparse
import json
import os
import platform
import resource
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable, Iterable
from functools import partial
from pathlib import Path
from subprocess import PIPE
from typing import Any

import numpy as np

sys.path.insert(0, str(Path(__file__).resolve().parent.parent))

from agents.trace import Event
from benchmarks.bare_agents import START
from testbed.emulator import lab
from testbed.emulator.hosts.session import Session
from testbed.emulator.network import Network
from testbed.experiment.plan.start_command import StartCommand
from testbed.records.events import agent_counts, read_traces
from topologies import two_subnets

PAYLOAD_BYTES = 64
DATAGRAM_BYTES = 106  # what one payload makes: envelope 40, age 2
LEAD_S = 0.1
LEAD_PER_NODE_S = 0.0002
"""Time for a bare process to read when it starts."""
DRAIN_S = 0.2


def ours(kind: str, agents: int, round_s: float, fan_out: int, seconds: float) -> dict[str, Any]:
    """The testbed's session: routers, counters, agents and their traces."""
    options = {"fan_out": fan_out, "retention": "forever"}
    start_command = StartCommand(1, 1, "push", options, "free", round_s, "all", PAYLOAD_BYTES)
    with tempfile.TemporaryDirectory() as name:
        folder = Path(name)
        graph = two_subnets.build(hosts=agents)
        with Session(graph, ["push"], folder, agents=kind) as session:
            start_ns = session.start([start_command])
            crew = [*session.host_processes.pids.values()]
            cost = cost_of(crew, start_ns / 1e9, seconds, session.wait_until)
            session.stop([1])
            report = session.finish()
        records, _, _ = read_traces(folder)
        terms = agent_counts(folder, {}).values()
    kinds = records["event"]
    lag_ns = records["value"][np.isin(kinds, [Event.receive, Event.duplicate])]
    return {
        **lateness(records["value"][kinds == Event.tick], round_s),
        "receive_lag_p99_ms": round(float(np.percentile(lag_ns, 99)) / 1e6, 3),
        **cost,
        "datagrams_sent": sum(agent.sent for agent in terms),
        "datagrams_received": sum(agent.received for agent in terms),
        "complaints": report.errors,
    }


def bare(agents: int, round_s: float, fan_out: int, seconds: float) -> dict[str, Any]:
    """The floor; see benchmarks.bare_agents."""
    graph = two_subnets.build(hosts=agents)
    with tempfile.TemporaryDirectory() as name, Network(graph) as net:
        folder = Path(name)
        namespaces = [host.netns for host in net.hosts]
        spec = {
            "namespaces": namespaces,
            "addresses": [str(host.address) for host in graph.hosts],
            "round_s": round_s,
            "fan_out": fan_out,
            "seconds": seconds,
            "datagram_bytes": DATAGRAM_BYTES,
            "folder": name,
        }
        (folder / "spec").write_text(json.dumps(spec))
        script = Path(__file__).with_name("bare_agents.py")
        command = [sys.executable, "-I", "-S", "-B", str(script), str(folder / "spec")]
        # A session of their own, as crews have. Otherwise they would starve this process, which
        # reads their times.
        given = {"stdin": PIPE, "stdout": PIPE, "pass_fds": namespaces, "start_new_session": True}
        with subprocess.Popen(command, **given) as process:
            process.stdout.read(agents)
            crowd = children(process.pid)
            at_s = time.monotonic() + LEAD_S + agents * LEAD_PER_NODE_S
            process.stdin.write(START.pack(at_s) * agents)
            process.stdin.flush()
            cost = cost_of(crowd, at_s, seconds, sleep_until)
            sleep_until(at_s + seconds + DRAIN_S)
        reports = [json.loads(path.read_text()) for path in folder.glob("*.json")]
    return {
        **lateness(np.concatenate([report["late_ns"] for report in reports]), round_s),
        **cost,
        "datagrams_sent": sum(report["sent"] for report in reports),
        "datagrams_received": sum(report["read"] for report in reports),
    }


def cost_of(
    processes: list[int], at_s: float, seconds: float, wait_until: Callable[[float], None]
) -> dict[str, Any]:
    """The processor time that some processes take from `at_s` on, and then their memory."""
    wait_until(at_s)
    idle_s = processor_s(processes)
    wait_until(at_s + seconds)
    return {"cpu_s": round(processor_s(processes) - idle_s, 3), "pss_mb": memory_mb(processes)}


def sleep_until(monotonic_s: float) -> None:
    time.sleep(max(0.0, monotonic_s - time.monotonic()))


def lateness(late_ns: np.ndarray[Any, Any], round_s: float) -> dict[str, Any]:
    p99_ms = float(np.percentile(late_ns, 99)) / 1e6
    return {
        "ticks": len(late_ns),
        "tick_lateness_p99_ms": round(p99_ms, 3),
        "tick_lateness_p99_of_round": round(p99_ms / 1e3 / round_s, 4),
    }


def children(parent: int) -> list[int]:
    return [*map(int, Path(f"/proc/{parent}/task/{parent}/children").read_text().split())]


def processor_s(processes: Iterable[int]) -> float:
    """Processor time of some processes together, since they began."""
    files = (Path(f"/proc/{process}/schedstat") for process in processes)
    return sum(int(file.read_text().split()[0]) for file in files) / 1e9


def memory_mb(processes: Iterable[int]) -> int:
    """Proportional set size of some processes together."""
    lines = (
        line
        for process in processes
        for line in Path(f"/proc/{process}/smaps_rollup").read_text().splitlines()
    )
    return round(sum(int(line.split()[1]) for line in lines if line.startswith("Pss:")) / 1024)


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__.split("\n\n")[0])
    parser.add_argument("--agents", type=int, default=1024, help="4..16384 (default 1024)")
    parser.add_argument("--round", type=float, default=0.5, help="seconds (default 0.5)")
    parser.add_argument("--fan-out", type=int, default=2, help="targets a round (default 2)")
    parser.add_argument("--seconds", type=float, default=15.0, help="of gossip (default 15)")
    parser.add_argument("--kind", choices=["shared", "process"], default="shared", help="of agents")
    parser.add_argument("--json", action="store_true", help="print one JSON document")
    given = parser.parse_args()
    if not 4 <= given.agents <= 16_384:
        parser.error(f"--agents {given.agents}: give a number in 4..16384")
    if not 0 < given.round < given.seconds:
        parser.error(f"--round {given.round}: give a number in 0..{given.seconds}")
    if not 1 <= given.fan_out < given.agents:
        parser.error(f"--fan-out {given.fan_out}: give a number in 1..{given.agents - 1}")
    _, hard = resource.getrlimit(resource.RLIMIT_NOFILE)
    resource.setrlimit(resource.RLIMIT_NOFILE, (min(hard, 32_768), hard))
    load = (given.agents, given.round, given.fan_out, given.seconds)
    floor = lab.call(partial(bare, *load))
    found = lab.call(partial(ours, given.kind, *load))
    result = {
        "schema": 1,
        "agents": given.agents,
        "round_s": given.round,
        "fan_out": given.fan_out,
        **found,
        "unexplained": found["datagrams_sent"] - found["datagrams_received"],
        "floor": floor,
        "us_a_datagram": round(1e6 * found["cpu_s"] / found["datagrams_sent"], 1),
        "us_a_datagram_floor": round(1e6 * floor["cpu_s"] / floor["datagrams_sent"], 1),
        "kernel": platform.release(),
        "cores": os.cpu_count(),
    }
    if given.json:
        print(json.dumps(result))
    else:
        for name, value in result.items():
            print(f"{name:26} {value}")
    return 0


if __name__ == "__main__":
    sys.exit(main())
