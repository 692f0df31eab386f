"""Watches Open vSwitch for differences between its userspace datapath and the kernel's.

The daemon reads each port through a packet socket whose buffer holds some 90 full frames, and its
statistics omit the frames that do not fit. It has no option for that buffer, and a lab cannot
change `net.core.rmem_default`. So the monitor enlarges the daemon's sockets, and counts their
drops. It also stops a script whose settings in the database have no effect.
"""

import errno
import os
import re
import shutil
import socket
import subprocess
import threading
import time
from collections import Counter
from collections.abc import Callable, Iterator
from contextlib import suppress
from pathlib import Path

from testbed.emulator.kernel import namespaces, raw_sockets, rtnetlink
from testbed.emulator.kernel.netlink import NetlinkSocket
from testbed.emulator.shell import scripts

_PERIOD_S = 0.5

_BUFFER_BYTES = 4 << 20
"""For some 3,600 full frames. More would add delay under overload, and memory in a broadcast storm.
Without root, `net.core.rmem_max` and `wmem_max` are the limits."""
_BUFFER_OPTIONS = {32: socket.SO_SNDBUF, 33: socket.SO_RCVBUF}  # SO_SNDBUFFORCE, SO_RCVBUFFORCE

_POLICER = "ingress policing has no effect in userspace; limit the link with TCLink's bw"
_INEFFECTIVE = {
    "name find interface ingress_policing_rate>0": f"{{}}: {_POLICER}",
    "name find interface ingress_policing_kpkts_rate>0": f"{{}}: {_POLICER}",
    "type find qos queues!={}": (
        "set_queue and enqueue have no effect in userspace, so all packets take the default queue "
        "of {}; limit a flow with an OpenFlow meter"
    ),
}
"""A column and a query for `ovs-vsctl`, and the message about the values that it finds."""
_TUNNELS = 'name find interface options:remote_ip!=""'

_SEND_BUFFER_FULL = re.compile(r"error sending Ethernet packet on (\S+): Resource temporarily")


class DatapathMonitor:
    """Checks the daemon whose files are in `folder`: periodically, and on demand."""

    def __init__(self, folder: Path) -> None:
        self._folder = folder
        self._lock = threading.RLock()  # a signal handler checks, too
        self._said: set[str] = set()
        self._dropped: Counter[str] = Counter()
        """By port, the drops that are not reported yet."""
        self._database_bytes = self._log_bytes = 0

    def start(self, abort: Callable[[str], None]) -> None:
        """Starts the checks. `abort` gets the messages about settings without effect."""
        self._abort = abort
        # Look it up before the script's stand-in is on the PATH. That one would ask for another
        # check after each query.
        self._vsctl = str(shutil.which("ovs-vsctl"))
        _open_send_socket()
        os.register_at_fork(after_in_child=lambda: setattr(self, "_lock", threading.RLock()))
        threading.Thread(target=self._run, name="datapath", daemon=True).start()

    def _run(self) -> None:
        while True:
            time.sleep(_PERIOD_S)
            self.check(final=False)

    def check(self, *, final: bool = True) -> None:
        """Reports new packet drops and ineffective settings of Open vSwitch. Unless `final`, drops
        are reported only once they have stopped, in one message."""
        with self._lock, suppress(FileNotFoundError):  # the script has removed the daemon's files
            before = self._dropped.total()
            self._check_sockets()
            if self._dropped and (final or self._dropped.total() == before):
                self._report_drops()
            self._check_log()
            self._check_database()

    def enlarge_buffers(self) -> None:
        """Enlarges the buffers of the daemon's sockets at once, because the first burst on a new
        port may come before the next check."""
        with self._lock:
            self._check_sockets()

    def _check_sockets(self) -> None:
        try:
            for port in _copy_packet_sockets(int((self._folder / "ovs-vswitchd.pid").read_text())):
                _enlarge_socket(port)
                if dropped := raw_sockets.count_new_drops(port):
                    self._dropped[port.getsockname()[0]] += dropped
        except OSError as error:
            self._report_once(
                scripts.warn,
                "Open vSwitch may drop packets during bursts without counting them "
                f"({error.filename}: {error.strerror}); limit the links with TCLink's bw",
            )

    def _report_drops(self) -> None:
        ports = ", ".join(f"{count:,} from {port}" for port, count in self._dropped.most_common())
        self._dropped.clear()
        scripts.report_unplanned_loss(
            f"Open vSwitch was too slow in userspace, and dropped packets: {ports}; "
            "send more slowly, or limit the links with TCLink's bw"
        )

    def _check_log(self) -> None:
        with (self._folder / "ovs-vswitchd.log").open("rb") as log:
            log.seek(self._log_bytes)
            news = log.read()
        self._log_bytes += len(news)
        for port in _SEND_BUFFER_FULL.findall(news.decode(errors="replace")):
            self._report_once(
                scripts.report_unplanned_loss,
                f"Open vSwitch dropped packets for {port}, because the queues of its ports share "
                "one send buffer; lower max_queue_size",
            )

    def _check_database(self) -> None:
        size = (self._folder / "conf.db").stat().st_size  # each change is appended
        if size == self._database_bytes:
            return
        self._database_bytes = size
        for query, message in _INEFFECTIVE.items():
            for name in _query_database(self._vsctl, query):
                self._report_once(self._abort, message.format(name))
        for name in _query_database(self._vsctl, _TUNNELS):
            self._report_once(
                scripts.warn,
                f"{name}: in userspace, a tunnel carries nothing unless the route to its remote_ip "
                "leads through a switch's own interface; connect the switches with a link",
            )

    def _report_once(self, report: Callable[[str], None], message: str) -> None:
        if message not in self._said:
            self._said.add(message)
            report(message)


