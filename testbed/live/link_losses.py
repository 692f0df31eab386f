"""The configured and the measured loss of a running network's links, and their queue overflows."""

from collections import Counter, defaultdict
from collections.abc import Callable, Collection, Iterator
from typing import Any, NamedTuple

import pandas as pd

from testbed.emulator.shaping.netem import Netem
from testbed.live import user_netems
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


class Direction(NamedTuple):
    sender: str
    receiver: str
    loss_ratio: float
    backend: str
    counts: tuple[int, int] | None
    """The packets (dropped, offered); None if the backend has no count."""


def tabulate_losses(net: Any) -> pd.DataFrame:
    """Returns the table of `Network.link_losses`."""
    lossy = [*_list_directions(net)]
    subnet_of: dict[str, str] = {}
    for subnet, hosts in net._map_subnet_hosts().items() if lossy else ():
        for host in hosts:
            subnet_of.setdefault(host.name, subnet)
    groups: defaultdict[tuple[Any, ...], list[Direction]] = defaultdict(list)
    for each in lossy:
        ends = [name if name not in subnet_of else f"{subnet_of[name]} hosts" for name in each[:2]]
        if each.sender in subnet_of and each.receiver in subnet_of:  # a link between two hosts
            ends = [each.sender, each.receiver]
        groups[*ends, each.loss_ratio, each.backend == "netem", each.counts is None].append(each)
    rows = []
    for (sender, receiver, ratio, is_netem, _), own in groups.items():
        if len(own) == 1:
            sender, receiver = own[0].sender, own[0].receiver
        counts = [each.counts for each in own if each.counts is not None]
        dropped = offered = None
        if counts:
            dropped, offered = map(sum, zip(*counts, strict=True))
        measured = dropped / offered if dropped is not None and offered else None
        rows.append((sender, receiver, len(own), offered, dropped, measured, ratio, is_netem))
    rows.sort(key=lambda row: (natural_sort_key(row[0]), natural_sort_key(row[1])))
    return pd.DataFrame(rows, columns=[*_COLUMNS]).astype(_COLUMNS)


def _list_directions(net: Any) -> Iterator[Direction]:
    by_tc = user_netems.read_losses(net)
    for sender, receiver, ratio in by_tc.queues:
        yield Direction(sender, receiver, round(ratio, 9), "netem", None)  # netem has 32 bits
    for each in list_shaped_directions(net):
        if (each.sender, each.receiver) not in by_tc.replaced:
            yield each


def list_shaped_directions(net: Any) -> Iterator[Direction]:
    """Yields the directions of links for which the testbed has set a loss."""
    yield from _list_port_directions(net, lambda way: way.loss_ratio > 0)
    for link in [*net.links]:
        cable, intfs = getattr(link, "cable", None), (link.intf1, link.intf2)
        if not (cable and all(intfs)):
            continue
        for side in 0, 1:
            if (way := cable.impairment(side)).loss_ratio:
                ends = intfs[side].node.name, intfs[1 - side].node.name
                measured = cable.measure_sides()[side]
                yield _make_direction(ends, way, cable.shaping.backend, measured)


def _list_port_directions(net: Any, chosen: Callable[[Impairment], bool]) -> Iterator[Direction]:
    """Yields the directions of a graph's links whose impairment is `chosen`."""
    ports = net._select_ports(lambda *_: True) if net.graph is not None and net.shaping else {}
    ports = {key: port for key, port in ports.items() if chosen(port.impairment)}
    counts = net.shaping.measure_loss() if ports else {}
    for key, port in ports.items():
        ends = (port.to, port.router) if port.inward else (port.router, port.to)
        yield _make_direction(ends, port.impairment, net.shaping.backend, counts.get(key))


def _make_direction(
    ends: tuple[str, str], way: Impairment, backend: str, counts: tuple[int, int] | None
) -> Direction:
    # No backend counts a loss that hits a duplicated packet, because one copy survives it.
    return Direction(*ends, way.loss_ratio, backend, None if way.duplicate_ratio else counts)


def describe_drops(net: Any, nodes: Collection[str]) -> list[str]:
    """Returns the prompt's lines on the loss and the queue overflows of the links at these nodes,
    or else of all links."""
    table = net.link_losses()
    if nodes:
        table = table[table["sender"].isin(nodes) | table["receiver"].isin(nodes)]
    lines = [] if table.empty else [_format_losses(table)]
    overflows = []
    for ends, packets in _count_overflows(net).most_common():
        if packets and (not nodes or {*ends} & {*nodes}):
            overflows.append(f"{packets:,} on {'->'.join(ends)}")
    if overflows:
        listed = abbreviate_distinct_names(overflows)
        lines.append(f"queue overflows, in packets since each queue was created: {listed}")
    return lines


def _count_overflows(net: Any) -> Counter[tuple[str, str]]:
    """Returns the packets that full queues must have dropped.

    netem counts overflows and losses together, also those of its earlier settings, and its parent
    queue counts them again. So its drops are overflows only if the testbed knows that it has had no
    loss since they were counted.
    """
    overflows: Counter[tuple[str, str]] = Counter()
    for sender, receiver, shaped in net._count_links():
        overflows[sender, receiver] += shaped.full
    for direction, queues in user_netems.list_queues(net):
        if all(queue.kind != Netem.name for queue in queues):
            overflows[direction] += sum(queue.dropped for queue in queues if queue.is_root)
    if net.shaping and net.shaping.backend == Netem.name:
        altered = net._list_altered_directions()
        for each in _list_port_directions(net, lambda way: not way.loss_ratio):
            if each.counts and each[:2] not in altered:
                overflows[each.sender, each.receiver] += each.counts[0]
    return overflows


def _format_losses(table: pd.DataFrame) -> str:
    rows = {}
    for place, row in enumerate(table.to_dict("records")):
        cells = ["no count", "no count", "-"]
        if not pd.isna(row["offered"]):
            measured = f"{100 * row['measured_ratio']:.3g}%" if row["offered"] else "-"
            cells = [str(row["offered"]), str(row["dropped"]), measured]
        ratio = row["configured_ratio"]
        rows[place] = [row["links"], *cells, "unknown" if pd.isna(ratio) else f"{100 * ratio:.4g}%"]
    heads = ["links", "packets", "dropped", "measured", "configured"]
    shown = pd.DataFrame.from_dict(rows, orient="index", columns=heads)
    shown.index = pd.Index(table["sender"] + " -> " + table["receiver"])
    lines = ["loss of all traffic, since each link was last changed:", shown.to_string()]
    if table["offered"].isna().any():
        lines.append("a link has no count if it duplicates packets, or if tc has set its loss")
    if table["includes_overflows"].any():
        lines.append("netem's drops include queue overflows")
    return "\n".join(lines)
