"""Packet conservation for live gossip: each datagram was received, or lost as the links declare.

An experiment compares exact counts of a network that has come to rest. A script may go on
gossiping, send other traffic, and have switches and queues of any kind. So this balance starts from
the agents' own records, which other traffic does not change, and takes the links' drops and the
datagrams under way as upper bounds. It is exact while the network rests and carries nothing else.

Left out, and reported as not checked: programs, IP multicasts and broadcasts, and losses while a
link is down or gets other impairments.
"""

import os
import time
from collections import Counter, defaultdict
from contextlib import suppress
from dataclasses import dataclass, field
from functools import cached_property
from typing import Any, NamedTuple

from agents.large_messages import MAX_SMALL
from agents.runtime.udp_driver import LARGE_BUFFER_BYTES
from testbed.emulator.hosts import kernel_counts
from testbed.emulator.kernel import namespaces
from testbed.emulator.network.nodes import netns_of
from testbed.emulator.shaping import Shaper
from testbed.emulator.shell import live_network
from testbed.errors import TestbedError
from testbed.experiment.plan.orders import Order
from testbed.live.changes import Change
from testbed.live.layout import natural_sort_key
from testbed.live.monitor import Monitor
from testbed.live.saving.loss_periods import LossPeriods
from testbed.live.saving.recorded_faults import select_in_force
from testbed.live.segments import Segments
from testbed.live.user_netems import list_queues
from testbed.records.fidelity import achieved_loss
from testbed.records.fidelity.balance import Balance
from topologies.formats.wiring import abbreviate_distinct_names

_READINGS, _PAUSE_S = 10, 0.1
"""A reading misses a datagram that is just being handed on, such as one that an agent has read but
not yet recorded. So a difference counts only if so many readings in a row have one."""

_SENT, _COPIED, _FORWARDED_IN = "sent", "duplicated by links", "forwarded into it"
_RECEIVED, _FORWARDED_ON = "received", "forwarded on"
_LOST, _CUT, _NO_AGENT = "lost by links", "dropped by faults", "sent to killed agents"
_UNDER_WAY = "in flight"
_EXCUSES = _LOST, _CUT, _NO_AGENT, _UNDER_WAY
"""Upper bounds: the kernel's counts include the packets of other programs."""


class Check(NamedTuple):
    """The result of the packet balance for one interval. Both texts are empty if all datagrams are
    accounted for."""

    since_ns: int
    until_ns: int
    complaint: str = ""
    """Why the runs of that time are void."""
    not_checked: str = ""
    """Why the balance could not be drawn."""


@dataclass
class _Reading:
    """The kernel's counts since the network began."""

    shapers: dict[Shaper, int]
    """See `_count_resets`. Two readings are comparable only if these are equal."""
    terms: Counter[tuple[str, str]] = field(default_factory=Counter)
    """By segment and term."""
    under_way: Counter[tuple[str, str]] = field(default_factory=Counter)
    undelivered: Counter[str] = field(default_factory=Counter)
    """By host, the packets that its IP layer got but did not pass on, as after a firewall rule."""
    overflows: int = 0
    """Datagrams that found a socket full."""
    all_sent: int = 0
    """The datagrams of the agents and of all other programs on the hosts."""


