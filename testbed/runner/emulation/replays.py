"""Replays emulated runs in the simulator, and compares when each host received the multicast.

A replay gets the packet losses and delays that were recorded in the emulated run. The built-in
claim `twins`, which says that both engines agree, uses the result.

A run's `faulty` nodes were down or disconnected at the end. A host's *infection* is its first
receipt of the multicast.

Replays do not serve as a control variate to reduce the number of emulated runs. They copy the
kernel's losses, so a wrong loss ratio would go unnoticed. Differences from a replay are also rare
but large, so a small sample would give intervals that are too narrow.
"""

from collections import defaultdict
from collections.abc import Mapping, Sequence
from math import inf, nan

import pandas as pd

from agents import registry
from agents.large_messages import MAX_SMALL
from testbed.analysis.queries.conditions import (
    MEASUREMENT_EFFORT_SETTINGS,
    OBSERVATION_TIME_SETTINGS,
)
from testbed.claims.studies import twins
from testbed.experiment import Cell
from testbed.experiment.plan.run_records import RunRecord
from testbed.simulator.events.engine import Simulation
from testbed.simulator.events.replay import Datagram, Recording, replay
from testbed.simulator.events.unicast_paths import Network
from topologies.links import impairment_effects

MAX_REPLAYS_PER_CELL = 40
"""The maximum number of runs that are replayed for each cell."""
_SUPPORTED_SETTINGS = (
    *MEASUREMENT_EFFORT_SETTINGS,
    *OBSERVATION_TIME_SETTINGS,
    "round_s",
    "concurrent",
    "interval_s",
    "payload_bytes",
    "payloads",
    "congestion_control",
    "clock",
)
"""The settings of `[run]` that a replay reproduces, or that do not change the course of a run. The
`MEASUREMENT_EFFORT_SETTINGS` say how much is measured, and the `OBSERVATION_TIME_SETTINGS` say how
long a run is observed."""


def add_replay_columns(
    runs: pd.DataFrame, run_records: Sequence[RunRecord], events: pd.DataFrame
) -> pd.DataFrame:
    """Returns the table `runs` with two more columns: how each run compares with its replay
    (`replay`), and the replay's rounds to the last infection (`replay_rounds`)."""
    record_by_run = {record.start_command.run: record for record in run_records}
    events_by_run = events.groupby("run")
    results = {}
    for _, numbers in runs[~runs["voided"]].groupby("cell")["run"]:
        cell = record_by_run[numbers.iloc[0]].cell
        network = Network(cell.graph())
        if not _is_replayable(cell, network):
            continue
        for run in numbers.head(MAX_REPLAYS_PER_CELL):
            results[run] = _compare_with_replay(
                network, record_by_run[run], events_by_run.get_group(run)
            )
    verdicts, rounds = zip(*(results.get(run, ("", nan)) for run in runs["run"]), strict=True)
    return runs.assign(replay=verdicts, replay_rounds=rounds)


def _is_replayable(cell: Cell, network: Network) -> bool:
    """Returns whether a cell can be replayed. That requires that the seed determines everything
    except packet loss, lateness, and the hosts that are dead from the start."""
    run = cell.run
    has_only_loss = impairment_effects.make_support_test(*impairment_effects.LOSS, "corrupt_ratio")
    return (
        cell.protocol_source in twins.PROTOCOLS
        and cell.timing == "free"  # each host has its own periodic timer
        and run.payload_bytes <= MAX_SMALL  # the payload fits in one datagram
        and all(info.name in _SUPPORTED_SETTINGS for info in run._changed())
        and all(map(has_only_loss, network.graph.impairments()))
        and all(fault.kind == "kill" and 0 in (fault.at_s, fault.at_round) for fault in cell.faults)
        and not any(fault.for_s or fault.for_rounds for fault in cell.faults)
    )


def _compare_with_replay(
    network: Network, record: RunRecord, events: pd.DataFrame
) -> tuple[str, float]:
    """Replays a run in the simulator. Returns "same", "late" (the infection times agree only with
    the hosts' recorded lateness) or "different", and the replay's rounds to the last infection."""
    start_command, deliveries = record.start_command, events[events["event"] == "deliver"]
    emulated_times_ns = dict(zip(deliveries["host"], deliveries["time_ns"], strict=True))
    round_ns, last_ns = start_command.round_s * 1e9, max(emulated_times_ns.values())
    is_complete = len(emulated_times_ns) + len(record.faulty) == network.nodes
    if not is_complete:  # compare until a round before the end, when all agents were still running
        last_ns = max(last_ns, int(events["time_ns"].max() - round_ns))
    recording = _make_recording(events, sorted(record.faulty), last_ns)
    until_ns = int(last_ns + record.cell.run.horizon_rounds * round_ns)

    def replay_infections(lateness: bool) -> dict[int, int]:
        simulation = Simulation(
            network,
            registry.load(start_command.protocol),
            start_command.options,
            seed=start_command.seed,
            round_s=start_command.round_s,
            sources=start_command.sources,
        )
        return replay(simulation, recording, until_ns, lateness=lateness)

    def matches_emulation(times: Mapping[int, int]) -> bool:
        max_difference_ns = max(
            abs(times.get(host, inf) - time_ns) for host, time_ns in emulated_times_ns.items()
        )
        has_extra_infection = any(
            times[host] <= last_ns for host in times.keys() - emulated_times_ns
        )
        # `SAME_ROUNDS` is the tolerance for equal times, as a fraction of a round.
        return not has_extra_infection and bool(max_difference_ns <= twins.SAME_ROUNDS * round_ns)

    replayed = replay_infections(lateness=False)
    rounds = max(replayed.values()) / round_ns
    if matches_emulation(replayed):
        return twins.SAME, rounds
    if matches_emulation(replay_infections(lateness=True)):
        return twins.LATE, rounds
    return twins.DIFFERENT, rounds


def _make_recording(events: pd.DataFrame, dead: list[int], last_ns: int) -> Recording:
    """Extracts what a replay needs: when each datagram arrived, and how late each round began.
    Sends after `last_ns` are left out, because their receivers may have stopped."""
    sent: dict[Datagram, list[int]] = defaultdict(list)
    received: dict[Datagram, list[int]] = defaultdict(list)
    late_ns = {}
    events = events.sort_values("time_ns")
    columns = ("event", "time_ns", "host", "peer", "type", "round", "value")
    for event, time_ns, host, peer, kind, round_number, value in zip(
        *(events[name].tolist() for name in columns), strict=True
    ):
        if event == "tick":  # the start of a round, whose value is the timer's lateness
            late_ns[host, round_number] = value
        elif event == "send":
            sent[host, peer, kind, round_number].append(time_ns)
        elif event in ("receive", "duplicate"):
            received[peer, host, kind, round_number].append(time_ns)
    arrivals = {
        datagram: _match_receipts_to_sends(times, received[datagram])
        for datagram, times in sent.items()
        if times[0] <= last_ns
    }
    return Recording(dead, arrivals, late_ns)


def _match_receipts_to_sends(sent_ns: list[int], received_ns: list[int]) -> list[int | None]:
    """Returns the time at which each of several equal datagrams was received; None if it was lost.
    Each receipt is paired with the nearest unpaired send."""
    arrivals_ns: list[int | None] = [None] * len(sent_ns)
    for time_ns in received_ns[: len(sent_ns)]:
        unpaired = (index for index, arrival_ns in enumerate(arrivals_ns) if arrival_ns is None)
        _, nearest = min((abs(time_ns - sent_ns[index]), index) for index in unpaired)
        arrivals_ns[nearest] = time_ns
    return arrivals_ns
