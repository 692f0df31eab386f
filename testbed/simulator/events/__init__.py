"""The discrete-event simulator, which runs the protocol objects of the agents.

`engine` is the event loop, with a `node` for each host. `node_factory` creates the nodes, and
`multicast_schedule` says when they multicast. `datagrams` or `tcp` sends their messages along
`unicast_paths` and `multicast_paths`, over the `hops` and `queues` of a graph. `fault_injector`
injects faults, and `trace_recorder` writes the same trace as agents do.
"""
