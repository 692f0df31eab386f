"""Explains why a program's multicasts reach no other host, from its sockets, packets and output.

Loss, a fault or a slow protocol can have the same effect, and that is a result. So each cause says
how sure it is.
"""

import re
from collections.abc import Iterator, Sequence
from contextlib import suppress
from enum import Enum, auto
from ipaddress import ip_address
from pathlib import Path
from typing import NamedTuple

from testbed.emulator.kernel import open_ports, snmp
from testbed.emulator.programs.base_port_advice import propose_lines
from testbed.emulator.programs.node import HostProgram
from testbed.emulator.programs.output_parser import (
    find_error_line,
    find_nearest_line,
    make_printable,
)
from testbed.emulator.programs.packet_watch import SampledPacket
from testbed.experiment.programs.plain_text import find_matches

SAMPLE = 8
"""The most hosts or destinations to examine. A host's table of TCP sockets takes milliseconds."""

PEERS = "pass it the other hosts' addresses with {peers}, each_peer or {first}"
BIND = "make it bind {address} or 0.0.0.0"
SAME_PORT = "make it listen on {port}"
LISTEN = "check base_port, and make it listen on {port}"
BIND_LOOPBACK = "make it bind 127.0.0.1 or 0.0.0.0"
PEER_PORTS = "pass it its peers' ports with {peer_ports}, each_peer or {first_port}"
ADVERTISE = "make it advertise {address} to its peers"
UNREAD = (
    "has not read the command on its standard input; set `multicast` to a client command, or set "
    "interactive = true if it only reads from a terminal"
)
ONLY_MEMBERS = "if it only reports membership, run a stream experiment such as failure_detection"


class Certainty(Enum):
    CERTAIN = auto()
    """No wait can help."""
    UNLESS_SLOW = auto()
    """Certain if it still holds at the end of the run."""
    UNLESS_LATE = auto()
    """Certain if it still holds when the time to get ready is over, or when the session ends. Until
    then, the program may still be starting."""
    LIKELY = auto()
    POSSIBLE = auto()


class Cause(NamedTuple):
    text: str
    certainty: Certainty
    lines_to_paste: str = ""
    """An indented block of lines for the description, to be appended to the text."""


