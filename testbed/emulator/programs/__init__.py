"""Programs as nodes: runs any implementation in place of the agents.

`driver` is the process that runs a program on every host. It receives the same commands as agents,
and writes the same trace. `lifecycle` starts and stops the programs, `host_sandbox` gives each
program an isolated environment, `output_parser` reads its output, `commands` runs further commands
on its host, and `polling` asks it for its state. `testbed.experiment.programs` reads the TOML file
that describes a program.
"""
