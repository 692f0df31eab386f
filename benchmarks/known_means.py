"""Measures how often a threshold on a mean gets a wrong verdict, in cases with rare events.

    python benchmarks/known_means.py [--trials N] [--runs N] [--seed N] [CASE ...]

The mean of all simulated runs of a case counts as its true mean. Each trial evaluates three claims
on a small sample of these runs: two that miss this mean by just twice its own standard error, and a
true one with loose limits. The exit status is 1 if a false claim holds in over 5% of the trials.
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
    parser.add_argument("cases", nargs="*", help="the names of cases; the default is CASES")
    parser.add_argument("--trials", type=int, default=200, help="samples per case")
    parser.add_argument("--runs", type=int, default=2000, help="simulated runs per case")
    parser.add_argument("--seed", type=int, default=1)
    asked = parser.parse_args()

    from testbed.analysis import metrics
    from tests.generated import known_means

    worst = 0.0
    print(f"{'holds':40} runs  true mean  false <=  false >=     loose")
    for name in asked.cases or known_means.CASES:
        case = (known_means.CASES | known_means.MISLEADING)[name]
        rng = np.random.default_rng(asked.seed)
        with tempfile.TemporaryDirectory() as folder:
            pool = known_means.simulate_pool(case, asked.runs, asked.seed, Path(folder))
            mean = metrics.per_run(pool)[case.metric].mean()
            counts = known_means.count_verdicts(case, pool, asked.trials, rng)
        rates = [each["holds"] / asked.trials for each in counts.values()]
        worst = max(worst, *rates[:2])
        columns = "".join(f"{rate:10.1%}" for rate in rates)
        print(f"{name:25}{case.metric:15}{case.runs:5}{mean:11.4g}{columns}", flush=True)
    return int(worst > 0.05)


if __name__ == "__main__":
    sys.exit(main())
