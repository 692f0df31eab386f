"""SRM: receivers multicast their repair requests, and any node that has the data can respond.

The rules and constants follow ns-2.35. Requests and repairs wait for a random time that is
proportional to the *distance* (the one-way delay), so the first one usually suppresses the others.
A node backs off its timer when it sends or hears a request, and ignores further requests in the
first half of the new wait. After it sends or hears a repair, it ignores requests for that multicast
for `hold_down` times the distance.

Nodes detect losses from the sequence numbers in data, requests, repairs and session messages.
Session messages never stop, so the loss of the last multicast is detected too. They also carry the
timestamps for measuring distances, and a stream starts only after all nodes have had time to
measure.

Unlike in ns-2, a request that reveals a loss also counts as a request instead of only starting the
timer, and every repair restarts the hold-down period. `agents.parts.srm_timers` lists the
differences in the adaptive timers. Pages, scoped local recovery and discarding old multicasts are
not modelled.

Implementation: `agents.parts.delay_estimates` measures the distances. As a worked example, a loss
in a chain with C1 = D1 = 1 and C2 = D2 = 0 costs one request and one repair. A loss on the source's
own link costs two requests: the repair reaches the next member after 3 d (request, wait and
repair), but that member's backoff ends after 2 d.

Reference: Floyd et al., IEEE/ACM ToN 5(6), 1997; ns-2.35.
Timers: session messages; one for each planned request and each planned repair.
Order: the order of arrival.
"""

from __future__ import annotations

from math import inf
from random import Random
from struct import Struct
from typing import NamedTuple

from agents.api import (
    Action,
    Actions,
    CancelTimer,
    Deliver,
    Lost,
    Message,
    MessageId,
    NodeId,
    Note,
    Protocol,
    Send,
    SetTimer,
    View,
)
from agents.parts import srm_sessions
from agents.parts.delay_estimates import DelayEstimates, as_stamp, stamp
from agents.parts.message_store import UNNAMED
from agents.parts.srm_sessions import Session, Turns
from agents.parts.srm_timers import SrmOptions
from agents.wire import HEADER_BYTES, MAX_BODY

ALL = "all"
SESSION, REQUEST, REPAIR = "session", "request", "repair"
DISTANCE = Struct(">I")  # microseconds
REPAIR_HEAD = Struct(">II")  # the requesting node, and its distance
MAX_PAYLOAD = MAX_BODY - REPAIR_HEAD.size
JITTER = 0.1  # share by which the period of session messages varies
MOST_AHEAD = 256
"""Most multicasts of one origin that one message may reveal as missing. The next message reveals
more."""


class SrmData(Message):
    """A multicast, from its origin to all. The body is the payload."""

    __slots__ = ()
    TYPE = 0x30


class SrmSession(Message):
    """Has the highest number that its sender knows of each origin, a timestamp, and echoes of
    timestamps."""

    __slots__ = ()
    TYPE = 0x31
    DATA = False


class SrmRequest(Message):
    """Asks all nodes for a multicast. The body is the sender's distance to the origin, `round` the
    number of backoffs."""

    __slots__ = ()
    TYPE = 0x32
    DATA = False


class SrmRepair(Message):
    """A multicast that is sent again, by any node that has it. The body is head and payload."""

    __slots__ = ()
    TYPE = 0x33


class Missing:
    """A multicast that this node misses."""

    __slots__ = ("asked", "heard", "ignore_until", "round", "since")

    def __init__(self, since: float) -> None:
        self.since = since
        self.round = 0
        """Number of requests that this node sent or backed off for."""
        self.asked = False
        """Whether this node has sent a request."""
        self.heard = False
        """Whether this node has sent or heard a request."""
        self.ignore_until = -inf


class Planned(NamedTuple):
    """A repair that waits for its timer."""

    requestor: NodeId
    since: float


