"""Statistics.

`estimates` has confidence intervals and tests, `_growth` names the law by which a mean grows with
the group, `growth_fit` has the coefficients of such laws, and `alpha_spending` divides an error
rate among interim analyses. `_laws` judges a law that a user has claimed.
"""
