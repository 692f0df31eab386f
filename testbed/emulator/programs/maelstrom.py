"""Drives a node that uses the protocol of Jepsen's Maelstrom, and sends its messages over the
network.

Such a node reads and writes JSON, one message a line, and leaves the network to the program that
started it. Here that is the driver. It gives the node `init` and `topology`, turns each multicast
into a `broadcast`, and asks with `read` which multicasts the node has.

The protocol is described in doc/protocol.md and doc/workloads.md of jepsen-io/maelstrom, workload
`broadcast`. Maelstrom's services, such as `seq-kv`, do not exist here.
"""

import json
import os
from collections import deque
from collections.abc import Callable, Iterator, Mapping, Sequence
from itertools import count
from math import ceil, sqrt
from select import EPOLLIN, EPOLLOUT, epoll
from time import monotonic_ns
from typing import Any

from testbed.emulator.programs import pseudo_terminal
from testbed.emulator.programs.deliveries import MaelstromRuns
from testbed.emulator.programs.maelstrom_client import Client, ProtocolError
from testbed.emulator.programs.node import HostProgram
from testbed.emulator.programs.output_parser import Lines, ProgramEvent, make_printable
from testbed.emulator.programs.transport import WIRES, TooLong, Transport
from testbed.experiment.programs.note_names import TRANSIT

CLIENT = "c0"
"""The name under which the driver asks."""

LONGEST_MESSAGE = 8_000_000
"""The most bytes of a message: enough for a list of a million multicasts."""

LAST_LINES, LINE_LETTERS = 32, 2000
"""How much of a node's standard output its log keeps. Maelstrom keeps as many lines."""

NO_LINE_END = "printed two messages without a line break between them; end each with a newline"

TIMED = 7
"""One message in so many is timed on its way."""


class Cluster:
    """What the nodes of one network have in common: their names and the numbers of multicasts."""

    def __init__(
        self, addresses: Sequence[str], port: int, wires: str, shape: str = "grid"
    ) -> None:
        self.addresses = [(address, port) for address in addresses]
        self.names = [f"n{number}" for number in range(len(addresses))]
        self.numbers = {name: number for number, name in enumerate(self.names)}
        self.wires = WIRES[wires]
        self.topology = {
            name: [self.names[other] for other in list_neighbours(shape, number, len(addresses))]
            for name, number in self.numbers.items()
        }
        self.ids: dict[object, str] = {}
        """The multicast for which each broadcast value stands."""
        self.message_ids = count()
        self.carried = count()
        self.sent_ns: dict[int, int] = {}
        """When the timed messages that have not arrived were sent, by their hash."""


