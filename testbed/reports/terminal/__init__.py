"""Prints the output of the commands.

The output of an experiment is built in this order:

1. `effects_table` turns the `Answer` of `testbed.summary` into the texts of a table.
   `text_tables` formats each mean with its `entry_marks`, `bound_columns` adds the bounds'
   metrics, and `table_footnotes` places the caveats.
2. `table_layout` fits these texts into the `console`.
3. `outcome` prints `verdict_blocks`, the table, the health of the runs, `verdict_lines` and
   `clock_lines`.

`verdict_blocks` has `threshold_lines` for each configuration, and the commands that would decide
open claims. A validation prints `validation_summary` instead, and `live` shows the epidemic while
it runs.
"""
