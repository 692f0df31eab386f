"""The kernel's packet counters.

`routers` counts the agents' packets at every router, by direction and message type, to check that
every packet is accounted for. `by_run` counts them per run, to measure the load. `program_ports`
counts the packets of programs by port, and `pcap` captures the packets at the core router.
`testbed.collector` reads the counts, and turns them into table rows.
"""
