"""Finds and describes the differences between the networks of a command and of a stored result."""

import json
from collections.abc import Iterable, Iterator, Mapping, Sequence
from typing import Any, NamedTuple

from testbed.experiment import Cell
from topologies.formats import manifest_json

_OF_NETWORK = ("topology", "nodes", "loss_ratio", "parameters")
"""The fields of a cell from which its network is built."""


class NetworkChange(NamedTuple):
    """A network that differs from the stored one. `old` and `new` are their JSON texts."""

    topology: str
    old: str
    new: str

    def list_differences(self) -> list[str]:
        return [*_list_changes(json.loads(self.old), json.loads(self.new))]

    def describe(self) -> str:
        return f"the network {self.topology} has changed: {self._summarize()}"

    def describe_as_upgrade(self) -> str:
        """Describes the change as caused by another version of the testbed, and not by the user's
        files."""
        old, new = manifest_json.from_text(self.old), manifest_json.from_text(self.new)
        if {*old.cores} != {*new.cores}:
            was, now = (", ".join(sorted(graph.cores)) or "none" for graph in (old, new))
            return (
                f"this version chooses a different core for {self.topology}: {now} instead of {was}"
            )
        if old.group_ranges != new.group_ranges:
            return f"this version groups the hosts of {self.topology} differently"
        return f"this version builds the network {self.topology} differently: {self._summarize()}"

    def _summarize(self) -> str:
        first, *others = self.list_differences()
        return f"{first} ({1 + len(others)} values differ)" if others else first


def find_change(
    stored: Sequence[Mapping[str, Any]], cells: Sequence[Cell], *, has_stored_settings: bool
) -> NetworkChange | None:
    """Returns the first difference between a cell's network and the stored networks with the same
    settings; None if there is none. With `has_stored_settings`, a cell whose settings match no
    stored cell is compared with all of its topology."""
    for cell in cells:
        given = {name: getattr(cell, name) for name in _OF_NETWORK}
        given = json.loads(json.dumps(given, default=str))
        alike = [each for each in stored if all(each[name] == given[name] for name in given)]
        if has_stored_settings and not alike:
            alike = [each for each in stored if each["topology"] == cell.topology]
        networks = dict.fromkeys(filter(None, (each.get("network") for each in alike)))
        if cell.network and networks and cell.network not in networks:
            changes = (NetworkChange(cell.topology, old, cell.network) for old in networks)
            nearest = min(changes, key=lambda change: len(change.list_differences()))
            if nearest.list_differences():
                return nearest
    return None


def _list_changes(old: Any, new: Any, place: Iterable[str] = ()) -> Iterator[str]:
    """Yields the differences between two networks in JSON, such as `s1-s2 up loss_ratio was 0.8 and
    is the default`."""
    if isinstance(old, dict) and isinstance(new, dict):
        for key in old | new:
            default = {} if isinstance(old.get(key, new.get(key)), dict) else "the default"
            yield from _list_changes(old.get(key, default), new.get(key, default), (*place, key))
    elif old == new:
        return
    elif not (
        isinstance(old, list) and isinstance(new, list) and isinstance([*old, *new][0], dict)
    ):
        yield f"{' '.join(place)} was {old!s:.60} and is now {new!s:.60}"
    elif len(old) != len(new):
        yield f"it had {len(old)} {' '.join(place)} and now has {len(new)}"
    else:
        was, now = ({_name_part(part): part for part in parts} for parts in (old, new))
        for name in filter(now.__contains__, was):
            yield from _list_changes(was[name], now[name], (name,))
        if moved := [f"{a} is now {b}" for a, b in zip(was, now, strict=False) if a != b]:
            yield f"among its {' '.join(place)}, {moved[0]}"


def _name_part(part: Mapping[str, Any]) -> str:
    """Returns the name of a router, subnet, host or link in a network's JSON."""
    return str(part.get("name") or f"{part.get('upper')}-{part.get('lower')}")
