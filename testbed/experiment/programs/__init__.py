"""Descriptions of programs as nodes.

`description` reads and checks a program's TOML file, and `catalog` finds a program or a protocol by
its name. `shipped/` has the descriptions that come with the testbed. `testbed.emulator.programs`
runs the programs.
"""
