"""Speaks with a node that was written for Maelstrom, and carries its messages over the network.

Such a node reads and writes JSON, one message a line, and leaves the network to the program that
started it. Here that is the driver. It gives the node `init` and `topology`, turns each multicast
into a `broadcast`, and asks with `read` which multicasts the node has.

The protocol is described in doc/protocol.md and doc/workloads.md of jepsen-io/maelstrom, workload
`broadcast`. Maelstrom's services, such as `seq-kv`, do not exist here.
"""

from __future__ import annotations

import json
import os
from collections.abc import Callable, Iterator, Mapping, Sequence
from math import ceil, sqrt
from select import EPOLLIN, EPOLLOUT, epoll
from typing import Any

from testbed.emulator.programs._node import READ_BYTES, HostProgram
from testbed.emulator.programs._output_parser import Lines, ProgramEvent, printable
from testbed.emulator.programs._transport import WIRES, TooLong, Transport

CLIENT = "c0"
"""The name under which the driver asks."""

IDLE_NS = 200_000_000
"""The time after which a node is asked again, although nothing has reached it: it may have answered
before it had handled its last message."""
LOST_NS = 5_000_000_000
"""The time after which an unanswered `read` is repeated."""

LONGEST_MESSAGE = 1 << 24
"""The most bytes of a message. A list of a million multicasts has half as many."""

NOT_SUPPORTED = 10
"""The error by which a node says that it does not need something."""


class ProtocolError(Exception):
    """The node did something that its protocol forbids. The message follows the node's name."""


class Cluster:
    """What the nodes of one network have in common: their names and the numbers of multicasts."""

    def __init__(self, addresses: Sequence[str], port: int, wires: str) -> None:
        self.addresses = [(address, port) for address in addresses]
        self.names = [f"n{number}" for number in range(len(addresses))]
        self.numbers = {name: number for number, name in enumerate(self.names)}
        self.wires = WIRES[wires]
        self.topology = dict(zip(self.names, map(self._neighbours, self.numbers), strict=True))
        self._values: dict[str, int] = {}
        self._ids: dict[int, str] = {}

    def value(self, id: str) -> int:
        """The number that stands for a multicast. Nodes in typed languages expect small numbers."""
        value = self._values.setdefault(id, len(self._values))
        self._ids[value] = id
        return value

    def id(self, value: object) -> str | None:
        """The multicast of that number, or None for a value that nobody has broadcast."""
        return self._ids.get(int(value)) if isinstance(value, int | float) else None

    def _neighbours(self, name: str) -> list[str]:
        """The neighbours in a grid that is about square, which is what Maelstrom suggests."""
        side = ceil(sqrt(len(self.names)))
        row, column = divmod(self.numbers[name], side)
        beside = ((row + 1, column), (row - 1, column), (row, column + 1), (row, column - 1))
        places = [r * side + c for r, c in beside if r >= 0 and 0 <= c < side]
        return [self.names[place] for place in places if place < len(self.names)]


class MaelstromNode(HostProgram):
    """A node that was written for Maelstrom, on one host.

    Its standard output is only for messages, so the log has its standard error alone.
    """

    apart = True

    def __init__(self, cluster: Cluster, *rest: Any) -> None:
        super().__init__(*rest)
        self._cluster = cluster
        self._has: set[str] = set()
        """The multicasts that the node has reported, also before a restart."""

    def start(self, now_ns: int, first: str = "") -> None:
        super().start(now_ns, first)
        assert self.life is not None
        self._messages = Lines(LONGEST_MESSAGE)
        self._bridge = Bridge(self._cluster, self.number, self.life.stdin, self._has)

    def sources(self) -> Mapping[int, Callable[[int], Iterator[ProgramEvent]]]:
        assert self.life is not None and self.life.stderr is not None
        return {
            self.life.stdout: self.hear,
            self.life.stderr: self._hear_errors,
            self._bridge.fileno(): self._carry,
        }

    def hear(self, now_ns: int) -> Iterator[ProgramEvent]:
        assert self.life is not None
        data = _read(self.life.stdout)
        lines = self._messages.take(data)
        if self._is_too_much(len(lines), len(data), now_ns):
            return
        try:
            for line in lines:
                if line.strip():
                    yield from self._bridge.hear(line)
        except ProtocolError as error:
            self.why = self.why or str(error)

    def tell(self, values: Mapping[str, object]) -> str:
        self._bridge.broadcast(str(values["id"]))
        return ""

    def ask(self, now_ns: int, all_up: bool) -> None:
        """Asks the node which multicasts it has. Before, it is given its neighbours as soon as all
        nodes are up."""
        if all_up and not self._bridge.introduced:
            self._bridge.introduce()
        self._bridge.read(now_ns)

    def count(self) -> int:
        """The messages to other nodes since the last call."""
        sent, self._bridge.sent = self._bridge.sent, 0
        return sent

    def look(self, others: int) -> bool:
        self.ready = self.up and self._bridge.ready
        return self.ready

    def missing(self, others: int) -> str:
        return f"it has not answered {'`topology`' if self.up else '`init`'}"

    def end(self) -> tuple[list[ProgramEvent], str]:
        said = [*self.hear(0), *self._hear_errors(0)]
        self._bridge.close()
        more, how = super().end()
        return [*said, *more], how

    def _hear_errors(self, now_ns: int) -> Iterator[ProgramEvent]:
        assert self.life is not None and self.life.stderr is not None
        data = _read(self.life.stderr)
        yield from self._understand(self._lines.take(data), data, now_ns)

    def _carry(self, _now_ns: int) -> Iterator[ProgramEvent]:
        self._bridge.carry()
        return iter(())


