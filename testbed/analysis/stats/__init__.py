"""Statistical methods.

`estimates` provides confidence intervals and tests. `growth_classes` identifies how a mean grows
with the group size, `growth_fit` fits the coefficients, and `growth_tests` tests a growth rate that
a user claims. `alpha_spending` divides an error rate among interim analyses. `betting` tests a
mean without assuming a distribution.
"""
