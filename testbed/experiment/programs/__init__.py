"""Descriptions of external programs that run as nodes.

`description` reads and checks a program's TOML file, and `catalog` finds a program or a protocol by
its name. `shipped/` contains the built-in descriptions. `testbed.emulator.programs` runs the
programs.
"""