def _query_database(vsctl: str, query: str) -> list[str]:
    command = [vsctl, *f"--timeout=5 --bare --columns={query}".split()]
    found = subprocess.run(command, capture_output=True, text=True, check=False)
    return sorted(found.stdout.split())


def _open_send_socket() -> None:
    """Has the daemon send a frame into a spare link. It opens its one socket for sending only with
    the first frame, which is too late to enlarge it for the first burst."""
    with NetlinkSocket("lab") as lab, open(namespaces.network()) as here:
        lab.ask([rtnetlink.veth("spare1", 0, None, "spare2", 0, None, here.fileno(), up=True)])
        for command in (
            "ovs-vsctl add-br spare -- add-port spare spare1",
            f"ovs-ofctl packet-out spare none output:1 {bytes(60).hex()}",
            "ovs-vsctl del-br spare",
        ):
            # If this fails, a periodic check finds the socket, and the log has the drops.
            subprocess.run(
                f"{scripts.COMMANDS}/{command}".split(), capture_output=True, check=False
            )
        lab.ask([rtnetlink.delete(rtnetlink.get_link(lab, "spare1").index, "spare1")])


def _enlarge_socket(port: socket.socket) -> None:
    for privileged, limited in _BUFFER_OPTIONS.items():
        try:
            port.setsockopt(socket.SOL_SOCKET, privileged, _BUFFER_BYTES)
        except PermissionError:
            port.setsockopt(socket.SOL_SOCKET, limited, _BUFFER_BYTES)


def _copy_packet_sockets(pid: int) -> Iterator[socket.socket]:
    """Yields copies of the packet sockets of a process. Each is closed at once, or it would go on
    receiving after its port is removed."""
    rows = Path(f"/proc/{pid}/net/packet").read_text().splitlines()[1:]
    wanted = {f"socket:[{row.split()[-1]}]" for row in rows}
    for entry in Path(f"/proc/{pid}/fd").iterdir():
        try:
            if os.readlink(entry) not in wanted:
                continue
            copy = namespaces.copy_descriptor(pid, int(entry.name))
        except OSError as error:
            if error.errno in (errno.ENOENT, errno.EBADF):  # closed meanwhile
                continue
            raise
        with socket.socket(fileno=copy) as port:
            yield port
