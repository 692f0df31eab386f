"""Warns about settings that have no effect, or an unexpected one.

The loader calls these checks once it has made the cells. None of them refuses an experiment.
"""

import itertools
import re
import warnings
from collections import Counter
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from dataclasses import replace
from typing import Any

from agents.large_messages import packets, wire_bytes
from testbed import spelling
from testbed.errors import Notice
from testbed.experiment.cells import Cell, build_graph
from testbed.experiment.experiment_file import DEFAULT, Document, describe_options
from testbed.experiment.plan import saturation
from testbed.experiment.programs import catalog as programs
from topologies.graph import Graph, GraphError, Link
from topologies.model.core_setting import has_only_router_names
from topologies.parameters.setting_names import impairs_level


def _warn(text: str) -> None:
    warnings.warn(f"warning: {text}", Notice, stacklevel=3)


def warn_of_namesakes(document: Document, file_options: Mapping[str, Mapping[str, Any]]) -> None:
    """Warns if a user's protocol, such as ./push.py, has replaced one of the same name, and so
    misses the options that the experiment sets for that name. `file_options` are the file's tables,
    by protocol."""
    sources = document.names("protocol")
    for replaced, options in file_options.items():
        if replaced in (DEFAULT, *sources) or not (unset := options.keys() - document.chosen):
            continue
        name = programs.load(replaced).name
        for source in (each for each in sources if programs.load(each).name == name):
            lacking = unset - document.protocol.get(source, {}).keys()
            if lost := [o.name for o in describe_options("protocol", source) if o.name in lacking]:
                example = f"protocol.{name}.{lost[0]}=VALUE"
                _warn(
                    f"{document.name} sets {', '.join(lost)} for {replaced}, but not for "
                    f"{source}, although the results call both {name}; set the values explicitly, "
                    "as in "
                    + spelling.choose_spelling(f"--set {example}", f'settings=["{example}"]')
                )


def _ignores_interval(cell: Cell) -> bool:
    """Returns whether `interval_s` has no effect on a cell, because each source sends only one
    multicast. The exception is an external program's stream, whose sources take turns within the
    interval."""
    sources_take_turns = cell.run.kind == "stream" and programs.find(cell.protocol_source)
    return cell.run.messages == 1 and not sources_take_turns


_OPTIONAL_TIME_SETTINGS: tuple[tuple[str, str, Callable[[Cell], bool]], ...] = (
    (
        "interval_s",
        'a source sends one multicast; set kind = "stream" and messages for more',
        _ignores_interval,
    ),
    ("warmup_rounds", "its runs are not saturated", lambda cell: cell.run.kind != "saturated"),
    ("linger_rounds", "its runs are saturated", lambda cell: cell.run.kind == "saturated"),
)
"""The time settings that only some kinds of runs use. Each row has the setting's name, the
explanation for the warning, and a function that says whether a cell ignores the setting."""


def warn_of_unused_times(
    experiment_name: str, cells: Sequence[Cell], user_settings: Mapping[str, Any]
) -> None:
    """Warns of time settings that the user gave and no cell uses. The engines `rounds` and `counts`
    have their own check, in `engine_support`."""
    for key, reason, is_unused in _OPTIONAL_TIME_SETTINGS:
        if user_settings.get(key) and all(map(is_unused, cells)):
            _warn(f"{key} is ignored in {experiment_name}, because {reason}")


def warn_of_unused_run_settings(
    name: str, cells: Sequence[Cell], user_settings: Mapping[str, Any]
) -> None:
    """Warns of the user's settings in `[run]` that no cell uses.

    Settings of multicasts are unused if there are no multicasts. A horizon is unused if
    `duration_s` sets the length. Only saturated runs use `rounds`.
    """
    for key in ("payload_bytes", "payloads", "interval_s", "sources"):
        if key in user_settings and not any(cell.run.messages for cell in cells):
            _warn(f"{key} is ignored in {name}, because messages = 0")
    for key in ("horizon_rounds", "max_horizon_rounds", "linger_rounds"):
        if key in user_settings and all(cell.run.duration_s for cell in cells):
            _warn(f"{key} is ignored in {name}, because duration_s sets the length")
    saturated = [cell for cell in cells if cell.run.kind == "saturated"]
    if not saturated and isinstance(rounds := user_settings.get("rounds"), int | list):
        option = spelling.choose_spelling("--repeats N", "repeats=N")
        reason = f"its runs are not saturated; give {option} or set horizon_rounds"
        _warn(f"rounds = {rounds} is ignored in {name}, because {reason}")
    few = (cell for cell in saturated if cell.run.rounds < cell.run.repeats)
    short = next((cell.run for cell in few if saturation.is_steady(cell)), None)
    if short and "rounds" in user_settings:
        _warn(
            f"rounds is raised from {short.rounds} to {short.repeats}, because each run needs at "
            "least one round"
        )