def _read(pipe: int) -> bytes:
    try:
        return os.read(pipe, READ_BYTES)
    except BlockingIOError:
        return b""


class Bridge:
    """Connects one running node with the network and with the driver.

    It must be made in the network namespace of the node's host. `fileno` is readable when `carry`
    has something to do.
    """

    def __init__(self, cluster: Cluster, number: int, stdin: int, known: set[str]) -> None:
        """`known` holds the multicasts that the node has already reported, before a restart."""
        self.introduced = self.ready = False
        """Whether the node has been given its neighbours, and whether it has said that it knows
        them."""
        self.sent = 0
        """Messages to other nodes since the driver last set this to 0."""
        self._cluster = cluster
        self._name = cluster.names[number]
        self._stdin = stdin
        self._unsaid = bytearray()
        """What the node's standard input has no room for yet."""
        self._wires: Transport = cluster.wires(cluster.addresses, number)
        self._epoll = epoll()
        self._epoll.register(self._wires.fileno(), EPOLLIN)
        self._asked: dict[int, str] = {}
        """The type of each request that the node has not answered."""
        self._requests = 0
        self._known = known
        self._listed: set[object] = set()
        self._waits = False
        self._stale = False
        """Whether something has reached the node since the last `read`."""
        self._reading_since_ns: int | None = None
        self._read_ns = 0
        self._ask("init", node_id=self._name, node_ids=cluster.names)

    def fileno(self) -> int:
        return self._epoll.fileno()

    def carry(self) -> None:
        """Gives the node what has arrived for it, unless its standard input is full."""
        for source, _ in self._epoll.poll(0):
            if source == self._stdin:
                self._write()
            elif not self._unsaid:
                for message in self._wires.receive():
                    self._give(message)
                    self._stale = True

    def hear(self, line: str) -> Iterator[ProgramEvent]:
        """Handles a line that the node printed, and yields the facts in it. Raises
        `ProtocolError`."""
        try:
            message = json.loads(line)
            to, body = message["dest"], message["body"]
            kind = body.get("type")
        except (ValueError, LookupError, TypeError, AttributeError, RecursionError):
            raise ProtocolError(
                f"printed {printable(line)!r} on its standard output, which is only for messages; "
                "print to standard error instead"
            ) from None
        if to == CLIENT:
            yield from self._answered(kind, body)
        elif to == self._name:
            self._give(line.encode())
        elif to in self._cluster.numbers:
            self.sent += 1
            try:
                self._wires.send(self._cluster.numbers[to], line.encode())
            except TooLong as error:
                raise ProtocolError(
                    f'sent a message of {error}, too long for a datagram; write wires = "tcp"'
                ) from None
        else:
            names = self._cluster.names
            raise ProtocolError(
                f"sent a message to {to!r}, but there are only the nodes {names[0]} to {names[-1]}"
            )

    def introduce(self) -> None:
        """Gives the node its neighbours. From now on it may send, so all nodes must be up."""
        self.introduced = True
        self._ask("topology", topology=self._cluster.topology)

    def broadcast(self, id: str) -> None:
        """Has the node multicast."""
        self._ask("broadcast", message=self._cluster.value(id))
        self._stale = True

    def read(self, now_ns: int) -> None:
        """Asks the node which multicasts it has, if it may have a new one."""
        since_ns = self._reading_since_ns
        waits = since_ns is not None and now_ns - since_ns < LOST_NS
        if self.ready and not waits and (self._stale or now_ns - self._read_ns > IDLE_NS):
            self._stale = False
            self._reading_since_ns = self._read_ns = now_ns
            self._ask("read")

    def close(self) -> None:
        self._wires.close()
        self._epoll.close()

    def _answered(self, kind: str, body: dict[str, Any]) -> Iterator[ProgramEvent]:
        request = self._asked.pop(body.get("in_reply_to", 0), "")
        if kind == "error" and (request, body.get("code")) != ("topology", NOT_SUPPORTED):
            said = f"{body.get('code')}: {printable(str(body.get('text', '')))}"
            raise ProtocolError(f"answered {request or 'a request'} with the error {said}")
        if request == "init":
            yield ProgramEvent("ready", "")
        elif request == "topology":
            self.ready = True
        elif request == "read":
            self._reading_since_ns = None
            for value in self._new(body.get("messages") or ()):  # Go writes an empty list as null
                id = self._cluster.id(value)
                if id is not None and id not in self._known:
                    self._known.add(id)
                    yield ProgramEvent("delivered", id)

    def _new(self, values: Any) -> set[object]:
        """The values that the node has not listed before. Each answer lists all multicasts so far,
        and a loop over them would keep the driver busy."""
        try:
            new = set(values) - self._listed
        except TypeError:
            said = printable(json.dumps(values))
            raise ProtocolError(f"answered read with {said}; give a list of numbers") from None
        self._listed.update(filter(self._cluster.id, new))
        return new

    def _ask(self, kind: str, **fields: object) -> None:
        self._requests += 1
        self._asked[self._requests] = kind
        body = {"type": kind, "msg_id": self._requests, **fields}
        self._give(json.dumps({"src": CLIENT, "dest": self._name, "body": body}).encode())

    def _give(self, message: bytes) -> None:
        waits = bool(self._unsaid)
        self._unsaid += message + b"\n"
        if not waits:
            self._write()

    def _write(self) -> None:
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
