"""Controls a running network with an agent on every host.

`session` starts the agents, sends them orders and ends them. `_accounting` compares their traces
with the kernel's counts. `fault_injector` carries out faults, and `self_test` has the checks of
`testbed doctor`.
"""
