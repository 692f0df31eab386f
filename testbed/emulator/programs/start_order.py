"""Decides when the next program may start.

The first host starts alone, because the others may join it. Then a few start at a time. But a
program may be ready only when it has peers, so none holds the others back for long.
"""

from collections.abc import Sequence

from testbed.emulator.programs.node import HostProgram

GRACE_NS = 5_000_000_000
"""The time in which a program that needs no peers gets from open ports to being ready."""
SHORT_NS = 1_000_000_000
"""The same if nobody joins the program. It is the whole head start once a host waits for peers."""


class StartOrder:
    """Watches the programs that have started, and are not up yet."""

    def __init__(self, nodes: Sequence[HostProgram], at_once: int) -> None:
        self._nodes, self._at_once = nodes, at_once
        program = nodes[0].program
        joins = program.join or program.uses("first") or program.uses("first_port")
        self._grace_ns = GRACE_NS if joins else SHORT_NS
        # The other half of the time limit is left for meeting the peers.
        self._longest_ns = program.ready_limit_s(len(nodes)) * 1e9 / 2
        self._closed_ns: dict[int, int] = {}
        """When each host was last seen with a closed port."""

    def check_ports(self, now_ns: int) -> None:
        """Notes when each starting program was last seen with a closed port. Call this regularly
        while programs wait for their start."""
        for node in self._list_not_up():
            if "ready" not in node.program.patterns or node.closed_ports():
                self._closed_ns[node.number] = now_ns

    def has_room(self, now_ns: int) -> bool:
        """Returns whether another program may start now."""
        starting = self._list_starting(now_ns)
        return len(starting) < self._at_once and self._nodes[0] not in starting

    def choose_node_to_join(self, now_ns: int) -> HostProgram | None:
        """Returns the node to join, if there is one. After a fault, that may be any host."""
        starting = self._list_starting(now_ns)
        started = (node for node in self._nodes if node.incarnation and node not in starting)
        return min(started, key=lambda node: not node.up, default=None)

    def _list_not_up(self) -> list[HostProgram]:
        return [node for node in self._nodes if node.incarnation and not node.up]

    def _list_starting(self, now_ns: int) -> list[HostProgram]:
        """Returns the starting programs that delay the start of further ones."""
        nodes = self._list_not_up()
        if any(self._waits_for_peers(node, now_ns) for node in nodes):
            return [node for node in nodes if now_ns - node.started_ns < SHORT_NS]
        return nodes

    def _waits_for_peers(self, node: HostProgram, now_ns: int) -> bool:
        open_ns = now_ns - max(node.started_ns, self._closed_ns.get(node.number, 0))
        return open_ns >= self._grace_ns or now_ns - node.started_ns >= self._longest_ns


def list_queued(nodes: Sequence[HostProgram]) -> list[HostProgram]:
    """Returns the programs that are about to start. One that a fault has paused must wait."""
    return [node for node in nodes if node.state.may_start]


def are_all_up(nodes: Sequence[HostProgram]) -> bool:
    """Returns whether no program is about to start, and every running one is up."""
    return not list_queued(nodes) and all(node.up for node in nodes if node.incarnation is not None)
