"""Programs as nodes: runs any implementation in place of the agents.

`driver` is the process that runs a program on every host. It gets the same orders as agents, and
writes the same trace. `_host_sandbox` gives each program a machine of its own, `_output_parser`
reads its output, `_commands` runs further commands on its host, and `_polling` asks it for its
state. `testbed.experiment.programs` reads the TOML file that describes a program.
"""
