"""Finds out how a protocol behaves, from its declarations and from dry runs.

`dry_run` tests whether it ever stops sending. `timer_search` finds its recurring timers, and
`send_schedule` the periods of its traffic. `load_drift` finds any other change of its load.
`wall_clock` tests whether it depends on the machine's clock, `placeholder` whether it depends on
the length of a placeholder, and `agent_imports` whether emulated agents can import its modules.
"""
