"""Runs experiments, stores their results in a run directory, and evaluates their claims.

The command line and the Python API both call `tasks`. `seeded_loading` chooses the seed and loads
the experiment. Before any run, `claim_checks` checks that the planned runs can decide the user's
claims, and `preflight` briefly simulates the user's protocols to find mistakes early. `added_sizes`
and `added_runs` add the group sizes and runs that those claims need.

`emulation/` runs an experiment on emulated hosts, and `simulation/` runs it in a simulator, with
the same seeds, protocol code and tables. In both, `manifest_entries` describes the planned runs,
`run_tables` collects the results, `void_checks` marks the runs that must be excluded from the
analysis, and `saving` stores them. Then `finish` evaluates the claims and draws the plots, and
`notes` writes the notes below the results table.

`validation/` runs the experiments that the built-in claims need, `sweep/` runs one experiment with
many values of its settings, and `remote/` sends experiments to other machines. `stored/` shows,
repeats and extends stored results, and `workers/` runs tasks on several CPU cores.
"""
