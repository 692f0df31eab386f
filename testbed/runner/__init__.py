"""Runs experiments, from the loaded cells to a run directory with verdicts.

`tasks` is what the command and the Python functions call. `seeded_loading` chooses the seed and
loads the experiment. Before the runs, `claim_checks` checks that they can decide the user's claims,
and `preflight` tries users' protocols. `added_sizes` and `added_runs` add the sizes and runs that
those claims need.

`emulation/` runs an experiment on emulated hosts, and `simulation/` in a simulator, with the same
seeds, protocol code and tables. Both begin with `manifest_entries`, collect their results in
`run_tables`, and store them by `saving`. Then `finish` evaluates and plots them, and adds the
`notes`.

`validation/` runs the experiments that claims need, `sweep/` runs one experiment at many points,
and `remote/` sends experiments to other machines. `stored/` shows, repeats and extends stored
results, and `workers/` runs tasks on several processors.
"""
