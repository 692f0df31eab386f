"""Calculates how many runs each test of `testbed validate limits` needs.

A simulated pilot with the built-in numbers of runs gives each standard error. The true value is
taken to be the prediction, or the pilot's own value for a control. A test has the wanted power if
that value is z(alpha) + z(power) standard errors inside its margin. Alpha is the strictest level
that Holm's procedure can use at the first analysis, so the calculation is conservative. A test that
is still open then gets a second analysis with twice the runs, except with `--full`.

The error of a pilot with 40 runs is itself uncertain by about a quarter, so compare several seeds.

    python benchmarks/limits_power.py [--seed 1] [--power 0.8]
"""

from __future__ import annotations

import argparse
import sys
import tempfile
from pathlib import Path
from statistics import NormalDist

sys.path.insert(0, str(Path(__file__).resolve().parent.parent))

from testbed import claims, experiment
from testbed.analysis.stats.alpha_spending import DOUBLING
from testbed.analysis.stats.estimates import Estimate
from testbed.claims.limits.cases import CONTROL, ID
from testbed.progress import Progress
from testbed.records import run_directory
from testbed.runner import simulation
from testbed.verdicts.verdict import ALPHA


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__.split("\n")[0])
    parser.add_argument("--seed", type=int, default=1)
    parser.add_argument("--power", type=float, default=0.8)
    given = parser.parse_args()
    claim, normal = claims.load(ID).CLAIM, NormalDist()
    tables = []
    with tempfile.TemporaryDirectory() as folder:
        for name in claim.experiments:
            path = simulation.simulate(
                experiment.load(name), seed=given.seed, folder=Path(folder), progress=Progress()
            )
            tables.append(run_directory.load(path))
        findings = claims.on_runs(ID, tables)
    critical = normal.inv_cdf(1 - ALPHA * DOUBLING[0] / claim.tests)
    print(f"{'test':<34}{'value':>7}{'error':>7}{'runs':>6}{'needed':>8}{'power':>8}")
    for each in findings:
        assert isinstance(each.measured, Estimate) and each.margin, each.no_verdict_reasons
        value = each.measured.value if each.part.endswith(CONTROL) else each.predicted
        assert isinstance(value, float)
        error = each.measured.se * value / each.measured.value
        distance = min(value - each.margin.low, each.margin.high - value) / error
        needed = each.runs * ((critical + normal.inv_cdf(given.power)) / distance) ** 2
        power = normal.cdf(distance - critical)
        print(f"{each.part:<34}{value:>7.3g}{error:>7.2g}{each.runs:>6}{needed:>8.0f}{power:>8.1%}")


if __name__ == "__main__":
    main()
