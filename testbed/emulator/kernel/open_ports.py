"""The ports on which a network namespace takes datagrams or connections, from /proc/PID/net."""

from __future__ import annotations

from pathlib import Path

_LISTENING = "0A"
"""The state of a listening TCP socket."""


def opened(pid: int, protocol: str) -> set[int]:
    """The open ports of "udp" or "tcp" in the namespace of a process, for IPv4 and IPv6. A process
    that has ended has none."""
    folder, ports = Path(f"/proc/{pid}/net"), set()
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
                ports.add(int(local.rpartition(":")[2], 16))
    return ports
