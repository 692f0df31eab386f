"""Impairs a cable in userspace: a process relays whole frames from one end to the other.

A cable is a namespace of its own in the middle of a link, with the devices "1" and "2". The kernel
passes frames between them by a bridge, where nftables can lose them. This backend takes its place.
Unlike nfqueue, it needs no netfilter, works between two switches, and impairs ARP and IPv6, too.
"""

import os
from collections import Counter
from collections.abc import Sequence

from testbed.emulator.kernel import raw_sockets, rtnetlink
from testbed.emulator.kernel.namespaces import in_netns
from testbed.emulator.kernel.netlink import NetlinkError, NetlinkSocket
from testbed.emulator.shaping.backend import Nodes, Port
from testbed.emulator.shaping.nfqueue import Nfqueue, QueueProcess, impairment_to_dict
from testbed.errors import ShapingError
from topologies.links.impairments import Impairment

BRIDGE = "cable"


class Relay(Nfqueue):
    """The relay of one cable. All cables share the queue processes, which end with the last one."""

    name = "relay"
    can = frozenset(Impairment.__slots__) - {"corrupt_ratio"}

    def fresh(self) -> Relay:
        return Relay()

    def probe(self, netns: int) -> str | None:
        try:
            with in_netns(netns):
                raw_sockets.open_tap("lo").close()
        except OSError as error:
            return f"no packet sockets: {error.strerror}; the kernel needs CONFIG_PACKET"
        return None

    def place(self, port: Port) -> Port:
        return port

    def apply(self, nodes: Nodes, node: str, ports: Sequence[Port], seed: int) -> None:
        """Makes a queue process relay the frames of a cable, in place of its bridge. `ports` are
        the cable's two directions."""
        netns = nodes.get(node).netns
        entries = [{"1": "2", "2": "1"}[port.device] for port in ports]
        links = [
            {
                "way": port.way,
                "name": f"{node}>{port.to}",
                "impairment": impairment_to_dict(port.impairment),
            }
            for port in ports
        ]
        taps = []
        try:
            _set_bridged(netns, False)
            with in_netns(netns):
                taps = [raw_sockets.open_tap(entry) for entry in entries]
            # Two networks may have links of the same name.
            key = f"{node} {netns}"
            order = {"do": "relay", "node": key, "seed": seed, "links": links}
            self._get_process(key).ask(order, [tap.fileno() for tap in taps])
        except (NetlinkError, OSError) as error:
            raise ShapingError(f"{node}: {error}") from error
        finally:
            for tap in taps:
                tap.close()
        self._names[netns] = key
        self._whole.add(key)  # that is how frames come

    def read_back(self, netns: int) -> dict[str, Impairment]:
        return {
            direction: Impairment(**each["impairment"])
            for direction, each in self._fetch_counts(netns).items()
        }

    def clear(self, netns: int) -> None:
        self.close()
        _set_bridged(netns, True)

    def close(self) -> None:
        for process in self._processes:
            if not process.dead():
                for node in self._names.values():
                    process.ask({"do": "forget", "node": node})
            _return_process(process)
        self._processes.clear()
        self._names.clear()

    def dropped(self, nodes: Nodes) -> dict[str, int]:
        return {
            key.split()[0]: sum(each["overflowed"] for each in self._fetch_counts(netns).values())
            for netns, key in self._names.items()
        }

    def _get_process(self, node: str) -> QueueProcess:
        if not self._processes:
            self._processes.append(_borrow_process())
        return self._processes[0]


_lent: Counter[QueueProcess] = Counter()
"""The number of cables that use each queue process."""


def _borrow_process() -> QueueProcess:
    if len(_lent) < len(os.sched_getaffinity(0)):
        process = QueueProcess()
    else:
        process = min(_lent, key=_lent.__getitem__)
    _lent[process] += 1
    return process


def _return_process(process: QueueProcess) -> None:
    _lent[process] -= 1
    if not _lent[process]:
        del _lent[process]
        process.close()


# A forked process cannot share the sockets of its parent.
os.register_at_fork(after_in_child=_lent.clear)


def _set_bridged(netns: int, bridged: bool) -> None:
    """Attaches both ends of a cable to its Linux bridge if `bridged`, or else detaches them."""
    with in_netns(netns), NetlinkSocket(BRIDGE) as channel:
        bridge = rtnetlink.get_link(channel, BRIDGE).index if bridged else 0
        channel.ask(
            [
                rtnetlink.set_master(rtnetlink.get_link(channel, end).index, bridge, end)
                for end in ("1", "2")
            ]
        )
