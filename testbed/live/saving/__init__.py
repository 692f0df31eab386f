"""Stores live gossip as a run directory.

`gossip_save` starts a save. Each `measurement` has a `description` of the network, and the user's
changes as `recorded_faults`. `writer` writes the runs, and `pending_result` evaluates them when
they are needed.
"""
