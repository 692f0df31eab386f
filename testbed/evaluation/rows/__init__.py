"""Reduces each cell of a result to one row, with its means and its name.

`cell_summary` computes the rows, `cell_row` defines their fields, and `intervals` adjusts their
confidence intervals. `run_kinds` separates rows that measure different things. `row_settings` finds
the settings that were varied, and names the cells by them. `figures` and `load_metric` choose the
metrics that describe the rows, and `protocol_costs` compares protocols on one stream.
"""
