"""Controls a running network with an agent on every host.

`session` starts the agents, sends them orders and ends them. `player` carries out faults.
`counters` counts packets at the routers. `trials` has the checks of `testbed doctor`.
"""
