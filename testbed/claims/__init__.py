"""The built-in claims. Each module of `lecture/` and `studies/` defines one claim.

`registry` finds and evaluates them, and `program_claims` adapts them to external programs. `rules/`
has the decision rules that several claims share, and `limits/` the cases of the claim `limits`.

A claim module defines `CLAIM`, a `testbed.verdicts.claim.Claim` with everything that is fixed
before a validation. It also defines `judge(tables, replacements)`, which returns findings from
runs, or `model(engines)`, which returns findings from samples of the simulation engines, or both.
This package's `judge` turns the findings of several claims into verdicts.

docs/internals/statistics.md describes the tests. Claims also follow these conventions:

- A prediction is for the measured sizes if an exact chain or the reference model provides one, and
  is an interval if theory only gives bounds. The margin stays centred on the lecture's figure,
  because that is the statement under test.
- A value that is equal in all runs has no interval. An interval over pairs of hosts would wrongly
  treat the pairs within one run as independent.
- Variants, such as three kinds of checksum, are pooled only if timing, links and `[run]` agree.
- The claim states how targets must be chosen, so a user's protocol need not declare it. The check
  covers datagrams sent at the start of a round, but not replies, whose receivers are not chosen.
  It does not count against an O(1) load, or a user's protocol whose load has another constant.
- Replicas are compared with a checksum computed from the payloads, because they could agree with
  each other while all ignoring the same writes. A custom checksum leaves that part open.
- A constant is tested less strictly per size than overall: if five sizes each have an error of 2%,
  one of them is 3% to 4% off by chance.
- Emulated runs are compared with simulated runs that use other seeds. With equal seeds, they would
  agree merely because they share their phases and targets.
- "Not run" is not a verdict. It counts neither as open nor against `--registered`.
"""

from testbed.claims.registry import (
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
