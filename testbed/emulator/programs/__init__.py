"""Programs as nodes: runs any implementation on the testbed's networks. A TOML file describes it.

`description` reads and checks the file; `catalog` finds a program or a protocol by its name.
`driver` is the process that runs a program on every host. `_place` gives each program a machine of
its own, `_speech` interprets its output, `_commands` runs further commands on its host, and
`_questions` asks it what it knows. The TOML files here describe the shipped programs.
"""
