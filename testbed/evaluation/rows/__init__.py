"""One row per cell, with its means and its name.

`cell_summary` makes a `cell_row` of each cell, with its means and their `intervals`. `run_kinds`
separates rows that measure different things. `row_settings` finds the settings that were varied,
and names the cells by them. `figures` and `load_metric` choose the metrics that describe the rows,
and `protocol_costs` compares protocols on one stream.
"""
