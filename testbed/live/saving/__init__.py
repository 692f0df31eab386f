"""Stores live gossip as a run directory.

`core_load` measures the load, and `gossip_save` starts a save. `measuring` splits the recording
into runs, each with a `description` of the network and with the user's changes converted to
`recorded_faults`. `writer` writes the runs, and `pending_result` evaluates them when they are
needed.
"""
