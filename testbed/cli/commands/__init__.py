"""The subcommands of `testbed`. `testbed NAME` is defined in `NAME.py`, except that `plot` is in
`report`, `attach` in `shell`, and `assignment` in `grade`.

Each command imports its modules when it is called, so that `testbed --help` does not load pandas.
"""
