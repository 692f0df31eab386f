"""Queries on the tables of runs, shared by metrics, claims and plots. Each module has one subject.

Start with these three modules:

- `conditions` describes a cell: its settings, and the resulting loss, delay and subnets. Runs are
  grouped by this record, and each `Assumption` of a claim or plot is tested against it.
  `cell_conditions` reads it from a result.
- `outcomes` describes a run: the hosts that were reached, missed, dead or cut off, why the run
  ended, and the period over which rates are measured. It is computed, so it works for old results.
- `load.independent_runs` provides one load sample per run to tables, bounds and `compare`. Runs
  that share their random faults (see `fault_draws`) count as one sample.

`load/` has the queries on packet counts, and `protocols/` those on the notes of single protocols.
"""
