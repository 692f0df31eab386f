"""The discrete-event simulator, which runs the protocol objects of the agents.

`engine` is the event loop, with a `node` for each host. `unicast_paths` and `multicast_paths` carry
datagrams over the `hops` of a graph. `fault_injector` carries out faults, and `trace_recorder`
writes the same trace as agents do.
"""
