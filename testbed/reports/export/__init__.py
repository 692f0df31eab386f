"""Exports results as files and DataFrames for other programs.

`table_csv` and `runs_csv` are for spreadsheets, and `table_files` writes the screen as text, or in
the `table_formats` Markdown and LaTeX. `router_table` has the load by router or level in these
formats. `frames` makes DataFrames, and `junit` a report for CI systems.
"""
