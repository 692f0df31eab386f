"""Writes the lines that compare the configured loss of an emulated result with the measured
loss.

The manifest lists each network that was built under "boots", with its serial number in "boot". Each
of its "link_loss" entries covers one kind of link. An entry has the lowest and highest "configured"
loss ratio, the packets that were "offered" to these links and "dropped" by them, and the "expected"
number of drops. "offered" is None if the backend has no counters, and "expected" is also None if
the configured loss changed during the runs.
"""

from collections import defaultdict
from collections.abc import Mapping, Sequence
from typing import Any

from testbed.analysis.queries.cell_conditions import read_conditions
from testbed.analysis.queries.conditions import Conditions
from testbed.records.tables import RunTables
from testbed.summary.notes import Note, make_detail


def describe_measured_loss(tables: Sequence[RunTables]) -> list[Note]:
    """Returns a line for each kind of link and configured loss, summed over all emulated networks.
    Only `--details` and the report show them. Raises GraphError for an unknown topology."""
    groups: defaultdict[tuple[Any, ...], list[Mapping[str, Any]]] = defaultdict(list)
    networks_without_counts = 0
    for result in tables:
        if result.evidence != "emulated":
            continue
        for network in result.manifest.get("boots", ()):
            cells = _list_cells(result, network["boot"])
            has_copies = any(map(_may_lose_duplicates, cells))
            for entry in network.get("link_loss", ()):
                loss_changed = entry["expected"] is None and entry["offered"] is not None
                key = entry["links"], *entry["configured"], loss_changed, entry["offered"] is None
                groups[*key, has_copies, network["backend"] == "netem"].append(entry)
            # `path_loss[1]` is the highest loss ratio of any path between hosts.
            networks_without_counts += "link_loss" not in network and any(
                cell.path_loss[1] for cell in cells
            )
    lines = [
        _describe_links(entries, has_copies=key[-2], is_netem=key[-1])
        for key, entries in groups.items()
    ]
    if networks_without_counts:
        which = f"{networks_without_counts} of its networks" if lines else "its links"
        lines.append(f"measured loss: this result has no count of the drops on {which}")
    return [make_detail(line) for line in lines]


def _list_cells(tables: RunTables, network_id: int) -> list[Conditions]:
    cells = set(tables.runs.loc[tables.runs["boot"] == network_id, "cell"])
    return [read_conditions(tables)[cell] for cell in cells]


def _may_lose_duplicates(cell: Conditions) -> bool:
    # A fault's `profile` is a schedule of link impairments.
    rows = (row for fault in cell.faults for row in fault.profile or ())
    if any(dict(row.fields).get("duplicate_ratio") for row in rows):
        return True
    return any(direction.loss_ratio and direction.duplicate_ratio for direction in cell.impairments)


def _describe_links(
    entries: Sequence[Mapping[str, Any]], *, has_copies: bool, is_netem: bool
) -> str:
    """Returns the line for one kind of link. `has_copies` says that the links both duplicate and
    lose packets."""
    first = entries[0]
    least, most = first["configured"]
    configured = (
        f"{100 * most:.4g}%" if least == most else f"{100 * least:.4g} to {100 * most:.4g}%"
    )
    start = f"loss on the lossy {first['links']}: configured {configured}"
    if has_copies:
        return f"{start}; not measured, because the loss of a duplicated packet is not counted"
    if first["offered"] is None:
        return f"{start}; not measured, because the backend has no count"
    dropped, offered = (sum(entry[name] for entry in entries) for name in ("dropped", "offered"))
    if not offered:
        return f"{start}; not measured, because no packet used these links"
    if first["expected"] is None:
        start += " (changing during the runs)"
    elif least != most:
        expected = sum(entry["expected"] for entry in entries)
        start += f" ({100 * expected / offered:.3g}% weighted by traffic)"
    overflows = ", including queue overflows" if is_netem else ""
    return (
        f"{start}, measured {100 * dropped / offered:.3g}% ({dropped:,} of {offered:,} packets "
        f"dropped{overflows})"
    )
