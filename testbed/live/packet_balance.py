"""Checks that each datagram of live gossip was either received or lost as the links are configured.

An experiment compares exact counts after its network has become idle. A script may keep gossiping,
send other traffic, and use any kind of switch or queue. So this check starts from the agents' own
records, which other traffic does not affect. It treats the links' drops and the datagrams in flight
as upper bounds. To locate a loss, it also balances each segment (the links and switches between
routers) separately. The check is exact if the network is idle and carries no other traffic.

The `Monitor` reads the agents' traces and records the user's changes to the network. A `Shaper`
applies the links' impairments. `net.graph` is None if the network comes from a Mininet `Topo`.

These cases are reported as not checked: external programs, IP multicasts and broadcasts, and losses
while a link is down or its impairments change.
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
from testbed.emulator.network.nodes import open_node_netns
from testbed.emulator.shaping import Shaper
from testbed.emulator.shell import live_network
from testbed.errors import TestbedError
from testbed.experiment.plan.start_command import StartCommand
from testbed.live.changes import Change
from testbed.live.impairments import LinkImpairments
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
"""A reading can miss a datagram in transit, such as one that an agent has read but not yet
recorded. So a difference counts only if it persists for this many readings, with pauses between."""

_SENT, _COPIED, _FORWARDED_IN = "sent", "duplicated by links", "forwarded into it"
_RECEIVED, _FORWARDED_ON = "received", "forwarded on"
_LOST, _DROPPED_BY_FAULTS, _NO_AGENT = "lost by links", "dropped by faults", "sent to killed agents"
_IN_FLIGHT = "in flight"
_EXPLANATIONS = _LOST, _DROPPED_BY_FAULTS, _NO_AGENT, _IN_FLIGHT
"""The terms that can explain missing datagrams. They are upper bounds, because the kernel's counts
include the packets of other programs."""


class Check(NamedTuple):
    """The result of the packet balance for one interval. Both texts are empty if all datagrams are
    accounted for."""

    since_ns: int
    until_ns: int
    error: str = ""
    """Why the runs in this interval are void (invalid)."""
    not_checked: str = ""
    """Why the packets could not be accounted for."""


@dataclass
class _Reading:
    """The kernel's counts since the network began."""

    resets: dict[Shaper, int]
    """See `_count_resets`. Two readings are comparable only if these are equal."""
    terms: Counter[tuple[str, str]] = field(default_factory=Counter)
    """The cumulative packet counts, by segment and term of the balance, such as `_LOST`."""
    in_flight: Counter[tuple[str, str]] = field(default_factory=Counter)
    """The packets that are waiting in queues and sockets, with the same keys."""
    undelivered: Counter[str] = field(default_factory=Counter)
    """The packets that each host's IP layer received but dropped, for example in a firewall."""
    overflows: int = 0
    """The datagrams that were dropped because a socket's buffer was full."""
    all_sent: int = 0
    """The datagrams of the agents and of all other programs on the hosts."""


