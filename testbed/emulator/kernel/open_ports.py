"""Lists the listening UDP and TCP ports of a network namespace, from /proc/PID/net."""

import struct
from ipaddress import ip_address
from pathlib import Path

_LISTENING = "0A"
"""The state of a listening TCP socket."""
WILDCARDS = ("0.0.0.0", "::")


def list_ports(pid: int, protocol: str) -> set[int]:
    """Returns the open ports of "udp" or "tcp" in the namespace of a process, for IPv4 and IPv6. A
    process that has ended has none."""
    return {port for _, port in list_sockets(pid, protocol)}


def list_sockets(pid: int, protocol: str) -> set[tuple[str, int]]:
    """Returns the address and port of each UDP socket or listening TCP socket in the namespace of a
    process."""
    folder, found = Path(f"/proc/{pid}/net"), set()
    for version in ("", "6"):
        try:
            # For its table, the kernel looks at the sockets of all namespaces. That takes
            # milliseconds for TCP, even if this namespace has none.
            used = (folder / f"sockstat{version}").read_text()
            if f"{protocol.upper()}{version}: inuse 0" in used:
                continue
            rows = (folder / f"{protocol}{version}").read_text().splitlines()[1:]
        except OSError:  # without IPv6, or the process is ending
            continue
        for row in rows:
            _, local, _, state = row.split()[:4]
            if protocol == "udp" or state == _LISTENING:
                address, _, port = local.partition(":")
                found.add((_parse_address(address), int(port, 16)))
    return found


def _parse_address(digits: str) -> str:
    """Converts an address of /proc/net to its usual form. The kernel prints an address as words of
    32 bits in the machine's byte order."""
    words = [int(digits[at : at + 8], 16) for at in range(0, len(digits), 8)]
    address = ip_address(struct.pack(f"={len(words)}I", *words))
    return str(getattr(address, "ipv4_mapped", None) or address)
