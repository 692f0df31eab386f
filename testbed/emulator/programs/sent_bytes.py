"""Counts the bytes that a host sends to the network while its program runs."""

import os

ETHERNET_BYTES = 14


class SentBytes:
    """Reads the counters of the host's interfaces. IP headers count, as at the routers."""

    def __init__(self) -> None:
        self._devices: int | None = None
        self._offset = 0

    def resume(self) -> None:
        """Starts or continues to count the host's bytes. The caller must be in the host's network
        namespace."""
        self._devices = os.open("/proc/thread-self/net/dev", os.O_RDONLY | os.O_CLOEXEC)
        self._offset -= self._read()

    def suspend(self) -> None:
        """Stops counting the host's bytes. Without its program, a host's kernel still answers that
        the port is closed."""
        assert self._devices is not None
        self._offset += self._read()
        os.close(self._devices)
        self._devices = None

    def total(self) -> int:
        return self._offset + self._read()

    def _read(self) -> int:
        if self._devices is None:
            return 0
        lines = os.pread(self._devices, 1 << 16, 0).decode().splitlines()[2:]
        rows = (line.replace(":", " ").split() for line in lines)
        return sum(int(row[9]) - ETHERNET_BYTES * int(row[10]) for row in rows if row[0] != "lo")
