"""Measures how often a threshold on a mean gets a wrong verdict, in cases with rare events.

    python benchmarks/known_means.py [--trials N] [--runs N] [--seed N] [CASE ...]

Each trial draws a growing sample from the simulated runs of a case, and tests three claims at up to
seven sample sizes: two strict limits at the true mean, which are false, and a true claim with loose
limits. The last column is the coverage of the table's 95% interval for the first sample. The exit
status is 1 if a false claim holds in significantly more than 5% of the trials.
"""

from __future__ import annotations

import argparse
import sys
import tempfile
from pathlib import Path

import numpy as np

sys.path.insert(0, str(Path(__file__).resolve().parent.parent))


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__.splitlines()[0])
    parser.add_argument("cases", nargs="*", help="the names of cases; the default is all")
    parser.add_argument("--trials", type=int, default=200, help="samples per case")
    parser.add_argument("--runs", type=int, default=2000, help="simulated runs per case")
    parser.add_argument("--seed", type=int, default=1)
    asked = parser.parse_args()

    from testbed.analysis import metrics
    from testbed.analysis.stats.estimates import Proportion
    from tests.generated import known_means

    worst = 0
    print(f"{'holds':40} runs  true mean   false <   false >     loose  coverage")
    for name in asked.cases or known_means.CASES:
        case = known_means.CASES[name]
        rng = np.random.default_rng(asked.seed)
        with tempfile.TemporaryDirectory() as folder:
            pool = known_means.simulate_pool(case, asked.runs, asked.seed, Path(folder))
            mean = metrics.per_run(pool)[case.metric].mean()
            counts = known_means.count_verdicts(case, pool, asked.trials, rng)
            coverage = known_means.measure_coverage(case, pool, asked.trials, rng)
        rates = [*(each["holds"] / asked.trials for each in counts.values()), coverage]
        worst = max(worst, counts["false <"]["holds"], counts["false >"]["holds"])
        columns = "".join(f"{rate:10.1%}" for rate in rates)
        print(f"{name:25}{case.metric:15}{case.runs:5}{mean:11.4g}{columns}", flush=True)
    tests = 2 * len(asked.cases or known_means.CASES)
    return int(Proportion(worst, asked.trials).p_above(0.05) < 0.05 / tests)


if __name__ == "__main__":
    sys.exit(main())
