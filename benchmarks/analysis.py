"""Measures the time and the peak memory from traces to metrics, for a given number of events.

    python benchmarks/analysis.py [--events 10000000] [--kind stream|dissemination] [--json]

First it writes traces of invented hosts, which is not timed. Then one process turns them into the
tables of a run directory, as `testbed run` does at its end. Another process reads the tables and
computes every metric and the summary, as `testbed plot` does.
"""

from __future__ import annotations

import argparse
import json
import resource
import subprocess
import sys
import tempfile
import time
from pathlib import Path
from typing import Any

import numpy as np
import pandas as pd

sys.path.insert(0, str(Path(__file__).resolve().parent.parent))

from agents.trace import DTYPE, Event
from testbed.analysis import metrics
from testbed.evaluation.rows import cell_summary
from testbed.records import run_directory, schema_checks
from testbed.records.events import agent_counts, read_events, select_deliveries
from testbed.records.fidelity import health
from testbed.records.fidelity.expected_lateness import without_expected_lateness
from testbed.records.tables import COLUMNS, RunTables

NODES, MESSAGES, ROUNDS = 64, 500, 10
DATA = 0x10
MILLISECOND = 1_000_000


def write_traces(folder: Path, events: int, kind: str) -> None:
    """A trace for each host, and the table of runs."""
    rng = np.random.default_rng(1)
    messages = MESSAGES if kind == "stream" else 1
    steps = messages if kind == "stream" else ROUNDS
    # In each step a node has a round, sends two datagrams and hears two, one of them known.
    runs = max(1, round(events / (NODES * (5 * steps + messages))))
    each = ["tick", "send", "send", "duplicate", "receive" if kind == "stream" else "duplicate"]
    step = np.repeat(np.arange(steps), len(each))
    for host in range(NODES):
        size = runs * len(step)
        records = np.zeros(size, DTYPE)
        records["run"] = np.repeat(np.arange(1, runs + 1), len(step))
        records["time_ns"] = (1 + records["run"].astype(int)) * 10**12
        records["time_ns"] += np.tile(step, runs) * 10 * MILLISECOND
        records["time_ns"] += rng.integers(0, 10 * MILLISECOND, size)
        records["event"] = np.tile([Event[name] for name in each], runs * steps)
        records["type"], records["bytes"], records["hop"] = DATA, 100, 1
        records["sequence"] = 1 + np.tile(step, runs) if kind == "stream" else 1
        records["peer"] = (host + rng.integers(1, NODES, size)) % NODES
        records["value"] = rng.exponential(MILLISECOND / 10, size)
        records["round"] = np.tile(step, runs)
        firsts = (
            records[:: len(each)][: runs * steps] if kind == "stream" else records[:: len(step)]
        )
        delivered = firsts.copy()
        delivered["event"], delivered["parent"] = Event.deliver, -1 if host == 0 else 0
        sent = delivered.copy() if host == 0 else delivered[:0]
        sent["event"] = Event.multicast
        sent["time_ns"] -= sent["time_ns"] % (10 * MILLISECOND)
        (folder / f"{host}.trace").write_bytes(np.concatenate([sent, delivered, records]).tobytes())
    rows = {name: [""] * runs for name in COLUMNS["runs"]}
    numbers = np.arange(1, runs + 1)
    known: dict[str, Any] = {
        "run": numbers, "cell": numbers % 4, "protocol": "push", "topology": "two_subnets",
        "nodes": NODES, "loss_ratio": numbers % 4 / 10, "timing": "free", "fan_out": 2,
        "replacement": True, "retention": "forever", "options": "{}", "round_s": 0.01,
        "subnets": 2, "kind": kind, "sources": "one", "messages": messages, "interval_s": 0.01,
        "survivors": NODES, "faulty": [[]] * runs, "seed": numbers, "boot": 0,
        "start_ns": (1 + numbers) * 10**12, "stop_ns": 0, "reasons": "",
    }  # fmt: skip
    pd.DataFrame(rows | known).drop(columns="voided").to_parquet(folder / "runs.parquet")


def collect(folder: Path) -> int:
    """From traces to the tables of a run directory."""
    runs = pd.read_parquet(folder / "runs.parquet")
    agent_counts(folder, {})
    events, _ = read_events(folder, runs)
    runs = health.void_runs(runs, without_expected_lateness(events, runs, {}, {}))
    hosts = pd.DataFrame(
        {"node": range(NODES), "name": "", "subnet": ["s1", "s2"] * (NODES // 2), "address": ""}
    )
    empty = {name: pd.DataFrame(columns=list(columns)) for name, columns in COLUMNS.items()}
    tables = {"runs": runs, "events": events, "deliveries": select_deliveries(events)}
    whole = run_directory.RunDirectory(folder / "whole", folder)
    for name, table in (empty | tables | {"hosts": hosts.assign(boot=0)}).items():
        whole.write_table(name, table)
    return len(events)


def analyse(folder: Path) -> int:
    """From the tables on the disk to every metric and the summary."""
    found = {
        name: schema_checks.read_parquet(folder / f"{name}.parquet")
        for name in run_directory.TABLES
    }
    tables = RunTables(manifest={"data_types": [DATA]}, health={}, **found)
    metrics.per_run(tables)
    cell_summary.summarize_cells(tables)
    return len(tables.events)


PHASES = {"collect": collect, "analyse": analyse}


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__.split("\n")[0])
    parser.add_argument("--events", type=int, default=10**7)
    parser.add_argument("--kind", choices=["stream", "dissemination"], default="stream")
    parser.add_argument("--json", action="store_true")
    parser.add_argument("--only", nargs=2, help=argparse.SUPPRESS)
    options = parser.parse_args()
    if options.only:
        phase, folder = options.only
        begin, begin_cpu = time.perf_counter(), time.process_time()
        events = PHASES[phase](Path(folder))
        row = {
            "phase": phase,
            "events": events,
            "wall_s": time.perf_counter() - begin,
            "cpu_s": time.process_time() - begin_cpu,
            "peak_mb": resource.getrusage(resource.RUSAGE_SELF).ru_maxrss / 1024,
        }
        print(json.dumps(row))
        return
    with tempfile.TemporaryDirectory() as name:
        write_traces(Path(name), options.events, options.kind)
        for phase in PHASES:
            child = [sys.executable, __file__, "--only", phase, name]
            row = json.loads(subprocess.check_output(child, text=True))
            print(
                json.dumps(row)
                if options.json
                else "{phase:>8} {events} events: {wall_s:.1f} s ({cpu_s:.1f} s CPU), "
                "{peak_mb:.0f} MB at most".format(**row)
            )


if __name__ == "__main__":
    main()
