"""The kernel's packet counters.

`routers` counts the agents' packets at every router, by direction and message type, for the balance
of a network. `_by_run` counts them for the load of each run. `program_ports` counts the packets of
programs by port, and `pcap` captures the packets at the core router.
`testbed.records.collector` makes tables of the counts.
"""
