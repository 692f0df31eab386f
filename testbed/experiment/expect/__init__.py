"""Reads the claims of `--expect` and `[expect]`.

`claim_parser` parses a claim into a `bound`, using `growth_laws` and `metric_names`.
`fitted_defaults` adjusts the default number of runs and the round length to the claims.
"""
