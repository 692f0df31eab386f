"""How many live runs take place at once, and which are repeated because the machine was busy.

The rules are those of experiments, in `testbed.runner.emulation.late_runs`. Departure: the round
keeps the length that the user has chosen.
"""

import math
from collections.abc import Sequence

import numpy as np
import pandas as pd

from agents.large_messages import MAX_SMALL
from testbed.experiment.plan import link_state, void_reasons
from testbed.experiment.plan.orders import Order
from testbed.experiment.settings import RunSettings
from testbed.live.saving.measurement import Measurement
from testbed.records import collector
from testbed.records.fidelity import health
from testbed.runner.emulation import late_runs
from topologies.formats.wiring import abbreviate_distinct_names
from topologies.graph import Graph
from topologies.links import impairment_effects

_MOST_AT_ONCE = 10
"""Rumors that start together delay each other's start, and each adds to a reading of counters."""
_PART_ROUNDS = 20
"""A part of a count has at most so many rounds, if they take longer than `PART_S`."""


def describe_shared_state(order: Order, graph: Graph) -> str:
    """Returns a phrase for the state by which simultaneous rumors change each other's result; empty
    if there is none."""
    if order.payload_bytes > MAX_SMALL:
        return "the hosts' queues for large messages"
    ways = [*graph.impairments()]
    ample = all((way.rate_mbit or math.inf) >= link_state.AMPLE_MBIT for way in ways)
    names = impairment_effects.list_used_fields(ways, *impairment_effects.STATE)
    states = [link_state.STATES[name] for name in names if not (ample and name == "rate_mbit")]
    return f"the links' {abbreviate_distinct_names(states)}" if states else ""


def choose_concurrency(order: Order, graph: Graph, datagram_cost: int) -> int:
    """Returns how many rumors all hosts can gossip within an experiment's default
    `datagrams_per_s`. `datagram_cost` is that of the links' shaper."""
    if describe_shared_state(order, graph):
        return 1
    a_second = graph.nodes * max(1, int(order.options.get("fan_out", 1))) / order.round_s
    return max(1, min(_MOST_AT_ONCE, int(RunSettings().datagrams_per_s / datagram_cost / a_second)))


def split_rounds(rounds: float, round_s: float) -> list[float]:
    """Divides a count of the load into parts, and returns the rounds of each. All but the last are
    whole numbers, because synchronous hosts send in bursts."""
    count = math.ceil(rounds / max(int(late_runs.PART_S / round_s), _PART_ROUNDS))
    return [*map(float, np.diff([*(rounds * part // count for part in range(count)), rounds]))]


def _tabulate_runs(runs: Sequence[Measurement]) -> tuple[pd.DataFrame, pd.DataFrame]:
    """Returns a table of the runs, with late ones voided as a save would, and their events."""
    table = pd.DataFrame(
        {
            "run": each.order.run,
            "kind": each.settings.kind,
            "round_s": each.order.round_s,
            "start_ns": each.start_ns,
            "stop_ns": each.stop_ns,
            "reasons": "; ".join(each.reasons),
            "causes": void_reasons.join_causes(map(void_reasons.get_cause, each.reasons)),
        }
        for each in runs
    )
    records, hosts, _ = collector.join_pieces(piece for each in runs for piece in each.records)
    events = collector.make_events(records, hosts, table.set_index("run")["start_ns"])
    return health.void_runs(table, events), events


def select_runs_to_repeat(runs: Sequence[Measurement], attempt: int) -> set[int]:
    """Returns the numbers of the runs that an experiment would repeat after this attempt. The first
    attempt is 0."""
    table, events = _tabulate_runs(runs)
    if not late_runs.needs_repeat(table, attempt):
        return set()
    return late_runs.select_disturbed(table, events)
