"""The generated pages of `docs/reference/`, which `make docs` writes. This package is not
installed.

`pages` writes them all. `claims` has the claims, `protocols` the protocols, `catalogs` the
experiment file, experiments, topologies and metrics, and `interfaces` the public Python names.
`published_validation` publishes the verdicts of a validation.
"""
