"""Plans the runs of a cell, for both the emulator and the simulator.

`run_records` gives each run its seed and source, `batches` groups runs that share faults, and
`start_command` starts them. `horizon` decides when a run stops. `saturation` determines the length
of a saturated run, and `early_load` detects early traffic that such a run would miss.
"""
