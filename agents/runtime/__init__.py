"""The drivers, which give protocols a socket, a clock and a disk.

`protocol_run` executes one run on one node, in both emulation and simulation. `udp_driver` connects
it to a real socket. `shared_process` runs the drivers of many hosts in one process, and
`fork_server` gives each host its own process. `watchdog` interrupts a protocol that hangs,
`error_location` names the line at which one failed, `stable_storage` keeps values across restarts,
`shared_trace` writes the events of many nodes into one file, and `warm_up` runs every protocol once
before the first run.
"""
