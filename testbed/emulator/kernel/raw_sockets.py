"""Raw sockets that receive and send whole Ethernet frames on a device.

Source: packet(7), linux/if_packet.h, linux/virtio_net.h. Hosts of one machine leave the checksum of
a packet to the network card, which they do not have. So each frame begins with a header of 10 bytes
that says which checksum is still missing; the kernel needs it again when the frame is sent.
"""

import socket
import struct

from testbed.emulator.kernel.nfqueue import enlarge_receive_buffer

HEADER_BYTES = 10 + 14
"""Bytes before the IP packet: the checksum's header and the Ethernet header."""

_EVERYTHING = 3  # ETH_P_ALL
_PACKET, _AUXILIARY, _CHECKSUM, _IGNORE_OUTGOING = 263, 8, 15, 23
_STATISTICS = 6
_TIME_NS = 35  # SO_TIMESTAMPNS
_MOST_BYTES = 1 << 17
_SPACE = 128

_TAGGED = 0x10  # TP_STATUS_VLAN_VALID
_KIND = 10 + 12
_MISSING = 1  # VIRTIO_NET_HDR_F_NEEDS_CSUM


def open_tap(device: str) -> socket.socket:
    """Returns a socket for the frames that arrive at a device, and for frames to send through it.

    The device is one of the present namespace of the calling thread. Raises OSError.
    """
    made = socket.socket(socket.AF_PACKET, socket.SOCK_RAW, 0)
    try:
        for option in (_AUXILIARY, _CHECKSUM, _IGNORE_OUTGOING):
            made.setsockopt(_PACKET, option, 1)
        made.setsockopt(socket.SOL_SOCKET, _TIME_NS, 1)
        enlarge_receive_buffer(made)
        made.bind((device, _EVERYTHING))
    except BaseException:
        made.close()
        raise
    return made


def read(source: socket.socket) -> tuple[bytes, int]:
    """Returns the next frame with its header, and when it arrived by the wall clock, in
    nanoseconds.

    Raises OSError, for example if there is none or the device is down.
    """
    frame, notes, _, _ = source.recvmsg(_MOST_BYTES, _SPACE)
    came_ns = 0
    for level, kind, value in notes:
        if (level, kind) == (socket.SOL_SOCKET, _TIME_NS):
            seconds, nanoseconds = struct.unpack("=qq", value)
            came_ns = seconds * 1_000_000_000 + nanoseconds
        elif (level, kind) == (_PACKET, _AUXILIARY):
            status, tag, protocol = struct.unpack("=I12xHH", value)
            if status & _TAGGED:
                frame = _insert_vlan_tag(frame, struct.pack(">HH", protocol, tag))
    return frame, came_ns


def _insert_vlan_tag(frame: bytes, tag: bytes) -> bytes:
    """Returns the frame with its VLAN tag put back in. The kernel delivers the tag separately."""
    flags, kind, length, size, start, offset = struct.unpack_from("=BBHHHH", frame)
    if flags & _MISSING:
        start += len(tag)
    header = struct.pack("=BBHHHH", flags, kind, length and length + len(tag), size, start, offset)
    return header + frame[10:_KIND] + tag + frame[_KIND:]


def is_neighbour_discovery(frame: bytes) -> bool:
    """Returns whether a frame is ARP, or a solicitation or advertisement of IPv6's neighbour
    discovery."""
    kind = frame[_KIND:HEADER_BYTES]
    return kind == b"\x08\x06" or (
        kind == b"\x86\xdd"
        and frame[HEADER_BYTES + 6] == 58
        and frame[HEADER_BYTES + 40] in (135, 136)
    )


def count_new_drops(source: socket.socket) -> int:
    """Returns the frames that the kernel has dropped since the last call, because nobody read
    them."""
    _, dropped = struct.unpack("=II", source.getsockopt(_PACKET, _STATISTICS, 8))
    return int(dropped)
