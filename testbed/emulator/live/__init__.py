"""A network that a script, a test or the prompt controls while it runs.

`network` has `testbed.Network`, and `gossip` the agents on it. `_session` puts the session of
experiments on such a network, `_layout` finds its subnets, and `_monitor` records in a thread.
For saving, `_measuring` cuts that record into runs, each with a `_description` of the network, and
with the user's `_changes` as `_recorded_faults`.
"""
