"""Carries experiments out, from the loaded cells to a judged run directory.

`emulation/` runs an experiment on hosts, and `simulation/` in virtual time, with the same seeds,
protocol code and tables. Both begin with a `_manifest`, collect their results in `_run_tables`, and
store them by `_saving`. Then `_finish` judges and plots them, and adds the `_notes`.
`validation/` runs the experiments that claims need, `sweep/` runs one experiment at many points,
and `remote/` sends experiments to other machines.

`tasks` is what the command and the Python functions call.
`preflight` tries users' protocols before a long run. `background` does a task on a second
processor and `_process_pool` many tasks on all, each in a forked process. The workers of
`_work_queue` take task after task, and report while they work.
`fast_imports` loads the large libraries, and `_plugin_exit` makes an error of `sys.exit`.

`_stored_result` compares a repeat or an extension with the manifest. It also chooses between a
user's original files and a working copy, which `_stored_files` provides.
"""