_IMPAIRMENT_PARAMETERS = (
    *("link_loss_ratio", "access_delay_ms", "core_delay_ms"),
    *("access", "access_up", "core", "core_up", "links", "host_classes"),
)
"""The parameters that impair links. Each has no effect at 0 or ""."""
_ZEROS = re.compile(r"\w+=0(,\w+=0)*")
"""An impairment that asks for nothing, as at the first point of a sweep."""


def warn_of_unused_impairments(cells: Sequence[Cell], topologies: Mapping[str, str]) -> None:
    """Warns of each parameter for loss, delay or rate that is set, but changes no link in any
    cell. `topologies` has the name that cells give each topology, by its source."""
    parameters = (pair for cell in cells for pair in cell.parameters.items())
    levels = sorted({name for name, value in parameters if impairs_level(name, value)})
    for topology, key in itertools.product(topologies, (*_IMPAIRMENT_PARAMETERS, *levels)):
        impaired_cells = [
            cell
            for cell in sorted(cells, key=lambda cell: cell.nodes)
            if cell.topology == topologies[topology] and cell.parameters.get(key)
        ]
        if key in levels:
            impaired_cells = [c for c in impaired_cells if impairs_level(key, c.parameters[key])]
        if key == "core":
            impaired_cells = [
                cell for cell in impaired_cells if not has_only_router_names(cell.parameters[key])
            ]
        # A Topo of Mininet lacks `core_up`, and may have its own parameters of these names.
        is_for_topos = key in ("links", *levels)
        if not impaired_cells or not (is_for_topos or "core_up" in impaired_cells[0].parameters):
            continue
        for value in dict.fromkeys(str(cell.parameters[key]) for cell in impaired_cells):
            _warn_of_repeated_field(key, value)
        if all(_ZEROS.fullmatch(str(cell.parameters[key])) for cell in impaired_cells):
            continue
        if not any(_changes_network(topology, cell, key) for cell in impaired_cells):
            _warn(
                f"{key} = {impaired_cells[0].parameters[key]!r}: has no effect on any link "
                f"between the hosts of {impaired_cells[0].topology}; either another setting "
                "overrides it, or it matches no link; remove it, or name the links in `links`"
            )


def _warn_of_repeated_field(key: str, value: str) -> None:
    """Warns if an impairment sets a field twice, as in `delay_ms=1,delay_ms=5`. The user probably
    wanted a cell for each value, but this comma separates the fields of a single impairment."""
    if repetition := re.search(r"\b(\w+) *=[^;]*, *\1 *=[^,;]*", value):
        field_name = repetition[1]
        head, tail = value[: repetition.start()], value[repetition.end() :]
        assignments = re.split(rf", *(?={field_name} *=)", repetition[0])
        suggested_values = ",".join(f'"{head}{assignment}{tail}"' for assignment in assignments)
        option = spelling.choose_spelling(
            f"--set '{key}=[{suggested_values}]'", f"{key}=[{suggested_values}]"
        )
        _warn(
            f"{key} = {value!r}: sets {field_name} more than once, and only {assignments[-1]} is "
            f"used; to run each value separately, give a list: {option}"
        )


def _changes_network(topology: str, cell: Cell, key: str) -> bool:
    """Returns whether the network of a cell would differ for its hosts without the parameter
    `key`."""
    parameters = {**cell.parameters, key: type(cell.parameters[key])()}
    try:
        graph_without = build_graph(
            topology, cell.nodes, cell.loss_ratio, (*sorted(parameters.items()),)
        )
    except GraphError:  # another parameter depends on this one
        return True
    graph = cell.graph()
    if _list_usable_links(graph_without) != _list_usable_links(graph):
        return True
    return replace(graph_without, links=graph.links) != graph


