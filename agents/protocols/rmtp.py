"""RMTP: receivers report losses to designated receivers, which repair them locally.

The source multicasts to all nodes. Every T_ack, each node sends its status to the nearest
designated receiver (DR). The DR waits T_retx for further requests, and then retransmits the missing
multicasts that it has. A repair is unicast, unless more than `multicast_threshold` nodes need it,
in which case it is multicast to their subnets. DRs report to the level above in the same way, so
the source hears only from its own subnet and the top-level DRs.

T_ack is twice the RTT to the DR, but at least `t_ack_s`. A node that joins late requests everything
at once. DRs advertise themselves periodically, and if one is silent for three periods, its nodes
report to the next DR up. The source never stops advertising, so nodes can detect the loss of the
last multicast.

Connection termination and resets are not modelled, so a DR keeps every multicast. The nearest DR is
derived from the subnet hierarchy (`agents.parts.rmtp_tree`), whereas the original uses the TTL of
advertisements.

Implementation: advertisements are the paper's SND_ACK_TOME, and a late joiner sends ACK_TXNOW. When
a DR recovers, its nodes tell the source that they report to that DR again. This message is our
addition; without it, the source's window would wait for their next status.

Reference: Paul et al., IEEE JSAC 15(3), 1997; Lin & Paul, INFOCOM 1996.
Timers: transmission (T_send), status (T_ack), repair (T_retx), advertisements. A silent DR is
    noticed when a status is due.
Order: FIFO by origin.
"""

from __future__ import annotations

from collections.abc import Iterable
from dataclasses import dataclass
from math import inf
from random import Random
from struct import Struct

from agents.api import (
    Action,
    Actions,
    Deliver,
    Message,
    MessageId,
    NodeId,
    Note,
    Protocol,
    Send,
    SetTimer,
    View,
)
from agents.options import option
from agents.parts import rmtp_status, rmtp_tree
from agents.parts.delay_estimates import SECOND, WRAP, stamp
from agents.parts.message_store import UNNAMED
from agents.parts.rmtp_sender import Sender
from agents.parts.rmtp_session import Session
from agents.wire import MAX_BODY

ALL = "all"
SEND, ADVERTISE, REPORT, RESEND = "send", "advertise", "report", "resend"
STAMP = Struct(">I")
SOURCE = Struct(">II")  # a source, and the highest number known of it
SOURCES_TOLD = MAX_BODY // SOURCE.size
SILENT_PERIODS = 3
LEAVES = 3  # copies of RmtpLeave, since each may be lost
MEASURE_S = 5.0  # a round trip is measured again after this


@dataclass(frozen=True)
class RmtpOptions:
    """Windows, periods and thresholds."""

    window: int = option(
        64,
        unit="multicasts",
        low=1,
        high=rmtp_status.WIDEST,
        help="maximum number of unacknowledged multicasts (W)",
    )
    t_send_s: float = option(
        0.05, unit="s", low=0.001, high=60, help="time between two bursts of new multicasts"
    )
    t_ack_s: float = option(
        0.2, unit="s", low=0.001, high=60, help="minimum interval between status messages"
    )
    t_retx_s: float = option(
        0.2,
        unit="s",
        low=0.001,
        high=60,
        help="how long a DR waits for more requests or for a repair",
    )
    multicast_threshold: int = option(
        2, unit="nodes", low=0, help="repair by multicast if more nodes than this ask for it"
    )
    congestion_ratio: float = option(
        0.25,
        low=0,
        high=1e6,
        help="if more than this fraction of the window is requested, the burst size drops to 1",
    )
    advertise_s: float = option(
        1.0, unit="s", low=0.01, high=3600, help="interval between advertisements (SND_ACK_TOME)"
    )
    t_dally_s: float = option(
        5.0,
        unit="s",
        low=0.01,
        high=3600,
        help="how long an up-to-date node keeps sending its status",
    )


class RmtpData(Message):
    """A multicast, from its source to all. The body is the payload."""

    __slots__ = ()
    TYPE = 0x36


