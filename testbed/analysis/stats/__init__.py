"""Statistics.

`estimates` has confidence intervals and tests, `growth_fit` finds the law by which a time grows
with the group, and `alpha_spending` divides an error rate among interim analyses.
"""
