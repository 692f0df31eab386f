"""Assigns ports to the nodes of a program that expects all nodes to run on one machine.

With `base_port` in its description, node n of a program listens on `base_port` + n. Each node also
gets a block of the ephemeral ports, from which the kernel numbers a socket that is bound to no
port. So a port alone names a host, also as the destination of a reply.
"""

from dataclasses import dataclass
from functools import cached_property

LOOPBACK = "127.0.0.1"

_EPHEMERAL = range(32768, 65536)
"""From the start of Linux's default `ip_local_port_range` to the last port."""


@dataclass(frozen=True)
class NodePorts:
    """The ports of a group of `nodes` nodes."""

    base: int
    nodes: int

    @property
    def listening(self) -> range:
        """The port of each node, in the order of their numbers."""
        return range(self.base, self.base + self.nodes)

    def ephemeral(self, node: int) -> range:
        """Returns the block of ephemeral ports that only this node uses."""
        size = len(self._all_ephemeral) // self.nodes
        return self._all_ephemeral[node * size : (node + 1) * size]

    def owner(self, port: int) -> int | None:
        """Returns the number of the node that owns a port, or None if no node does."""
        if port in self.listening:
            return port - self.base
        node = (port - self._all_ephemeral.start) // len(self.ephemeral(0))
        return node if 0 <= node < self.nodes else None

    @cached_property
    def _all_ephemeral(self) -> range:
        """The longest range of ephemeral ports that contains no listening port."""
        below = range(_EPHEMERAL.start, self.listening.start)
        above = range(max(_EPHEMERAL.start, self.listening.stop), _EPHEMERAL.stop)
        return max(below, above, key=len)
