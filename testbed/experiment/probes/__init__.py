"""Finds out how a protocol behaves, from its declarations and from dry runs.

`dry_run` tests whether it ever stops sending. `timer_search` finds its recurring timers, and
`send_schedule` the periods of its traffic. `wall_clock` tests whether it depends on the machine's
clock, and `agent_imports` whether emulated agents can import its modules.
"""
