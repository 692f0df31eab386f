"""Controls a running network with an agent on every host.

`session` builds the network. `agent_control` starts its agents, sends them commands and stops
them. `accounting` compares their traces with the kernel's counts. `fault_injector` injects faults,
and `self_test` has the checks of `testbed doctor`.
"""
