"""Decides when the next program may start.

The first host starts alone, because the others may join it. Then a few start at a time. But a
program may be ready only when it has peers, so none holds the others back for long.
"""

from __future__ import annotations

from collections.abc import Sequence

from testbed.emulator.programs._node import HostProgram

SHORT_NS = 1_000_000_000
"""The head start of a program that nobody joins, or that waits for peers."""
GRACE_NS = 5_000_000_000
"""The time in which a program that needs no peers gets from open ports to being ready."""


class StartOrder:
    """Watches the programs that have started, and are not up yet."""

    def __init__(self, nodes: Sequence[HostProgram], at_once: int) -> None:
        self._nodes, self._at_once = nodes, at_once
        program = nodes[0].program
        patient = program.join or program._uses("first") or "ready" not in program.patterns
        # The other half of the time limit is left for meeting the peers.
        self._head_start_ns = (program.ready_s + len(nodes)) * 1e9 / 2 if patient else SHORT_NS
        self._closed_ns: dict[int, int] = {}
        """When each host was last seen with a closed port."""

    def has_room(self, now_ns: int) -> bool:
        starting = [node.number for node in self._nodes if self._is_starting(node, now_ns)]
        return len(starting) < self._at_once and 0 not in starting

    def first(self, now_ns: int) -> str:
        """The address of the host to join, or "". After a fault, that may be any host."""
        started = (n for n in self._nodes if n.life and not self._is_starting(n, now_ns))
        node = min(started, key=lambda node: not node.up, default=None)
        return str(node.values["address"]) if node else ""

    def _is_starting(self, node: HostProgram, now_ns: int) -> bool:
        if node.life is None or node.up:
            return False
        if now_ns - node.since_ns < self._head_start_ns:
            if "ready" not in node.program.patterns or node.closed_ports():
                self._closed_ns[node.number] = now_ns
            if now_ns - max(node.since_ns, self._closed_ns.get(node.number, 0)) < GRACE_NS:
                return True
        self._head_start_ns = SHORT_NS  # the others will wait for peers, too
        return False
