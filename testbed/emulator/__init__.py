"""The emulated network: Linux namespaces, driven by Mininet's classes.

`lab/` creates private namespaces for a command, and `network/` builds routers, hosts and links in
them. `routing/` adds addresses and routes, `shaping/` adds loss and delay, and `counters/` counts
packets at the routers. `hosts/` runs an agent on every host and injects faults, and `programs/`
does the same for external programs. `shell/` runs scripts that were written for Mininet and reads
their networks, and `topology_files` reads users' topologies. `kernel/` wraps the underlying system
calls, and `abilities` tests which kernel features work on this machine.
"""

lazy from testbed.emulator.network import (
    Bridge,
    CPULimitedHost,
    Host,
    Intf,
    Link,
    Network,
    Node,
    OSPFRouter,
    Router,
    TCIntf,
    TCLink,
    Topo,
)

__all__ = [
    "Bridge",
    "CPULimitedHost",
    "Host",
    "Intf",
    "Link",
    "Network",
    "Node",
    "OSPFRouter",
    "Router",
    "TCIntf",
    "TCLink",
    "Topo",
]
