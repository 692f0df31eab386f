"""Decides which cells can be emulated in virtual time (`clock = "skip"`).

Only the agents' clock jumps, see `testbed.emulator.hosts.skipping_process`. So nothing else may
keep time during a run, and nothing but the seed may decide what happens to a datagram. Rates and
queue limits are left out; `testbed.runner.emulation.ignored_limits` checks that afterwards.
"""

from collections.abc import Iterable
from dataclasses import replace

from agents.large_messages import MAX_SMALL
from testbed import spelling
from testbed.errors import UsageError
from testbed.experiment.cells import Cell
from testbed.experiment.programs import catalog
from topologies.graph import PERFECT, Graph
from topologies.links import impairment_effects, ticket_draws

_STEPS = {
    *("kill", "restart", "leave", "drop", "forward", "clock", "flip"),
    *("cut", "join", "lossy", "clear", "down", "up"),
}
"""The steps of faults that hosts can do between two events."""


_LIMITS = ("rate_mbit", "queue_packets")
"""The fields of links that hosts can leave out."""


def uses_skip_clock(cell: Cell) -> bool:
    return cell.run.clock == "skip"


def replace_clock(cell: Cell, clock: str) -> Cell:
    return replace(cell, run=replace(cell.run, clock=clock))


def list_link_limits(cell: Cell) -> list[str]:
    """Returns the rate and queue limits that the cell's links have, named as the user wrote
    them."""
    return [
        spelling.spell_link_field(name, cell.parameters)
        for name in _LIMITS
        if any(getattr(link, name) for link in cell.graph().impairments())
    ]


def find_real_time_need(cell: Cell, *, without_limits: bool = False) -> str:
    """Returns the feature that keeps a cell from running with `clock = "skip"`, such as "a link
    with rate_mbit"; "" if none does. `without_limits` ignores rates and queue limits."""
    run, graph = cell.run, cell.graph()
    if need := find_protocol_need(cell.protocol_source, run.payload_bytes, graph):
        return need
    if run.agents == "process":
        return "agents = process"
    if not without_limits and list_link_limits(cell):
        return f"a link with {list_link_limits(cell)[0]}"
    if need := find_link_need(graph):
        return need
    plugin = catalog.load(cell.protocol_source)
    for fault in cell.faults:
        if fault.reroute_s is not None:
            return f"reroute_s in the fault `{fault}`"
        if not _STEPS.issuperset(fault.record.steps):
            return f"the fault `{fault}`"
        # The copies of a multicast have one ticket, so a seed that they share drops all of them.
        shares_seed = fault.router is not None or graph.nodes > ticket_draws.HOST_SEEDS
        if 0 < (fault.loss_ratio or 0) < 1 and shares_seed and plugin.protocol.GROUPS:
            hosts = f" at over {ticket_draws.HOST_SEEDS} hosts" if fault.router is None else ""
            return f"the IP multicast of {plugin.name} with the fault `{fault}`{hosts}"
    return ""


def has_link_limits(graph: Graph) -> bool:
    """Returns whether a link has a rate or a queue limit."""
    return any(getattr(link, name) for link in graph.impairments() for name in _LIMITS)


def explain_other_traffic(graph: Graph) -> str:
    """Returns why hosts must not run commands or open sockets in virtual time; "" if they may."""
    has_delays = impairment_effects.any_has_effect(graph.impairments(), "delays")
    if not (has_delays or has_link_limits(graph)):
        return ""
    return (
        'with clock="skip", delays and rates apply only to the gossip, so commands and sockets '
        'would get wrong results; use clock="real"'
    )


def find_link_need(graph: Graph) -> str:
    """Returns the feature of a network's links that needs real time; "" if none does. Rates and
    queue limits are not considered."""
    links = set(graph.impairments())
    for name in impairment_effects.FIELDS:
        if name in ticket_draws.SUPPORTED or name in _LIMITS:
            continue
        if any(getattr(link, name) != getattr(PERFECT, name) for link in links):
            return f"a link with {name}"
    return ""


def find_protocol_need(source: str, payload_bytes: int, graph: Graph) -> str:
    """Returns the feature of a protocol that needs real time on a network; "" if none does."""
    plugin = catalog.load(source)
    if catalog.find(source):
        return f"the program {plugin.name}"
    if payload_bytes > MAX_SMALL:
        return f"payload_bytes = {payload_bytes} (over {MAX_SMALL:,})"
    if plugin.protocol.GROUPS:
        multicast = f"the IP multicast of {plugin.name}"
        has_delays = impairment_effects.any_has_effect(graph.impairments(), "delays")
        if has_delays and not graph.follows_tree:
            return f"{multicast} with delays on a network with cycles"
        if graph.nodes > ticket_draws.HOST_SEEDS and any(h.receive.loss_ratio for h in graph.hosts):
            return f"{multicast} with loss at over {ticket_draws.HOST_SEEDS} hosts"
    return ""


def check_cells(cells: Iterable[Cell], *, pcap: bool = False) -> None:
    """Raises `UsageError` for a cell that has `clock = "skip"` but needs real time."""
    for cell in filter(uses_skip_clock, cells):
        if (
            why := spelling.spell_option("pcap", True)
            if pcap
            else find_real_time_need(cell, without_limits=True)
        ):
            raise UsageError(
                f"clock = skip: {why} needs real time; remove it, or write "
                f"{spelling.spell_setting('clock', 'real')}"
            )
