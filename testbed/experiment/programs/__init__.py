"""Descriptions of external programs that run as nodes.

`description` defines a `Program`, and `description_reader` reads one from its TOML file. `catalog`
finds a program or a protocol by its name. `shipped/` contains the built-in descriptions.
`testbed.emulator.programs` runs the programs.
"""