class RmtpRepair(Message):
    """A multicast that a DR sends again. The body is the payload."""

    __slots__ = ()
    TYPE = 0x37


class RmtpStatus(Message):
    """Says which multicasts of a source the sender has, see `agents.parts.rmtp_status`."""

    __slots__ = ()
    TYPE = 0x38
    DATA = False


class RmtpAckTxNow(Message):
    """The status of a node that joined late. It asks for all missing multicasts at once."""

    __slots__ = ()
    TYPE = 0x39
    DATA = False


class RmtpSndAckToMe(Message):
    """Says that a DR is there, and the highest number that it knows of each source."""

    __slots__ = ()
    TYPE = 0x3A
    DATA = False


class RmtpRttMeasure(Message):
    """Measures the round trip to a DR. The body is a timestamp."""

    __slots__ = ()
    TYPE = 0x3B
    DATA = False


class RmtpRttAck(Message):
    """Returns the timestamp of `RmtpRttMeasure`."""

    __slots__ = ()
    TYPE = 0x3C
    DATA = False


class RmtpLeave(Message):
    """Tells the source that the sender reports to a nearer DR again."""

    __slots__ = ()
    TYPE = 0x3D
    DATA = False


class Rmtp(Protocol):
    """Multicasts to all. The nearest designated receiver repairs losses."""

    Options = RmtpOptions
    MESSAGES = (
        *(RmtpData, RmtpRepair, RmtpStatus, RmtpAckTxNow),
        *(RmtpSndAckToMe, RmtpRttMeasure, RmtpRttAck, RmtpLeave),
    )
    FIFO = True
    RELIABLE = True
    GROUPS = True

    def __init__(self, view: View, options: RmtpOptions, rng: Random) -> None:
        super().__init__(view, options, rng)
        self.sessions: dict[NodeId, Session] = {}
        self.sender = Sender(options.window, int(options.congestion_ratio * options.window))
        self.alive: dict[NodeId, float] = {}
        """When each DR was last heard."""
        self.round_trips: dict[NodeId, float] = {}
        self.measured: dict[NodeId, float] = {}

    def on_start(self, now: float) -> Actions:
        return [SetTimer(ADVERTISE, now + self.options.advertise_s * self.rng.random())]

    def multicast(self, payload: bytes, now: float) -> Actions:
        _check_size(payload)
        id, kept = self.new_id()
        self.sender.create(id.sequence)
        session = self._get_or_create_session(id.origin)
        session.fifo.resume(id)
        done: list[Action] = [*session.add(id.sequence, 0, payload, now), kept]
        session.came[id.sequence] = inf  # no node can miss it before it is sent
        return done if self.sender.running else [*done, *self._send_new_multicasts(now)]

    def hold(self, id: MessageId, payload: bytes, now: float) -> Actions:
        _check_size(payload)
        session = self._get_or_create_session(id.origin)
        session.cache[id.sequence] = 0, payload
        session.came[id.sequence] = now
        return [Deliver(id)]

    def on_message(self, message: Message, sender: NodeId, now: float) -> Actions:
        if message.origin not in self.view.everyone:
            return [Note("unknown_origin", message.origin)]
        self.alive[sender] = now
        if isinstance(message, RmtpData | RmtpRepair):
            return self._handle_copy(message, now)
        if isinstance(message, RmtpStatus | RmtpAckTxNow):
            return self._handle_status(message, sender, now)
        if isinstance(message, RmtpSndAckToMe):
            return self._handle_advertisement(message.body, now)
        if isinstance(message, RmtpLeave):
            self._get_or_create_session(message.origin).children.pop(sender, None)
            return ()
        if len(message.body) != STAMP.size:
            return [Note("bad_body", len(message.body))]
        if isinstance(message, RmtpRttMeasure):
            return [Send(sender, RmtpRttAck(self.view.me, UNNAMED, 0, 0, message.body))]
        (sent,) = STAMP.unpack(message.body)
        self.round_trips[sender] = (stamp(now) - sent) % WRAP / SECOND
        return ()

    def on_timer(self, name: str, now: float) -> Actions:
        kind, _, source = name.partition(":")
        if kind == SEND:
            self.sender.adapt()
            return self._send_new_multicasts(now)
        if kind == ADVERTISE:
            return self._send_advertisements(now)
        session = self._get_or_create_session(int(source))
        return (
            self._handle_status_timer(session, now)
            if kind == REPORT
            else self._send_repairs(session, now)
        )

    # The source

    def _send_new_multicasts(self, now: float) -> list[Action]:
        """Sends the waiting multicasts that the send and congestion windows allow, and sets the
        timer for the next burst."""
        sender, session = self.sender, self._get_or_create_session(self.view.me)
        sender.running = sender.waiting > 0
        if not sender.running:
            return []
        lowest = session.acknowledged(now - self.options.t_dally_s)
        if lowest is None:  # no node reports, so there is none to wait for
            lowest = sender.sent + 1 if session.children else 1
        numbers = sender.next(min(lowest, sender.sent + 1))
        done: list[Action] = [] if numbers else [Note("window_stall", sender.waiting)]
        for number in numbers:
            payload = session.cache[number][1]
            done.append(Send(ALL, RmtpData(self.view.me, number, 0, 0, payload)))
            session.came[number] = now
        return [*done, SetTimer(SEND, now + self.options.t_send_s)]

    # Receivers

    def _get_or_create_session(self, source: NodeId) -> Session:
        if source not in self.sessions:
            self.sessions[source] = Session(self.view, source)
        return self.sessions[source]

    def _handle_copy(self, message: Message, now: float) -> list[Action]:
        """Handles a received copy of a multicast, and begins to send status messages. A node
        ignores copies of its own multicasts."""
        if message.origin == self.view.me:
            return []
        session = self._get_or_create_session(message.origin)
        if message.sequence >= session.low + self.options.window:
            done: list[Action] = [Note("beyond_window", message.sequence - session.low)]
            session.exists(session.low + self.options.window - 1, now)
            return [*done, *self._start_reporting(session, now)]
        done = [*session.add(message.sequence, message.next_hop, message.body, now)]
        return [*done, *self._start_reporting(session, now)]

    def _start_reporting(self, session: Session, now: float) -> list[Action]:
        """Sets the timer for a session's status messages unless it is running. If multicasts are
        missing already, asks for them at once."""
        if session.reporting or session.source == self.view.me:
            return []
        session.reporting = True
        delay = self.rng.random() * self._compute_status_period(session, now)
        timer = SetTimer(f"{REPORT}:{session.source}", now + delay)
        if session.whole:
            return [timer]
        return [*self._send_status(session, RmtpAckTxNow, now), timer]

    def _handle_status_timer(self, session: Session, now: float) -> list[Action]:
        if session.whole and now - session.news > self.options.t_dally_s:
            session.reporting = False
            return []
        again = SetTimer(
            f"{REPORT}:{session.source}", now + self._compute_status_period(session, now)
        )
        return [*self._send_status(session, RmtpStatus, now), again]

    def _send_status(self, session: Session, kind: type[Message], now: float) -> list[Action]:
        to = self._choose_designated_receiver(session, now)
        done: list[Action] = []
        if to == session.source:
            session.leaves = LEAVES
        elif session.leaves:
            session.leaves -= 1
            done.append(Send(session.source, RmtpLeave(session.source, UNNAMED)))
        if now - self.measured.get(to, -inf) >= MEASURE_S:
            self.measured[to] = now
            body = STAMP.pack(stamp(now))
            done.append(Send(to, RmtpRttMeasure(self.view.me, UNNAMED, 0, 0, body)))
        body = rmtp_status.pack(session.status())
        return [*done, Send(to, kind(session.source, UNNAMED, 0, 0, body))]

    def _choose_designated_receiver(self, session: Session, now: float) -> NodeId:
        """Returns the nearest designated receiver that is not known to be silent, or else the
        source."""
        silent = SILENT_PERIODS * self.options.advertise_s
        near = session.way_up[:-1]
        return next(
            (dr for dr in near if now - self.alive.setdefault(dr, now) <= silent),
            session.way_up[-1],
        )

    def _compute_status_period(self, session: Session, now: float) -> float:
        """Returns T_ack: twice the round trip to the designated receiver, but at least
        `t_ack_s`."""
        least: float = self.options.t_ack_s
        return max(
            least, 2 * self.round_trips.get(self._choose_designated_receiver(session, now), 0.0)
        )

    def _handle_advertisement(self, body: bytes, now: float) -> Actions:
        """Learns the highest sequence number of each source from a designated receiver, and begins
        to report if multicasts are missing."""
        if len(body) % SOURCE.size:
            return [Note("bad_body", len(body))]
        done: list[Action] = []
        for source, highest in SOURCE.iter_unpack(body):
            if source in self.view.everyone and source != self.view.me:
                session = self._get_or_create_session(source)
                session.exists(highest, now)
                if not session.whole:
                    done += self._start_reporting(session, now)
        return done

    # Designated receivers

    def _handle_status(self, message: Message, child: NodeId, now: float) -> Actions:
        """Answers a child's status message: sends the missing multicasts at once for ACK_TXNOW, and
        otherwise collects the request for T_retx."""
        try:
            status = rmtp_status.unpack(message.body)
        except ValueError:
            return [Note("bad_body", len(message.body))]
        options, session = self.options, self._get_or_create_session(message.origin)
        session.report(child, status.low, now)
        numbers = session.lacks(status, options.window, now - options.t_ack_s)
        if message.origin == self.view.me:
            self.sender.requests += len(numbers)
        if isinstance(message, RmtpAckTxNow):
            return [Send(child, self._make_repair(session, number, now)) for number in numbers]
        waits = bool(session.asked)
        session.ask(child, numbers, now - options.t_retx_s)
        if waits or not session.asked:
            return ()
        return [SetTimer(f"{RESEND}:{session.source}", now + options.t_retx_s)]

    def _send_repairs(self, session: Session, now: float) -> Actions:
        """Sends the multicasts that children have asked for during T_retx."""
        asked, session.asked = session.asked, {}
        return [
            Send(to, self._make_repair(session, number, now))
            for number, children in sorted(asked.items())
            for to in self._choose_repair_receivers(session, children)
        ]

    def _choose_repair_receivers(
        self, session: Session, children: Iterable[NodeId]
    ) -> tuple[NodeId | str, ...]:
        nodes = tuple(children)
        if len(nodes) > self.options.multicast_threshold:
            group = rmtp_tree.smallest(session.served, nodes)
            if group is not None:
                return rmtp_tree.addresses(self.view, group) or nodes
        return nodes

    def _make_repair(self, session: Session, number: int, now: float) -> RmtpRepair:
        session.resent[number] = now
        hop, payload = session.cache[number]
        return RmtpRepair(session.source, number, hop, 0, payload)

    def _send_advertisements(self, now: float) -> Actions:
        """Tells all nodes that may report here the highest number of each source."""
        told: dict[str, list[bytes]] = {}
        for session in self.sessions.values():
            mine = session.source == self.view.me
            highest = self.sender.sent if mine else session.highest
            if session.served and highest:
                for to in rmtp_tree.addresses(self.view, session.served[-1]):
                    told.setdefault(to, []).append(SOURCE.pack(session.source, highest))
        done: list[Action] = []
        for to, entries in told.items():
            chosen = entries[:SOURCES_TOLD]
            if len(entries) > SOURCES_TOLD:
                chosen = self.rng.sample(entries, SOURCES_TOLD)
            advert = RmtpSndAckToMe(self.view.me, UNNAMED, 0, 0, b"".join(chosen))
            done.append(Send(to, advert))
        return [*done, SetTimer(ADVERTISE, now + self.options.advertise_s)]


def _check_size(payload: bytes) -> None:
    if len(payload) > MAX_BODY:
        raise ValueError(f"payload of {len(payload)} bytes; choose at most {MAX_BODY}")
