"""A network that a script, a test or the prompt controls while it runs.

`network` defines `testbed.Network`, and `gossip` controls its agents. `session` adapts the
emulator's session to such a network, `layout` finds its subnets, and `monitor` records events in a
background thread. `measuring` splits the recording into runs, each with a `description` of the
network and with the user's `changes` converted to `recorded_faults`. `packet_balance` detects
unexpected packet loss, and `saving` writes the runs to a run directory.

`launch` opens the prompt, `mininet_cli`, on a topology, or passes a script to `run_script`.
"""
