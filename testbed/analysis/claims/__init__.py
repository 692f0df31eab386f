"""The claims that the testbed judges. Each file is a claim.

A claim file has `CLAIM`, a `testbed.analysis.verdicts.claim.Claim` with everything that is
fixed before each validation. `judge(tables, stand_in)` returns findings on runs, and
`model(engines)` returns findings on samples of the simulation engines. A file has one of them or
both. `predict(conditions)`, with the expected value of each part, is optional. `judge` of this
package turns the findings of several claims into verdicts.
"""

from testbed.analysis.claims._registry import (
    MODEL_S,
    decide_claims,
    expected_s,
    experiments,
    families,
    files,
    judge,
    load,
    names,
    of_programs,
    on_experiment,
    on_runs,
    on_samples,
    programs,
    registered,
    tables,
)

__all__ = [
    "MODEL_S",
    "decide_claims",
    "expected_s",
    "experiments",
    "families",
    "files",
    "judge",
    "load",
    "names",
    "of_programs",
    "on_experiment",
    "on_runs",
    "on_samples",
    "programs",
    "registered",
    "tables",
]
