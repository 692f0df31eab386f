"""The files that a run leaves on disk.

`events` turns the agents' traces into `tables`, and `loads` the routers' counts. `checkpoints`
saves the tables incrementally while a run is `unfinished`, and `run_directory` writes and reads the
complete result. `provenance` records everything needed to reproduce a run, `schema_checks` checks
files when they are read, and `atomic_files` writes a file completely or not at all. `fidelity/`
decides whether a run is valid.
"""
