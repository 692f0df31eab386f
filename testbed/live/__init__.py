"""A network that a script, a test or the prompt controls while it runs.

`network` defines `testbed.Network`, and `gossip` controls its agents. `session` adapts the
emulator's session to such a network, `layout` finds its subnets, `monitor` records events in a
background thread, and `changes` notices what the user changes. `packet_balance` detects unexpected
packet loss.

`saving/` stores the recording as runs, and `prompt/` is the command line.
"""
