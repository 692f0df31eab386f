"""A network that a script, a test or the prompt controls while it runs.

`network` has `testbed.Network`, and `gossip` the agents on it. `session` puts the session of
experiments on such a network, `layout` finds its subnets, and `monitor` records in a thread.
`measuring` cuts that record into runs, each with a `description` of the network, and with the
user's `changes` as `recorded_faults`. `packet_balance` finds losses that no link declares, and
`saving` writes the runs into a run directory.

`launch` opens the prompt, `mininet_cli`, on a topology, or passes a script to `run_script`.
"""