def list_neighbours(shape: str, node: int, nodes: int) -> list[int]:
    """Returns a node's neighbours in one of Maelstrom's topologies, in Maelstrom's order."""
    if shape == "grid":
        side = ceil(sqrt(nodes))
        in_row = [other for other in (node + 1, node - 1) if other // side == node // side]
        adjacent = [node + side, node - side, *in_row]
    elif shape == "total":
        adjacent = [other for other in range(nodes) if other != node]
    else:
        children = 1 if shape == "line" else int(shape.removeprefix("tree") or 2)
        adjacent = [(node - 1) // children, *range(children * node + 1, children * (node + 1) + 1)]
    return [other for other in adjacent if 0 <= other < nodes]


class MaelstromNode(HostProgram):
    """A node that was written for Maelstrom, on one host.

    Its log has its standard error, the replies that failed, and the end of its standard output.
    """

    records: MaelstromRuns
    """Where its replies are recorded. The driver sets this."""

    def __init__(self, cluster: Cluster, *rest: Any) -> None:
        super().__init__(*rest)
        self._cluster = cluster

    def start(self, now_ns: int, first: HostProgram | None = None) -> None:
        super().start(now_ns, first)
        assert self.incarnation is not None
        self._messages = Lines(LONGEST_MESSAGE)
        self._line_is_open = False
        """Whether the last message is complete, but has no line end yet."""
        self._printed: deque[str] = deque(maxlen=LAST_LINES)
        self._bridge = Bridge(
            self._cluster, self.number, self.incarnation.stdin, self.records, self.log
        )

    def sources(self) -> Mapping[int, Callable[[int], Iterator[ProgramEvent]]]:
        return {**super().sources(), self._bridge.fileno(): self._deliver_messages}

    def hear(self, now_ns: int) -> Iterator[ProgramEvent]:
        assert self.incarnation is not None
        self._route_output(pseudo_terminal.read(self.incarnation.stdout), now_ns)
        if not self.up and "init" in self._bridge.client.done:
            yield ProgramEvent("ready", "")

    def _route_output(self, data: bytes, now_ns: int) -> None:
        if self.kill_reason:
            return
        lines = self._messages.take(data)
        self._printed.extend(lines)
        if self._line_is_open and data.lstrip(b" \t\r").startswith(b"{"):
            self.kill_reason = NO_LINE_END
            return
        if data:
            self._line_is_open = len(lines) > data.count(b"\n")
        if self._check_output_flood(len(lines), len(data), now_ns):
            return
        try:
            for line in filter(None, map(str.strip, lines)):
                self._bridge.hear(line, now_ns)
        except ProtocolError as error:
            self.kill_reason = str(error)

    def tell(self, values: Mapping[str, object]) -> str:
        self._bridge.client.broadcast(str(values["id"]), monotonic_ns())
        return ""

    def ask(self, now_ns: int, all_up: bool) -> None:
        """Asks the node which multicasts it has, if a read is due. The first time that `all_up` is
        true, it also sends the node its neighbours."""
        if all_up and not self._bridge.introduced:
            self._bridge.send_topology()
        self._bridge.client.read(now_ns)

    def count(self) -> int:
        """Returns how many messages the node has sent to other nodes since the last call."""
        sent, self._bridge.sent = self._bridge.sent, 0
        return sent

    def check_ready(self, others: int) -> bool:
        self.ready = self.up and "topology" in self._bridge.client.done
        return self.ready

    def explain_not_ready(self, others: int) -> str:
        request = "topology" if self.up else "init"
        return f"it has not answered `{request}` (set in_reply_to, and flush standard output)"

    @property
    def last_words(self) -> str:
        return super().last_words if self.recent else "its standard error is empty"

    def end(self) -> tuple[list[ProgramEvent], str]:
        assert self.incarnation is not None
        while data := pseudo_terminal.read(self.incarnation.stdout):
            self._route_output(data, monotonic_ns())
        if lines := [line[:LINE_LETTERS] for line in (*self._printed, *self._messages.end())]:
            self.log("\n".join(["the last lines of its standard output:", *lines]))
        self._bridge.close()
        return super().end()

    def _deliver_messages(self, now_ns: int) -> Iterator[ProgramEvent]:
        self._bridge.deliver_messages(now_ns)
        return iter(())


class Bridge:
    """Connects one running node with the network and with the driver.

    It must be made in the network namespace of the node's host. `fileno` is readable when
    `deliver_messages` has something to do.
    """

    def __init__(
        self,
        cluster: Cluster,
        number: int,
        stdin: int,
        runs: MaelstromRuns,
        log: Callable[[str], None],
    ) -> None:
        self.introduced = False
        """Whether the node has been given its neighbours."""
        self.sent = 0
        """Messages to other nodes since the driver last set this to 0."""
        self._cluster = cluster
        self._name = cluster.names[number]
        self._number, self._runs = number, runs
        self._stdin = stdin
        self._unsaid = bytearray()
        """What the node's standard input has no room for yet."""
        self._wires: Transport = cluster.wires(cluster.addresses, number)
        self._epoll = epoll()
        self._epoll.register(self._wires.fileno(), EPOLLIN)
        self._waits = False
        self._full_ns = 0
        """When the node's standard input was last full. A wait for that is not our lateness."""
        self.client = Client(number, runs, cluster.ids, self._send_request, log)
        self.client.set_up("init", node_id=self._name, node_ids=cluster.names)

    def fileno(self) -> int:
        return self._epoll.fileno()

    def deliver_messages(self, now_ns: int) -> None:
        """Passes the messages that have arrived to the node, unless its standard input is full."""
        for source, _ in self._epoll.poll(0):
            if source == self._stdin:
                self._full_ns = now_ns
                self._flush_stdin()
            elif not self._unsaid:
                for message in self._wires.receive():
                    self._queue_for_stdin(message)
                    self.client.note_input(now_ns)
                    if (sent_ns := self._cluster.sent_ns.pop(hash(message), 0)) > self._full_ns:
                        self._runs.note(self._number, TRANSIT, (now_ns - sent_ns) / 1e9, now_ns)

    def hear(self, line: str, now_ns: int) -> None:
        """Routes a line that the node printed. Raises `ProtocolError`."""
        if len(line) > LONGEST_MESSAGE:
            raise ProtocolError(f"printed a line longer than {LONGEST_MESSAGE // 10**6} MB")
        try:
            message = json.loads(line)
            to, body = str(message["dest"]), {**message["body"]}
        except (ValueError, LookupError, TypeError, RecursionError) as error:
            if (
                isinstance(error, json.JSONDecodeError)
                and error.msg == "Extra data"
                and line[error.pos] == line[0] == "{"
            ):
                raise ProtocolError(NO_LINE_END) from None
            raise ProtocolError(
                f"printed {make_printable(line)!r} on its standard output, which is only for "
                "messages; print to standard error instead"
            ) from None
        if to == CLIENT:
            self.client.handle_reply(body, now_ns)
        elif to == self._name:
            self._queue_for_stdin(self._encode_with_id(message, line))
            self.client.note_input(now_ns)
        elif to in self._cluster.numbers:
            self.sent += 1
            self.client.has_sent = True
            data = self._encode_with_id(message, line)
            if next(self._cluster.carried) % TIMED == 0:
                self._cluster.sent_ns[hash(data)] = now_ns
            try:
                self._wires.send(self._cluster.numbers[to], data)
            except TooLong as error:
                raise ProtocolError(
                    f'sent a message of {error}, too long for a datagram; write wires = "tcp"'
                ) from None
        else:
            names = self._cluster.names
            raise ProtocolError(
                f"sent a message to {to!r}, but the nodes are {names[0]} to {names[-1]}"
            )

    def send_topology(self) -> None:
        """Gives the node its neighbours. From now on it may send, so all nodes must be up."""
        self.introduced = True
        self.client.set_up("topology", topology=self._cluster.topology)

    def close(self) -> None:
        self._wires.close()
        self._epoll.close()

    def _send_request(self, body: dict[str, object]) -> None:
        self._queue_for_stdin(
            self._encode_with_id({"src": CLIENT, "dest": self._name, "body": body})
        )

    def _encode_with_id(self, message: dict[str, Any], line: str = "") -> bytes:
        """Encodes a message with a new `id`, as Maelstrom hands it to a node. `line` is its JSON
        text, if known, which saves encoding it again."""
        id = next(self._cluster.message_ids)
        if line and "id" not in message:
            return f'{{"id":{id},{line[1:]}'.encode()
        return json.dumps({**message, "id": id}).encode()

    def _queue_for_stdin(self, message: bytes) -> None:
        waits = bool(self._unsaid)
        self._unsaid += message + b"\n"
        if not waits:
            self._flush_stdin()

    def _flush_stdin(self) -> None:
        """Writes as much as the node's standard input has room for. The rest waits, and so do the
        messages on the network, as they would if the node read them itself."""
        waited = self._waits
        try:
            del self._unsaid[: os.write(self._stdin, self._unsaid)]
        except BlockingIOError:
            pass
        except BrokenPipeError:  # the node is ending, which the driver hears from its host
            self._unsaid.clear()
        self._waits = bool(self._unsaid)
        if self._waits and not waited:
            self._epoll.register(self._stdin, EPOLLOUT)
            self._epoll.modify(self._wires.fileno(), 0)
        elif waited and not self._waits:
            self._epoll.unregister(self._stdin)
            self._epoll.modify(self._wires.fileno(), EPOLLIN)