class Evidence:
    """What the sampled packets have shown so far."""

    def __init__(self, nodes: Sequence[HostProgram]) -> None:
        self._nodes, self._program = nodes, nodes[0].program
        self._hosts = {node.address: node for node in nodes}
        self._ports = nodes[0].group.ports
        self._program_ports = {*self._program.all_ports(len(nodes))}
        self.receivers: set[int] = set()
        """The hosts at whose open ports packets of other hosts have arrived."""
        self._carriers: set[int] = set()
        """Those of them that got a packet with the id of a multicast."""
        self._has_traffic = False
        """Whether a packet has passed between hosts since the first order."""
        self._to_itself = ""
        """Says which host has sent to the program's port on loopback, unless a client may have."""
        self._open: set[tuple[int, int]] = set()
        self._strays: dict[tuple[str, int, str], tuple[HostProgram, SampledPacket]] = {}
        """By destination, the last packet that no other host took, after its sender."""

    def record_packet(self, number: int, packet: SampledPacket, id: str) -> None:
        """Records a packet that has arrived at the host `number`. `id` is the id of the awaited
        multicast, or ""."""
        node = self._nodes[number]
        sender = self._find_host(packet.sender, packet.sender_port) or node
        has_id = bool(id) and id.encode() in packet.data
        self._has_traffic |= bool(id) and sender is not node
        is_gossip = packet.port in self._program_ports and not self._has_client
        if is_gossip and _is_loopback(packet.address) and sender is node:
            self._to_itself = f"{node.name} sends to {packet.address}:{packet.port}"
        if number in self.receivers and not has_id:  # spares a look at the host's sockets
            return
        if sender is not node and self._is_accepted(node, packet):
            self.receivers.add(number)
            if has_id:
                self._carriers.add(number)
        elif not packet.is_connected:
            key = packet.address, packet.port, packet.protocol
            if id and key in self._strays and id.encode() in self._strays[key][1].data:
                return  # a heartbeat must not displace the multicast
            self._strays.pop(key, None)
            self._strays[key] = sender, packet
            if len(self._strays) > SAMPLE:
                del self._strays[next(iter(self._strays))]

    def _find_host(self, address: str, port: int) -> HostProgram | None:
        """Returns the node that the programs know by an address and a port, if there is one."""
        if self._ports is None or not _is_loopback(address):
            return self._hosts.get(address)
        owner = self._ports.owner(port)
        return None if owner is None else self._nodes[owner]

    @property
    def _has_client(self) -> bool:
        return bool(self._program.multicast or self._program.ask)

    def _is_accepted(self, node: HostProgram, packet: SampledPacket) -> bool:
        if packet.protocol == "tcp":
            return packet.is_connected
        if (node.number, packet.port) not in self._open and _is_listening(node, packet):
            self._open.add((node.number, packet.port))
        return (node.number, packet.port) in self._open

    def find_network_cause(self, id: str = "") -> Cause | None:
        """Returns the most certain reason why the programs' packets do not arrive, if any is
        known."""
        causes: list[Cause] = []
        for sender, packet in self._strays.values():
            has_id = bool(id) and id.encode() in packet.data
            if (has_id and not self._carriers) or not self.receivers:
                causes += self._diagnose_stray(sender, packet, has_id, is_awaited=bool(id))
        if not self.receivers and self._ports is None:
            is_proven = any(cause.certainty is Certainty.CERTAIN for cause in causes)
            causes = [*self._diagnose_sockets(is_proven), *causes]
        return min(causes, key=lambda cause: cause.certainty.value, default=None)

    def _diagnose_sockets(self, is_proven: bool) -> Iterator[Cause]:
        """Yields a cause if the program listens only on loopback, or on a different port on each
        host. `is_proven` says whether its packets show that it cannot work."""
        sockets = [each for node in self._nodes[:SAMPLE] for each in node.sockets()]
        base_port = self.find_base_port()
        own = sorted(each for each in sockets if each[1] in {*self._program_ports, base_port})
        if own and all(_is_loopback(address) for address, _ in own):
            address, port = own[0]
            text = f"port {port} is open on {address} only, which other hosts cannot reach; {BIND}"
            certainty = Certainty.LIKELY
            if all(_is_loopback(address) for address, _ in sockets):
                is_proven = is_proven or self._seeks_peers_on_loopback(base_port)
                certainty = Certainty.CERTAIN if is_proven else Certainty.UNLESS_LATE
            yield self._offer_base_port(text, self._limit_certainty(certainty), port)
        elif base_port is not None and not all(node.up for node in self._nodes):
            text = f"h1 has opened port {base_port}, and h2 port {base_port + 1}; {SAME_PORT}"
            yield self._offer_base_port(text, Certainty.LIKELY, base_port)

    def find_base_port(self) -> int | None:
        """Returns the port P if host 0 listens on P, host 1 on P + 1 instead, and so on; otherwise
        None. Later hosts without an open port are ignored, since they may be starting."""
        opened = [{port for _, port in node.sockets()} for node in self._nodes[:SAMPLE]]
        if len(opened) < 2 or not opened[1]:
            return None
        fitting = (
            base
            for base in opened[0] - opened[1]
            if all(base + number in ports for number, ports in enumerate(opened) if ports)
        )
        return min(fitting, default=None)

    def _seeks_peers_on_loopback(self, base_port: int | None) -> bool:
        """Returns whether a host has sent to another node's port on its own loopback device."""
        return base_port is not None and any(
            _is_loopback(packet.address)
            and packet.port - base_port in range(len(self._nodes))
            and packet.port - base_port != sender.number
            for sender, packet in self._strays.values()
        )

    def _offer_base_port(self, text: str, certainty: Certainty, port: int) -> Cause:
        """Returns a cause with `text` and the advice to set `base_port`. `port` is proposed if the
        open sockets suggest no base port."""
        base_port = self.find_base_port() or port
        lines = "".join(f"\n    {line}" for line in propose_lines(self._program, base_port))
        remedy = (
            "if it was written for one machine, with a port for each node, write "
            f"base_port = {base_port} in its description instead"
        )
        return Cause(f"{text}; {remedy}", certainty, f":\n{lines}")

    def _diagnose_stray(
        self, sender: HostProgram, packet: SampledPacket, has_id: bool, *, is_awaited: bool
    ) -> Iterator[Cause]:
        """Yields the reason, if one is found, why no other host accepted a packet. `is_awaited`
        says whether a source has got the command to multicast, and `has_id` whether the packet has
        that multicast."""
        sends = f"{sender.name} sends {packet.protocol.upper()} to {packet.address}:{packet.port}"
        target = self._find_host(packet.address, packet.port)
        certain = self._limit_certainty(Certainty.CERTAIN)
        if target is sender or (target is None and _is_loopback(packet.address)):
            yield from self._diagnose_local_stray(sends, sender, target, packet, has_id, certain)
        elif target is None:
            if packet.is_returned:
                lan = 'broadcasts need 255.255.255.255, or lan = "switched" and the right subnet'
                remedy = lan if packet.address.endswith(".255") else PEERS
                text = f"{sends}, but no host has that address; {remedy}"
                yield Cause(text, certain if has_id else Certainty.LIKELY)
            elif not _is_listening(sender, packet):
                text = (
                    f"{sends}, but nothing is listening; broadcasts need that port open on 0.0.0.0"
                )
                yield Cause(text, certain if has_id else Certainty.LIKELY)
        elif target.up and not packet.is_returned:
            # This comes first, because the port may open between two readings of the sockets.
            if self._may_be_starting(target, is_awaited):
                certain = self._limit_certainty(Certainty.UNLESS_LATE)
            elif not (has_id or packet.port in self._program_ports):  # it may be a mere probe
                certain = self._limit_certainty(Certainty.UNLESS_SLOW)
            if not _is_listening(target, packet):
                yield Cause(f"{sends}, but {self._explain_closed_port(target, packet)}", certain)

    def _diagnose_local_stray(
        self,
        sends: str,
        sender: HostProgram,
        target: HostProgram | None,
        packet: SampledPacket,
        has_id: bool,
        certain: Certainty,
    ) -> Iterator[Cause]:
        """Yields the cause, if any, for a packet that a host has sent to itself. `sends` describes
        the packet, and `certain` is the highest certainty that a cause may have."""
        is_order = self._has_client or self._program.beside
        if not (is_order and _is_listening(sender, packet)) and not _has_sent(sender):
            is_gossip = has_id or packet.port in self._program_ports
            sure = self._limit_certainty(Certainty.UNLESS_SLOW) if is_gossip else Certainty.LIKELY
            # If it listens, it may pass the message on in a later round.
            if not _is_listening(sender, packet):
                sure = certain if has_id and not is_order else sure
            elif target is sender:  # it may draw its targets from all hosts
                sure = Certainty.LIKELY
            yield self._diagnose_sending_to_itself(sends, sender, packet, sure)
        elif has_id and self.receivers and not self._has_client:
            text = f"{sends}, which is {sender.name} itself, and no other host received the message"
            yield Cause(f"{text}; {ADVERTISE}", Certainty.LIKELY)

    def _explain_closed_port(self, target: HostProgram, packet: SampledPacket) -> str:
        """Says why no socket of a host takes a packet, and what to do."""
        same = [each for each, port in target.sockets(packet.protocol) if port == packet.port]
        if same:
            remedy = BIND_LOOPBACK if self._ports else BIND
            return f"port {packet.port} is open on {same[0]} only; {remedy}"
        remedy = LISTEN if self._ports else "make it send to the port on which it listens"
        return (
            f"nothing is listening there: {target.name} has {target.describe_open_ports()}; "
            f"{remedy}"
        )

    def _may_be_starting(self, node: HostProgram, is_awaited: bool) -> bool:
        """Returns whether a program that listens only on loopback may open its port for peers
        later. It has started once all nodes are ready, and a source has taken the command to
        multicast."""
        addresses = {address for address, _ in node.sockets()}
        if self._ports or not addresses or not all(map(_is_loopback, addresses)):
            return False
        is_waiting = any(not each.ready or each.has_unread_order for each in self._nodes)
        return is_waiting or not is_awaited

    def _diagnose_sending_to_itself(
        self, sends: str, sender: HostProgram, packet: SampledPacket, certainty: Certainty
    ) -> Cause:
        """Returns the cause for a host whose packets all stay there. `sends` describes one."""
        text = f"{sends}, which is {sender.name} itself, and nothing to other hosts"
        if self._ports is not None:
            first, last = self._ports.listening[0], self._ports.listening[-1]
            ports = f"base_port = {first} gives the nodes the ports {first} to {last}"
            return Cause(f"{text}; {ports}; {PEER_PORTS}", certainty)
        if _is_listening(sender, packet):
            return Cause(f"{text}; {PEERS}", certainty)
        lowest = min((port for _, port in self._nodes[0].sockets()), default=self._program.ports[0])
        return self._offer_base_port(f"{text}; {PEERS}", certainty, lowest)

    def _limit_certainty(self, certainty: Certainty) -> Certainty:
        """Returns `certainty` if all hosts are up and none has received a packet, or else
        `LIKELY`."""
        is_isolated = not self.receivers and all(node.up for node in self._nodes)
        return certainty if is_isolated else Certainty.LIKELY

    def find_output_cause(self, source: HostProgram, id: str, any_report: bool) -> Cause | None:
        """Returns the likely reason why no program has printed the delivery of a multicast.
        `any_report` says whether the output patterns have already matched a source's own
        multicast."""
        pattern = self._program.patterns.get("delivered", "")
        no_line = (
            f"no line matches the pattern delivered = '{pattern}'"
            if pattern
            else (
                'no output line has the form {"deliver": ID}, and the description has no '
                "`delivered` pattern"
            )
        )
        numbers = sorted((self._carriers or self.receivers) - {source.number})[:SAMPLE]
        others = [self._nodes[number] for number in numbers]
        if not others:
            if _has_sent(source):
                return None
            how = "the `multicast` command" if self._program.multicast else "the `tell` input line"
            text = f"{source.name} has sent no packet to another host; {source.last_words}"
            peers = PEER_PORTS if self._ports else PEERS
            return Cause(f"{text}; check {how}, and {peers}", Certainty.POSSIBLE)
        sure = Certainty.LIKELY if any_report else Certainty.UNLESS_SLOW
        for node in others:
            if line := find_nearest_line([each for each in node.lines() if id in each], pattern):
                found = next(iter(find_matches(pattern, line)), None) if pattern else None
                if found and found["id"] != id:
                    no_line = (
                        f"the `delivered` pattern extracts {found['id']!r} instead of the id {id}"
                    )
                    sure = Certainty.UNLESS_SLOW if id in (found["id"] or "") else sure
                elif found:
                    no_line = "the program does not end the line with a newline"
                text = f"its packets arrive at {node.name}, but {no_line}; closest line: "
                return Cause(f"{text}{make_printable(line)!r}", sure)
        if not self._has_traffic:
            text = f"no packet has passed between hosts since {source.name} received the command"
            if self._to_itself:
                return Cause(f"{text}, but {self._to_itself}; {ADVERTISE}", Certainty.LIKELY)
            return Cause(f"{text}; {source.last_words}", Certainty.POSSIBLE)
        text = _explain_silence(others[0], id, pattern)
        return Cause(text, sure if self._carriers else Certainty.POSSIBLE)


