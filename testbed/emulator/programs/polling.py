"""Polls the programs regularly for their state, with a command or an HTTP request.

Some programs do not log their deliveries or members, but tell them on request. The setting `ask` of
a program's description defines that request. A response is parsed with the same patterns as a log,
and events that the previous response already had are ignored. Nodes that use the protocol of
Jepsen's Maelstrom are polled with its own messages.
"""

import os
import socket
from collections.abc import Callable, Sequence
from functools import partial
from itertools import cycle
from select import EPOLLIN, EPOLLOUT, epoll
from time import monotonic_ns
from urllib.parse import urlsplit

from testbed.emulator.kernel import namespaces as ns
from testbed.emulator.programs.commands import Commands
from testbed.emulator.programs.deliveries import Runs
from testbed.emulator.programs.diagnosis import Diagnosis
from testbed.emulator.programs.event_loop import EventLoop
from testbed.emulator.programs.maelstrom import MaelstromNode
from testbed.emulator.programs.node import HostProgram
from testbed.emulator.programs.output_parser import ProgramEvent
from testbed.emulator.programs.start_order import are_all_up
from testbed.experiment.programs.note_names import (
    EXCHANGED,
)
from testbed.experiment.programs.wait_notes import WAITS

MAX_RESPONSE_BYTES = 1 << 24
READ_BYTES = 1 << 16

MAELSTROM_INTERVAL_NS = 20_000_000
"""The time between two polls of one Maelstrom node."""
_MAELSTROM_GROUPS = 20
"""Maelstrom nodes are polled in this many groups, one after the other. If all of them replied at
once, their messages to each other would be delayed."""


class Poller:
    """Polls the programs of all hosts in turn, and records the events in their responses."""

    def __init__(
        self,
        nodes: Sequence[HostProgram],
        loop: EventLoop,
        commands: Commands,
        runs: Runs,
        diagnosis: Diagnosis,
        record_event: Callable[[HostProgram, ProgramEvent, int], None],
    ) -> None:
        """`record_event` gets each event other than a delivery, with its node and time in ns."""
        self._nodes = nodes
        self._program = nodes[0].program
        self._loop = loop
        self._commands = commands
        self._runs = runs
        self._diagnosis = diagnosis
        self._record_event = record_event
        self._next_to_poll = cycle(nodes)
        self._last_poll_ns: dict[int, int] = {}
        """By node, the time at which its last completed poll was sent."""

    def start(self, now_ns: int) -> None:
        """Schedules the first poll, if the program needs polling."""
        if any(isinstance(node, MaelstromNode) for node in self._nodes):
            self._loop.at(now_ns, self._poll_maelstrom_nodes)
        if self._program.ask:
            self._loop.at(now_ns, self._poll_next_program)

    def _poll_maelstrom_nodes(self, due_ns: int, group: int = 0) -> None:
        """Asks one group of Maelstrom nodes which multicasts they have, and schedules the next."""
        now_ns = monotonic_ns()
        groups = min(_MAELSTROM_GROUPS, len(self._nodes))
        step_ns = MAELSTROM_INTERVAL_NS // groups
        next_ns = max(due_ns + step_ns, now_ns + step_ns // 2)
        self._loop.at(next_ns, partial(self._poll_maelstrom_nodes, group=(group + 1) % groups))
        all_up = are_all_up(self._nodes)
        for node in self._nodes[group::groups]:
            if isinstance(node, MaelstromNode) and node.incarnation is not None:
                node.ask(now_ns, all_up)
                if messages_sent := node.count():
                    self._runs.note(node.number, EXCHANGED, messages_sent, now_ns)

    def _poll_next_program(self, due_ns: int) -> None:
        """Polls one program by command or HTTP, and schedules the poll of the next one."""
        node = next(self._next_to_poll)
        step_ns = int(self._program.ask_s * 1e9) // len(self._nodes)
        self._loop.at(due_ns + step_ns, self._poll_next_program)
        if not node.runs or node.state.has_pending_poll or node.state.is_paused:
            return
        assert node.incarnation is not None
        words = self._program.fill_placeholders(self._program.questions, node.values)
        record = partial(self._record_response, node, monotonic_ns())
        node.state.has_pending_poll = True
        if isinstance(self._program.ask, tuple):  # a command; otherwise it is a URL
            self._commands.run(node, words, lambda result: record(result.said))
            return
        netns = os.open(f"/proc/{node.incarnation.pid}/ns/net", os.O_RDONLY | os.O_CLOEXEC)
        try:
            with ns.in_netns(netns):
                request = HttpRequest(words[0])
        finally:
            os.close(netns)
        self._loop.read(request.fileno(), partial(self._read_http_response, request, record))

    def _read_http_response(
        self, request: HttpRequest, record: Callable[[str], None], _now_ns: int
    ) -> None:
        """Reads more of an HTTP response, and passes its body to `record` once it is complete."""
        body = request.read()
        if body is not None:
            self._loop.forget(request.fileno())
            request.close()
            record(body)

    def _record_response(self, node: HostProgram, poll_ns: int, response: str) -> None:
        """Records the new events in the response to a poll that was sent at `poll_ns`. An event may
        have happened at any time since the previous poll, so that uncertainty is recorded too."""
        node.state.has_pending_poll = False
        now_ns = monotonic_ns()
        wait_s = (now_ns - self._last_poll_ns.get(node.number, node.started_ns)) / 1e9
        self._last_poll_ns[node.number] = poll_ns
        if node.incarnation is None or not response:
            return
        for event in node.parse_response(response):
            if event.kind == "delivered":
                self._runs.deliver(node.number, event.what, now_ns, asked=True, wait_s=wait_s)
                self._diagnosis.note_polled_delivery(event.what)
            else:
                if event.kind in WAITS:
                    self._runs.note(node.number, WAITS[event.kind], wait_s, now_ns)
                self._record_event(node, event, now_ns)


class HttpRequest:
    """One non-blocking HTTP GET request. Create it in the network namespace of the host to poll.

    Call `read` whenever the descriptor `fileno` is readable.
    """

    def __init__(self, address: str) -> None:
        parts = urlsplit(address)
        path = parts.path or "/"
        if parts.query:
            path += f"?{parts.query}"
        host, port = str(parts.hostname), parts.port or 80
        # HTTP/1.0: the server sends its response without chunks, and closes the connection.
        self._unsent = f"GET {path} HTTP/1.0\r\nHost: {host}:{port}\r\n\r\n".encode()
        self._response = bytearray()
        self._socket = socket.socket(socket.AF_INET, socket.SOCK_STREAM | socket.SOCK_NONBLOCK)
        self._socket.connect_ex((host, port))
        self._epoll = epoll()
        self._epoll.register(self._socket, EPOLLOUT)

    def fileno(self) -> int:
        return self._epoll.fileno()

    def read(self) -> str | None:
        """Continues the request without blocking. Returns the response body when it is complete,
        None until then, and "" if the request failed."""
        try:
            if self._unsent:
                self._socket.sendall(self._unsent)
                self._unsent = b""
                self._epoll.modify(self._socket, EPOLLIN)
                return None
            data = self._socket.recv(READ_BYTES)
        except BlockingIOError:
            return None
        except OSError:  # the server is not listening yet
            return ""
        self._response += data
        if data and len(self._response) < MAX_RESPONSE_BYTES:
            return None
        head, _, body = self._response.partition(b"\r\n\r\n")
        return body.decode(errors="replace") if head.split(b" ")[1:2] == [b"200"] else ""

    def close(self) -> None:
        self._epoll.close()
        self._socket.close()
