"""The client of one Maelstrom node: sends it requests, and records what the replies show.

Source: client.clj and workload/broadcast.clj of jepsen-io/maelstrom. An error, a malformed reply or
a timeout fails one `broadcast` or `read`, and the run goes on. Departure: Maelstrom reads at random
times. This client reads whenever the node may have a new value, so it sees each arrival.
"""

import json
from collections.abc import Callable
from typing import Any, NamedTuple

from testbed.emulator.programs.deliveries import MaelstromRuns
from testbed.emulator.programs.output_parser import make_printable
from testbed.experiment.programs.note_names import FAILED_READS, FORGOTTEN, UNANSWERED_READS

IDLE_NS = 200_000_000
"""The time after which a node is read again although no message has reached it, or although it has
not answered. Each unanswered read adds as much, so that a slow node can catch up."""
TIMEOUT_NS = 5_000_000_000
"""Maelstrom's time limit for a reply."""

NOT_SUPPORTED = 10
"""The error by which a node says that it does not need something."""
ACKNOWLEDGEMENT = {"type", "in_reply_to", "msg_id"}
"""Maelstrom allows no other keys in `broadcast_ok`."""


class ProtocolError(Exception):
    """The node did something that its protocol forbids. The message follows the node's name."""


class _Read(NamedTuple):
    sent_ns: int
    inputs: int
    """The number of messages and broadcasts that the node was given before the read."""
    inputs_ns: int
    """The sum of their times."""


class Client:
    """The requests to one node, from its start to its end."""

    def __init__(
        self,
        node: int,
        runs: MaelstromRuns,
        ids: dict[object, str],
        send: Callable[[dict[str, object]], None],
        log: Callable[[str], None],
    ) -> None:
        """`ids` maps each broadcast value to its multicast's id; all clients share it. `send`
        passes the body of a request to the node."""
        self.done: set[str] = set()
        """Which of `init` and `topology` the node has answered."""
        self.has_sent = False
        """Whether the node has sent a message since the last read, perhaps with a new value."""
        self._node, self._runs, self._ids, self._send, self._log = node, runs, ids, send, log
        self._requests = 0
        self._set_up: dict[int, str] = {}
        self._broadcasts: dict[int, tuple[str, int]] = {}
        self._reads: dict[int, _Read] = {}
        self._inputs = self._inputs_ns = 0
        self._sent = self._answered = _Read(0, 0, 0)
        """The last read, and the last one that succeeded."""
        self._listed: set[object] = set()
        self._forgotten = 0

    def set_up(self, kind: str, **fields: object) -> None:
        """Sends the node a setup request; `kind` is "init" or "topology"."""
        self._set_up[self._send_request(kind, **fields)] = kind

    def broadcast(self, id: str, now_ns: int) -> None:
        value = len(self._ids)  # nodes in typed languages expect small numbers
        self._ids[value] = id
        self._broadcasts[self._send_request("broadcast", message=value)] = id, now_ns
        self.note_input(now_ns)

    def note_input(self, now_ns: int) -> None:
        """Notes that the node was given a message, and so may have a new value."""
        self._inputs += 1
        self._inputs_ns += now_ns

    def read(self, now_ns: int) -> None:
        """Sends the node a `read` request, which asks for its broadcast values, if one is due."""
        self._expire_reads(now_ns - TIMEOUT_NS, now_ns)
        idle = self._inputs == self._answered.inputs and not self.has_sent
        pauses = len(self._reads) or idle
        if "topology" in self.done and now_ns - self._sent.sent_ns >= pauses * IDLE_NS:
            self.has_sent = False
            self._sent = _Read(now_ns, self._inputs, self._inputs_ns)
            self._reads[self._send_request("read")] = self._sent

    def handle_reply(self, body: dict[str, Any], now_ns: int) -> None:
        """Records the result of the request that a reply answers. Raises `ProtocolError`."""
        number = body.get("in_reply_to")
        if not isinstance(number, int):
            self._log(f"a reply has no numeric in_reply_to: {_quote_reply(body)}")
        elif kind := self._set_up.pop(number, ""):
            declined = (kind, body.get("code")) == ("topology", NOT_SUPPORTED)
            if body.get("type") != f"{kind}_ok" and not declined:
                raise ProtocolError(
                    f"answered {kind} with {_quote_reply(body)} instead of {kind}_ok"
                )
            self.done.add(kind)
        elif number in self._broadcasts:
            id, sent_ns = self._broadcasts.pop(number)
            if body.get("type") != "broadcast_ok" or body.keys() - ACKNOWLEDGEMENT:
                self._log(
                    f"a broadcast failed: {_quote_reply(body)} instead of a bare broadcast_ok"
                )
            elif now_ns - sent_ns <= TIMEOUT_NS:
                self._runs.acknowledge(id, now_ns)
        elif read := self._reads.pop(number, None):
            self._expire_reads(read.sent_ns, now_ns)
            if body.get("type") == "read_ok" and "messages" in body:
                # Go writes [] as null.
                self._record_read_values(body["messages"] or (), read, now_ns)
            else:
                self._log(f"a read failed: {_quote_reply(body)} instead of read_ok with messages")
                self._runs.note(self._node, FAILED_READS, 1, now_ns)

    def _record_read_values(self, values: Any, read: _Read, now_ns: int) -> None:
        """Records the new `values` in a node's reply to a `read` as deliveries, and counts the
        earlier values that it no longer lists."""
        try:
            listed = set(values)
        except TypeError:
            text = make_printable(json.dumps(values))
            raise ProtocolError(
                f"answered read with {text}; reply with a list of numbers"
            ) from None
        new = listed - self._listed
        forgotten = len(self._listed) - (len(listed) - len(new))
        if forgotten != self._forgotten:
            self._runs.note(self._node, FORGOTTEN, forgotten - self._forgotten, now_ns)
        readable_ns = _estimate_readable_ns(self._answered, read)
        self._forgotten, self._answered = forgotten, read
        for value in filter(self._ids.__contains__, new):
            self._listed.add(value)
            lag_ns = now_ns - readable_ns
            self._runs.deliver(self._node, self._ids[value], now_ns, asked=True, lag_ns=lag_ns)

    def _expire_reads(self, before_ns: int, now_ns: int) -> None:
        """Stops waiting for the reads that were sent before a time."""
        for number in [number for number, read in self._reads.items() if read.sent_ns < before_ns]:
            del self._reads[number]
            self._runs.note(self._node, UNANSWERED_READS, 1, now_ns)

    def _send_request(self, kind: str, **fields: object) -> int:
        self._requests += 1
        self._send({"type": kind, "msg_id": self._requests, **fields})
        return self._requests


def _estimate_readable_ns(missed: _Read, current: _Read) -> int:
    """Estimates when a node got a value that one read `missed` and the `current` read found. That
    is the mean time of the node's inputs between them, or else the time of `current`."""
    inputs = current.inputs - missed.inputs
    return (current.inputs_ns - missed.inputs_ns) // inputs if inputs else current.sent_ns


def _quote_reply(body: dict[str, Any]) -> str:
    if body.get("type") == "error":
        return make_printable(f"the error {body.get('code')}: {body.get('text', '')}")
    return make_printable(json.dumps(body))
