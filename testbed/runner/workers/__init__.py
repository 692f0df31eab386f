"""Runs tasks on several processors.

`background` runs one task on a second processor, and `process_pool` runs many tasks, each in a
forked process. The workers of `work_queue` take task after task, and report while they work.
`plugin_exit` turns a plug-in's `sys.exit` into an error, and `lost_interrupts` keeps Ctrl-C from
being lost in a finalizer. `isolation` runs untrusted code without the user's files.
"""
