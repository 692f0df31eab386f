"""The kernel's packet counters.

`routers` counts the agents' packets at every router, by direction and message type. `program_ports`
counts the packets of programs by port, and `pcap` captures the packets at the core router.
`testbed.records.collector` makes tables of the counts.
"""
