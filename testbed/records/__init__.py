"""The collector, and the files that a run leaves on disk.

`collector` turns traces and counters into `tables`. `checkpoints` adds them to the disk while a run
is `unfinished`, and `run_directory` writes and reads the complete result. `provenance` has
everything that is needed to repeat a run, `schema_checks` checks files when they are read, and
`atomic_files` writes a file completely or not at all. `fidelity/` decides whether a run may be
judged.
"""