class Srm(Protocol):
    """Multicasts to all nodes, and all nodes repair losses."""

    Options = SrmOptions
    MESSAGES = (SrmData, SrmSession, SrmRequest, SrmRepair)
    RELIABLE = True
    GROUPS = True

    def __init__(self, view: View, options: SrmOptions, rng: Random) -> None:
        super().__init__(view, options, rng)
        self.requests, self.repairs = options.windows(view.nodes)
        self.distances = DelayEstimates(options.first_distance_s)
        self.held: dict[MessageId, tuple[int, bytes]] = {}
        """For each multicast: the hop of the copies to send, and the payload."""
        self.highest: dict[NodeId, int] = {}
        self.missing: dict[MessageId, Missing] = {}
        self.lost: set[MessageId] = set()
        self.planned: dict[MessageId, Planned] = {}
        self.repaired: dict[MessageId, bool] = {}
        """Multicasts that were repaired since this node planned a repair, each with whether this
        node sent it."""
        self.deaf_until: dict[MessageId, float] = {}
        self.turns = Turns()

    @classmethod
    def check(cls, options: SrmOptions, nodes: int) -> None:
        options.check(nodes)

    @classmethod
    def warm_up_s(cls, options: SrmOptions, nodes: int) -> float:
        """Returns the time until every member has had its timestamp echoed by every other one
        twice.

        Twice, because one echo may be lost.
        """
        messages, size = srm_sessions.to_echo(nodes - 1)
        period_s = options.period_s(nodes, HEADER_BYTES + size)
        return options.session_s + 2 * messages * period_s * (1 + JITTER)

    def on_start(self, now: float) -> Actions:
        return [SetTimer(SESSION, now + self.options.session_s * self.rng.random())]

    def multicast(self, payload: bytes, now: float) -> Actions:
        id, kept = self.new_id()
        return [*self.hold(id, payload, now), kept, Send(ALL, SrmData(*id, 0, 0, payload))]

    def hold(self, id: MessageId, payload: bytes, now: float) -> Actions:
        if len(payload) > MAX_PAYLOAD:
            raise ValueError(f"payload of {len(payload)} bytes; choose at most {MAX_PAYLOAD}")
        self.held[id] = 0, payload
        self.highest[id.origin] = max(self.highest.get(id.origin, 0), id.sequence)
        return [Deliver(id)]

    def on_message(self, message: Message, sender: NodeId, now: float) -> Actions:
        body = message.body
        if isinstance(message, SrmSession):
            return self._handle_session_message(body, sender, now)
        if message.origin not in self.view.everyone:
            return [Note("unknown_origin", message.origin)]
        if isinstance(message, SrmData):
            return self._handle_copy(message, body, now)
        if isinstance(message, SrmRequest):
            if len(body) != DISTANCE.size:
                return [Note("bad_body", len(body))]
            return self._handle_request(message, sender, DISTANCE.unpack(body)[0] / 1e6, now)
        if len(body) < REPAIR_HEAD.size:
            return [Note("bad_body", len(body))]
        requestor, distance = REPAIR_HEAD.unpack_from(body)
        return self._handle_repair(message, body, requestor, distance / 1e6, now)

    def on_timer(self, name: str, now: float) -> Actions:
        if name == SESSION:
            return self._send_session_message(now)
        kind, origin, sequence = name.split(":")
        id = MessageId(int(origin), int(sequence))
        return self._send_request(id, now) if kind == REQUEST else self._send_repair(id, now)

    # What is missing

    def _handle_copy(self, message: Message, payload: bytes, now: float) -> list[Action]:
        """Delivers a received copy of a multicast if it is new, and detects gaps before it."""
        id = message.id
        done: list[Action] = []
        if len(payload) > MAX_PAYLOAD:  # a repair could not carry it
            return [Note("long_body", len(payload))]
        if id not in self.held and id not in self.lost:
            self.held[id] = message.next_hop, payload
            done.append(Deliver(id))
            missing = self.missing.pop(id, None)
            if missing is not None:
                done.append(CancelTimer(_format_timer_name(REQUEST, id)))
                done.append(Note("recovery_s", now - missing.since))
        return done + self._detect_losses(id.origin, id.sequence, now)

    def _detect_losses(self, origin: NodeId, sequence: int, now: float) -> list[Action]:
        """Marks an origin's multicasts up to `sequence` as missing unless they are here, and sets a
        request timer for each newly missing one."""
        known = self.highest.get(origin, 0)
        if origin == self.view.me or sequence <= known:
            return []
        self.highest[origin] = upto = min(sequence, known + MOST_AHEAD)
        done: list[Action] = []
        for number in range(known + 1, upto + 1):
            id = MessageId(origin, number)
            if id not in self.held:
                self.missing[id] = Missing(now)
                self.requests.begin()
                done.append(self._draw_request_timer(id, now)[1])
        return done

    def _draw_request_timer(self, id: MessageId, now: float) -> tuple[float, SetTimer]:
        """Draws the delay of this node's next request, and returns it with its timer. The timer
        fires at the latest when the node gives up."""
        options, missing = self.options, self.missing[id]
        backoffs = missing.round if options.backoff else 0
        distance = self.distances.to(id.origin)
        delay = self.requests.draw(self.rng, distance, backoffs, options.randomness)
        end = missing.since + options.give_up_s if options.give_up_s else inf
        return delay, SetTimer(_format_timer_name(REQUEST, id), min(now + delay, end))

    def _back_off(self, id: MessageId, now: float) -> SetTimer:
        missing = self.missing[id]
        missing.round += 1
        delay, timer = self._draw_request_timer(id, now)
        missing.ignore_until = now + delay / 2
        return timer

    def _send_request(self, id: MessageId, now: float) -> Actions:
        missing = self.missing.get(id)
        if missing is None:
            return ()
        # Timers are in whole nanoseconds, so the last one may be early by half of one.
        if self.options.give_up_s and now >= missing.since + self.options.give_up_s - 1e-6:
            del self.missing[id]
            self.lost.add(id)
            return [Lost(id)]
        distance = self.distances.to(id.origin)
        body = DISTANCE.pack(as_stamp(distance))
        done: list[Action] = [Send(ALL, SrmRequest(*id, 0, missing.round, body))]
        if missing.round == 0:
            self.requests.sent()
        missing.asked = True
        return [*done, *self._note_request(id, now), self._back_off(id, now)]

    def _note_request(self, id: MessageId, now: float) -> list[Action]:
        """Notes that a request was sent or heard, and records the delay of the first one in
        distances."""
        missing = self.missing[id]
        if missing.heard:
            return []
        missing.heard = True
        delay = (now - missing.since) / self.distances.to(id.origin)
        self.requests.waited(delay)
        return [Note("request_delay", delay)]

    def _handle_request(
        self, message: Message, sender: NodeId, distance: float, now: float
    ) -> Actions:
        """Handles another node's request: backs off this node's own request, or plans a repair."""
        id = message.id
        done = self._detect_losses(id.origin, id.sequence, now)
        missing = self.missing.get(id)
        if missing is None:
            return [*done, *self._plan_repair(id, sender, now)]
        done += self._note_request(id, now)
        # Requests of later rounds repeat a request without an answer. They are not duplicates.
        if message.round == 0 and missing.round == 1 and now <= missing.ignore_until:
            self.requests.duplicate(missing.asked, self.distances.to(id.origin), distance)
        if self.options.suppression and now >= missing.ignore_until:
            done.append(self._back_off(id, now))
        return done

    # Repairs

    def _plan_repair(self, id: MessageId, requestor: NodeId, now: float) -> list[Action]:
        """Plans a repair if this node has the multicast and does not ignore requests for it."""
        if id not in self.held or id in self.planned or now < self.deaf_until.get(id, -inf):
            return []
        self.repairs.begin()
        self.repaired.pop(id, None)
        self.planned[id] = Planned(requestor, now)
        distance = self.distances.to(requestor)
        delay = self.repairs.draw(self.rng, distance, 0, self.options.randomness)
        return [SetTimer(_format_timer_name(REPAIR, id), now + delay)]

    def _send_repair(self, id: MessageId, now: float) -> Actions:
        planned = self.planned.pop(id, None)
        if planned is None:
            return ()
        distance = self.distances.to(planned.requestor)
        if id not in self.repaired:
            self.repairs.sent()
            self.repairs.waited((now - planned.since) / distance)
        self.repaired[id] = True
        self._start_hold_down(id, distance, now)
        hop, payload = self.held[id]
        head = REPAIR_HEAD.pack(planned.requestor, as_stamp(distance))
        return [Send(ALL, SrmRepair(*id, hop, 0, head + payload))]

    def _handle_repair(
        self, message: Message, body: bytes, requestor: NodeId, theirs: float, now: float
    ) -> Actions:
        id = message.id
        if id not in self.held:
            self._start_hold_down(id, self.distances.to(id.origin), now)
            return self._handle_copy(message, body[REPAIR_HEAD.size :], now)
        mine = self.distances.to(requestor)
        self._start_hold_down(id, mine, now)
        planned = self.planned.get(id)
        if id in self.repaired:
            self.repairs.duplicate(self.repaired[id], mine, theirs)
        elif planned is not None:
            self.repairs.waited((now - planned.since) / self.distances.to(planned.requestor))
            self.repaired[id] = False
        if planned is None or not self.options.suppression:
            return ()
        del self.planned[id]
        return [CancelTimer(_format_timer_name(REPAIR, id))]

    def _start_hold_down(self, id: MessageId, distance: float, now: float) -> None:
        self.deaf_until[id] = now + self.options.hold_down * distance

    # Session messages

    def _send_session_message(self, now: float) -> Actions:
        """Sends a session message and sets the timer for the next one."""
        options = self.options
        echoes = self.distances.echoes(now, srm_sessions.ECHOES_TOLD)
        session = Session(stamp(now), self.turns.take(self.highest), tuple(echoes))
        body = srm_sessions.pack(session)
        period = options.period_s(self.view.nodes, HEADER_BYTES + len(body))
        again = SetTimer(SESSION, now + period * self.rng.uniform(1 - JITTER, 1 + JITTER))
        return [Send(ALL, SrmSession(self.view.me, UNNAMED, 0, 0, body)), again]

    def _handle_session_message(self, body: bytes, sender: NodeId, now: float) -> Actions:
        try:
            session = srm_sessions.unpack(body)
        except ValueError:
            return [Note("bad_body", len(body))]
        self.distances.heard(sender, session.stamp, now)
        for echo in session.echoes:
            if echo.peer == self.view.me:
                self.distances.echoed(sender, echo.stamp, echo.held, now)
        done: list[Action] = []
        for origin, highest in session.highest:
            if origin in self.view.everyone:
                done += self._detect_losses(origin, highest, now)
        return done


def _format_timer_name(kind: str, id: MessageId) -> str:
    """Returns the name of a multicast's request or repair timer."""
    return f"{kind}:{id.origin}:{id.sequence}"
