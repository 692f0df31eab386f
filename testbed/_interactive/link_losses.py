"""The configured and the measured loss of a running network's lossy links."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterator
from typing import Any, NamedTuple

import pandas as pd

from testbed._interactive import user_netems
from testbed._interactive.layout import natural_sort_key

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


class _Direction(NamedTuple):
    sender: str
    receiver: str
    loss_ratio: float
    backend: str
    counts: tuple[int, int] | None
    """The packets (dropped, offered); None if the backend has no count."""


def tabulate_losses(net: Any) -> pd.DataFrame:
    """Returns the table of `Network.link_losses`."""
    lossy = [each for each in _list_directions(net) if each.loss_ratio]
    subnet_of: dict[str, str] = {}
    for subnet, hosts in net._map_subnet_hosts().items() if lossy else ():
        for host in hosts:
            subnet_of.setdefault(host.name, subnet)
    groups: defaultdict[tuple[Any, ...], list[_Direction]] = defaultdict(list)
    for each in lossy:
        ends = [name if name not in subnet_of else f"{subnet_of[name]} hosts" for name in each[:2]]
        groups[*ends, each.loss_ratio, each.backend == "netem"].append(each)
    rows = []
    for (sender, receiver, ratio, is_netem), own in groups.items():
        if len(own) == 1:
            sender, receiver = own[0].sender, own[0].receiver
        counts = [each.counts for each in own if each.counts is not None]
        dropped = offered = None
        if len(counts) == len(own):
            dropped, offered = map(sum, zip(*counts, strict=True))
        measured = dropped / offered if dropped is not None and offered else None
        rows.append((sender, receiver, len(own), offered, dropped, measured, ratio, is_netem))
    rows.sort(key=lambda row: (natural_sort_key(row[0]), natural_sort_key(row[1])))
    return pd.DataFrame(rows, columns=[*_COLUMNS]).astype(_COLUMNS)


def _list_directions(net: Any) -> Iterator[_Direction]:
    by_tc = user_netems.read_losses(net)
    for sender, receiver, ratio in by_tc.queues:
        yield _Direction(sender, receiver, round(ratio, 9), "netem", None)  # netem has 32 bits
    if net.graph is not None and net.shaping:
        counts = net.shaping._measure_loss()
        for key, port in net._select_ports(lambda *_: True).items():
            ends = (port.to, port.router) if port.inward else (port.router, port.to)
            if ends not in by_tc.replaced:
                ratio = port.impairment.loss_ratio
                yield _Direction(*ends, ratio, net.shaping.backend, counts.get(key))
    for link in [*net.links]:
        cable, ends = getattr(link, "cable", None), (link.intf1, link.intf2)
        if cable and all(ends):
            for side, measured in enumerate(cable._measure_sides()):
                names = ends[side].node.name, ends[1 - side].node.name
                ratio = cable.impairment(side).loss_ratio
                yield _Direction(*names, ratio, cable._shaping.backend, measured)


def format_losses(table: pd.DataFrame) -> str:
    """Formats rows of `tabulate_losses` for the prompt."""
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
    if table["includes_overflows"].any():
        lines.append("netem's drops include queue overflows")
    return "\n".join(lines)
