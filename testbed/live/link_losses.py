"""Reports the configured and measured loss of a running network's links, and queue overflows.

A shaper applies impairments through a backend, such as netem. A network from one of the testbed's
topologies has one shaper, and a *port* for each direction of a link. In a network that Mininet has
built, each link has a `Cable` with its own shaper and two sides, one for each direction.
"""

from collections import Counter, defaultdict
from collections.abc import Callable, Collection, Iterator
from typing import Any, NamedTuple

import pandas as pd

from testbed.emulator.shaping.netem import Netem
from testbed.live import user_netems
from testbed.live.impairments import Direction, LinkImpairments, get_direction
from testbed.live.layout import natural_sort_key
from topologies.formats.wiring import abbreviate_distinct_names
from topologies.links.impairments import Impairment

_COLUMNS = {
    "sender": "str",
    "receiver": "str",
    "links": "int64",
    "offered": "Int64",
    "dropped": "Int64",
    "measured_ratio": "float64",
    "configured_ratio": "float64",
    "includes_overflows": "bool",
}


class DirectionLoss(NamedTuple):
    """The configured loss of one direction of a link, and its packet counts."""

    sender: str
    receiver: str
    loss_ratio: float
    backend: str
    counts: tuple[int, int] | None
    """The packets (dropped, offered); None if the backend has no count."""


def tabulate_losses(
    links: LinkImpairments, map_subnet_hosts: Callable[[], dict[str, list[Any]]]
) -> pd.DataFrame:
    """Returns the table of `Network.link_losses`. `map_subnet_hosts` returns the hosts of each
    subnet. It may be slow, so it is called only if some link has loss."""
    lossy = [*_list_lossy_directions(links)]
    subnet_of: dict[str, str] = {}
    if lossy:
        for subnet, hosts in map_subnet_hosts().items():
            for host in hosts:
                subnet_of.setdefault(host.name, subnet)
    groups: defaultdict[tuple[Any, ...], list[DirectionLoss]] = defaultdict(list)
    for each in lossy:
        ends = [each.sender, each.receiver]
        joins_two_hosts = each.sender in subnet_of and each.receiver in subnet_of
        if not joins_two_hosts:
            ends = [f"{subnet_of[name]} hosts" if name in subnet_of else name for name in ends]
        groups[*ends, each.loss_ratio, each.backend == "netem", each.counts is None].append(each)
    rows = []
    for (sender, receiver, ratio, is_netem, _), group in groups.items():
        if len(group) == 1:
            sender, receiver = group[0].sender, group[0].receiver
        counts = [each.counts for each in group if each.counts is not None]
        dropped = offered = None
        if counts:
            dropped, offered = map(sum, zip(*counts, strict=True))
        measured = dropped / offered if dropped is not None and offered else None
        rows.append((sender, receiver, len(group), offered, dropped, measured, ratio, is_netem))
    rows.sort(key=lambda row: (natural_sort_key(row[0]), natural_sort_key(row[1])))
    return pd.DataFrame(rows, columns=[*_COLUMNS]).astype(_COLUMNS)


def _list_lossy_directions(links: LinkImpairments) -> Iterator[DirectionLoss]:
    """Yields the directions with loss, whether the testbed or a user's `tc` command has set it."""
    user_losses = user_netems.read_losses(links)
    for sender, receiver, ratio in user_losses.queues:
        # netem stores the ratio in 32 bits, so further digits are rounding errors.
        yield DirectionLoss(sender, receiver, round(ratio, 9), "netem", None)
    for each in list_shaped_directions(links):
        # Skip a direction if the user's `tc` command has replaced the testbed's queue.
        if (each.sender, each.receiver) not in user_losses.replaced:
            yield each


def list_shaped_directions(links: LinkImpairments) -> Iterator[DirectionLoss]:
    """Yields the directions of links for which the testbed has set a loss."""
    yield from _list_port_directions(links, lambda impairment: impairment.loss_ratio > 0)
    for direction, cable, side in links.list_cable_sides():
        impairment = cable.impairment(side)
        if impairment.loss_ratio:
            counts = cable.measure_sides()[side]
            yield _make_direction_loss(direction, impairment, cable.shaping.backend, counts)


