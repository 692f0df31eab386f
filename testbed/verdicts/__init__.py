"""The decision rules that built-in claims and users' claims share.

`claim` defines the record that a claim file registers. `selection` groups comparable runs into
arms, `rules` computes findings from the arms, and `verdict` turns findings into verdicts.
`load_samples` decides whether rounds, instead of whole runs, can serve as samples of a load, and
detects unreliable load measurements. `bounds/` tests a user's numeric limits in each cell,
and `advice/` says how to decide an open claim.
"""
