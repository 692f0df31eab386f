"""Statistical methods.

`estimates` provides confidence intervals and tests. `_growth` identifies how a mean grows with the
group size, `growth_fit` fits the coefficients, and `_laws` tests a growth rate that a user claims.
`alpha_spending` divides an error rate among interim analyses.
"""