def _list_port_directions(
    links: LinkImpairments, is_selected: Callable[[Impairment], bool]
) -> Iterator[DirectionLoss]:
    """Yields the direction of each port whose impairment satisfies `is_selected`."""
    shaper = links.net.shaping
    if shaper is None:
        return
    all_ports = links.select_ports()
    ports = {key: port for key, port in all_ports.items() if is_selected(port.impairment)}
    counts = shaper.measure_loss() if ports else {}
    for key, port in ports.items():
        direction = get_direction(port)
        yield _make_direction_loss(direction, port.impairment, shaper.backend, counts.get(key))


def _make_direction_loss(
    direction: Direction, impairment: Impairment, backend: str, counts: tuple[int, int] | None
) -> DirectionLoss:
    if impairment.duplicate_ratio:
        counts = None  # no backend counts the loss of a duplicated packet, as one copy survives
    return DirectionLoss(*direction, impairment.loss_ratio, backend, counts)


def describe_drops(
    links: LinkImpairments, table: pd.DataFrame, nodes: Collection[str]
) -> list[str]:
    """Returns the lines that the prompt prints about the loss and queue overflows of the links at
    these nodes, or of all links if `nodes` is empty. `table` comes from `tabulate_losses`."""
    if nodes:
        table = table[table["sender"].isin(nodes) | table["receiver"].isin(nodes)]
    lines = [] if table.empty else [_format_losses(table)]
    overflows = []
    for ends, packets in _count_overflows(links).most_common():
        if packets and (not nodes or {*ends} & {*nodes}):
            overflows.append(f"{packets:,} on {'->'.join(ends)}")
    if overflows:
        listed = abbreviate_distinct_names(overflows)
        lines.append(f"queue overflows, in packets since each queue was created: {listed}")
    return lines


def _count_overflows(links: LinkImpairments) -> Counter[Direction]:
    """Returns the number of packets that are known to have been dropped by full queues.

    netem has one counter for overflows and configured losses, including those of its earlier
    settings, and its parent queue counts them again. So netem's drops count as overflows only if
    the testbed knows that no loss was configured while they were counted.
    """
    overflows: Counter[Direction] = Counter()
    for direction, counts in links.read_counts():
        overflows[direction] += counts.full  # packets dropped by a full queue
    for direction, queues in user_netems.list_queues(links.net):
        if all(queue.kind != Netem.name for queue in queues):
            overflows[direction] += sum(queue.dropped for queue in queues if queue.is_root)
    if links.net.shaping and links.net.shaping.backend == Netem.name:
        altered = links.list_altered_directions()  # changed by a user's `tc` command
        for each in _list_port_directions(links, lambda impairment: not impairment.loss_ratio):
            if each.counts and (each.sender, each.receiver) not in altered:
                overflows[each.sender, each.receiver] += each.counts[0]
    return overflows


def _format_losses(table: pd.DataFrame) -> str:
    rows = {}
    for index, row in enumerate(table.to_dict("records")):
        cells = ["no count", "no count", "-"]
        if not pd.isna(row["offered"]):
            measured = f"{100 * row['measured_ratio']:.3g}%" if row["offered"] else "-"
            cells = [str(row["offered"]), str(row["dropped"]), measured]
        ratio = row["configured_ratio"]
        rows[index] = [row["links"], *cells, "unknown" if pd.isna(ratio) else f"{100 * ratio:.4g}%"]
    headings = ["links", "packets", "dropped", "measured", "configured"]
    shown = pd.DataFrame.from_dict(rows, orient="index", columns=headings)
    shown.index = pd.Index(table["sender"] + " -> " + table["receiver"])
    lines = ["loss of all traffic, since each link was last changed:", shown.to_string()]
    if table["offered"].isna().any():
        lines.append("a link has no count if it duplicates packets, or if tc has set its loss")
    if table["includes_overflows"].any():
        lines.append("netem's drops include queue overflows")
    return "\n".join(lines)
