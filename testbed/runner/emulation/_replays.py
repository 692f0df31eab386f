"""Compares runs on hosts with their replays in the simulator, host by host. `twins` judges that."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Mapping, Sequence
from math import inf, nan

import pandas as pd

from agents import registry
from agents._large_messages import MAX_SMALL
from testbed.analysis.claims import twins
from testbed.analysis.queries.cell_conditions import EFFORT, WINDOW
from testbed.experiment import Cell
from testbed.experiment.replicates import Replicate
from testbed.simulator.events.engine import Simulation
from testbed.simulator.events.replay import Datagram, Recording, replay
from testbed.simulator.events.unicast_paths import Network
from topologies.parts import _effects

RUNS = 40
"""So many runs of each cell are replayed."""
_SUPPORTED = (
    *EFFORT,
    *WINDOW,
    "round_s",
    "concurrent",
    "interval_s",
    "payload_bytes",
    "payloads",
    "congestion_control",
    "clock",
)
"""The settings of `[run]` that a replay follows, or that do not change the course of a run."""


def with_replays(
    runs: pd.DataFrame, replicates: Sequence[Replicate], events: pd.DataFrame
) -> pd.DataFrame:
    """Adds the columns `replay` and `replay_rounds` to the table of some runs."""
    by_number, by_run = {each.order.run: each for each in replicates}, events.groupby("run")
    results = {}
    for _, numbers in runs[~runs["voided"]].groupby("cell")["run"]:
        cell = by_number[numbers.iloc[0]].cell
        network = Network(cell.graph())
        for run in numbers.head(RUNS) if _replayable(cell, network) else ():
            results[run] = _compare(network, by_number[run], by_run.get_group(run))
    words, rounds = zip(*(results.get(run, ("", nan)) for run in runs["run"]), strict=True)
    return runs.assign(replay=words, replay_rounds=rounds)


def _replayable(cell: Cell, network: Network) -> bool:
    """Whether losses, lateness and hosts that never lived are all that the seed leaves open."""
    run = cell.run
    return (
        cell.protocol_source in twins.PROTOCOLS
        and cell.timing == "free"
        and run.payload_bytes <= MAX_SMALL
        and all(info.name in _SUPPORTED for info in run._changed())
        and all(map(_effects.only(*_effects.LOSS, "corrupt_ratio"), network.graph.impairments()))
        and all(each.kind == "kill" and 0 in (each.at_s, each.at_round) for each in cell.faults)
        and not any(each.for_s or each.for_rounds for each in cell.faults)
    )


def _compare(network: Network, replicate: Replicate, events: pd.DataFrame) -> tuple[str, float]:
    """How a run compares with its replay, and the replay's rounds to the last infection."""
    order, deliveries = replicate.order, events[events["event"] == "deliver"]
    on_hosts = dict(zip(deliveries["host"], deliveries["time_ns"], strict=True))
    round_ns, last_ns = order.round_s * 1e9, max(on_hosts.values())
    finished = len(on_hosts) + len(replicate.faulty) == network.nodes
    if not finished:  # it is compared up to a round before its end, when all hosts still listened
        last_ns = max(last_ns, int(events["time_ns"].max() - round_ns))
    recording = _recording(events, sorted(replicate.faulty), last_ns)
    until_ns = int(last_ns + replicate.cell.run.horizon_rounds * round_ns)

    def infections(lateness: bool) -> dict[int, int]:
        simulation = Simulation(
            network,
            registry.load(order.protocol),
            order.options,
            seed=order.seed,
            round_s=order.round_s,
            sources=order.sources,
        )
        return replay(simulation, recording, until_ns, lateness=lateness)

    def agrees(times: Mapping[int, int]) -> bool:
        apart_ns = max(abs(times.get(host, inf) - time_ns) for host, time_ns in on_hosts.items())
        more = any(times[host] <= last_ns for host in times.keys() - on_hosts)
        return not more and bool(apart_ns <= twins.SAME_ROUNDS * round_ns)

    replayed = infections(lateness=False)
    rounds = max(replayed.values()) / round_ns
    if agrees(replayed):
        return twins.SAME, rounds
    return twins.LATE if agrees(infections(lateness=True)) else twins.DIFFERENT, rounds


def _recording(events: pd.DataFrame, dead: list[int], last_ns: int) -> Recording:
    """Leaves out the sends after the last infection, because the receivers may have stopped."""
    sent: dict[Datagram, list[int]] = defaultdict(list)
    read: dict[Datagram, list[int]] = defaultdict(list)
    late_ns = {}
    events = events.sort_values("time_ns")
    columns = ("event", "time_ns", "host", "peer", "type", "round", "value")
    for event, time_ns, host, peer, kind, k, value in zip(
        *(events[name].tolist() for name in columns), strict=True
    ):
        if event == "tick":
            late_ns[host, k] = value
        elif event == "send":
            sent[host, peer, kind, k].append(time_ns)
        elif event in ("receive", "duplicate"):
            read[peer, host, kind, k].append(time_ns)
    fates = {
        datagram: _fates(times, read[datagram])
        for datagram, times in sent.items()
        if times[0] <= last_ns
    }
    return Recording(dead, fates, late_ns)


def _fates(sent_ns: list[int], read_ns: list[int]) -> list[int | None]:
    """Pairs each receipt of equal datagrams with the nearest send."""
    fates: list[int | None] = [None] * len(sent_ns)
    for time_ns in read_ns[: len(sent_ns)]:
        unpaired = (place for place, fate in enumerate(fates) if fate is None)
        _, nearest = min((abs(time_ns - sent_ns[place]), place) for place in unpaired)
        fates[nearest] = time_ns
    return fates
