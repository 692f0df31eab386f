"""Writes the kernel settings of a node into its network namespace, and reads them back."""

import os
from collections.abc import Mapping
from contextlib import suppress

from testbed.emulator.kernel import namespaces, open_files
from testbed.errors import TestbedError

NODE = {"ipv6/conf/all/disable_ipv6": "1"}
"""Settings of a node in an experiment: no IPv6."""

SILENT = {"ipv6/conf/default/addr_gen_mode": "1"}
"""Settings of any other node of a graph. IPv6 works as soon as the node gets an address. They are
written before the interfaces are made, because with link-local addresses each host would send
packets to all others of its subnet."""

DEFAULT_TTL = 64

FAR = {"ipv4/ip_default_ttl": "255"}
"""Settings of the nodes of a network whose routes may be too long for `DEFAULT_TTL`."""

BRIDGE = {
    # At 1, packets within a subnet would pass the router's forward hook, and be counted.
    "bridge/bridge-nf-call-iptables": "0",
    "bridge/bridge-nf-call-ip6tables": "0",
    "bridge/bridge-nf-call-arptables": "0",
}
"""Settings of a node with a bridge, if the kernel filters bridged frames."""

ROUTER = BRIDGE | {
    "ipv4/ip_forward": "1",
    # Packets between two hosts of a subnet leave through the interface by which they came.
    "ipv4/conf/all/send_redirects": "0",
    "ipv4/conf/default/send_redirects": "0",
    # A packet may arrive by another link than the route back to its sender takes.
    "ipv4/conf/all/rp_filter": "0",
    "ipv4/conf/default/rp_filter": "0",
}
"""Settings of a router. They are written before its interfaces are made, which copy `default`."""

NAMESPACES_PER_PROC = 128
"""In one procfs, the paths /proc/sys/net/* of all namespaces share a hash bucket, so opening one
takes longer with each namespace. A new procfs starts with an empty bucket."""


class BulkWriter:
    """Writes the same settings into many namespaces, in linear time. Close it afterwards."""

    def __init__(self, settings: Mapping[str, str]) -> None:
        self._settings = settings
        self._count = 0
        self._proc: int | None = None

    def apply(self, where: str) -> None:
        """Writes the settings into the calling thread's namespace, like the function `apply`."""
        self._count += 1
        if self._count % NAMESPACES_PER_PROC == 0:
            self.close()
            with suppress(OSError):  # where mounting is forbidden, /proc is only slower
                self._proc = namespaces.open_new_proc()
        apply(self._settings, where, self._proc)

    def close(self) -> None:
        if self._proc is not None:
            os.close(self._proc)
            self._proc = None


def apply(settings: Mapping[str, str], where: str, proc: int | None = None) -> None:
    """Writes sysctls below /proc/sys/net in the calling thread's namespace, which `where` names in
    errors. `proc` is a descriptor of another procfs to use.

    A setting that this kernel does not have is left out, because then there is no IPv6 or bridge
    filter to switch off. Raises TestbedError if one cannot be written, or reads back differently.
    """
    root = "/proc/sys/net/" if proc is None else "sys/net/"
    for name, value in settings.items():
        try:
            descriptor = os.open(root + name, os.O_RDWR | os.O_CLOEXEC, dir_fd=proc)
        except FileNotFoundError:
            continue
        except OSError as error:
            raise TestbedError(_describe_write_error(where, name, value, error)) from error
        try:
            os.write(descriptor, value.encode())
            actual = os.pread(descriptor, 64, 0).decode().strip()
        except OSError as error:
            raise TestbedError(_describe_write_error(where, name, value, error)) from error
        finally:
            os.close(descriptor)
        if actual != value:
            raise TestbedError(
                f"{where}: requested net/{name} = {value}, but the kernel reports {actual}; does "
                "a security module forbid it?"
            )


def _describe_write_error(where: str, name: str, value: str, error: OSError) -> str:
    problem = f"{where}: cannot set net/{name} to {value}: {error.strerror}"
    remedy = "is /proc mounted read-only? run inside a lab, which has its own"
    return open_files.add_remedy(problem, error, otherwise=remedy)
