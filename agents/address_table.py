"""The table of a network: the address of every node, its nested groups, and all subnets.

A thousand forked agents share the memory of one table. Addresses are packed bytes, because reading
a Python object changes its reference count, and that copies its page for each agent.
"""

from __future__ import annotations

import json
from array import array
from collections.abc import Sequence
from dataclasses import dataclass
from pathlib import Path
from socket import AF_INET, inet_ntoa, inet_pton
from typing import Any

from agents import groups as multicast
from agents.api import NodeId, View
from agents.options import OptionError

PORT = 9000

# The errors that a file may raise if it is not such a table.
_NO_TABLE = (OSError, ValueError, LookupError, TypeError, AttributeError, RecursionError)


class Sockets(Sequence[tuple[str, int]]):
    """The socket address of every node, made on demand."""

    def __init__(self, packed: bytes, port: int) -> None:
        self._packed = packed
        self._port = port

    def __len__(self) -> int:
        return len(self._packed) // 4

    def __getitem__(self, node: Any) -> Any:
        if not 0 <= node < len(self):
            raise IndexError(node)
        return inet_ntoa(self._packed[4 * node : 4 * node + 4]), self._port


@dataclass(frozen=True, slots=True)
class AddressTable:
    """The table. `make` builds it, `save` writes it to a file, and agents `load` it."""

    packed: bytes
    """IPv4 addresses in network order, four bytes a node."""
    groups: tuple[tuple[range, ...], ...]
    """The different tuples of nested groups, as in `View`."""
    member: array[int]
    """For each node, the index of its tuple in `groups`."""
    port: int
    subnets: tuple[range, ...]
    """All subnets, in the order of their nodes."""

    @classmethod
    def make(
        cls,
        addresses: Sequence[str],
        groups: Sequence[tuple[range, ...]] | None = None,
        port: int = PORT,
    ) -> AddressTable:
        """Builds the table; without groups all nodes are in one. Raises `OptionError`."""
        try:
            packed = b"".join(inet_pton(AF_INET, str(address)) for address in addresses)
        except (OSError, ValueError):
            raise OptionError(f"addresses {list(addresses)[:3]}...: give IPv4 addresses") from None
        nested = groups if groups is not None else [(range(len(addresses)),)] * len(addresses)
        if len(nested) != len(addresses):
            raise OptionError(
                f"{len(nested)} groups for {len(addresses)} nodes; specify one per node"
            )
        different = tuple(dict.fromkeys(tuple(g) for g in nested))
        index = {g: i for i, g in enumerate(different)}
        member = array("I", (index[tuple(g)] for g in nested))
        return cls(packed, different, member, port, multicast.subnets(different))

    def __len__(self) -> int:
        return len(self.member)

    @property
    def sockets(self) -> Sockets:
        """The socket addresses of all nodes. A `list` of them is faster, but takes more memory."""
        return Sockets(self.packed, self.port)

    def address(self, node: NodeId) -> str:
        """Returns the IPv4 address of a node in 0..N-1."""
        return inet_ntoa(self.packed[4 * node : 4 * node + 4])

    def view(self, node: NodeId) -> View:
        """Returns a node's `View`: its nested groups, and all subnets."""
        return View(node, self.groups[self.member[node]], self.subnets)

    def member_of(self, node: NodeId) -> tuple[int, int]:
        """Returns the numbers of a node's two multicast groups: "all", and its own subnet."""
        return multicast.ALL, multicast.find_subnet_group(self.view(node))

    def save(self, path: Path) -> None:
        """Writes the table as JSON."""
        groups = [[[r.start, r.stop] for r in nested] for nested in self.groups]
        addresses = [self.address(node) for node in range(len(self))]
        table = {"port": self.port, "addresses": addresses}
        path.write_text(json.dumps({**table, "groups": groups, "member": list(self.member)}))

    @classmethod
    def load(cls, path: Path) -> AddressTable:
        """Reads a table that `save` wrote; without groups all nodes are in one.

        Raises `OptionError` if the file is not such a table.
        """
        try:
            table = json.loads(path.read_text())
            addresses, port = list(table["addresses"]), table.get("port", PORT)
            groups = None
            if "groups" in table:
                nested = [tuple(range(*r) for r in g) for g in table["groups"]]
                groups = [nested[i] for i in table["member"]]
                if not all(
                    g and all(r and r[0] >= 0 and r[-1] < len(addresses) for r in g) for g in nested
                ):
                    raise ValueError("groups must be ranges of consecutive nodes")
            if not (type(port) is int and 0 < port < 1 << 16):
                raise ValueError(f"port {port!r}")
        except _NO_TABLE as error:
            raise OptionError(
                f"hosts file {path}: {type(error).__name__}: {error}; "
                'write {"addresses": ["10.0.0.1", ...]}'
            ) from None
        return cls.make(addresses, groups, port)
