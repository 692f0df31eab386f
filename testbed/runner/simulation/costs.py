"""Estimates the time and the memory that the event engine needs for a cell."""

from collections.abc import Sequence

from agents import large_messages
from testbed import control_groups
from testbed.experiment import Cell
from testbed.experiment.plan import saturation
from testbed.experiment.plan.run_records import compute_concurrency, warm_up_s
from testbed.simulator.events.queues import TRAINS, keeps_trains
from testbed.simulator.memory_limit import check_memory, check_setting

HOST_BYTES = 6_000
"""Memory for a node with its protocol object. Push takes about 4,700 bytes
(benchmarks/events.py); other protocols take more."""

EVENT_BYTES = 130
"""Memory for an event, in its record and in the table."""

RUN_BYTES = 1_000
"""Memory for a run's row in the tables, which have over 100 columns of 8 bytes."""

_STEP_BYTES = 300
"""Memory for a train of packets that waits in a queue."""

_CONNECTION_STEPS = 12
"""A TCP connection takes as much memory as so many waiting packets."""

_COPIES = 5
"""Copies of a multicast that a typical node sends: gossipsub's, with a mesh of 6."""

TYPICAL_ROUNDS = 12
"""Rounds of a typical dissemination, to estimate its time and memory."""

EVENT_S = 1e-5
"""The time of an event, for the progress bar and to divide the work."""

SETUP_S = 3e-3
"""The time of a run apart from its events, on the machine on which an event takes `EVENT_S`."""

PART_EVENTS = 500_000
"""So many events are written to the disk at a time. With their tables they take 100 MB."""


def plan_saturated_runs(cell: Cell) -> tuple[int, int]:
    """Returns the number of runs of a saturated cell, and the rounds of each."""
    return saturation.plan_runs(cell, compute_concurrency(cell, cell.run.planned_round_s))


def count_runs(cell: Cell) -> int:
    if cell.run.kind != "saturated":
        return cell.run.repeats
    return plan_saturated_runs(cell)[0]


def expected_events(cell: Cell) -> float:
    """Estimates the number of events in a cell: each round, and the send and the receipt of each
    datagram."""
    a_round = cell.nodes * (1 + 2 * int(cell.options.get("fan_out", 1)))
    if cell.run.kind == "saturated":
        runs, periods = plan_saturated_runs(cell)
        return a_round * runs * (periods + cell.run.warmup_rounds)
    if cell.run.kind == "stream":
        run, round_s = cell.run, cell.run.planned_round_s
        rounds = (warm_up_s(cell) + run.sending_s()) / round_s
        rounds += min(TYPICAL_ROUNDS, run.horizon_rounds)
        multicasts = run.senders(cell.nodes) * run.messages
        return run.repeats * (a_round * rounds + 2 * cell.nodes * multicasts)
    return a_round * cell.run.repeats * min(TYPICAL_ROUNDS, cell.run.horizon_rounds)


def _estimate_queued_per_node(cell: Cell) -> int:
    """Estimates how many packets, or trains of packets, a node queues for one multicast."""
    packets = large_messages.packets(large_messages.wire_bytes(cell.run.payload_bytes))
    if cell.run.transport == "tcp":
        return _COPIES * packets + min(cell.nodes, 2 * TYPICAL_ROUNDS) * _CONNECTION_STEPS
    if packets == 1:
        return 0
    split = not all(map(keeps_trains, cell.graph().impairments()))
    return _COPIES * (packets if split else min(packets, TRAINS))


def expected_s(cell: Cell) -> float:
    """Estimates how many seconds a cell takes to simulate, for the progress bar."""
    multicasts = count_runs(cell) * cell.run.messages
    steps_each = 10 if cell.run.transport == "tcp" else 3  # a segment has an ACK, too
    steps = steps_each * multicasts * cell.nodes * _estimate_queued_per_node(cell)
    return (expected_events(cell) + steps) * EVENT_S


def fitting_processes(cells: Sequence[Cell]) -> int:
    """Returns how many processes that simulate these cells fit into half of the free memory. The
    other half is a reserve for larger protocols and for results that wait to be written."""
    nodes = max(
        cell.nodes * (HOST_BYTES + _STEP_BYTES * _estimate_queued_per_node(cell)) for cell in cells
    )
    events = PART_EVENTS + max(expected_events(cell) / count_runs(cell) for cell in cells)
    return control_groups.free_bytes() // 2 // int(nodes + events * EVENT_BYTES)


def check_length(cells: Sequence[Cell], *, thin: bool = False) -> None:
    """Raises `UsageError` if the results of any engine would not fit into memory, and the largest
    of the settings that they grow with is not `nodes`. `thin` results have no events."""
    factors = []
    for cell in cells:
        run = cell.run
        factors += [(cell.nodes, "nodes"), (run.repeats, "repeats"), (run.messages, "messages")]
        if run.kind == "saturated":
            factors += [(run.rounds, "rounds"), (run.warmup_rounds, "warmup_rounds")]
    value, name = max(factors)
    if name != "nodes":
        events = 0 if thin else sum(map(expected_events, cells))
        check_setting(name, value, sum(map(count_runs, cells)) * RUN_BYTES + events * EVENT_BYTES)


def check_size(cells: Sequence[Cell], *, thin: bool = False) -> None:
    """Raises `UsageError` if there is not enough memory for the runs or the nodes, and names the
    size that fits."""
    check_length(cells, thin=thin)
    events = sum(map(expected_events, cells))
    if thin:
        events = max(PART_EVENTS, *(expected_events(cell) / count_runs(cell) for cell in cells))
    nodes = max(cell.nodes for cell in cells)
    queued_bytes = _STEP_BYTES * max(map(_estimate_queued_per_node, cells))
    check_memory(nodes, HOST_BYTES + queued_bytes + int(events * EVENT_BYTES / nodes))