class PacketBalance:
    """Accounts for every datagram of the agents. Call `begin` before runs start, and `check` after
    them."""

    def __init__(self, net: Any, monitor: Monitor, order: Order) -> None:
        self._net, self._monitor, self._session = net, monitor, monitor.session
        self._hosts = self._session.layout.hosts
        self._segments = Segments(net, self._session.layout, self._session.routers)
        large = order.payload_bytes > MAX_SMALL
        self._socket_capacity = kernel_counts.socket_capacity(LARGE_BUFFER_BYTES * large)
        self.loss_periods = LossPeriods(net, {host.name for host in self._hosts})
        self._checks: list[Check] = []
        self._first: _Reading | None = None
        self._began_at_rest = False
        self._since_ns = monitor.datagrams.since_ns
        """The next check speaks for the runs from this time on."""

    def begin(self) -> None:
        """Starts a new accounting period, so that earlier losses and changes do not count against
        new runs."""
        self.loss_periods.end_period()
        if not self._monitor.running:
            self._restart_period(None)
        elif self._list_changes() or (self._first and self._first.shapers != self._count_resets()):
            self.check()

    def check(self) -> None:
        """Compares sent, received and lost datagrams, and stores the result for `get_result`. That
        takes a second if they differ.

        While agents send, a few lost datagrams hide among those under way. So the count then goes
        on, and a later check may find them.
        """
        self.loss_periods.end_period()
        since_ns, last = self._since_ns, None
        try:
            complaint, not_checked, last = self._compute_balance()
        except (TestbedError, OSError) as error:
            complaint, not_checked = f"the links' losses cannot be counted: {error}", ""
        changes = self._list_changes()
        if changes and self._checks:  # runs that passed a check before the change stay valid
            since_ns = max(since_ns, self._checks[-1].until_ns)
        self._checks.append(Check(since_ns, time.monotonic_ns(), complaint, not_checked))
        if complaint or not_checked or changes or not self._monitor.running:
            self._restart_period(last)

    def discard(self) -> None:
        """Forgets the losses since the count began, because its runs were late and are repeated.
        A loss that goes on still voids the earlier runs, in which it may have been hidden."""
        since_ns = self._since_ns
        self._restart_period(None)
        self._since_ns = since_ns

    def get_result(self, start_ns: int, stop_ns: int) -> Check:
        """Returns the first `complaint` and the first `not_checked` among the checks that overlap
        an interval."""
        own = [
            each for each in self._checks if each.since_ns < stop_ns and each.until_ns > start_ns
        ]
        complaint = next(filter(None, (each.complaint for each in own)), "")
        not_checked = next(filter(None, (each.not_checked for each in own)), "")
        return Check(start_ns, stop_ns, complaint, not_checked)

    def _list_changes(self) -> list[Change]:
        """Returns the user's changes of the network since the accounting period began."""
        self._monitor.notice_changes()
        since_ns = self._monitor.datagrams.since_ns
        return [each for each in [*self._monitor.changes] if each.time_ns > since_ns]

    def _restart_period(self, reading: _Reading | None) -> None:
        """Starts a new accounting period from a reading, or from a new one. Only later sends count,
        so the reading has none of their losses."""
        try:
            self._first = None if self._session.program else reading or self._read_kernel_counts()
        except TestbedError, OSError:  # the next check reads again, and reports the error
            self._first = None
        idle = not self._monitor.running
        self._began_at_rest = bool(idle and self._first and not self._first.under_way.total())
        with self._monitor.lock:
            self._monitor.datagrams.restart()
        self._since_ns = self._monitor.datagrams.since_ns
        if self._first and not self._began_at_rest:
            # A copy that was made and received since the reading would look like a loss.
            with suppress(TestbedError, OSError):
                for (segment, term), packets in self._read_kernel_counts().terms.items():
                    if term == _COPIED:
                        self._first.terms[segment, term] = packets

    def _compute_balance(self) -> tuple[str, str, _Reading | None]:
        """Returns the error that the balance shows, why it could not be checked, and the last
        reading. Either text may be empty."""
        monitor = self._monitor
        if altered := self._net._list_altered_directions():
            time.sleep(_PAUSE_S)  # another thread may be in the middle of `set_loss`
            altered = sorted({*altered} & {*self._net._list_altered_directions()})
        if altered:
            links = abbreviate_distinct_names(map("->".join, altered))
            remedy = f"`loss RATIO {' '.join(altered[0])}` (`set_link_loss` in a script)"
            return f"tc has changed the queue of {links}; restore it with {remedy}", "", None
        if self._session.program:
            return *self._report_unchecked("a program does not record its packets"), None
        for attempt in range(_READINGS):
            if attempt:  # no pause follows the last reading, because the next period starts from it
                time.sleep(_PAUSE_S)
            # In the order of a datagram's way, so that one which moves on is not missed.
            monitor.read_traces()
            sent = monitor.datagrams.sent.tolist()
            last = self._read_kernel_counts()
            monitor.read_traces()
            if monitor.datagrams.has_multicasts:
                why = "copies of IP multicasts and broadcasts are not counted"
                return *self._report_unchecked(why), last
            if monitor.failure or self._first is None:
                return "", "agents or counters had failed", last
            if not (complaint := self._find_difference(self._first, last, sent)):
                return self._find_wrong_loss(last), "", last
            if obstacle := self._find_obstacle(last):
                return *self._report_unchecked(obstacle), last
        return complaint, "", last

    def _report_unchecked(self, why: str) -> tuple[str, str]:
        """Returns the two texts for a period that cannot be balanced: an error if firewall rules
        could have dropped packets unnoticed, and the reason `why`."""
        guarded = self._nodes_with_firewalls
        return guarded and f"firewall rules may have dropped packets at {guarded}", why

    @cached_property
    def _nodes_with_firewalls(self) -> str:
        """The names of the nodes with firewall rules, as one text. Rules that are added later, and
        rules in a `Topo`, void runs already: no experiment describes them."""
        nodes = [*self._net.hosts, *self._net.routers] if self._net.graph else []
        return abbreviate_distinct_names(node.name for node in nodes if _has_firewall(node))

    def _find_obstacle(self, last: _Reading) -> str:
        """Returns why links may have lost datagrams as declared, but without counting them;
        otherwise ""."""
        assert self._first is not None
        kinds = self._collect_fault_kinds()
        if "link_down" in kinds:
            return "a link was down"
        if "weather" in kinds or last.shapers != self._first.shapers:
            return "the links' loss or delay was changed during the run"
        return ""

    def _collect_fault_kinds(self) -> set[str]:
        """Returns the kinds of the changes that were in force at some time in this accounting
        period."""
        later = self._list_changes()
        earlier = select_in_force([each for each in [*self._monitor.changes] if each not in later])
        return {each.kind for each in (*earlier, *later)}

    def _find_difference(self, first: _Reading, last: _Reading, sent: list[int]) -> str:
        """Returns an error text if datagrams vanished or came from nowhere between two readings;
        otherwise ""."""
        tally, terms = self._monitor.datagrams, (last.terms - first.terms) + last.under_way
        undelivered = last.undelivered - first.undelivered
        for host, own, received in zip(self._hosts, sent, tally.received.tolist(), strict=True):
            terms[self._segments.get_host_segment(host.name), _SENT] += own
            terms[self._segments.get_host_segment(host.name), _RECEIVED] += received
        if self._net.graph is None and "partition" in self._collect_fault_kinds():
            for name, packets in undelivered.items():  # such partitions are rules at the hosts
                terms[self._segments.get_host_segment(name), _CUT] += packets
            undelivered.clear()
        for change in self._list_changes():
            for node in change.nodes if change.kind == "kill" else ():
                # When a socket is closed, the kernel drops its queue without counting it.
                segment = self._segments.get_host_segment(self._hosts[node].name)
                terms[segment, _NO_AGENT] += self._socket_capacity
        totals: Counter[str] = Counter()
        by_segment: defaultdict[str, Counter[str]] = defaultdict(Counter)
        for (segment, term), packets in terms.items():
            by_segment[segment][term] = packets
            totals[term] += packets * (term not in (_FORWARDED_IN, _FORWARDED_ON))
        foreign = max(0, last.all_sent - first.all_sent - totals[_SENT])
        own_copies = max(0, totals[_COPIED] - foreign)
        whole = _make_balance("the network", {**totals, _COPIED: own_copies})
        if whole.missing <= 0:
            return self._find_surplus(totals)
        if whole.missing <= last.overflows - first.overflows:
            return (
                f"{whole.missing} datagrams were dropped because an agent's socket buffer was full"
            )
        if whole.missing <= undelivered.total():
            places = (
                f"{abbreviate_distinct_names(sorted(undelivered, key=natural_sort_key))}, arriving"
            )
        else:
            balances = (_make_balance(*each) for each in by_segment.items())
            worst = sorted(balances, key=lambda each: -each.missing)
            places = " and ".join(each.place for each in worst[:2] if each.missing > 0)
        return (
            f"{places or whole.place}: {whole.missing} datagrams are unaccounted for: "
            f"{whole.worded()}; remove whatever drops them there, such as a tc queue or a "
            "firewall rule, and set loss with `loss` (`set_loss` in a script)"
        )

    def _find_surplus(self, totals: Counter[str]) -> str:
        """Returns an error text if agents received more datagrams than were sent; otherwise "". A
        surplus only shows while the network is at rest."""
        # A late agent may have sent for the last run just before the count began.
        surplus = min(totals[_RECEIVED] - totals[_SENT], self._monitor.datagrams.surplus)
        kills = "kill" in self._collect_fault_kinds()  # a killed agent may not have recorded a send
        links = {
            *self._session.graph.impairments(),
            *(way for _, way in self._net._list_impairments()),
        }
        copies = totals[_COPIED] or any(way.duplicate_ratio for way in links)
        if surplus <= 0 or kills or copies or self._monitor.running or not self._began_at_rest:
            return ""
        return (
            f"{surplus} datagrams have no known sender; is another program sending to the agents?"
        )

    def _find_wrong_loss(self, last: _Reading) -> str:
        """Returns an error text if links lost another share of their packets than was configured;
        otherwise ""."""
        by_ratio: dict[float, tuple[int, int]] = {}
        for shaper in () if self._monitor.running else last.shapers:
            for ratio, (dropped, offered) in shaper.by_ratio(independent=True).items():
                before = by_ratio.get(ratio, (0, 0))
                by_ratio[ratio] = before[0] + dropped, before[1] + offered
        return next(iter(achieved_loss.describe_wrong_ratios(by_ratio)), "")

    def _count_resets(self) -> dict[Shaper, int]:
        """Returns each shaper, with how often a change of a link has restarted its counts."""
        return {each: each.resets.total() for each in self._net._list_shapers()}

    def _read_kernel_counts(self) -> _Reading:
        segments, reading = self._segments, _Reading(self._count_resets())
        terms, under_way = reading.terms, reading.under_way
        # A `Topo` has queues of its own, as for `bw`. The shaper counts those of other networks.
        for direction, queues in list_queues(self._net) if self._net.graph is None else ():
            for queue in queues:
                terms[segments.get_link_segment(*direction), _LOST] += queue.dropped
                under_way[segments.get_link_segment(*direction), _UNDER_WAY] += queue.held
        for sender, receiver, shaped in self._net._count_links():
            segment = segments.get_link_segment(sender, receiver)
            lost = shaped.dropped if shaped.dropped_udp is None else shaped.dropped_udp
            terms[segment, _LOST] += lost + shaped.full_udp + shaped.stranded_udp + shaped.doubtful
            terms[segment, _COPIED] += shaped.copies_udp
            under_way[segment, _UNDER_WAY] += shaped.held
        with self._monitor.lock:
            cuts = self._session.count_cuts()
            counts = [c for r in self._session.routers for c in self._session.counters.read(r)]
        for (sender, receiver), packets in cuts.items():
            terms[segments.get_link_segment(sender, receiver), _CUT] += packets
        for count in counts:
            terms[segments.get_input_segment(count), _FORWARDED_ON] += count.packets
            terms[segments.get_output_segment(count), _FORWARDED_IN] += count.packets
        for name, own in self._session.read_hosts().items():
            segment, udp, ip = segments.get_host_segment(name), own.snmp["Udp"], own.snmp["Ip"]
            terms[segment, _NO_AGENT] += udp["NoPorts"]
            terms[segment, _LOST] += udp["InCsumErrors"]  # a link has damaged them
            under_way[segment, _UNDER_WAY] += (
                own.waiting_bytes // kernel_counts.MIN_DATAGRAM_MEMORY_BYTES
            )
            reading.undelivered[name] = ip["InReceives"] - ip["InDelivers"]
            reading.overflows += udp["RcvbufErrors"]
            reading.all_sent += udp["OutDatagrams"]
        return reading


def _make_balance(place: str, terms: dict[str, int]) -> Balance:
    def select(*names: str) -> dict[str, int]:
        return {name: terms.get(name, 0) for name in names}

    came, went = select(_SENT, _FORWARDED_IN, _COPIED), select(_RECEIVED, _FORWARDED_ON)
    return Balance(place, came, went, select(*_EXCUSES))


def _has_firewall(node: Any) -> bool:
    with os.fdopen(netns := netns_of(node)), namespaces.in_netns(netns):
        return live_network.has_rules(netns)
