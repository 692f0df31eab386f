"""Decides how many live runs may be concurrent, and which to repeat because the machine was busy.

The rules are those of experiments, in `testbed.runner.emulation.late_runs`, except that a repeat
keeps the round length that the user has chosen.
"""

import math
from collections.abc import Sequence

import numpy as np
import pandas as pd

from agents.large_messages import MAX_SMALL
from testbed.experiment.plan import link_state, void_reasons
from testbed.experiment.plan.start_command import StartCommand
from testbed.experiment.settings import RunSettings
from testbed.live.saving.measurement import Measurement
from testbed.records.events import join_trace_chunks, make_events
from testbed.records.fidelity import health
from testbed.runner.emulation import late_runs
from topologies.formats.wiring import abbreviate_distinct_names
from topologies.graph import Graph
from topologies.links import impairment_effects

_MAX_CONCURRENT_RUMORS = 10
"""Rumors that start together delay each other's start, and each makes the counters slower to
read."""
_INTERVAL_ROUNDS = 20
"""An interval of a load measurement lasts at most this many rounds or `late_runs.LOAD_INTERVAL_S`
seconds, whichever is longer."""


def describe_shared_state(start_command: StartCommand, graph: Graph) -> str:
    """Returns a phrase for the state, such as queues, through which concurrent rumors affect each
    other's results. Empty if there is none."""
    if start_command.payload_bytes > MAX_SMALL:
        return "the hosts' queues for large messages"
    impairments = [*graph.impairments()]
    # At `MIN_SHARED_LINK_RATE_MBIT` or more, the queue of a rate limit is negligible.
    is_fast = all(
        (each.rate_mbit or math.inf) >= link_state.MIN_SHARED_LINK_RATE_MBIT for each in impairments
    )
    # Find the impairments in use that keep state between packets, such as loss bursts.
    names = impairment_effects.list_used_fields(impairments, *impairment_effects.STATE)
    states = [
        link_state.STATEFUL_FIELDS[name] for name in names if not (is_fast and name == "rate_mbit")
    ]
    return f"the links' {abbreviate_distinct_names(states)}" if states else ""


def choose_concurrency(start_command: StartCommand, graph: Graph, datagram_cost: int) -> int:
    """Returns how many rumors can spread at once without exceeding an experiment's default sending
    rate. `datagram_cost` is the factor by which emulating loss and delay raises the CPU time per
    datagram."""
    if describe_shared_state(start_command, graph):
        return 1
    rumor_datagrams_per_s = (
        graph.nodes * max(1, int(start_command.options.get("fan_out", 1))) / start_command.round_s
    )
    affordable = int(RunSettings().datagrams_per_s / datagram_cost / rumor_datagrams_per_s)
    return max(1, min(_MAX_CONCURRENT_RUMORS, affordable))


def split_rounds(rounds: float, round_s: float) -> list[float]:
    """Divides a load measurement into intervals, and returns the rounds of each. All but the last
    are whole numbers: hosts with synchronized timers send in one burst per round, so a partial
    round would bias the load."""
    count = math.ceil(rounds / max(int(late_runs.LOAD_INTERVAL_S / round_s), _INTERVAL_ROUNDS))
    starts = [rounds * index // count for index in range(count)]
    return [*map(float, np.diff([*starts, rounds]))]


def _tabulate_runs(runs: Sequence[Measurement]) -> tuple[pd.DataFrame, pd.DataFrame]:
    """Returns a table of the runs, in which late runs are marked as void, and their events."""
    table = pd.DataFrame(
        {
            "run": each.start_command.run,
            "kind": each.settings.kind,
            "round_s": each.start_command.round_s,
            "start_ns": each.start_ns,
            "stop_ns": each.stop_ns,
            **void_reasons.make_columns(each.void_reasons),
        }
        for each in runs
    )
    records, hosts, _ = join_trace_chunks(piece for each in runs for piece in each.records)
    events = make_events(records, hosts, table.set_index("run")["start_ns"])
    return health.void_runs(table, events), events


def select_runs_to_repeat(runs: Sequence[Measurement], attempt: int) -> set[int]:
    """Returns the numbers of the runs that an experiment would repeat after this attempt. The first
    attempt is 0."""
    table, events = _tabulate_runs(runs)
    if not late_runs.needs_repeat(table, attempt):
        return set()
    return late_runs.select_disturbed(table, events)