def _list_usable_links(graph: Graph) -> list[Link]:
    """Returns the links that a packet between hosts can take, at least after a fault: all except
    dead ends, such as the link above the router of a single subnet."""
    links, with_hosts = [*graph.links], {subnet.router for subnet in graph.subnets}
    while True:
        degrees = Counter(end for link in links for end in (link.upper, link.lower))
        dead_ends = {router for router, degree in degrees.items() if degree == 1} - with_hosts
        if not dead_ends:
            return links
        links = [link for link in links if dead_ends.isdisjoint((link.upper, link.lower))]


def warn_of_group_messages(cells: Sequence[Cell]) -> None:
    """Warns that a protocol's messages to a group remain datagrams with `transport = "tcp"`."""
    sources = {
        cell.protocol: cell.protocol_source
        for cell in cells
        if cell.run.transport == "tcp" and not programs.find(cell.protocol_source)
    }
    for name, source in sources.items():
        if programs.load(source).protocol.GROUPS:
            _warn(
                f'protocol {name}: with transport = "tcp", messages to a group are still sent '
                "as datagrams"
            )


def warn_of_large_payloads(cells: Sequence[Cell]) -> None:
    """Warns if a protocol's message takes several packets that may be lost and are not resent. Each
    kind of warning appears once, for the last cell to which it applies."""
    for text in dict(
        surprise for cell in cells for surprise in _describe_payload_risks(cell)
    ).values():
        _warn(text)


def _describe_payload_risks(cell: Cell) -> Iterator[tuple[str, str]]:
    """Yields the kind and the text of each warning about a payload that takes several packets."""
    run = cell.run
    number = packets(wire_bytes(run.payload_bytes))
    if number == 1 or not run.messages or programs.find(cell.protocol_source):
        return
    if programs.load(cell.protocol_source).protocol.GROUPS:
        remedy = ""  # TCP carries no message to a group
    elif run.transport == "tcp":
        return
    else:
        remedy = "; to resend lost packets, simulate with transport = tcp"
    ways = cell.graph().impairments()
    large = (
        f"payload_bytes = {run.payload_bytes} takes {number:,} packets, which are not retransmitted"
    )
    if loss := max(cell.losses(), default=0):
        lost = f"up to {100 * (1 - (1 - loss) ** number):.3g}% of these messages"
        by_fault = loss in (fault.loss_ratio for fault in cell.faults)
        cause = f"a {'fault' if by_fault else 'link'} that loses {100 * loss:.3g}% of the packets"
        yield "loss", f"{large}: {cause} loses {lost}{remedy}"
    if (limit := min(impairment.queue_packets or number for impairment in ways)) < number:
        overflow = f"one message can overflow queue_packets = {limit}"
        yield "limit", f"{large}: {overflow}; raise the limit{remedy}"


def warn_of_moved_nodes(cell: Cell, graph: Graph) -> None:
    """Warns if a cell's faults or overlay name nodes that were renumbered to form the network's
    groups."""
    if not graph.ungrouped_nodes:
        return
    for fault in cell.faults:
        lists = (each for each in (fault.nodes, *(fault.sets or ())) if isinstance(each, tuple))
        _warn_if_moved(f"fault {fault}", (node for nodes in lists for node in nodes), graph)
    if cell.overlay:
        _warn_if_moved(f"overlay {cell.run.overlay}", range(graph.nodes), graph)


def _warn_if_moved(user: str, nodes: Iterable[int], graph: Graph) -> None:
    def name_node(node: int) -> str:
        return f"{graph.hosts[node].name} at {graph.router_of(graph.hosts[node]).title}"

    if moved := [node for node in nodes if graph.ungrouped_nodes[node] != node]:
        node, now = moved[0], graph.ungrouped_nodes.index(moved[0])
        others = f"; {len(moved) - 1} more of its nodes are renumbered" if len(moved) > 1 else ""
        _warn(
            f"{user}: grouping renumbers the nodes of {graph.name}. Node {node} is "
            f"{name_node(node)}, and {name_node(now)} is node {now}{others}. To keep the original "
            f"numbering, use {spelling.spell_setting('grouping', 'subnets')}"
        )