class PacketBalance:
    """Accounts for every datagram of the agents. Call `begin` before runs start, and `check` after
    them."""

    def __init__(
        self, links: LinkImpairments, monitor: Monitor, start_command: StartCommand
    ) -> None:
        self._links, self._net = links, links.net
        self._monitor, self._session = monitor, monitor.session
        self._hosts = self._session.layout.hosts
        self._segments = Segments(self._net, self._session.layout, self._session.routers)
        # Large messages get larger socket buffers.
        large = start_command.payload_bytes > MAX_SMALL
        self._socket_capacity = kernel_counts.socket_capacity(LARGE_BUFFER_BYTES * large)
        self.loss_periods = LossPeriods(
            links,
            {host.name for host in self._hosts},
            self._session.now_ns,
            monitor.session.layout.graph,
        )
        self._checks: list[Check] = []
        self._first: _Reading | None = None
        """The reading from the start of the current accounting period."""
        self._began_idle = False
        self._since_ns = monitor.datagrams.since_ns
        """The result of the next check applies to the runs from this time on."""
        if links.clock == "skip":
            # Gossips with the same seed repeat the same losses, but the test of the loss ratio
            # needs independent ones.
            with suppress(TestbedError, OSError):  # the first check reports the error
                for shaper in links.list_shapers():
                    shaper.exclude_earlier_packets()

    def begin(self) -> None:
        """Starts a new accounting period, so that earlier losses and changes do not count against
        new runs."""
        self.loss_periods.end_period()
        if not self._monitor.running:
            self._restart_period(None)
        elif self._list_changes() or (self._first and self._first.resets != self._count_resets()):
            self.check()

    def check(self) -> None:
        """Compares sent, received and lost datagrams, and stores the result for `get_result`. That
        takes a second if they differ.

        While agents are sending, a few lost datagrams cannot be told from those in flight. The
        accounting period then continues, so that a later check can find them.
        """
        self.loss_periods.end_period()
        since_ns, last = self._since_ns, None
        try:
            error, not_checked, last = self._compute_balance()
        except (TestbedError, OSError) as cause:
            error, not_checked = f"the links' losses cannot be counted: {cause}", ""
        changes = self._list_changes()
        if changes and self._checks:  # runs that passed a check before the change stay valid
            since_ns = max(since_ns, self._checks[-1].until_ns)
        self._checks.append(Check(since_ns, self._session.now_ns(), error, not_checked))
        if error or not_checked or changes or not self._monitor.running:
            self._restart_period(last)

    def discard(self) -> None:
        """Forgets the losses of this accounting period, because its runs were late and will be
        repeated. If the loss continues, it still voids the earlier runs, where it may have gone
        unnoticed."""
        since_ns = self._since_ns
        self._restart_period(None)
        self._since_ns = since_ns

    def get_result(self, start_ns: int, stop_ns: int) -> Check:
        """Returns the first `error` and the first `not_checked` among the checks that overlap
        an interval."""
        checks = [
            each for each in self._checks if each.since_ns < stop_ns and each.until_ns > start_ns
        ]
        error = next((each.error for each in checks if each.error), "")
        not_checked = next((each.not_checked for each in checks if each.not_checked), "")
        return Check(start_ns, stop_ns, error, not_checked)

    def _list_changes(self) -> list[Change]:
        """Returns the user's changes of the network since the accounting period began."""
        self._monitor.record_changes()
        since_ns = self._monitor.datagrams.since_ns
        return [each for each in [*self._monitor.changes] if each.time_ns > since_ns]

    def _restart_period(self, reading: _Reading | None) -> None:
        """Starts a new accounting period from the given reading, or else from a new one. The sends
        are counted from after the reading, so it cannot include any of their losses."""
        try:
            self._first = None if self._session.program else reading or self._read_kernel_counts()
        except TestbedError, OSError:  # the next check reads again, and reports the error
            self._first = None
        idle = not self._monitor.running
        self._began_idle = bool(idle and self._first and not self._first.in_flight.total())
        with self._monitor.lock:
            self._monitor.datagrams.restart()
        self._since_ns = self._monitor.datagrams.since_ns
        if self._first and not self._began_idle:
            # A duplicate that a link made and delivered since the reading would look like a loss.
            with suppress(TestbedError, OSError):
                for (segment, term), packets in self._read_kernel_counts().terms.items():
                    if term == _COPIED:
                        self._first.terms[segment, term] = packets

    def _compute_balance(self) -> tuple[str, str, _Reading | None]:
        """Returns the error that the balance shows, why it could not be checked, and the last
        reading. Either text may be empty."""
        monitor = self._monitor
        # These are the link directions whose queue a user's `tc` command has changed.
        if altered := self._links.list_altered_directions():
            time.sleep(_PAUSE_S)  # another thread may be in the middle of `set_loss`
            altered = sorted({*altered} & {*self._links.list_altered_directions()})
        if altered:
            links = abbreviate_distinct_names(map("->".join, altered))
            remedy = f"`loss RATIO {' '.join(altered[0])}` (`set_link_loss` in a script)"
            return f"tc has changed the queue of {links}; restore it with {remedy}", "", None
        if self._session.program:
            return *self._report_unchecked("a program does not record its packets"), None
        for attempt in range(_READINGS):
            if attempt:  # no pause follows the last reading, because the next period starts from it
                time.sleep(_PAUSE_S)
            # Read sends, links and receipts in that order, so that no moving datagram is missed.
            monitor.read_traces()
            sent = monitor.datagrams.sent.tolist()
            last = self._read_kernel_counts()
            monitor.read_traces()
            if monitor.datagrams.has_multicasts:
                why = "copies of IP multicasts and broadcasts are not counted"
                return *self._report_unchecked(why), last
            if monitor.failure or self._first is None:
                return "", "agents or counters had failed", last
            if not (error := self._find_difference(self._first, last, sent)):
                return self._find_wrong_loss(last), "", last
            if reason := self._explain_incomplete_counts(last):
                return *self._report_unchecked(reason), last
        return error, "", last

    def _report_unchecked(self, why: str) -> tuple[str, str]:
        """Returns the two texts for a period that cannot be balanced: an error if firewall rules
        could have dropped packets unnoticed, and the reason `why`."""
        nodes = self._nodes_with_firewalls
        return nodes and f"firewall rules may have dropped packets at {nodes}", why

    @cached_property
    def _nodes_with_firewalls(self) -> str:
        """The names of the nodes with firewall rules, as one string. It omits rules that are added
        later and rules in a `Topo`, because such runs are already marked void."""
        nodes = [*self._net.hosts, *self._net.routers] if self._net.graph else []
        return abbreviate_distinct_names(node.name for node in nodes if _has_firewall(node))

    def _explain_incomplete_counts(self, last: _Reading) -> str:
        """Returns why the links' counts may lack some legitimate losses, or "" if they are
        complete."""
        assert self._first is not None
        kinds = self._collect_fault_kinds()
        if "link_down" in kinds:
            return "a link was down"
        # A "weather" change sets new impairments on links.
        if "weather" in kinds or last.resets != self._first.resets:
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
        tally, terms = self._monitor.datagrams, (last.terms - first.terms) + last.in_flight
        undelivered = last.undelivered - first.undelivered
        for host, host_sent, received in zip(
            self._hosts, sent, tally.received.tolist(), strict=True
        ):
            terms[self._segments.get_host_segment(host.name), _SENT] += host_sent
            terms[self._segments.get_host_segment(host.name), _RECEIVED] += received
        if self._net.graph is None and "partition" in self._collect_fault_kinds():
            for name, packets in undelivered.items():  # host firewalls implement the partition
                terms[self._segments.get_host_segment(name), _DROPPED_BY_FAULTS] += packets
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
        sent_by_others = max(0, last.all_sent - first.all_sent - totals[_SENT])
        agents_copies = max(0, totals[_COPIED] - sent_by_others)
        whole = _make_balance("the network", {**totals, _COPIED: agents_copies})
        if whole.missing <= 0:
            return self._find_surplus(totals)
        if whole.missing <= last.overflows - first.overflows:
            return (
                f"{whole.missing} datagrams were dropped because an agent's socket buffer was full"
            )
        if whole.missing <= undelivered.total():
            hosts = abbreviate_distinct_names(sorted(undelivered, key=natural_sort_key))
            places = f"{hosts}, arriving"
        else:
            balances = (_make_balance(*each) for each in by_segment.items())
            worst = sorted(balances, key=lambda each: -each.missing)
            places = " and ".join(each.place for each in worst[:2] if each.missing > 0)
        return (
            f"{places or whole.place}: {whole.missing} datagrams are unaccounted for: "
            f"{whole.describe_counts()}; remove whatever drops them there, such as a tc queue or a "
            "firewall rule, and set loss with `loss` (`set_loss` in a script)"
        )

    def _find_surplus(self, totals: Counter[str]) -> str:
        """Returns an error text if agents received more datagrams than were sent; otherwise "". A
        surplus can be detected only while the network is idle."""
        # A late agent may have sent a datagram of the previous run just before the period began.
        # So the surplus must also show in the totals since the agents started.
        surplus = min(totals[_RECEIVED] - totals[_SENT], self._monitor.datagrams.surplus)
        kills = "kill" in self._collect_fault_kinds()  # a killed agent may not have recorded a send
        impairments = {*self._session.graph.impairments()}
        impairments.update(impairment for _, impairment in self._links.list_all())
        copies = totals[_COPIED] or any(each.duplicate_ratio for each in impairments)
        if surplus <= 0 or kills or copies or self._monitor.running or not self._began_idle:
            return ""
        return (
            f"{surplus} datagrams have no known sender; is another program sending to the agents?"
        )

    def _find_wrong_loss(self, last: _Reading) -> str:
        """Returns an error text if the links' measured loss differs significantly from the
        configured loss; otherwise ""."""
        by_ratio: dict[float, tuple[int, int]] = {}
        for shaper in () if self._monitor.running else last.resets:
            for ratio, (dropped, offered) in shaper.by_ratio(independent=True).items():
                before = by_ratio.get(ratio, (0, 0))
                by_ratio[ratio] = before[0] + dropped, before[1] + offered
        return next(iter(achieved_loss.describe_wrong_ratios(by_ratio)), "")

    def _count_resets(self) -> dict[Shaper, int]:
        """Returns each shaper, with the number of times that a link change has reset its counts."""
        return {each: each.resets.total() for each in self._links.list_shapers()}

    def _read_kernel_counts(self) -> _Reading:
        segments, reading = self._segments, _Reading(self._count_resets())
        terms, in_flight = reading.terms, reading.in_flight
        # Mininet adds its own queues to a `Topo`, for example for the link option `bw`. In other
        # networks, the shaper counts all queues.
        for direction, queues in list_queues(self._net) if self._net.graph is None else ():
            for queue in queues:
                terms[segments.get_link_segment(*direction), _LOST] += queue.dropped
                in_flight[segments.get_link_segment(*direction), _IN_FLIGHT] += queue.held
        for direction, shaped in self._links.read_counts():
            segment = segments.get_link_segment(*direction)
            lost = shaped.dropped if shaped.dropped_udp is None else shaped.dropped_udp
            # Add the drops by full queues (`full_udp`) and by links that went down
            # (`stranded_udp`), and the packets that the shaper may have corrupted (`doubtful`).
            terms[segment, _LOST] += lost + shaped.full_udp + shaped.stranded_udp + shaped.doubtful
            terms[segment, _COPIED] += shaped.copies_udp
            in_flight[segment, _IN_FLIGHT] += shaped.held  # packets that are being delayed
        with self._monitor.lock:
            fault_drops = self._session.count_fault_drops()
            counts = [c for r in self._session.routers for c in self._session.counters.read(r)]
        for (sender, receiver), packets in fault_drops.items():
            terms[segments.get_link_segment(sender, receiver), _DROPPED_BY_FAULTS] += packets
        for count in counts:
            terms[segments.get_input_segment(count), _FORWARDED_ON] += count.packets
            terms[segments.get_output_segment(count), _FORWARDED_IN] += count.packets
        for name, (counts_of_host, waiting_bytes) in self._session.read_hosts().items():
            segment = segments.get_host_segment(name)
            udp, ip = counts_of_host["Udp"], counts_of_host["Ip"]
            terms[segment, _NO_AGENT] += udp["NoPorts"]
            terms[segment, _LOST] += udp["InCsumErrors"]  # a link has corrupted these datagrams
            waiting = waiting_bytes // kernel_counts.MIN_DATAGRAM_MEMORY_BYTES
            in_flight[segment, _IN_FLIGHT] += waiting
            reading.undelivered[name] = ip["InReceives"] - ip["InDelivers"]
            reading.overflows += udp["RcvbufErrors"]
            reading.all_sent += udp["OutDatagrams"]
        # In virtual time, the agents' driver holds the packets that links are delaying.
        if driver := self._session.virtual_clock_driver:
            in_flight["the network", _IN_FLIGHT] += driver.held
        return reading


def _make_balance(place: str, terms: dict[str, int]) -> Balance:
    def select(*names: str) -> dict[str, int]:
        return {name: terms.get(name, 0) for name in names}

    entered, left = select(_SENT, _FORWARDED_IN, _COPIED), select(_RECEIVED, _FORWARDED_ON)
    return Balance(place, entered, left, select(*_EXPLANATIONS))


def _has_firewall(node: Any) -> bool:
    with os.fdopen(netns := open_node_netns(node)), namespaces.in_netns(netns):
        return live_network.has_rules(netns)
