"""Puts elements into nftables sets and takes them out, in microseconds.

Forking `nft` takes 5 ms for each network namespace. That is too long if a rule must take effect at
several routers together. So this module writes the few messages itself: a batch with one change,
which the kernel makes completely or not at all, on a socket that stays in its namespace. Source:
<linux/netfilter/nf_tables.h>.
"""

import os
import socket
import struct
from collections.abc import Sequence

from testbed.emulator.kernel.namespaces import in_netns
from testbed.emulator.kernel.netlink import attribute, pack_string_attribute
from testbed.errors import TestbedError

FAMILIES = {"ip": 2, "netdev": 5, "bridge": 7}

NETLINK_NETFILTER = 12
SUBSYSTEM = 10
_NEW, _DELETE = (SUBSYSTEM << 8) | 12, (SUBSYSTEM << 8) | 14
_BEGIN, _END = 0x10, 0x11
_REQUEST, _ACK, _CREATE = 0x1, 0x4, 0x400
_NESTED = 0x8000
_ERROR = 2
_HEADER = struct.Struct("=IHHII")


class SetSwitch:
    """Changes sets in one network namespace; `where` names it in errors."""

    def __init__(self, netns: int, where: str) -> None:
        self.where = where
        self._sequence = 0
        with in_netns(netns):
            self._socket = socket.socket(socket.AF_NETLINK, socket.SOCK_RAW, NETLINK_NETFILTER)

    def close(self) -> None:
        self._socket.close()

    def ask(self, family: str, table: str, name: str, keys: Sequence[bytes], present: bool) -> None:
        """Asks the kernel to add `keys` to the set `name` if `present`, or else to remove them.
        Call `answer` next."""
        kind = _NEW if present else _DELETE
        flags = _REQUEST | _ACK | (_CREATE if present else 0)
        elements = b"".join(
            attribute(_NESTED | 1, attribute(_NESTED | 1, attribute(1, key))) for key in keys
        )
        self._send(kind, flags, family, _pack_names(table, name) + attribute(_NESTED | 3, elements))

    def flush(self, family: str, table: str, name: str) -> None:
        """Empties a set. Raises `TestbedError` if the kernel refused."""
        self._send(_DELETE, _REQUEST | _ACK, family, _pack_names(table, name))
        self.answer()

    def _send(self, kind: int, flags: int, family: str, body: bytes) -> None:
        self._sequence += 1
        self._socket.send(
            self._pack_message(_BEGIN, _REQUEST, struct.pack("!BBH", 0, 0, SUBSYSTEM))
            + self._pack_message(kind, flags, struct.pack("!BBH", FAMILIES[family], 0, 0) + body)
            + self._pack_message(_END, _REQUEST, struct.pack("!BBH", 0, 0, SUBSYSTEM))
        )

    def answer(self) -> None:
        """Waits for the kernel's answer. Raises `TestbedError` if the kernel refused."""
        data = self._socket.recv(1 << 16)
        _, kind, _, _, _ = _HEADER.unpack_from(data)
        code = -struct.unpack_from("=i", data, _HEADER.size)[0] if kind == _ERROR else 0
        if code:
            raise TestbedError(
                f"{self.where}: cannot update an nftables set: {os.strerror(code)}; did another "
                "program flush the nftables rules?"
            )

    def _pack_message(self, kind: int, flags: int, body: bytes) -> bytes:
        length = _HEADER.size + len(body)
        return _HEADER.pack(length, kind, flags, self._sequence, 0) + body


def _pack_names(table: str, name: str) -> bytes:
    return pack_string_attribute(1, table) + pack_string_attribute(2, name)