def _explain_silence(node: HostProgram, id: str, pattern: str) -> str:
    """Returns why a host that gets packets prints no id. An error in its output may be unrelated,
    so it does not replace the usual remedy."""
    error = find_error_line(node.lines())
    if (read := read_host_counters(node)) and not (read["InDatagrams"] or read["InSegs"]):
        fact = "the program on that host has not read any of them"
        usual = "it may be waiting for standard input, or its socket may accept only IPv6"
    else:
        fact = f"no output line on that host contains the id {id}"
        usual = (
            "make it print and flush each delivery, or add a `sent` pattern if it generates its "
            "own ids"
        )
        line = find_nearest_line(node.lines(), pattern or "deliver")
        if not line:
            fact += "; it has printed nothing"
        elif line != error:
            fact += f"; closest line: {make_printable(line)!r}"
    if error:
        usual = f"it reports {make_printable(error)!r}; if that is harmless, {usual}"
    return f"its packets arrive at {node.name}, but {fact}; {usual}"


def _is_loopback(address: str) -> bool:
    return ip_address(address).is_loopback


def _is_listening(node: HostProgram, packet: SampledPacket) -> bool:
    fitting = {(each, packet.port) for each in (packet.address, *open_ports.WILDCARDS)}
    return not fitting.isdisjoint(node.sockets(packet.protocol))


def read_host_counters(node: HostProgram) -> dict[str, int]:
    """Returns a host's counters of IP, UDP and TCP, and as "lo" its packets on loopback. Empty if
    its program is not running."""
    with suppress(OSError):
        if node.incarnation is not None:
            folder = Path(f"/proc/{node.incarnation.pid}/net")
            read = snmp.parse((folder / "snmp").read_text() + (folder / "netstat").read_text())
            looped = re.findall(r"^ *lo: *\d+ +(\d+)", (folder / "dev").read_text(), re.M)
            return read["Ip"] | read["IpExt"] | read["Udp"] | read["Tcp"] | {"lo": int(looped[0])}
    return {}


def _has_sent(node: HostProgram) -> bool:
    """Returns whether a packet may have left a host, or was kept in by a link that is down."""
    ip = read_host_counters(node)
    return not ip or ip["OutRequests"] + ip["OutNoRoutes"] > ip["lo"]
