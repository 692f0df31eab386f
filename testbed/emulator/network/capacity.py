"""Rejects a network that needs more open files or memory than this machine has.

The kernel cannot swap out a namespace, so a network that does not fit would make it kill processes,
possibly those of other programs.
"""

from testbed import control_groups
from testbed.emulator.kernel import open_files
from testbed.errors import UsageError
from topologies.graph import Graph

NODE_BYTES = 380_000
"""The memory for a host or router: its namespace and link in the kernel, and its agent in a shared
process. It was measured with 16,384 hosts on two cores; more cores need more."""

_FILES_PER_ROUTER = 6
"""A router's namespace, and the netlink sockets for its counters, impairments and faults. A host
needs only its namespace."""

_SPARE_FILES = 256
"""Files, pipes and terminals, and the 200 namespaces that a process of agents receives at once."""


def reserve(graph: Graph, further_bytes: float = 0) -> None:
    """Raises the limit of open files to what the network needs. Raises UsageError if the hard limit
    is too low, or if the network and `further_bytes` do not fit into the free memory."""
    hosts, routers = len(graph.hosts), len(graph.routers)
    name = f"{graph.name} with {hosts:,} hosts"
    needed_files = hosts + routers * _FILES_PER_ROUTER + _SPARE_FILES
    limit = open_files.raise_limit(needed_files)
    if limit < needed_files:
        raise UsageError(
            f"{name} needs {needed_files} open files, but the limit is {limit}; {open_files.REMEDY}"
        )
    needed_bytes = (hosts + routers) * NODE_BYTES + further_bytes
    free_bytes = control_groups.free_bytes()
    if needed_bytes > free_bytes:
        raise UsageError(
            f"{name} needs about {needed_bytes / 1e9:.3g} GB of memory, but only "
            f"{free_bytes / 1e9:.3g} GB are free; use fewer hosts, or add memory"
        )
