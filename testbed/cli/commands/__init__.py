"""The commands. `testbed NAME` is in `NAME.py`, but for three that stand with their relatives:
`plot` in `report`, `attach` in `shell`, and `assignment` in `grade`.

Each command imports its modules when it is called, so that `testbed --help` does not load pandas.
"""
