"""Compares the rows of a result. Start at `comparison_table`.

`compared_measures` defines the default columns and their test, and `chosen_metrics` the columns
that a user has named. `axes` and `baseline_choice` find the cells to compare, `comparability`
decides whether they may be compared, and `contrasts` tests them. `cheapest_cell` and `pareto` find
the best cells. `groups`, `group_pairs` and `differences` compute `testbed compare`.
"""
