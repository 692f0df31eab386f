"""Captures the packets that reach the core router, in a file for Wireshark or tcpdump.

This file is also the script that writes the packets, run inside the router. tcpdump cannot do this
for a plain user: it tries to change its user, which the kernel denies in a user's namespaces.
"""

import math
import signal
import socket
import struct
import subprocess
import sys
import time
from collections.abc import Collection, Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Any

if __name__ != "__main__":  # the script cannot import our packages, and needs none
    from testbed.errors import TestbedError

BUFFER_BYTES = 1 << 24
"""The kernel's buffer, for the time when the writer waits for a processor. Plain users get less."""

LAST_S = 0.1
"""The writer continues for this long after the order to end, because packets may still wait in its
socket."""

LONGEST = 1 << 16
NANOSECONDS, LINUX_SLL2 = 0xA1B23C4D, 276
"""The file's format: the unit of its times, and the kind of header before each IP packet."""

ALL_PROTOCOLS = 3
SO_RCVBUFFORCE, SO_TIMESTAMPNS = 33, 35
SOL_PACKET, PACKET_STATISTICS = 263, 6


@contextmanager
def capture_packets(router: Any, file: Path, bridges: Collection[str] = ()) -> Iterator[list[str]]:
    """Writes each packet that arrives at a router into a file. Yields a list, to which an error is
    added on exit if the capture is incomplete. The devices in `bridges` are ignored, because their
    packets have already arrived at one of their ports."""
    errors: list[str] = []
    command = [sys.executable, "-I", "-S", "-B", __file__, str(file.absolute()), *bridges]
    process = router.popen(command, stdout=subprocess.PIPE, stderr=None)
    if not process.stdout.readline():  # it prints a line when it listens
        raise TestbedError(f"cannot capture packets at {router.name}; see the error above")
    try:
        yield errors
    finally:
        process.send_signal(signal.SIGTERM)
        lost = process.communicate()[0].decode().strip()
        if lost != "0":
            what = f"up to {lost} packets are missing" if lost else "the capture ended too early"
            errors.append(f"{file.name}: {what}")


def write_capture(path: str, bridges: Collection[str]) -> int:
    """Writes arriving packets to a pcap file until SIGTERM. Returns the number of packets that the
    kernel had no room for."""
    signal.signal(signal.SIGINT, signal.SIG_IGN)  # Ctrl-C is for the runner, which ends us
    end_s = math.inf

    def stop(*_: object) -> None:
        nonlocal end_s
        end_s = time.monotonic() + LAST_S

    signal.signal(signal.SIGTERM, stop)
    packets = socket.socket(socket.AF_PACKET, socket.SOCK_DGRAM, socket.htons(ALL_PROTOCOLS))
    try:
        packets.setsockopt(socket.SOL_SOCKET, SO_RCVBUFFORCE, BUFFER_BYTES)
    except PermissionError:  # a plain user gets the largest size that the system allows
        packets.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, BUFFER_BYTES)
    packets.setsockopt(socket.SOL_SOCKET, SO_TIMESTAMPNS, 1)
    packets.settimeout(LAST_S)
    indices = {name: index for index, name in socket.if_nameindex()}
    with open(path, "wb") as file:
        file.write(struct.pack("=IHHiIII", NANOSECONDS, 2, 4, 0, 0, LONGEST, LINUX_SLL2))
        print("listening", flush=True)
        while time.monotonic() < end_s:
            try:
                data, notes, _, sender = packets.recvmsg(LONGEST, 64)
            except TimeoutError:
                continue
            device, protocol, kind, hardware, address = sender
            if kind == socket.PACKET_OUTGOING or device in bridges:
                continue
            came = struct.unpack("ll", notes[0][2])  # seconds and nanoseconds, by the kernel
            size = len(data) + 20
            file.write(struct.pack("=IIII", *came, size, size))
            place = protocol, 0, indices.get(device, 0), hardware, kind, len(address), address
            file.write(struct.pack("!HHIHBB8s", *place) + data)
    _, lost = struct.unpack("II", packets.getsockopt(SOL_PACKET, PACKET_STATISTICS, 8))
    return int(lost)


if __name__ == "__main__":
    print(write_capture(sys.argv[1], sys.argv[2:]))
